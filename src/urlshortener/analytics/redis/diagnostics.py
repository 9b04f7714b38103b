"""The state of each Redis server and Sentinel, for `urlshortener doctor`."""

import asyncio
from dataclasses import dataclass

from redis.exceptions import AuthenticationError, RedisError

from urlshortener.analytics.redis.connection import (
    RedisServer,
    Sentinels,
    count_online_replicas,
    make_connection,
    parse_info,
)
from urlshortener.messages import Message

_LIMIT_SECONDS = 2.5


@dataclass(frozen=True, slots=True)
class RedisHost:
    """The state of one Redis server."""

    host: str
    away: str = ""  # why the server did not answer; empty if it did
    role: str = ""  # master, or slave
    policy: str = ""  # maxmemory-policy; empty if unknown
    used_bytes: int = 0
    max_bytes: int = 0  # maxmemory; 0: no limit
    has_append_only_file: bool = False
    replicas: int = 0  # number of online replicas
    link_to_master: str = ""  # up, or down; empty for a master


@dataclass(frozen=True, slots=True)
class SentinelHost:
    """The state of one Sentinel, and the servers that it knows."""

    host: str
    away: str = ""  # why the Sentinel did not answer; empty if it did
    master: tuple[str, int] | None = None
    replicas: tuple[tuple[str, int], ...] = ()


async def inspect_sentinels(address: Sentinels) -> list[SentinelHost]:
    return list(await asyncio.gather(*(_sentinel(host, port, address.master) for host, port in address.hosts)))


async def inspect(credentials: RedisServer | Sentinels, hosts: set[tuple[str, int]]) -> list[RedisHost]:
    return list(await asyncio.gather(*(_redis(credentials, host, port) for host, port in sorted(hosts))))


async def _redis(credentials: RedisServer | Sentinels, host: str, port: int) -> RedisHost:
    name = f"{host}:{port}"
    connection = make_connection(host, port, credentials)
    try:
        async with asyncio.timeout(_LIMIT_SECONDS):
            (text, policy) = await connection.pipeline([("INFO",), ("CONFIG", "GET", "maxmemory-policy")])
        if isinstance(text, RedisError):
            return RedisHost(name, away=_reason(text))
    except (RedisError, OSError, TimeoutError) as error:
        return RedisHost(name, away=_reason(error))
    finally:
        await connection.close()
    info = parse_info(text)
    return RedisHost(
        name,
        role=info["role"],
        policy="" if isinstance(policy, RedisError) or len(policy) < 2 else policy[1].decode(),
        used_bytes=int(info["used_memory"]),
        max_bytes=int(info["maxmemory"]),
        has_append_only_file=info["aof_enabled"] == "1",
        replicas=count_online_replicas(info),
        link_to_master=info.get("master_link_status", ""),
    )


async def _sentinel(host: str, port: int, master: str) -> SentinelHost:
    name = f"{host}:{port}"
    connection = make_connection(host, port, RedisServer(host, port))
    try:
        async with asyncio.timeout(_LIMIT_SECONDS):
            address, replicas = await connection.pipeline(
                [("SENTINEL", "GET-MASTER-ADDR-BY-NAME", master), ("SENTINEL", "REPLICAS", master)]
            )
    except (RedisError, OSError, TimeoutError) as error:
        return SentinelHost(name, away=_reason(error))
    finally:
        await connection.close()
    if isinstance(address, RedisError) or not address:
        return SentinelHost(name)
    known = (
        [] if isinstance(replicas, RedisError) else [dict(zip(one[::2], one[1::2], strict=False)) for one in replicas]
    )
    return SentinelHost(
        name,
        master=(address[0].decode(), int(address[1])),
        replicas=tuple((one[b"ip"].decode(), int(one[b"port"])) for one in known),
    )


_REASONS = {"NOAUTH": Message("it requires a password"), "LOADING": Message("it is loading its data")}


def _reason(error: Exception) -> str:
    word = str(error).partition(" ")[0]
    match error:
        case AuthenticationError():
            return Message("it rejected the username or password")
        case TimeoutError():
            return Message("it did not answer in time")
        case RedisError() if word.isupper():
            return _REASONS.get(word, word)
        case _:
            is_refused = "refused" in str(error).lower() or "111" in str(error)
            return Message("the connection was refused") if is_refused else type(error).__name__
