"""Reports the state of each PostgreSQL host, for `urlshortener doctor`."""

import asyncio
from dataclasses import dataclass

import asyncpg

from urlshortener.database.postgresql_connect import Servers
from urlshortener.messages import Message

_CONNECT_SECONDS = 2.0
_ANSWER_SECONDS = 2.0

_STATE = """
SELECT pg_is_in_recovery() AS is_replica,
       (SELECT count(*) FROM pg_stat_replication) AS replicas,
       (SELECT count(*) FROM pg_stat_wal_receiver) AS receives,
       current_setting('synchronous_standby_names', true) AS synchronous,
       (SELECT count(*) FROM pg_stat_activity) AS connections,
       current_setting('max_connections')::int AS max_connections,
       to_regclass('alembic_version') IS NOT NULL AS has_schema
"""


@dataclass(frozen=True, slots=True)
class DatabaseHost:
    """The state of one PostgreSQL server."""

    host: str
    away: str = ""  # why the host did not answer, or empty
    is_replica: bool = False
    is_receiving: bool = False  # True if it is a replica that is connected to its primary
    replicas: int = 0  # number of replicas that are connected to this server
    is_synchronous: bool = False
    connections: int = 0
    max_connections: int = 0
    schema: str | None = None


async def inspect(servers: Servers) -> list[DatabaseHost]:
    """Query all hosts concurrently. Takes a few seconds at most."""
    return list(await asyncio.gather(*(_look_at(servers, host, port) for host, port in servers.hosts)))


async def _look_at(servers: Servers, host: str, port: int) -> DatabaseHost:
    name = f"{host}:{port}"
    try:
        connection = await asyncpg.connect(
            host=host,
            port=port,
            user=servers.user,
            password=servers.password,
            database=servers.database,
            timeout=_CONNECT_SECONDS,
        )
    except (OSError, asyncpg.PostgresError, asyncpg.InterfaceError, ValueError) as error:
        return DatabaseHost(name, away=_reason(error))
    try:
        async with asyncio.timeout(_ANSWER_SECONDS):
            row = await connection.fetchrow(_STATE)
            assert row is not None
            schema = await connection.fetchval("SELECT version_num FROM alembic_version") if row["has_schema"] else None
    except (OSError, asyncpg.PostgresError, asyncpg.InterfaceError) as error:
        return DatabaseHost(name, away=_reason(error))
    finally:
        connection.terminate()
    return DatabaseHost(
        name,
        is_replica=row["is_replica"],
        is_receiving=row["receives"] > 0,
        replicas=row["replicas"],
        is_synchronous=bool(row["synchronous"]),
        connections=row["connections"],
        max_connections=row["max_connections"],
        schema=schema,
    )


# The first matching class is used. The driver's own messages are not shown, because they may contain internal names.
_REASONS: tuple[tuple[type[Exception], str], ...] = (
    (asyncpg.InvalidPasswordError, Message("wrong user or password")),
    (asyncpg.InvalidAuthorizationSpecificationError, Message("wrong user or password")),
    (asyncpg.InvalidCatalogNameError, Message("the database does not exist")),
    (asyncpg.TooManyConnectionsError, Message("all its connections are in use")),
    (asyncpg.CannotConnectNowError, Message("it is starting or stopping")),
    (TimeoutError, Message("timeout")),
    (ConnectionRefusedError, Message("connection refused")),
)


def _reason(error: Exception) -> str:
    return next((reason for kind, reason in _REASONS if isinstance(error, kind)), type(error).__name__)
