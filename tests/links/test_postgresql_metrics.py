"""The metrics of the connection pools for PostgreSQL."""

from tests.links.stores import servers
from tests.local_servers.postgresql import Postgresql
from urlshortener.database.postgresql import PostgresqlDatabase
from urlshortener.telemetry import REGISTRY


async def test_connections_in_use_are_still_counted_after_a_health_check(postgresql: Postgresql, database: str) -> None:
    async def used(_: object = None) -> float | None:
        return REGISTRY.get_sample_value("database_connections_used", {"pool": "scan"})

    service_database = PostgresqlDatabase(servers(database, postgresql))
    try:
        await PostgresqlDatabase(servers(database, postgresql)).close()  # as the health check does
        assert (await service_database.scan(used), await used()) == (1, 0)
    finally:
        await service_database.close()
