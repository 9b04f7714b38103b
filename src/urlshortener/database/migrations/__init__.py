"""Migrations of the schema with Alembic. Each script in versions/ creates one revision of the schema."""

from dataclasses import dataclass
from pathlib import Path

from sqlalchemy import Connection, inspect, text

from urlshortener.database.schema import metadata
from urlshortener.errors import ConfigError
from urlshortener.telemetry import LOG

_FOLDER = Path(__file__).parent


@dataclass(frozen=True, slots=True)
class MigrationOutcome:
    """The revisions before and after a migration. `urlshortener migrate` prints it."""

    before: str | None  # None: the database was empty
    after: str
    database_is_newer: bool = False  # nothing was changed, because this version can use a newer schema

    @property
    def is_complete(self) -> bool:
        return self.database_is_newer or self.after == newest()

    def __str__(self) -> str:
        if self.database_is_newer:
            return (
                f"The links database has schema {self.before}, which is newer than this version. Nothing was changed."
            )
        if self.before == self.after:
            return f"The links database is up to date (schema {self.after})."
        if self.before is None:
            return f"The links database was created with schema {self.after}."
        return f"The links database was upgraded from schema {self.before} to {self.after}."


def newest() -> str:
    """Return the revision that this version needs."""
    return max(_revisions())


def _revisions() -> set[str]:
    """Return all revisions. The name of each script begins with its revision."""
    return {script.name.partition("_")[0] for script in _FOLDER.glob("versions/[0-9]*.py")}


def current(connection: Connection) -> str | None:
    """Return the revision of the database, or None if it has no tables."""
    if not inspect(connection).has_table("alembic_version"):
        return None
    return connection.execute(text("SELECT version_num FROM alembic_version")).scalar()


def check(connection: Connection) -> str | None:
    """Return the revision, like `current`. Raise ConfigError if it is a newer one that this version cannot use."""
    revision = current(connection)
    if revision is not None and revision not in _revisions():
        _check_newer_schema(connection, revision)
    return revision


def upgrade(connection: Connection) -> MigrationOutcome:
    """Create the schema, or upgrade it by one revision, in the caller's transaction.

    Call this function again until the outcome is complete.

    Each revision has its own transaction, so that an index can be built without a lock that blocks reads: a revision
    that adds columns takes such a lock, and keeps it until the end of its transaction. The caller must prevent
    concurrent migrations.
    """
    before = check(connection)
    if before is not None and before not in _revisions():
        LOG.warning("schema_is_newer", extra={"schema": before})
        return MigrationOutcome(before, before, database_is_newer=True)
    if before == newest():
        return MigrationOutcome(before, before)
    upgrade_to(connection, "head" if before is None else "+1")
    return MigrationOutcome(before, current(connection) or "")


def upgrade_to(connection: Connection, revision: str) -> None:
    """Upgrade the schema to a revision. Alembic is imported only here, because it needs a lot of memory."""
    from alembic import command, config  # noqa: PLC0415

    settings = config.Config(attributes={"connection": connection})
    settings.set_main_option("script_location", str(_FOLDER).replace("%", "%%"))
    command.upgrade(settings, revision)


def _check_newer_schema(connection: Connection, revision: str) -> None:
    """Raise ConfigError if this version cannot use the schema, because it lacks a column or requires an unknown one."""
    inspector = inspect(connection)
    existing = set(inspector.get_table_names())
    for table in metadata.sorted_tables:
        columns = inspector.get_columns(table.name) if table.name in existing else []
        expected = {column.name for column in table.columns}
        missing = expected - {column["name"] for column in columns}
        required = {column["name"] for column in columns if not column["nullable"] and column["default"] is None}
        if missing or required - expected:
            raise ConfigError(
                f"The links database has schema {revision} of a newer version, which this version cannot use. "
                "Install the newer version again, or restore a backup from before the upgrade."
            )
