"""The request ids that the SQLite store keeps in memory, to recognise retries by a proxy."""

import random
import sqlite3
import tracemalloc
from contextlib import closing
from datetime import timedelta

from urlshortener.analytics.access_record import REQUEST_BYTES, Access, RetryDetection
from urlshortener.analytics.sqlite.deduplication import REQUESTS_TABLE, CountedRequests

SECOND_US = 1_000_000


def ids_of(second: int) -> list[bytes]:
    rng = random.Random(second)
    return [rng.randbytes(REQUEST_BYTES) for _ in range(1_000)]


def counted_for(seconds: int) -> CountedRequests:
    """Return the requests after a full window, with 1,000 requests in each second."""
    with closing(sqlite3.connect(":memory:")) as connection:
        connection.execute(REQUESTS_TABLE)
        counted = CountedRequests(RetryDetection(timedelta(seconds=seconds)), connection, 0)
    for second in range(seconds):
        counted.add(ids_of(second), second * SECOND_US)
    return counted


def test_only_expired_ids_are_forgotten() -> None:
    ids = [request for second in range(20) for request in ids_of(second)]
    retries = [Access("id", "cat", 0, 0, False, None, request, ()) for request in ids]
    assert counted_for(20).first_tries(retries, 24 * SECOND_US).requests == ids[:5_000]


def test_an_id_needs_less_than_30_bytes() -> None:
    tracemalloc.start()
    try:
        counted_for(100)
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak_bytes / 100_000 < 30
