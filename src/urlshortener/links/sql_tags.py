"""SQL statements for lists of tags. A tag that was created explicitly exists even if no link has it."""

from collections.abc import Collection, Mapping, Sequence
from functools import partial

from sqlalchemy import Select, Text, cast, delete, func, select, update
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.database.base import Database, fetch_all
from urlshortener.database.schema import created_tags, link_tags, renamed_tags
from urlshortener.links.bulk_change import TagCount
from urlshortener.links.tags import TagSummary

# This limit keeps a page of tags fast, even if PostgreSQL must read the rows because their clicks have just changed.
_MAX_LINKS_PER_TAG = 500


async def read_counts(database: Database, limit: int, space: str) -> Sequence[TagCount]:
    """Implements `LinkRepository.tags`."""
    counts = select(link_tags.c.tag, func.count()).where(link_tags.c.space == space).group_by(link_tags.c.tag)
    statement = counts.order_by(func.count().desc(), link_tags.c.tag).limit(limit)
    return [TagCount(*row) for row in await database.scan(partial(fetch_all, statement=statement))]


async def read_summaries(database: Database, first: str, limit: int, space: str) -> Sequence[TagSummary]:
    """Implements `LinkRepository.tag_summaries`."""
    return [
        TagSummary(name, size, clicks) if size <= _MAX_LINKS_PER_TAG else TagSummary(name)
        for name, size, clicks in await _read_totals(database, first, limit, space)
    ]


async def read_sizes(database: Database, first: str, limit: int, space: str) -> Mapping[str, int]:
    """Implements `LinkRepository.tag_sizes`."""
    return {name: size for name, size, _ in await _read_totals(database, first, limit, space)}


async def _read_totals(database: Database, first: str, limit: int, space: str) -> Sequence[tuple[str, int, int]]:
    """Return the name, the number of links and the clicks of each tag, sorted by name."""
    rows = await database.read_slowly(partial(fetch_all, statement=_totals_statement(first, limit, space)))
    totals = ((name, *numbers.split()) for name, numbers in rows)
    return sorted((name, int(size), int(clicks)) for name, size, clicks in totals)


def _totals_statement(first: str, limit: int, space: str) -> Select[str, str]:
    """Select the tags in use, each with a text such as `2 15` (links and clicks).

    The statement skips from one name in the index to the next. It reads at most _MAX_LINKS_PER_TAG + 1 links per tag.
    """
    tag, is_in_space = link_tags.c.tag, link_tags.c.space == space
    lowest = select(func.min(tag, type_=Text).label("name")).where(is_in_space)
    names = lowest.where(tag >= first).cte("names", recursive=True)
    following = lowest.where(tag > names.c.name).scalar_subquery()
    names = names.union_all(select(following).where(names.c.name.is_not(None)))
    # The order keeps PostgreSQL from scanning the table if there are only a few large tags.
    entries = select(link_tags.c.clicks).where(is_in_space, tag == names.c.name).order_by(link_tags.c.clicks)
    (clicks,) = entries.correlate(names).limit(_MAX_LINKS_PER_TAG + 1).subquery().c
    # SQLite has no lateral joins, and a subquery for each number would read the rows twice.
    numbers = select(cast(func.count(), Text) + " " + cast(func.sum(clicks), Text)).scalar_subquery()
    return select(names.c.name, numbers).where(names.c.name.is_not(None)).limit(limit)


async def read_tags(connection: AsyncConnection, space: str) -> Sequence[str]:
    """Return the created tags of a space, sorted by name."""
    statement = select(created_tags.c.name).where(created_tags.c.space == space).order_by(created_tags.c.name)
    return (await connection.execute(statement)).scalars().all()


async def insert_tag(connection: AsyncConnection, database: Database, space: str, name: str) -> None:
    """Store a tag. An existing one is written again, so that the commit of a retry waits for the standby."""
    insert = database.insert(created_tags, ["space", "name"])
    upsert = insert.on_conflict_do_update(index_elements=["space", "name"], set_={"name": insert.excluded.name})
    await connection.execute(upsert, database.parameters([{"space": space, "name": name}]))
    await _forget_rename(connection, space, name)


async def record_rename(connection: AsyncConnection, database: Database, space: str, old: str, new: str) -> None:
    """Implements `LinkRepository.record_tag_rename`."""
    await _forget_rename(connection, space, new)
    await connection.execute(update(renamed_tags).filter_by(space=space, new_name=old).values(new_name=new))
    row = {"space": space, "old_name": old, "new_name": new}
    insert = database.insert(renamed_tags, list(row))
    upsert = insert.on_conflict_do_update(
        index_elements=["space", "old_name"], set_={"new_name": insert.excluded.new_name}
    )
    await connection.execute(upsert, database.parameters([row]))


async def read_new_name(connection: AsyncConnection, space: str, old: str) -> str | None:
    """Implements `LinkRepository.find_new_tag_name`."""
    statement = select(renamed_tags.c.new_name).filter_by(space=space, old_name=old)
    name: str | None = await connection.scalar(statement.where(_any_link(space, old).scalar_subquery().is_(None)))
    return name


async def read_renames(connection: AsyncConnection, space: str, tags: Collection[str]) -> Mapping[str, str]:
    """Return the new name of each renamed tag, even if a link has the old name again."""
    if not tags:
        return {}
    statement = select(renamed_tags).filter_by(space=space).where(renamed_tags.c.old_name.in_(tags))
    return {row.old_name: row.new_name for row in await connection.execute(statement)}


async def forget_tag(connection: AsyncConnection, space: str, name: str) -> None:
    """Implements `LinkRepository.forget_tag`."""
    await delete_tag(connection, space, name)
    await _forget_rename(connection, space, name)
    await connection.execute(delete(renamed_tags).filter_by(space=space, new_name=name))


async def _forget_rename(connection: AsyncConnection, space: str, old: str) -> None:
    await connection.execute(delete(renamed_tags).filter_by(space=space, old_name=old))


def _any_link(space: str, tag: str) -> Select[str]:
    """Select the code of one link with a tag. The order keeps PostgreSQL from scanning the table."""
    return select(link_tags.c.code).filter_by(space=space, tag=tag).order_by(link_tags.c.clicks).limit(1)


async def delete_tag(connection: AsyncConnection, space: str, name: str) -> bool:
    """Delete a created tag. Return whether it existed."""
    statement = delete(created_tags).where(created_tags.c.space == space, created_tags.c.name == name)
    return (await connection.execute(statement)).rowcount > 0
