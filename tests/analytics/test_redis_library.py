"""The function library in Redis: how it is loaded, and which batches it rejects."""

from typing import Any

import msgspec
import pytest

from tests.analytics.redis_stores import BLOCK, OpenRepository, address_of, event
from tests.local_servers.redis import Redis
from urlshortener.analytics.redis.connection import RedisClient
from urlshortener.analytics.redis.repository import LIBRARY
from urlshortener.analytics.repository import RecordResult
from urlshortener.errors import StoreUnavailable


async def test_the_store_is_unavailable_if_the_library_is_missing_after_loading_it(
    open_repository: OpenRepository, redis_server: Redis, redis_database: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def load_into_previous_master(connection: RedisClient, library: str) -> None:
        """Do nothing, as if another server had become master in the meantime."""

    monkeypatch.setattr(RedisClient, "load_library", load_into_previous_master)
    monkeypatch.setattr("urlshortener.analytics.redis.repository._VERSION", "v0")
    store = open_repository(address_of(redis_server, redis_database))
    with pytest.raises(StoreUnavailable):
        await store.record([event(0)])
    with pytest.raises(StoreUnavailable):
        await store.top(1, 0)


async def test_a_library_is_not_replaced_by_another_of_the_same_version(
    open_repository: OpenRepository, own_redis: Redis
) -> None:
    """Otherwise, two releases whose library differs only in comments would replace each other's library repeatedly."""

    def loaded_code() -> object:
        return own_redis.ask("FUNCTION", "LIST", "WITHCODE")[0]["library_code"]

    other_release = f"{LIBRARY}\n-- another comment"
    own_redis.ask("FUNCTION", "LOAD", other_release)
    repository = open_repository(address_of(own_redis))
    assert (await repository.record([event(0)])).counted == 1
    assert loaded_code() == other_release
    await repository._client.load_library(LIBRARY)  # a second process may also load the library because it was missing
    assert loaded_code() == other_release


async def test_two_versions_of_the_library_can_be_used_at_the_same_time(
    open_repository: OpenRepository, redis_server: Redis, redis_database: int
) -> None:
    store = open_repository(address_of(redis_server, redis_database))
    await store.record([event(0)])
    newer = LIBRARY.replace("_v6", "_v9")
    redis_server.ask("FUNCTION", "LOAD", "REPLACE", newer)
    assert (await store.record([event(0), event(1)])).duplicates == 1
    both = redis_server.ask("FUNCTION", "LIST", "LIBRARYNAME", "shortener_counting_v*")
    assert len(both) == 2
    redis_server.ask("FUNCTION", "DELETE", "shortener_counting_v9")


async def test_the_library_is_loaded_again_if_the_server_lost_it(
    open_repository: OpenRepository, own_redis: Redis
) -> None:
    store = open_repository(address_of(own_redis))
    await store.record([event(0)])
    own_redis.ask("FUNCTION", "FLUSH")
    assert (await store.top(10, 0)).total == 1
    own_redis.ask("FUNCTION", "FLUSH")
    assert await store.record([event(0), event(1)]) == RecordResult(1, 1)


# The format is described in functions/batch.lua.
VALID_BATCH: list[Any] = [
    [["epoch", 0, 7, 7]],
    ["foreign"],
    [["1:2", "1:2", ["request"]]],
    [[9, 0, "", {"1DE": 1}, "cat", 1, 0, 1, ",visitor", {"1DE": 1}]],
    [["epoch", "host", 7, 0, 1, 7]],
    [600, 1000],
]


def with_element(number: int, part: object) -> list[object]:
    return [*VALID_BATCH[:number], part, *VALID_BATCH[number + 1 :]]


@pytest.mark.parametrize(
    "batch",
    [
        "no batch",
        VALID_BATCH[:5],
        with_element(0, "epoch"),
        with_element(0, [["", 0, 7, 7]]),
        with_element(0, [["epoch", -1, 7, 7]]),
        with_element(0, [["epoch", 2**32, 7, 7]]),
        with_element(0, [["epoch", 0, 7]]),
        with_element(0, [["epoch", 0, 7, 6]]),
        with_element(0, [["epoch", 0, 7, 7], ["epoch", 1, 0.5, 7]]),
        with_element(0, [["epoch", 0, 7, BLOCK]]),
        with_element(1, [""]),
        with_element(1, [5]),
        with_element(2, [["1:2", "1:2"]]),
        with_element(2, [["1:2", "1:2", ["request", ""]]]),
        with_element(2, [["1:2", "1:2", [5]]]),
        with_element(2, [["1:2", "", ["request"]]]),
        with_element(3, [[9, 0, "", {}, "cat", 1, 0, 1]]),
        with_element(3, [[9, -1, "", {}]]),
        with_element(3, [[9, 0, "", "1DE"]]),
        with_element(3, [[9, 0, "", {}, "cat", 1, 0, 1, ""]]),
        with_element(3, [[9, 0, "", {}, "cat", 1, 0, 1, "", "1DE"]]),
        with_element(3, [[9, 0, "", {}, "cat", 1, 0, 1, "", {"": 1}]]),
        with_element(3, [[9, 0, "", {}, "cat", 1, 0, 1, "", {"1DE": -1}]]),
        with_element(3, [[-9, 0, "", {}, "cat", 1, 0, 1, ""]]),
        with_element(3, [[9, 0, "", {}, "", 1, 0, 1, "", {}]]),
        with_element(3, [[9, 0, "", {}, "cat", "one", 0, 1, "", {}]]),
        with_element(3, [[9, 0, "", {}, "cat", 1.5, 0, 1, "", {}]]),
        with_element(3, [[9, 0, "", {}, "cat", 1, -1, 1, "", {}]]),
        with_element(3, [[9, 0, "", {}, "cat", 1, 0, 2**52, "", {}]]),
        with_element(3, [[9, 0, "", {}, "cat", 1, 0, 1, "visitor", {}]]),
        with_element(3, [[9, 0, "", {}, "cat", 1, 0, 1, 5, {}]]),
        with_element(3, [[9, 0, {}, {}]]),
        with_element(4, ["far"]),
        with_element(4, [["epoch", "host", 7, 2, 1, 7]]),
        with_element(5, [600]),
        with_element(5, [600, -1]),
    ],
)
async def test_an_invalid_batch_changes_nothing(
    open_repository: OpenRepository, redis_server: Redis, redis_database: int, batch: object
) -> None:
    store = open_repository(address_of(redis_server, redis_database))
    await store.record([])
    connection = RedisClient(address_of(redis_server, redis_database))
    packed = msgspec.msgpack.encode(batch)
    try:
        with pytest.raises(StoreUnavailable):
            await connection.read(("FCALL", "shortener_count_v6", 0, packed))
        assert await connection.read(("DBSIZE",)) == [1], "the only key is the counter that every batch increases"
        good = ("FCALL", "shortener_count_v6", 0, msgspec.msgpack.encode(VALID_BATCH))
        known = [[b"epoch", 7, 7, b"\x01"], [b"foreign"], [b"request"]]
        assert await connection.read(good, good) == [[0], known]
    finally:
        await connection.close()
