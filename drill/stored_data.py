"""Prepare the data of a scenario, and read what is stored after it, for the checkers."""

import contextlib
import json
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from itertools import count
from typing import Any, cast
from urllib.parse import urlencode

import msgspec
import redis

from bench.harness.http_client import request_all
from drill.cluster import QUEUE, Cluster
from drill.load_generator import API_KEY, LoadPlan
from drill.request_log import CACHED, Stream
from drill.servers import PASSWORD, Redis, wait_for
from drill.visitors import BOTS, CLICKS, DIMENSIONS
from urlshortener.analytics import day_record, dimensions
from urlshortener.analytics.access_record import day_number

_CODES_IN_A_REQUEST = 100
_BLOCK = 65536  # event numbers in one bitmap of analytics/redis/functions


def insert_links(cluster: Cluster, plan: LoadPlan) -> None:
    """Insert the plan's links.

    Services load the newest links into their cache when they start. Links of the cold stream must not be cached, so
    they get an old date.
    """
    for stream in (*CACHED, Stream.COLD):
        created = "'2020-01-01'::timestamptz" if stream is Stream.COLD else "now()"
        cluster.primary().run_sql(
            f"INSERT INTO links (id, code, target, created_at, updated_at, touched_at)"
            f" SELECT gen_random_uuid(), code, 'https://example.com/' || code, at, at, at"
            f" FROM (SELECT '{plan.name}-{stream}-' || n AS code, {created} AS at"
            f" FROM generate_series(0, {plan.count(stream) - 1}) AS n) AS new",
            "links",
        )
    wait_for_standbys(cluster)


def wait_for_standbys(cluster: Cluster, within_seconds: float = 30) -> None:
    """Wait until both standbys have replayed what the primary has written so far."""
    written = cluster.primary().run_sql("SELECT pg_current_wal_lsn()")
    replayed = f"SELECT count(*) FROM pg_stat_replication WHERE replay_lsn >= '{written}'"
    wait_for(lambda: cluster.primary().run_sql(replayed) == "2", "both standbys are up to date", within_seconds)


def fill_caches(cluster: Cluster, plan: LoadPlan) -> None:
    """Load the plan's links into the cache of every shortener, with HEAD requests, which are not counted."""
    requests = [f"HEAD /{code} HTTP/1.1\r\nHost: drill\r\n\r\n".encode() for code in plan.codes(*CACHED)]
    for shortener in cluster.shorteners:
        responses = request_all((shortener.address, shortener.port), requests, is_head=True)
        assert all(response.status == 307 for response in responses), f"{shortener} does not find the drill's links"


def links_of(cluster: Cluster, plan: LoadPlan) -> tuple[dict[str, dict[str, str]], dict[str, dict[str, list[str]]]]:
    """The links that the plan created, node → code → target, and their idempotency keys, node → key → codes."""
    links: dict[str, dict[str, str]] = {}
    keys: dict[str, dict[str, list[str]]] = {}
    for member in cluster.postgresql:
        created = f"https://example.com/{plan.name}-create-%"
        rows = member.run_sql(f"SELECT code, target FROM links WHERE target LIKE '{created}'", "links")
        links[member.address] = dict(_pairs(rows))
        rows = member.run_sql(
            "SELECT k.key, l.code FROM idempotency_keys k JOIN links l ON l.id = k.link_id"
            f" WHERE k.key LIKE '{plan.name}-create-%'",
            "links",
        )
        of_node: dict[str, list[str]] = {}
        keys[member.address] = of_node
        for key, code in _pairs(rows):
            of_node.setdefault(key, []).append(code)
    return links, keys


def _pairs(rows: str) -> Iterator[tuple[str, str]]:
    for row in rows.splitlines():
        left, _, right = row.partition("|")
        yield left, right


def redis_digests(cluster: Cluster) -> dict[str, str]:
    """A digest of all data in the Redis of each node, while writes are paused."""
    master = cluster.redis_master()
    master.ask("CLIENT", "PAUSE", "15000", "WRITE")
    try:
        written = _offset(master)
        with contextlib.suppress(AssertionError):
            wait_for(lambda: all(_offset(member) >= written for member in cluster.redis), "replicas are current", 10)
        return {member.address: member.ask("DEBUG", "DIGEST") for member in cluster.redis}
    finally:
        master.ask("CLIENT", "UNPAUSE")


def _offset(member: Redis) -> int:
    """Return the position in the replication stream."""
    info = member.ask("INFO", "replication")
    return int(info["master_repl_offset" if info["role"] == "master" else "slave_repl_offset"])


def number_of_counted_codes(cluster: Cluster) -> int:
    return int(cluster.redis_master().ask("ZCARD", "us:top"))


def counted_events(member: Redis, epochs: Sequence[str]) -> dict[str, set[int]]:
    """Return the numbers of the counted events by epoch. The Redis Functions store them as bitmaps."""
    with redis.Redis(member.address, 6379, password=PASSWORD, socket_timeout=10) as client:
        return {epoch: set(_events_of(client, epoch)) for epoch in epochs}


def _events_of(client: "redis.Redis", epoch: str) -> Iterator[int]:
    for block, state in client.hgetall(f"us:e:{epoch}").items():
        first = int(block) * _BLOCK
        if state == b"full":
            yield from range(first, first + _BLOCK)
            continue
        bitmap = cast("bytes", client.get(f"us:b:{epoch}:{int(block)}") or b"")
        for place, byte in zip(count(first, 8), bitmap, strict=False):
            yield from (place + bit for bit in range(8) if byte & (0x80 >> bit))


def access_counts(address: str, port: int, codes: Sequence[str]) -> dict[str, int]:
    """The counts of these codes, from the analytics API."""
    parts = [codes[first : first + _CODES_IN_A_REQUEST] for first in range(0, len(codes), _CODES_IN_A_REQUEST)]
    pages = _get_analytics(address, port, [f"?{urlencode({'code': part}, doseq=True)}" for part in parts])
    counts = {item["code"]: item["access_count"] for page in pages for item in page["items"]}
    assert counts.keys() == set(codes), f"the analytics API does not find {len(set(codes) - counts.keys())} links"
    return counts


def read_breakdowns(address: str, port: int, codes: Sequence[str]) -> dict[str, dict[str, int]]:
    """Return code → name, such as `country DE` → clicks, from the analytics API."""
    start = datetime.now(UTC).date() - timedelta(days=1)  # the drill may have begun before midnight
    breakdowns = {
        code: {CLICKS: answer["access_count"], BOTS: answer["bots"]}
        for code, answer in _analytics(address, port, codes, f"?start={start}")
    }
    for dimension in DIMENSIONS:
        for code, answer in _analytics(address, port, codes, f"/breakdown?by={dimension}&start={start}"):
            values = {item["value"]: item["count"] for item in answer["items"]} | {"other": answer["other"]}
            breakdowns[code] |= {f"{dimension} {value}": clicks for value, clicks in values.items()}
    return breakdowns


def stored_breakdowns(member: Redis, codes: Sequence[str]) -> dict[str, dict[str, int]]:
    """Return the same as `read_breakdowns`, directly from Redis. The API would need six requests for each code."""
    today = day_number(datetime.now(UTC).date())
    with redis.Redis(member.address, 6379, password=PASSWORD, socket_timeout=10) as client:
        days = [client.hmget(f"us:d:{day}", codes) for day in (today - 1, today)] if codes else []
    return {
        code: _named(day_record.sum_records(msgspec.msgpack.decode(each) for each in records if each))
        for code, *records in zip(codes, *days, strict=True)
    }


def _named(record: Counter[str]) -> dict[str, int]:
    """Replace the keys of a day record with names, such as `country DE`."""
    values = {f"{dimensions.DIMENSIONS[int(key[0])]} {key[1:]}": record[key] for key in record if key < day_record.LINK}
    return {CLICKS: record[day_record.CLICKS], BOTS: record[day_record.BOTS], **values}


def _analytics(address: str, port: int, codes: Sequence[str], what: str) -> Iterator[tuple[str, Any]]:
    """Return each code with the response of the analytics API. `what` is appended to the URL."""
    return zip(codes, _get_analytics(address, port, [f"/{code}{what}" for code in codes]), strict=True)


def _get_analytics(address: str, port: int, paths: Sequence[str]) -> Iterator[Any]:
    headers = f"Host: drill\r\nX-Api-Key: {API_KEY}"
    requests = [f"GET /api/v1/analytics{path} HTTP/1.1\r\n{headers}\r\n\r\n".encode() for path in paths]
    for path, response in zip(paths, request_all((address, port), requests, connections=4), strict=True):
        assert response.status == 200, f"{path}: {response.status} {response.body.decode()}"
        yield json.loads(response.body)


def undelivered_events(cluster: Cluster) -> Mapping[str, float]:
    """The messages in the queue, and the bytes in each spool."""
    return {
        "queue": cluster.messages_in(QUEUE),
        **{f"spool of {member.address}": member.metric("spool_bytes") for member in cluster.shorteners},
    }
