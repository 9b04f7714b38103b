"""SQL statements that change many links in one transaction."""

from collections.abc import Collection, Mapping, Sequence
from functools import lru_cache
from typing import Any

from sqlalchemy import Update, bindparam, func, select, update
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.database.base import Database
from urlshortener.database.schema import links
from urlshortener.links.link import Link
from urlshortener.links.sql_rows import LINK_COLUMNS
from urlshortener.links.sql_selection import IS_NOT_DELETED, IS_RESTORABLE

_NAMES = [column.key for column in LINK_COLUMNS]


async def lock_links(
    connection: AsyncConnection, database: Database, codes: Collection[str], *, restorable: bool
) -> list[Link]:
    """Lock and return the links with these codes. Only this transaction can then change them.

    With `restorable`, only deleted links are included, unless they are purged. Otherwise, deleted links are left out.
    The links are locked in the order of their codes, so that simultaneous transactions cause no deadlock.
    """
    statement = (
        select(*LINK_COLUMNS)
        .where(database.any_of(links.c.code, codes), IS_RESTORABLE if restorable else IS_NOT_DELETED)
        .order_by(links.c.code)
        .with_for_update()
    )
    return [Link(*row) for row in await connection.execute(statement)]


async def write_links(
    connection: AsyncConnection, database: Database, before: Sequence[Link], after: Sequence[Link]
) -> None:
    """Write the changed fields of locked links, and notify every listener."""
    if not after:
        return
    names = tuple(
        name
        for name in _NAMES
        if any(getattr(old, name) != getattr(new, name) for old, new in zip(before, after, strict=True))
    )
    rows: list[Mapping[str, Any]] = [
        {"key": link.code, **{f"new_{name}": getattr(link, name) for name in names}} for link in after
    ]
    await connection.execute(_update(names), rows)
    await database.notify(connection, [link.code for link in after])


@lru_cache
def _update(names: Sequence[str]) -> Update:
    """Return a statement that updates these columns of one link. It is executed once for each link."""
    values: dict[str, Any] = {name: bindparam(f"new_{name}", type_=links.c[name].type) for name in names}
    # Listeners use `touched_at` to find missed changes, so its value must come from the database's clock.
    return update(links).where(links.c.code == bindparam("key")).values(**values, touched_at=func.now())
