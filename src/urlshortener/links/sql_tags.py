"""SQL statements for lists of tags. A tag that was created explicitly exists even if no link has it."""

from collections.abc import Mapping, Sequence
from functools import partial
from itertools import accumulate
from typing import Any

from sqlalchemy import ScalarSelect, Select, Text, and_, delete, func, literal, select
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.database.base import Database, fetch_all
from urlshortener.database.schema import created_tags, link_clicks, links, without_index
from urlshortener.links.sql_selection import IS_NOT_DELETED
from urlshortener.links.tags import TagSummary

# Adding up clicks needs two lookups for each link. These limits keep a page of tags fast.
_MAX_LINKS_PER_TAG = 500
_MAX_LINKS_PER_PAGE = 1_000


async def read_summaries(database: Database, first: str, limit: int, space: str) -> Sequence[TagSummary]:
    """Implements `LinkRepository.tag_summaries`."""
    sizes = await read_sizes(database, first, limit, space)
    summaries = {name: TagSummary(name) for name in sorted(sizes)}
    if small := _smallest_tags(sizes):
        totals = await database.read_slowly(partial(fetch_all, statement=_totals_statement(database, small, space)))
        summaries |= {name: TagSummary(name, count, int(clicks)) for name, count, clicks in totals}
    return list(summaries.values())


async def read_sizes(database: Database, first: str, limit: int, space: str) -> Mapping[str, int]:
    """Implements `LinkRepository.tag_sizes`."""
    rows = await database.read_slowly(partial(fetch_all, statement=_sizes_statement(database, first, limit, space)))
    return {row.name: row.size for row in rows}


def _smallest_tags(sizes: Mapping[str, int]) -> Sequence[str]:
    names = sorted((name for name, size in sizes.items() if size <= _MAX_LINKS_PER_TAG), key=sizes.__getitem__)
    totals = accumulate(sizes[name] for name in names)
    return [name for name, total in zip(names, totals, strict=True) if total <= _MAX_LINKS_PER_PAGE]


def _sizes_statement(database: Database, first: str, limit: int, space: str) -> Select[str, int]:
    """Select the tags in use, and how many entries each has in the index, up to one more than _MAX_LINKS_PER_TAG.

    The statement skips from one name in the index to the next, and usually reads only one link of each tag. Its
    subqueries are scalar, because a database could turn EXISTS into a join that reads all links.
    """
    tags = database.search.tags
    name = func.min(tags.c.tag, type_=Text)
    names = select(name.label("name")).where(tags.c.tag >= first).cte("names", recursive=True)
    following = select(name).where(tags.c.tag > names.c.name).scalar_subquery()
    names = names.union_all(select(following).where(names.c.name.is_not(None)))
    entries = select(literal(1)).where(tags.c.tag == names.c.name).correlate(names)
    is_used = entries.where(_visible_code(database, space).is_not(None)).limit(1).scalar_subquery().is_not(None)
    size = select(func.count()).select_from(entries.limit(_MAX_LINKS_PER_TAG + 1).subquery()).scalar_subquery()
    return select(names.c.name, size.label("size")).where(is_used).limit(limit)


def _totals_statement(database: Database, names: Sequence[str], space: str) -> Select[str, int, Any]:
    """Select these tags with their numbers of links and clicks."""
    tags = database.search.tags
    entries = select(tags.c.tag, _visible_code(database, space).label("code")).where(tags.c.tag.in_(names))
    tagged = entries.cte("tagged").prefix_with("MATERIALIZED")  # so that each link is looked up only once
    clicks = select(link_clicks.c.clicks).where(link_clicks.c.code == tagged.c.code).scalar_subquery()
    totals = select(tagged.c.tag, func.count(), func.coalesce(func.sum(clicks), 0))
    return totals.where(tagged.c.code.is_not(None)).group_by(tagged.c.tag)


def _visible_code(database: Database, space: str) -> ScalarSelect[str]:
    """The code for an entry in the index of tags. It is NULL if the link is deleted, or in another space."""
    search = database.search
    is_visible = without_index(and_(IS_NOT_DELETED, links.c.space == space))
    code = select(links.c.code).where(search.link_reference == search.tags.c.link, is_visible)
    return code.correlate(search.tags).scalar_subquery()


async def read_tags(connection: AsyncConnection, space: str) -> Sequence[str]:
    """Return the created tags of a space, sorted by name."""
    statement = select(created_tags.c.name).where(created_tags.c.space == space).order_by(created_tags.c.name)
    return (await connection.execute(statement)).scalars().all()


async def insert_tag(connection: AsyncConnection, database: Database, space: str, name: str) -> None:
    """Store a tag. An existing one is written again, so that the commit of a retry waits for the standby."""
    insert = database.insert(created_tags, ["space", "name"])
    upsert = insert.on_conflict_do_update(index_elements=["space", "name"], set_={"name": insert.excluded.name})
    await connection.execute(upsert, database.parameters([{"space": space, "name": name}]))


async def delete_tag(connection: AsyncConnection, space: str, name: str) -> bool:
    """Delete a created tag. Return whether it existed."""
    statement = delete(created_tags).where(created_tags.c.space == space, created_tags.c.name == name)
    return (await connection.execute(statement)).rowcount > 0
