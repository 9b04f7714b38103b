"""What `urlshortener doctor` reports about real servers that work, have problems, or are unreachable."""

import asyncio
import contextlib
import logging
import time
from collections.abc import AsyncIterator, Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from threading import Event
from uuid import uuid4

import aiormq
import pytest

from tests.analytics.accesses import access
from tests.end_to_end.systems import settings_of
from tests.local_servers.postgresql import Postgresql, PostgresqlPair
from tests.local_servers.rabbitmq import Rabbitmq
from tests.local_servers.redis import Redis, RedisSentinel
from urlshortener.analytics.gaps import EpochProgress
from urlshortener.analytics.redis.connection import RedisClient, RedisServer
from urlshortener.analytics.redis.repository import RedisAnalytics
from urlshortener.bootstrap import backends
from urlshortener.cli import doctor
from urlshortener.cli.public_url_check import check_public_url
from urlshortener.database.postgresql import PostgresqlDatabase, migrate
from urlshortener.database.postgresql_connect import Servers
from urlshortener.events.amqp import AmqpConsumer, Broker, Topology
from urlshortener.events.event import EventId
from urlshortener.events.spool.spool import Spool
from urlshortener.findings import Finding, Level, ok
from urlshortener.links.link import Draft
from urlshortener.links.sql_repository import SqlLinkRepository
from urlshortener.settings import Settings

UNUSED = "127.0.0.1:9"


@pytest.fixture(autouse=True)
def enable_logs_again() -> Iterator[None]:
    yield
    logging.disable(logging.NOTSET)


@pytest.fixture
def environment(
    postgresql: Postgresql,
    database: str,
    rabbitmq: Rabbitmq,
    vhost: str,
    redis_server: Redis,
    redis_database: int,
    tmp_path: Path,
) -> dict[str, str]:
    settings = settings_of(postgresql, database, rabbitmq, vhost, redis_server, redis_database)
    return {**settings, "DATA_DIR": str(tmp_path)}


async def examine(environment: dict[str, str], code: str | None = None) -> tuple[str, int]:
    """Return the output and the exit code."""
    async with asyncio.timeout(40):
        findings = await doctor.examine(Settings.read(environment), code)
    has_errors = any(finding.level is Level.ERROR for finding in findings)
    return "\n".join(map(str, findings)), int(has_errors)


def has(text: str, level: str, *texts: str) -> bool:
    """Return whether a finding of this level contains all of these texts."""
    return any(line.startswith(level) and all(part in line for part in texts) for line in text.splitlines())


@contextlib.asynccontextmanager
async def consumer(rabbitmq: Rabbitmq, vhost: str) -> AsyncIterator[None]:
    """Consume messages without acknowledging them."""
    source = AmqpConsumer(
        Broker(((rabbitmq.host, rabbitmq.port),), rabbitmq.user, rabbitmq.password, vhost), Topology()
    )
    async with source.deliveries():
        while not source.is_connected:
            await asyncio.sleep(0.02)
        await asyncio.sleep(0.2)  # until the broker reports the consumer
        yield


def servers(postgresql: Postgresql, database: str) -> Servers:
    return Servers(((postgresql.host, postgresql.port),), postgresql.user, postgresql.password, database)


async def test_a_healthy_system_has_no_errors_and_the_count_of_a_link_is_explained(
    environment: dict[str, str], postgresql: Postgresql, database: str, rabbitmq: Rabbitmq, vhost: str
) -> None:
    await migrate(servers(postgresql, database))
    store = SqlLinkRepository(PostgresqlDatabase(servers(postgresql, database)))
    now = datetime.now(UTC)

    await store.add_many([Draft(uuid4(), "cat", "https://example.com/", now)])
    await store.close()
    async with consumer(rabbitmq, vhost):
        text, code = await examine(environment, "cat")
        assert code == 0, text
        assert has(text, "ok", "PostgreSQL", "primary") and has(text, "ok", "RabbitMQ", "answers")
        assert has(text, "ok", "queue access_logs", "0 messages, 1 consumers")
        assert has(text, "ok", "Redis", "master") and has(text, "ok", "missing clicks")
        assert has(text, "ok", "count of cat", "no accesses; the link exists")
        assert has(text, "ok", "count of cat", "nobody has followed this link yet")
        assert has((await examine(environment, "dog"))[0], "ERROR", "count of dog", "no link has this code")
        assert has((await examine(environment, "a?b"))[0], "ERROR", "not a valid code")


async def test_problems_of_database_and_broker_are_reported(
    environment: dict[str, str], rabbitmq: Rabbitmq, vhost: str
) -> None:
    text, code = await examine(environment)
    assert code == 1
    assert has(text, "ERROR", "the tables are missing")
    assert has(text, "ERROR", "queue access_logs", "0 consumers: nothing is counted")

    address = f"amqp://{rabbitmq.user}:{rabbitmq.password}@{rabbitmq.host}:{rabbitmq.port}/{vhost}"
    connection = await aiormq.connect(address)
    channel = await connection.channel()
    await channel.basic_publish(b"{}", routing_key="access_logs.dead")
    await connection.close()
    assert has((await examine(environment))[0], "ERROR", "queue access_logs.dead", "1 dead letters")

    other = await aiormq.connect(address)
    channel = await other.channel()
    await channel.queue_declare("taken", durable=True)
    await other.close()
    assert has(
        (await examine({**environment, "EVENTS_QUEUE": "taken"}))[0], "ERROR", "different properties", "queue 'taken'"
    )
    await asyncio.to_thread(rabbitmq.raise_memory_alarm)
    try:
        assert has((await examine(environment))[0], "ERROR", "RabbitMQ", "accepts no messages")
    finally:
        await asyncio.to_thread(rabbitmq.clear_memory_alarm)


@pytest.mark.parametrize(
    ("name", "change", "expected"),
    [
        ("LINKS_URL", lambda url: url.replace("@127.0.0.1:", "@127.0.0.1:9,127.0.0.1:"), ("note", "refused")),
        ("LINKS_URL", lambda url: f"{url}x", ("ERROR", "the database does not exist")),
        ("LINKS_PASSWORD", lambda _: "wrong", ("ERROR", "wrong user or password")),
        ("EVENTS_PASSWORD", lambda _: "wrong", ("ERROR", "rejected the username or password")),
        ("EVENTS_URL", lambda _: f"amqp://{UNUSED}/x", ("ERROR", "RabbitMQ", "does not answer")),
        ("STATS_PASSWORD", lambda _: "wrong", ("ERROR", "rejected the username or password")),
        ("STATS_URL", lambda _: f"redis://{UNUSED}/0", ("ERROR", "no master answers")),
        ("LINKS_READ_URL", lambda _: f"postgresql://x@{UNUSED}/x", ("note", "(reads)", "connection refused")),
    ],
)
async def test_unreachable_servers_and_rejected_logins_are_reported(
    environment: dict[str, str], name: str, change: object, expected: tuple[str, ...]
) -> None:
    assert callable(change)
    text, _ = await examine({**environment, name: change(environment.get(name, ""))})
    assert has(text, *expected), text
    assert "wrong\n" not in text and "Traceback" not in text


async def test_problems_of_redis_and_missing_counts_are_reported(
    environment: dict[str, str], redis_server: Redis, redis_database: int
) -> None:
    connection = RedisClient(
        RedisServer(redis_server.host, redis_server.port, redis_server.password, database=redis_database)
    )
    store = RedisAnalytics(connection, retention=timedelta(days=1))
    await store.record([access(EventId("epoch", 0), "cat", datetime.now(UTC))])
    lost = EpochProgress("pod-1", 9, True, int(time.time()) - 90)
    await connection.read(("HSET", "us:progress", "epoch", lost.pack()))
    redis_server.ask("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
    redis_server.ask("CONFIG", "SET", "appendonly", "no")
    try:
        text, code = await examine(environment, "cat")
    finally:
        redis_server.ask("CONFIG", "SET", "maxmemory-policy", "noeviction")
        redis_server.ask("CONFIG", "SET", "appendonly", "yes")
        await store.close()
    redis_server.ask("CONFIG", "SET", "maxmemory", str(int(1.02 * redis_server.ask("INFO", "memory")["used_memory"])))
    try:
        assert has((await examine(environment))[0], "ERROR", "if it is full")
    finally:
        redis_server.ask("CONFIG", "SET", "maxmemory", "0")
    assert code == 1
    assert has(text, "ERROR", "may evict counts") and has(text, "ERROR", "has no append-only file")
    assert has(text, "ERROR", "9 clicks that were recorded more than a minute ago are not counted")
    assert has(text, "note", "count of cat", "may delay counting")


async def test_sentinels_are_checked(environment: dict[str, str], redis_sentinel: RedisSentinel) -> None:
    group = redis_sentinel
    hosts = ",".join(f"{host}:{port}" for host, port in group.hosts)
    sentinel_settings = {
        "STATS_PASSWORD": group.password,
        "STATS_URL": f"redis+sentinel://{hosts}/{group.master_name}/0",
    }
    text, _ = await examine({**environment, **sentinel_settings})
    assert has(text, "ok", "Sentinel", "as the master") and has(text, "ok", "replica, connected to its master"), text
    assert not has(text, "ERROR", "Sentinel")
    text, _ = await examine({**environment, **sentinel_settings, "STATS_URL": f"redis+sentinel://{hosts}/another/0"})
    assert has(text, "ERROR", "does not know the master in STATS_URL")
    text, _ = await examine(
        {**environment, **sentinel_settings, "STATS_URL": f"redis+sentinel://{UNUSED},{hosts}/{group.master_name}/0"}
    )
    assert has(text, "note", f"Sentinel {UNUSED}", "refused")


async def test_the_spool_is_checked(environment: dict[str, str], tmp_path: Path) -> None:
    folder = tmp_path / "spool"
    alive, dead = Spool(folder, 1 << 20), Spool(folder, 1 << 20)
    for spool in (alive, dead):
        await spool.append("cat", datetime.now(UTC), None, None, None, None)
    text, _ = await examine(environment)
    assert has(text, "ok", "spool", "the oldest file was last written") and not has(text, "ERROR", "spool")

    dead._own.release()
    (folder / "quarantine").mkdir()
    (folder / "quarantine" / "x-0-0.damaged").write_bytes(b"?")
    (folder / "dead-letters.jsonl").write_text("{}\n{}\n")
    text, _ = await examine({**environment, "SPOOL_MAX_BYTES": "300"})
    assert has(text, "ERROR", "spool", "unsent events of stopped processes (1)")
    assert has(text, "ERROR", "spool", "1 files are in quarantine") and has(text, "ERROR", "spool", "2 dead letters")
    assert has(text, "ERROR", "spool", "nearly full")
    alive.close()


async def test_a_missing_primary_or_synchronous_standby_is_reported(
    environment: dict[str, str], synchronous_postgresql_pair: PostgresqlPair
) -> None:
    pair = synchronous_postgresql_pair
    primary, standby = pair.primary, pair.replica
    url = "postgresql://{0.user}@{0.host}:{0.port}/postgres"
    settings = {
        **environment,
        "LINKS_URL": url.format(primary),
        "LINKS_READ_URL": url.format(standby),
        "LINKS_PASSWORD": primary.password,
    }
    text, _ = await examine(settings)
    assert has(text, "ok", "primary, 1 replicas") and has(text, "ok", "(reads)", "replica, connected to its primary"), (
        text
    )
    text, _ = await examine({**settings, "LINKS_URL": url.format(standby)})
    assert has(text, "ERROR", "no host in LINKS_URL is a primary")
    await asyncio.to_thread(standby.kill)
    text, _ = await examine(settings)
    assert has(text, "ERROR", "commits wait for a standby, but none is connected"), text


async def test_a_single_process_without_servers_is_checked(tmp_path: Path) -> None:
    text, code = await examine({"DATA_DIR": str(tmp_path)}, "cat")
    assert has(text, "note", "links", "does not exist yet") and has(text, "ok", "events", "without a broker")
    assert code == 1 and has(text, "ERROR", "count of cat", "no link has this code")


async def test_a_running_service_continues_while_a_check_blocks(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    has_continued = Event()

    async def block(_: Settings) -> list[Finding]:
        return [ok("test", "the service continued" if has_continued.wait(10) else "the service waited")]

    monkeypatch.setattr(doctor, "_CHECKS", {"test": block, "missing clicks": block})
    settings = Settings.read({"DATA_DIR": str(tmp_path)})
    analytics = backends.open_analytics(settings)
    examining = asyncio.create_task(doctor.examine_running(settings, "run", analytics))
    await asyncio.sleep(0.1)
    has_continued.set()
    assert [finding.description for finding in await examining] == [
        "the service continued",
        "none (every click that was recorded more than a minute ago is counted)",
    ]
    await analytics.close()


async def test_the_page_waits_long_enough_for_a_public_url_that_does_not_answer(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(doctor, "_CHECKS", {"PUBLIC_URL": check_public_url, "missing clicks": check_public_url})
    async with await asyncio.start_server(lambda *_: None, "127.0.0.1", 0) as server:
        url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        settings = Settings.read({"PUBLIC_URL": url, "DATA_DIR": str(tmp_path)})
        analytics = backends.open_analytics(settings)
        findings = await doctor.examine_running(settings, "run", analytics)
        await analytics.close()
    assert "no answer within" in findings[0].description
