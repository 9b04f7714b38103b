"""The checks of `urlshortener doctor`: settings, back ends, spool and missing events."""

import asyncio
import os
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from urlshortener.analytics.repository import Gap
from urlshortener.bootstrap import backends, move
from urlshortener.cli.reconcile import find_gaps
from urlshortener.cli.ui import local_url, service_answers
from urlshortener.events.spool import diagnostics as spool_diagnostics
from urlshortener.findings import MISSING_CLICKS, Finding, error, format_size, note, ok
from urlshortener.messages import Message, plural
from urlshortener.settings import Settings, find_misspelled

if TYPE_CHECKING:
    from urlshortener.analytics.redis.diagnostics import RedisHost, SentinelHost
    from urlshortener.database.postgresql_diagnostics import DatabaseHost
    from urlshortener.events.amqp.diagnostics import BrokerHost

_MANY_MESSAGES = 10_000
_NEARLY_FULL = 0.9


async def check_names(_: Settings) -> list[Finding]:
    """Report environment variables that look like misspelled settings."""
    return [
        note(
            name,
            Message("is not a setting, but looks like one"),
            Message("If you meant %(meant)s, rename it.", meant=meant),
        )
        for name, meant in find_misspelled(os.environ).items()
    ]


async def check_service(settings: Settings) -> list[Finding]:
    """Check that `urlshortener run` answers. Report nothing with a broker, because the services may run elsewhere."""
    if settings.events_url.scheme != "in-process":
        return []
    url = local_url(settings, settings.shortener_port)
    if await service_answers(url):
        advice = Message("The other checks use this shell's environment variables. The service may use other values.")
        return [ok(Message("service"), Message("is responding at %(url)s", url=url), advice)]
    advice = Message("Start it with `urlshortener run`. If it is running, run `doctor` with its environment variables.")
    return [note(Message("service"), Message("is not responding at %(url)s", url=url), advice)]


async def check_links(settings: Settings) -> list[Finding]:
    """Check the hosts in LINKS_URL and LINKS_READ_URL."""
    if settings.links_url.scheme == "sqlite":
        return [_check_file(Message("links"), settings.links_url.path), *await _check_sqlite_schema(settings)]
    hosts, read_hosts, expected_schema = await backends.inspect_databases(settings)
    primaries = [host for host in hosts if not host.away and not host.is_replica]
    findings = []
    for host in hosts:
        subject = f"PostgreSQL {host.host}"
        if host.away:
            level = note if primaries else error
            findings.append(level(subject, _no_answer(host.away), Message("Start it, or correct LINKS_URL.")))
        elif host.is_replica:
            findings.append(ok(subject, Message("replica")))
        else:
            findings += _check_primary(subject, host, expected_schema)
    if not primaries:
        description = Message(
            "no host in LINKS_URL is a primary: cached links redirect, but links cannot be created or changed"
        )
        advice = Message("Start the primary, or wait until the failover is complete.")
        findings.append(error("PostgreSQL", description, advice))
    elif primaries[0].schema == expected_schema:
        findings += await _check_unused_links(settings)
    return findings + [_check_read_host(host) for host in read_hosts]


async def _check_unused_links(settings: Settings) -> list[Finding]:
    links = backends.open_links(settings, backends.open_database(settings))
    try:
        path = await move.find_unused_links(settings, links)
    finally:
        await links.close()
    if path is None:
        return []
    description = Message("%(file)s has links that are not used", file=path)
    return [error(Message("links"), description, move.UNUSED_LINKS_ADVICE)]


def _no_answer(reason: str) -> Message:
    return Message("does not answer: %(reason)s", reason=reason)


def _check_primary(subject: str, host: "DatabaseHost", expected_schema: str) -> list[Finding]:
    schema = host.schema or Message("missing")
    description = Message(
        "primary, %(replicas)s replicas connected, schema %(schema)s", replicas=host.replicas, schema=schema
    )
    findings = [ok(subject, description)]
    if host.schema is None:
        findings.append(error(subject, Message("the tables are missing"), Message("Run `urlshortener migrate`.")))
    elif host.schema < expected_schema:
        description = Message(
            "the schema has version %(schema)s, but this release needs %(expected)s",
            schema=host.schema,
            expected=expected_schema,
        )
        findings.append(error(subject, description, Message("Run `urlshortener migrate`.")))
    elif host.schema > expected_schema:
        findings.append(_newer_schema(subject, host.schema, expected_schema))
    if host.is_synchronous and not host.replicas:
        description = Message("commits wait for a standby, but none is connected: every write times out")
        findings.append(error(subject, description, Message("Start a standby. Rebuild it if it has diverged.")))
    if host.connections >= _NEARLY_FULL * host.max_connections:
        description = Message(
            "%(connections)s of %(max)s connections are in use", connections=host.connections, max=host.max_connections
        )
        advice = Message("Close idle connections, raise max_connections, or use a pooler.")
        findings.append(error(subject, description, advice))
    return findings


async def _check_sqlite_schema(settings: Settings) -> list[Finding]:
    schema, expected_schema = await backends.inspect_sqlite(settings)
    if schema is None or schema == expected_schema:
        return []
    if schema > expected_schema:
        return [_newer_schema(Message("links"), schema, expected_schema)]
    description = Message(
        "the schema has version %(schema)s, but this release needs %(expected)s",
        schema=schema,
        expected=expected_schema,
    )
    return [note(Message("links"), description, Message("`urlshortener run` upgrades it at the next start."))]


def _newer_schema(subject: str, schema: str, expected_schema: str) -> Finding:
    description = Message(
        "the schema has version %(schema)s, which is newer than that of this release (%(expected)s)",
        schema=schema,
        expected=expected_schema,
    )
    return note(subject, description, Message("This is normal after a rollback. Otherwise, install the newer release."))


def _check_read_host(host: "DatabaseHost") -> Finding:
    subject = Message("PostgreSQL %(host)s (reads)", host=host.host)
    if host.away:
        return note(subject, _no_answer(host.away), Message("Start it. Until then the primary serves reads."))
    if host.is_replica and not host.is_receiving:
        description = Message("replica without a connection to its primary: its data is old")
        return error(subject, description, Message("See its log."))
    return ok(subject, Message("replica, connected to its primary") if host.is_replica else Message("primary"))


async def check_events(settings: Settings) -> list[Finding]:
    """Check the hosts in EVENTS_URL, and the queue."""
    if settings.events_url.scheme == "in-process":
        return [ok(Message("events"), Message("the service counts the clicks itself, without a broker"))]
    hosts = await backends.inspect_brokers(settings)
    working = [host for host in hosts if not host.away and not host.difference]
    findings = []
    for host in hosts:
        subject = f"RabbitMQ {host.host}"
        if host.difference:
            advice = Message(
                "Drain and delete the exchange or queue, so that it is created again, or choose another name."
            )
            description = Message(
                "an exchange or queue exists with different properties: %(difference)s", difference=host.difference
            )
            findings.append(error(subject, description, advice))
        elif host.away:
            level = note if working else error
            findings.append(level(subject, _no_answer(host.away), Message("Start it, or correct EVENTS_URL.")))
        elif host.is_blocked:
            description = Message("accepts no messages because of a memory or disk alarm; events wait in the spools")
            advice = Message("Free memory or disk space. `rabbitmq-diagnostics alarms` shows which is needed.")
            findings.append(error(subject, description, advice))
        else:
            findings.append(ok(subject, Message("answers; the exchange and the queues exist")))
    return findings + [finding for host in working[:1] for finding in _check_queue(settings.events_queue, host)]


def _check_queue(name: str, host: "BrokerHost") -> list[Finding]:
    subject = Message("queue %(name)s", name=name)
    size = Message("%(messages)s messages, %(consumers)s consumers", messages=host.messages, consumers=host.consumers)
    if not host.consumers:
        advice = Message(
            "Start analytics-service. If it is running, its log says why it does not consume: "
            "`counting_paused` means that Redis does not accept writes."
        )
        findings = [error(subject, Message("%(size)s: nothing is counted", size=size), advice)]
    elif host.messages > _MANY_MESSAGES:
        advice = Message("If the number is decreasing, wait. Otherwise, add replicas of analytics-service.")
        findings = [error(subject, Message("%(size)s: counts are delayed", size=size), advice)]
    else:
        findings = [ok(subject, size)]
    if host.dead_letters:
        findings.append(_dead_letters(Message("queue %(name)s", name=name + ".dead"), host.dead_letters))
    return findings


def _dead_letters(subject: str, count: int) -> Finding:
    advice = Message(
        "`urlshortener dead-letters show` shows the reasons. `urlshortener dead-letters replay` "
        "republishes those that this version can read."
    )
    description = Message(
        "%(count)s dead letters: messages that are not valid events and were not counted", count=count
    )
    return error(subject, description, advice)


async def check_spool(settings: Settings) -> list[Finding]:
    """Check the spool on this machine."""
    spool = await asyncio.to_thread(spool_diagnostics.inspect, settings.spool_dir)
    subject = Message("spool %(folder)s", folder=settings.spool_dir)
    if not spool.exists:
        advice = Message("Run this command where shortener-service runs.")
        return [note(subject, Message("does not exist on this machine"), advice)]
    age = (
        Message("; the oldest file was last written %(seconds)s s ago", seconds=round(spool.oldest_seconds))
        if spool.bytes
        else ""
    )
    description = Message(
        "%(size)s of buffered clicks, which may already have been counted%(age)s",
        size=format_size(spool.bytes),
        age=age,
    )
    findings = [ok(subject, description)]
    if spool.bytes > _NEARLY_FULL * settings.spool_max_bytes or spool.free_bytes < settings.spool_max_bytes // 100:
        size = Message(
            "%(used)s of %(max)s used, %(free)s free on the volume",
            used=format_size(spool.bytes),
            max=format_size(settings.spool_max_bytes),
            free=format_size(spool.free_bytes),
        )
        description = Message("is nearly full (%(size)s): new events will soon be lost", size=size)
        advice = Message("Restore the broker, or enlarge the volume and SPOOL_MAX_BYTES.")
        findings.append(error(subject, description, advice))
    if spool.unadopted:
        description = Message("contains unsent events of stopped processes (%(count)s)", count=spool.unadopted)
        advice = Message("Start shortener-service with this SPOOL_DIR. It sends these events.")
        findings.append(error(subject, description, advice))
    if spool.quarantined:
        description = Message(
            "%(count)s files are in quarantine because they are damaged or older than a week", count=spool.quarantined
        )
        advice = Message("See SPOOL_DIR/quarantine, and the section 'Counts that are missing' in docs/operations.md.")
        findings.append(error(subject, description, advice))
    if spool.dead_letters:
        findings.append(_dead_letters(subject, spool.dead_letters))
    return findings


async def check_analytics(settings: Settings) -> list[Finding]:
    """Check the hosts in STATS_URL."""
    if settings.stats_url.scheme == "sqlite":
        return [_check_file(Message("counts"), settings.stats_url.path)]
    hosts, sentinels = await backends.inspect_redis(settings)
    findings = _check_sentinels(sentinels)
    masters = [host for host in hosts if host.role == "master"]
    for host in hosts:
        findings += _check_redis(host, has_master=bool(masters), has_sentinels=bool(sentinels))
    if not masters:
        description = Message("no master answers: nothing is counted, and events wait in the queue")
        advice = Message("Start it. With Sentinel, wait until the failover is complete.")
        findings.append(error("Redis", description, advice))
    return findings


def _check_sentinels(sentinels: Sequence["SentinelHost"]) -> list[Finding]:
    findings = []
    for sentinel in sentinels:
        subject = f"Sentinel {sentinel.host}"
        if sentinel.away:
            advice = Message("Start it. A failover needs a majority of the Sentinels.")
            findings.append(note(subject, _no_answer(sentinel.away), advice))
        elif sentinel.master is None:
            description = Message("does not know the master in STATS_URL")
            findings.append(error(subject, description, Message("Correct its name in STATS_URL.")))
        else:
            description = Message("reports %(host)s as the master", host=":".join(map(str, sentinel.master)))
            findings.append(ok(subject, description))
    if len({sentinel.master for sentinel in sentinels if sentinel.master}) > 1:
        advice = Message("Wait until the failover is complete. If they still disagree, restart the one that differs.")
        findings.append(error(Message("Sentinels"), Message("report different masters"), advice))
    if sentinels and 2 * sum(not sentinel.away for sentinel in sentinels) <= len(sentinels):
        description = Message("at least half do not answer: a failed master would not be replaced")
        findings.append(error(Message("Sentinels"), description, Message("Start them.")))
    return findings


def _check_redis(host: "RedisHost", *, has_master: bool, has_sentinels: bool) -> list[Finding]:
    subject = f"Redis {host.host}"
    if host.away:
        level = note if has_master else error
        return [level(subject, _no_answer(host.away), Message("Start it, or correct STATS_URL."))]
    if host.role != "master":
        if host.link_to_master != "up":
            advice = Message("See its log, and check which master it is configured for.")
            return [error(subject, Message("replica without a connection to its master"), advice)]
        return [ok(subject, Message("replica, connected to its master"))]
    description = Message(
        "master, %(replicas)s replicas connected, uses %(size)s",
        replicas=host.replicas,
        size=format_size(host.used_bytes),
    )
    findings = [ok(subject, description)]
    if host.policy not in ("noeviction", ""):
        description = Message("may evict counts: its maxmemory-policy is %(policy)s", policy=host.policy)
        advice = Message("Run CONFIG SET maxmemory-policy noeviction, and change its configuration file.")
        findings.append(error(subject, description, advice))
    if host.max_bytes and host.used_bytes > _NEARLY_FULL * host.max_bytes:
        description = Message(
            "uses %(used)s of %(max)s: if it is full, nothing is counted",
            used=format_size(host.used_bytes),
            max=format_size(host.max_bytes),
        )
        findings.append(error(subject, description, Message("Raise maxmemory.")))
    if not host.has_append_only_file:
        description = Message("has no append-only file: a crash would lose counts permanently")
        advice = Message("Run CONFIG SET appendonly yes, and change its configuration file.")
        findings.append(error(subject, description, advice))
    if has_sentinels and not host.replicas:
        description = Message("has no replica: events stay in the queue until a replica has their counts")
        findings.append(error(subject, description, Message("Start a replica, or use redis:// for a single Redis.")))
    return findings


async def check_reconciliation(settings: Settings) -> list[Finding]:
    """Check that every recorded access is counted."""
    return describe_gaps(await find_gaps(settings))


def describe_gaps(gaps: Sequence[Gap]) -> list[Finding]:
    """Report how many accesses were recorded but not counted."""
    missing = sum(gap.missing for gap in gaps)
    if not missing:
        return [ok(MISSING_CLICKS, Message("none (every click that was recorded more than a minute ago is counted)"))]
    advice = Message(
        "`urlshortener reconcile` shows where and when they were recorded. docs/operations.md explains what to do."
    )
    description = plural(
        "%(num)s click that was recorded more than a minute ago is not counted",
        "%(num)s clicks that were recorded more than a minute ago are not counted",
        missing,
    )
    return [error(MISSING_CLICKS, description, advice)]


def _check_file(subject: str, path: str) -> Finding:
    file = Path(path)
    if not file.exists():
        description = Message("%(file)s does not exist yet", file=file)
        return note(subject, description, Message("`urlshortener run` creates it."))
    return ok(subject, Message("%(size)s in %(file)s", file=file, size=format_size(file.stat().st_size)))
