"""The tables of the links database, for PostgreSQL and SQLite. The scripts in migrations/ create them.

During a rollout, the previous version of the program is still running, and uses the new schema. So a new column must be
nullable or have a default, and a column may only be dropped if the previous version does not use it.
"""

from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from typing import Any

import msgspec
from sqlalchemy import (
    BigInteger,
    Boolean,
    Column,
    ColumnElement,
    DateTime,
    Dialect,
    Index,
    Integer,
    LargeBinary,
    MetaData,
    PrimaryKeyConstraint,
    Table,
    Text,
    UniqueConstraint,
    Uuid,
    and_,
    case,
    false,
    func,
    literal_column,
    text,
    true,
    type_coerce,
)
from sqlalchemy.sql.elements import Grouping
from sqlalchemy.types import TypeDecorator

metadata = MetaData()


class UtcTime(TypeDecorator[datetime]):
    """A time in UTC with microseconds. In Python, it is a datetime with a time zone. In SQLite, it is sortable text."""

    impl = DateTime(timezone=True)
    cache_ok = True

    def process_bind_param(self, value: datetime | None, dialect: Dialect) -> datetime | None:
        if value is None:
            return None
        utc = value.astimezone(UTC)
        return utc.replace(tzinfo=None) if dialect.name == "sqlite" else utc

    def process_result_value(self, value: datetime | None, dialect: Dialect) -> datetime | None:
        if value is None:
            return None
        return value.replace(tzinfo=UTC)

    def result_processor(self, dialect: Dialect, coltype: object) -> Callable[[Any], Any] | None:
        return (
            super().result_processor(dialect, coltype) if dialect.name == "sqlite" else None
        )  # PostgreSQL returns UTC


class TextList(TypeDecorator[tuple[str, ...]]):
    """A list of texts, stored as a JSON array. It can be searched, because msgspec keeps non-ASCII letters."""

    impl = Text
    cache_ok = True

    def process_bind_param(self, value: Sequence[str] | None, dialect: Dialect) -> str | None:
        return None if value is None else msgspec.json.encode(value).decode()

    def process_result_value(self, value: str | None, dialect: Dialect) -> tuple[str, ...] | None:
        return None if value is None else msgspec.json.decode(value, type=tuple[str, ...])


# Text that is compared byte by byte. Otherwise, whether a code is unique could depend on the C library of each server.
Bytewise = Text().with_variant(Text(collation="C"), "postgresql")

links = Table(
    "links",
    metadata,
    Column("id", Uuid(), nullable=False),
    Column("code", Bytewise, nullable=False),  # the text of a LinkKey
    Column("target", Text(), nullable=False),
    Column("owner", Bytewise, key="space", nullable=False, server_default=text("''")),  # '' is the first space
    Column("created_at", UtcTime(), nullable=False),
    Column("created_by", Text(), nullable=True),  # the name of a principal; null if an earlier version created the link
    Column("updated_at", UtcTime(), nullable=False),
    Column("expires_at", UtcTime(), nullable=True),
    Column("enabled", Boolean(), nullable=False, server_default=true()),
    Column("deleted_at", UtcTime(), nullable=True),
    Column("version", Integer(), nullable=False, server_default=text("1")),
    # The time of the last change. Listeners use it to find changes that they missed. A retried create also updates it,
    # so that its commit waits until the standby has the link. A transaction without a write would not wait.
    Column("touched_at", UtcTime(), nullable=False),
    Column("title", Text(), nullable=True),
    Column("note", Text(), nullable=True),
    Column("tags", TextList(), nullable=False, server_default=text("'[]'")),
    Column("starts_at", UtcTime(), nullable=True),
    Column("expired_url", Text(), nullable=True),
    Column("forward_query", Text(), nullable=False, server_default=text("'never'")),
    Column("forward_path", Boolean(), nullable=False, server_default=false()),
    # Earlier versions allowed codes that differ only in case. In each group of such codes, all except one are marked.
    Column("is_case_variant", Boolean(), nullable=False, server_default=false()),
    PrimaryKeyConstraint("id", name="links_pkey"),
    UniqueConstraint("code", name="links_code_key"),
)

LOOKUP_CODE = Grouping(case((links.c.is_case_variant, links.c.code), else_=func.lower(links.c.code)))
"""The code in lower case, so that links are found regardless of case. A code that is marked as a case variant is not
converted, so its link is found only if the case matches."""
Index("links_lookup_code", LOOKUP_CODE, unique=True)
IS_CASE_VARIANT = links.c.is_case_variant.is_(True)  # few links
Index("links_case_variants", links.c.code, postgresql_where=IS_CASE_VARIANT, sqlite_where=IS_CASE_VARIANT)

_NOT_DELETED = links.c.deleted_at.is_(None)
_CHANGED = links.c.version > 1
Index("links_changed", links.c.touched_at, postgresql_where=_CHANGED, sqlite_where=_CHANGED)  # few links ever change
# Not partial in SQLite, which would otherwise use this index to read all links, in a slow, random order.
Index("links_target", links.c.target, postgresql_using="hash", postgresql_where=_NOT_DELETED)
Index("links_updated", links.c.updated_at, links.c.id, postgresql_where=_NOT_DELETED, sqlite_where=_NOT_DELETED)
# The space is the last column, so that lists skip the links of other spaces without reading their rows.
Index(
    "links_created",
    links.c.created_at,
    links.c.id,
    links.c.space,
    postgresql_where=_NOT_DELETED,
    sqlite_where=_NOT_DELETED,
)
IS_IN_OTHER_SPACE = links.c.space != literal_column("''")
"""Whether a link is not in the first space. Queries for another space need this condition to use `links_space`."""
_LISTED_IN_OTHER_SPACE = and_(_NOT_DELETED, IS_IN_OTHER_SPACE)
Index(
    "links_space",
    links.c.space,
    links.c.created_at,
    links.c.id,
    postgresql_where=_LISTED_IN_OTHER_SPACE,
    sqlite_where=_LISTED_IN_OTHER_SPACE,
)

_HAS_EXPIRED_URL = links.c.expired_url.is_not(None)  # few links
Index("links_expired_url", links.c.id, postgresql_where=_HAS_EXPIRED_URL, sqlite_where=_HAS_EXPIRED_URL)
_HAS_CREATOR = links.c.created_by.is_not(None)
Index(
    "links_creator",
    links.c.created_by,
    links.c.created_at,
    links.c.id,
    postgresql_where=_HAS_CREATOR,
    sqlite_where=_HAS_CREATOR,
)
_DELETED = links.c.deleted_at.is_not(None)
Index("links_deleted", links.c.created_at, links.c.id, postgresql_where=_DELETED, sqlite_where=_DELETED)


def _add_state_index(name: str, where: ColumnElement[bool], *columns: Column[Any]) -> None:
    """Add an index for lists of links in one state. It begins with `enabled`, so SQLite prefers it to links_created."""
    Index(name, links.c.enabled, links.c.created_at, links.c.id, *columns, postgresql_where=where, sqlite_where=where)


_add_state_index("links_disabled", ~links.c.enabled)
_add_state_index("links_with_end", links.c.expires_at.is_not(None), links.c.expires_at)
_add_state_index("links_with_start", links.c.starts_at.is_not(None), links.c.starts_at)

HAS_CODE = links.c.code != literal_column("''")
"""Always true. Queries need this condition to use the SQLite index `links_search_text` (migration 0022)."""

_SPACE: ColumnElement[str] = literal_column("' '")
SEARCHED_LENGTH = 256
"""How many characters of a target are searched. The search indexes depend on this number."""


START_OF_TARGET = func.substr(links.c.target, literal_column("1"), literal_column(str(SEARCHED_LENGTH)))


def searched_text(start_of_target: ColumnElement[str]) -> ColumnElement[str]:
    """Return an SQL expression for the searchable text of a link: its code, title, tags and target."""
    return Grouping(  # without the parentheses, a collation would only apply to the last part
        links.c.code.concat(_SPACE)
        .concat(func.coalesce(links.c.title, _SPACE))
        .concat(_SPACE)
        .concat(type_coerce(links.c.tags, Text))
        .concat(_SPACE)
        .concat(start_of_target)
    )


SEARCHED_TEXT = searched_text(START_OF_TARGET)
"""The search indexes contain the same expression (migrations 0022 and 0028)."""


def without_index(condition: ColumnElement[bool]) -> ColumnElement[bool]:
    """Hide a condition from the planner, which then uses no index for it, and expects many rows to match."""
    return case((condition, true()), else_=false())


# The codes of purged links, for analytics-service, which deletes their clicks. Their rows in `links` remain, but all
# fields except the code are erased.
purged_links = Table(
    "purged_links",
    metadata,
    Column("code", Bytewise, nullable=False),  # the text of a LinkKey
    Column("purged_at", UtcTime(), nullable=False),
    PrimaryKeyConstraint("code", name="purged_links_pkey"),
    Index("purged_links_purged_at", "purged_at"),
)

# Tags that were created explicitly. They exist even if no link has them. The tags of a link are in `links.tags`.
created_tags = Table(
    "created_tags",
    metadata,
    Column("space", Bytewise, nullable=False),
    Column("name", Bytewise, nullable=False),
    PrimaryKeyConstraint("space", "name", name="created_tags_pkey"),
)

# The previous names of tags, each with the current one. A row is ignored while a link has the old name.
renamed_tags = Table(
    "renamed_tags",
    metadata,
    Column("space", Bytewise, nullable=False),
    Column("old_name", Bytewise, nullable=False),
    Column("new_name", Bytewise, nullable=False),
    PrimaryKeyConstraint("space", "old_name", name="renamed_tags_pkey"),
)

# What an admin has saved on the page "Branding". Empty values are not set. Only the row of the first space is used.
brands = Table(
    "brands",
    metadata,
    Column("space", Bytewise, nullable=False),
    Column("name", Text(), nullable=False),
    Column("logo", Text(), nullable=False),  # a data: URL
    Column("color", Text(), nullable=False),
    PrimaryKeyConstraint("space", name="brands_pkey"),
)

# The domains that admins have blocked on the pages. They apply to all spaces.
blocked_domains = Table(
    "blocked_domains",
    metadata,
    Column("domain", Bytewise, nullable=False),
    Column("blocked_at", UtcTime(), nullable=False),
    Column("blocked_by", Text(), nullable=False),  # the name of a principal
    PrimaryKeyConstraint("domain", name="blocked_domains_pkey"),
)

# The history of links. A change of a link increments its version, so the version identifies the change.
link_changes = Table(
    "link_changes",
    metadata,
    Column("code", Bytewise, nullable=False),  # the text of a LinkKey
    Column("version", Integer(), nullable=False),  # of the link after the change
    Column("changed_at", UtcTime(), nullable=False),
    Column("changed_by", Text(), nullable=False),  # the name of a principal
    Column("changes", Text(), nullable=False),  # see LinkChange.fields, as JSON
    PrimaryKeyConstraint("code", "version", name="link_changes_pkey"),
    Index("link_changes_by_name", "changed_by", "changed_at", "code", "version"),
    Index("link_changes_by_time", "changed_at", "code", "version"),
)

idempotency_keys = Table(
    "idempotency_keys",
    metadata,
    Column("owner", Bytewise, nullable=False),  # the space of the link
    Column("key", Bytewise, nullable=False),
    Column("link_id", Uuid(), nullable=False),
    Column("body_digest", LargeBinary(), nullable=False),
    Column("created_at", UtcTime(), nullable=False),
    Column("expires_at", UtcTime(), nullable=False),
    Column("touched_at", UtcTime(), nullable=False),
    PrimaryKeyConstraint("owner", "key", name="idempotency_keys_pkey"),
    Index("idempotency_keys_expires_at", "expires_at"),  # to delete expired keys
)

api_keys = Table(
    "api_keys",
    metadata,
    Column("id", Uuid(), nullable=False),
    Column("digest", LargeBinary(), nullable=False),  # SHA-256 of the secret
    Column("space", Bytewise, nullable=False, server_default=text("''")),
    Column("name", Text(), nullable=False),
    Column("role", Text(), nullable=False),
    Column("created_at", UtcTime(), nullable=False),
    Column("created_by", Text(), nullable=False),
    Column("expires_at", UtcTime(), nullable=True),
    Column("last_used_at", UtcTime(), nullable=True),
    Column("revoked_at", UtcTime(), nullable=True),
    Column("ends_with", Text(), nullable=True),  # of the secret; null if an earlier version created the key
    Column("replaces", Uuid(), nullable=True),  # the id of an older key
    PrimaryKeyConstraint("id", name="api_keys_pkey"),
    UniqueConstraint("digest", name="api_keys_digest_key"),
    UniqueConstraint("name", name="api_keys_name_key"),
)

people = Table(
    "people",
    metadata,
    Column("id", Uuid(), nullable=False),
    Column("email", Bytewise, nullable=False),  # in lower case
    Column("password_hash", Text(), nullable=True),  # null: nobody has opened the invitation yet
    Column("created_at", UtcTime(), nullable=False),
    PrimaryKeyConstraint("id", name="people_pkey"),
    UniqueConstraint("email", name="people_email_key"),
)

memberships = Table(
    "memberships",
    metadata,
    Column("space", Bytewise, nullable=False, server_default=text("''")),
    Column("person_id", Uuid(), nullable=False),
    Column("role", Text(), nullable=False),
    PrimaryKeyConstraint("space", "person_id", name="memberships_pkey"),
)

# The history of people and API keys (accounts/history.py). It is kept after they are removed.
account_changes = Table(
    "account_changes",
    metadata,
    Column("space", Bytewise, nullable=False),
    Column("changed_at", UtcTime(), nullable=False),
    Column("id", Bytewise, nullable=False),  # random
    Column("changed_by", Text(), nullable=False),  # the name of a principal
    Column("action", Text(), nullable=False),
    Column("account", Text(), nullable=False),  # a domain or the name of a principal; empty for the brand
    Column("role", Text(), nullable=True),
    PrimaryKeyConstraint("space", "changed_at", "id", name="account_changes_pkey"),
    Index("account_changes_by_name", "changed_by", "changed_at", "id"),
    Index("account_changes_by_account", "account", "changed_at", "id"),
)

sessions = Table(
    "sessions",
    metadata,
    Column("digest", LargeBinary(), nullable=False),  # a hash of the token
    Column("created_at", UtcTime(), nullable=False),
    Column("started_at", UtcTime(), nullable=True),  # null: a sign-in link or invitation that nobody has used yet
    Column("expires_at", UtcTime(), nullable=False),
    Column("person_id", Uuid(), nullable=True),  # null: the holder of ADMIN_TOKEN
    Column("user_agent", Text(), nullable=True),
    Column("last_used_at", UtcTime(), nullable=True),
    PrimaryKeyConstraint("digest", name="sessions_pkey"),
)

# A separate table, because updating a row of `links` would also rewrite its entries in all indexes.
link_clicks = Table(
    "link_clicks",
    metadata,
    Column("code", Bytewise, nullable=False),  # the text of a LinkKey
    Column("clicks", BigInteger(), nullable=False),  # by people, without bots
    Column("last_click_at", UtcTime(), nullable=False),
    Column("space", Bytewise, nullable=False, server_default=text("''")),  # of the link
    PrimaryKeyConstraint("code", name="link_clicks_pkey"),
    Index("link_clicks_space", "space", "clicks", "code"),
)
Index("link_clicks_most", link_clicks.c.clicks, link_clicks.c.code)
Index("link_clicks_latest", link_clicks.c.last_click_at, link_clicks.c.code)

# A row for each tag of each link that is not deleted. Its indexes have the links of a tag in the order of their clicks.
# Triggers fill it from `links` and `link_clicks` (migration 0033). It is not in `metadata`, so that `move` skips it.
link_tags = Table(
    "link_tags",
    MetaData(),
    Column("code", Bytewise, primary_key=True),
    Column("tag", Bytewise, primary_key=True),
    Column("space", Bytewise, nullable=False),
    Column("clicks", BigInteger(), nullable=False),
    Column("last_click_at", UtcTime(), nullable=False),  # 1970-01-01 for a link that was never followed
)

# The same links and tags in the order of their last change. Triggers fill it from `links` (migration 0035).
link_tags_by_change = Table(
    "link_tags_by_change",
    MetaData(),
    Column("tag", Bytewise, primary_key=True),
    Column("space", Bytewise, primary_key=True),
    Column("updated_at", UtcTime(), primary_key=True),
    Column("id", Uuid(), primary_key=True),
)

# The links without clicks by people, except deleted ones. Triggers fill it from `links` and `link_clicks` (migration
# 0037). It can contain stale rows, so lists must also check `link_clicks`.
unclicked_links = Table(
    "unclicked_links",
    MetaData(),
    Column("space", Bytewise, primary_key=True),
    Column("created_at", UtcTime(), primary_key=True),
    Column("id", Uuid(), primary_key=True),
)

# The clicks of past days on the links with a tag, for the first space (analytics/tag_sums.py).
tag_sums = Table(
    "tag_sums",
    metadata,
    Column("tag", Bytewise, nullable=False),
    Column("sums", Text(), nullable=False),  # JSON
    PrimaryKeyConstraint("tag", name="tag_sums_pkey"),
)

# The number of clicks that each process cannot send to RabbitMQ at the moment (analytics/delayed_clicks.py).
delayed_clicks = Table(
    "delayed_clicks",
    metadata,
    Column("epoch", Text(), nullable=False),
    Column("clicks", BigInteger(), nullable=False),
    Column("reported_at", UtcTime(), nullable=False),
    PrimaryKeyConstraint("epoch", name="delayed_clicks_pkey"),
)


def _records_table(name: str) -> Table:
    """Return a table for the counts of links on past days. `clicks` is a record (analytics/day_record.py) as JSON."""
    return Table(
        name,
        metadata,
        Column("code", Bytewise, nullable=False),  # the text of a LinkKey, ALL_LINKS or TOP_LINKS
        Column("day", Integer(), nullable=False),  # days since 1970
        Column("clicks", Text(), nullable=False),
        PrimaryKeyConstraint("code", "day", name=f"{name}_pkey"),
        Index(f"{name}_day", "day"),  # to delete expired days
    )


link_days = _records_table("link_days")  # clicks by source, country and so on, and in total
link_months = _records_table("link_months")  # the same for months; `day` is the first day of the month
link_quarter_hours = _records_table("link_quarter_hours")  # clicks in each quarter-hour of a day
