"""Opens a back end for each URL in the settings. The URL's scheme selects the back end, such as `sqlite`.

Drivers are imported inside functions, so that, for example, a process without RabbitMQ does not load the RabbitMQ
client.
"""

import contextlib
from collections.abc import Mapping, Sequence
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from urlshortener.analytics.access_record import RetryDetection
from urlshortener.analytics.repository import AnalyticsRepository
from urlshortener.bootstrap import folder_checks
from urlshortener.branding.brand import Brand
from urlshortener.clock import utc_now
from urlshortener.errors import ConfigError
from urlshortener.events.dead_letters import DeadLetters, SpoolDeadLetters
from urlshortener.events.event_source import EventSource
from urlshortener.events.spool.spool import Spool
from urlshortener.links import codes
from urlshortener.links.blocked_domains import BlockedDomains
from urlshortener.links.repository import LinkRepository
from urlshortener.settings import BackendUrl, Settings

if TYPE_CHECKING:
    from urlshortener.accounts.api_keys import ApiKeys
    from urlshortener.accounts.history import AccountHistory
    from urlshortener.accounts.people import People
    from urlshortener.accounts.sessions import Sessions
    from urlshortener.analytics.day_archive import DayArchive
    from urlshortener.analytics.delayed_clicks import DelayedClicks
    from urlshortener.analytics.link_clicks import LinkClicks
    from urlshortener.analytics.link_spaces import LinkSpaces
    from urlshortener.analytics.redis import connection as redis_connection
    from urlshortener.analytics.redis.diagnostics import RedisHost, SentinelHost
    from urlshortener.analytics.tag_sums import TagSums
    from urlshortener.blocklist.store import BlockedDomainStore
    from urlshortener.branding.store import BrandStore
    from urlshortener.database.base import Database
    from urlshortener.database.postgresql_connect import Servers
    from urlshortener.database.postgresql_diagnostics import DatabaseHost
    from urlshortener.events import amqp
    from urlshortener.events.amqp.diagnostics import BrokerHost

# URL schemes that each command accepts. Separate services cannot share a SQLite file, so they need database servers.
ALLOWED_SCHEMES: Mapping[str, Mapping[str, Sequence[str]]] = {
    "run": {
        "LINKS_URL": ("sqlite", "postgresql"),
        "EVENTS_URL": ("in-process", "amqp"),
        "STATS_URL": ("sqlite", "redis", "redis+sentinel"),
    },
    "shortener": {"LINKS_URL": ("postgresql",), "EVENTS_URL": ("amqp",)},
    "analytics": {"LINKS_URL": ("postgresql",), "EVENTS_URL": ("amqp",), "STATS_URL": ("redis", "redis+sentinel")},
    "migrate": {"LINKS_URL": ("sqlite", "postgresql")},
    "move": {"LINKS_URL": ("sqlite", "postgresql"), "STATS_URL": ("sqlite", "redis", "redis+sentinel")},
    "backup": {"LINKS_URL": ("sqlite",), "STATS_URL": ("sqlite",)},
}


def check_urls(command: str, settings: Settings) -> None:
    """Raise ConfigError unless the command supports this combination of URLs."""
    for name, schemes in ALLOWED_SCHEMES[command].items():
        scheme = getattr(settings, name.lower()).scheme
        if scheme not in schemes:
            expected = " or ".join(f"{scheme}://" for scheme in schemes)
            raise ConfigError(f"{name}: `urlshortener {command}` needs a URL that begins with {expected}.")
    if settings.links_read_url and settings.links_url.scheme != "postgresql":
        raise ConfigError("LINKS_READ_URL: replicas are only supported if LINKS_URL begins with postgresql://.")


def check_folders(command: str, settings: Settings) -> None:
    """Create the folders of the SQLite files that the command uses. Raise ConfigError if they are not writable."""
    for name in ALLOWED_SCHEMES[command]:
        url = getattr(settings, name.lower())
        if url.scheme == "sqlite":
            folder_checks.try_to_write(_file(url, name).parent)


def open_database(settings: Settings, *, is_shared: bool = False) -> "Database":
    """Return the links database, which connects on first use.

    `is_shared` opens a SQLite file even if another process is using it.
    """
    match settings.links_url.scheme:
        case "sqlite":
            from urlshortener.database.sqlite import SqliteDatabase  # noqa: PLC0415

            return SqliteDatabase(_file(settings.links_url, "LINKS_URL"), is_shared=is_shared)
        case _:
            from urlshortener.database.postgresql import PostgresqlDatabase  # noqa: PLC0415

            replicas = _postgresql(settings.links_read_url) if settings.links_read_url else None
            return PostgresqlDatabase(_postgresql(settings.links_url), replicas)


def _postgresql(url: BackendUrl) -> "Servers":
    from urlshortener.database.postgresql_connect import Servers  # noqa: PLC0415

    return Servers(url.hosts, url.user, url.password, url.path)


def open_links(settings: Settings, database: "Database") -> LinkRepository:
    """Return the repository of links in this database."""
    from urlshortener.links.sql_repository import SqlLinkRepository  # noqa: PLC0415

    return SqlLinkRepository(database, random_code=partial(codes.random_code, settings.code_length))


def open_sessions(settings: Settings, database: "Database") -> "Sessions":
    """Return the login sessions in this database."""
    from urlshortener.accounts.sessions import Sessions  # noqa: PLC0415

    return Sessions(database, settings.admin_token, utc_now)


def open_people(database: "Database") -> "People":
    """Return the people who may sign in, from this database."""
    from urlshortener.accounts.people import People  # noqa: PLC0415

    return People(database, utc_now)


def open_api_keys(database: "Database") -> "ApiKeys":
    """Return the API keys in this database."""
    from urlshortener.accounts.api_keys import ApiKeys  # noqa: PLC0415

    return ApiKeys(database, utc_now)


def open_account_history(database: "Database") -> "AccountHistory":
    """Return the history of people and API keys in this database."""
    from urlshortener.accounts.history import AccountHistory  # noqa: PLC0415

    return AccountHistory(database)


def open_brands(settings: Settings, database: "Database") -> "BrandStore":
    """Return the store for the brand in this database. The settings contain the default brand."""
    from urlshortener.branding.store import BrandStore  # noqa: PLC0415

    return BrandStore(database, Brand(settings.brand_name, settings.brand_logo, settings.brand_color))


def open_blocked_domains(settings: Settings, database: "Database") -> "BlockedDomainStore":
    """Return the store for blocked domains in this database. The settings may name a file with more domains."""
    from urlshortener.blocklist.store import BlockedDomainStore  # noqa: PLC0415

    return BlockedDomainStore(database, BlockedDomains(settings.blocked_domains, in_database=None))


def open_delayed_clicks(database: "Database") -> "DelayedClicks":
    """Return the reports of processes that cannot send their clicks, from this database."""
    from urlshortener.analytics.delayed_clicks import DelayedClicks  # noqa: PLC0415

    return DelayedClicks(database, utc_now)


def open_day_archive(database: "Database") -> "DayArchive":
    """Return the archive of clicks in this database. It contains the days for which no more events can arrive."""
    from urlshortener.analytics.day_archive import DayArchive  # noqa: PLC0415

    return DayArchive(database)


def open_link_clicks(database: "Database") -> "LinkClicks":
    """Return the repository that stores each link's total clicks in this database."""
    from urlshortener.analytics.link_clicks import LinkClicks  # noqa: PLC0415

    return LinkClicks(database)


def open_tag_sums(database: "Database") -> "TagSums":
    """Return the repository that stores the sums of the clicks for each tag in this database."""
    from urlshortener.analytics.tag_sums import TagSums  # noqa: PLC0415

    return TagSums(database)


def open_link_spaces(database: "Database") -> "LinkSpaces":
    """Return the reader of the spaces of links in this database."""
    from urlshortener.analytics.link_spaces import LinkSpaces  # noqa: PLC0415

    return LinkSpaces(database)


def open_analytics(settings: Settings) -> AnalyticsRepository:
    """Return the repository that counts accesses. It connects on first use."""
    url, retention = settings.stats_url, settings.series_retention
    retry_detection = RetryDetection(settings.request_id_window, settings.request_ids_max)
    match url.scheme:
        case "sqlite":
            from urlshortener.analytics.sqlite import repository as sqlite_repository  # noqa: PLC0415

            return sqlite_repository.SqliteAnalytics(
                _file(url, "STATS_URL"), retention=retention, retry_detection=retry_detection
            )
        case _:
            return _redis_analytics(url, retention, retry_detection)


def open_spool(settings: Settings) -> Spool:
    """Return the spool in SPOOL_DIR."""
    folder_checks.try_to_write(settings.spool_dir, size=0)  # the service can start with a full disk
    return Spool(settings.spool_dir, settings.spool_max_bytes, strict=settings.spool_mode == "strict")


def open_source(settings: Settings, spool: Spool | None) -> EventSource:
    """Return the source of events to count: the spool of this process, or the broker's queue."""
    if settings.events_url.scheme == "in-process":
        from urlshortener.events.in_process import InProcessSource  # noqa: PLC0415

        assert spool is not None, "check_urls allows in-process:// only for `run`, which has a spool"
        return InProcessSource(spool)
    from urlshortener.events import amqp  # noqa: PLC0415

    return amqp.AmqpConsumer(_broker(settings), _topology(settings))


def open_publisher(settings: Settings, spool: Spool) -> "amqp.AmqpPublisher":
    """Return the publisher that sends the events in the spool to the broker."""
    from urlshortener.events import amqp  # noqa: PLC0415

    return amqp.AmqpPublisher(_broker(settings), _topology(settings), spool)


def open_dead_letters(settings: Settings) -> DeadLetters:
    """Return the store of messages that could not be read as events."""
    if settings.events_url.scheme == "in-process":
        return SpoolDeadLetters(settings.spool_dir)
    from urlshortener.events import amqp  # noqa: PLC0415

    return amqp.AmqpDeadLetters(_broker(settings), _topology(settings))


async def migrate_links(settings: Settings) -> str:
    """Migrate the links database. Return a sentence that describes what was done."""
    match settings.links_url.scheme:
        case "sqlite":
            from urlshortener.database import sqlite  # noqa: PLC0415

            return str(await sqlite.migrate(_file(settings.links_url, "LINKS_URL")))
        case _:
            from urlshortener.database import postgresql  # noqa: PLC0415

            return str(await postgresql.migrate(_postgresql(settings.links_url)))


def _file(url: BackendUrl, name: str) -> Path:
    """Return the path of a SQLite file. Raise ConfigError if it exists, but cannot be used by this user.

    Make the file private, because earlier versions left it readable by other users.
    """
    if not url.path or url.hosts:
        raise ConfigError(f"{name}: use three slashes and a path, such as sqlite:///data/file.db")
    for suffix in ("", "-wal", "-shm"):
        with contextlib.suppress(OSError):
            Path(url.path + suffix).chmod(0o600)
    folder_checks.check_files(Path(url.path))
    return Path(url.path)


async def inspect_databases(settings: Settings) -> tuple[list["DatabaseHost"], list["DatabaseHost"], str]:
    """Return the state of the hosts in LINKS_URL and LINKS_READ_URL, and the schema version that this release needs."""
    from urlshortener.database import migrations, postgresql_diagnostics  # noqa: PLC0415

    hosts = await postgresql_diagnostics.inspect(_postgresql(settings.links_url))
    replicas = settings.links_read_url
    read_hosts = await postgresql_diagnostics.inspect(_postgresql(replicas)) if replicas else []
    return hosts, read_hosts, migrations.newest()


async def inspect_sqlite(settings: Settings) -> tuple[str | None, str]:
    """Return the schema version of the SQLite file in LINKS_URL, and the version that this release needs."""
    from urlshortener.database import migrations, sqlite  # noqa: PLC0415

    path = _file(settings.links_url, "LINKS_URL")
    return await sqlite.find_schema(path) if path.exists() else None, migrations.newest()


async def inspect_brokers(settings: Settings) -> list["BrokerHost"]:
    """Return the state of the hosts in EVENTS_URL."""
    from urlshortener.events.amqp import diagnostics as amqp_diagnostics  # noqa: PLC0415

    return await amqp_diagnostics.inspect(_broker(settings), _topology(settings))


async def inspect_redis(settings: Settings) -> tuple[list["RedisHost"], list["SentinelHost"]]:
    """Return the state of the Redis servers and the Sentinels in STATS_URL."""
    from urlshortener.analytics.redis import connection as redis_connection  # noqa: PLC0415
    from urlshortener.analytics.redis import diagnostics as redis_diagnostics  # noqa: PLC0415

    servers = _redis_servers(settings.stats_url)
    if isinstance(servers, redis_connection.RedisServer):
        return await redis_diagnostics.inspect(servers, {(servers.host, servers.port)}), []
    sentinels = await redis_diagnostics.inspect_sentinels(servers)
    hosts = {host for sentinel in sentinels for host in (sentinel.master, *sentinel.replicas) if host}
    return await redis_diagnostics.inspect(servers, hosts), sentinels


def links_exist(settings: Settings) -> bool:
    """Return False if LINKS_URL is a SQLite file that does not exist yet."""
    return settings.links_url.scheme != "sqlite" or _file(settings.links_url, "LINKS_URL").exists()


def analytics_exist(settings: Settings) -> bool:
    """Return False if STATS_URL is a SQLite file that does not exist yet."""
    return settings.stats_url.scheme != "sqlite" or _file(settings.stats_url, "STATS_URL").exists()


def check_databases_exist(settings: Settings) -> None:
    """Raise ConfigError if LINKS_URL or STATS_URL is a SQLite file that does not exist."""
    for name, url in (("LINKS_URL", settings.links_url), ("STATS_URL", settings.stats_url)):
        if url.scheme == "sqlite" and not _file(url, name).exists():
            advice = f"Set DATA_DIR or {name} to the same value as for the service."
            raise ConfigError(f"There is no database at {Path(url.path).absolute()}. {advice}")


def _redis_analytics(url: BackendUrl, retention: timedelta, retry_detection: RetryDetection) -> AnalyticsRepository:
    from urlshortener.analytics.redis import connection as redis_connection  # noqa: PLC0415
    from urlshortener.analytics.redis import repository as redis_repository  # noqa: PLC0415

    client = redis_connection.RedisClient(_redis_servers(url))
    return redis_repository.RedisAnalytics(client, retention=retention, retry_detection=retry_detection)


def _redis_servers(url: BackendUrl) -> "redis_connection.RedisServer | redis_connection.Sentinels":
    from urlshortener.analytics.redis import connection as redis_connection  # noqa: PLC0415

    master, _, database = url.path.rpartition("/")
    if (database and not database.isdigit()) or (url.scheme == "redis") != (not master):
        raise ConfigError(
            "STATS_URL: the path must be /DATABASE, or /MASTER/DATABASE with Sentinels, such as /mymaster/0."
        )
    number = int(database or 0)
    if url.scheme == "redis":
        host, port = url.hosts[0]
        return redis_connection.RedisServer(host, port, url.password, url.user, number)
    return redis_connection.Sentinels(url.hosts, master, url.password, url.user, number)


def _broker(settings: Settings) -> "amqp.Broker":
    from urlshortener.events import amqp  # noqa: PLC0415

    url = settings.events_url
    return amqp.Broker(url.hosts, url.user or "guest", url.password or "guest", url.path or "/")


def _topology(settings: Settings) -> "amqp.Topology":
    from urlshortener.events import amqp  # noqa: PLC0415

    return amqp.Topology(settings.events_exchange, settings.events_queue, settings.events_routing_key)
