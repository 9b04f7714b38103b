"""SQL statements for the names of tags. A tag that was created explicitly exists even if no link has it."""

from collections.abc import Sequence

from sqlalchemy import Select, Text, delete, func, literal, select
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.database.base import Database
from urlshortener.database.schema import created_tags, links
from urlshortener.links.sql_selection import IS_NOT_DELETED


def tag_names_statement(database: Database, first: str, limit: int, space: str) -> Select[str]:
    """Return a statement that selects the tags of links in a space, beginning with the name `first`.

    It skips from one name in the index to the next, and usually reads only one link of each tag. The subqueries are
    scalar, because a database could turn EXISTS into a join that reads all links.
    """
    tags = database.search.tags
    name = func.min(tags.c.tag, type_=Text)
    names = select(name.label("name")).where(tags.c.tag >= first).cte("names", recursive=True)
    following = select(name).where(tags.c.tag > names.c.name).scalar_subquery()
    names = names.union_all(select(following).where(names.c.name.is_not(None)))
    link = select(IS_NOT_DELETED & (links.c.space == space)).where(database.search.link_reference == tags.c.link)
    is_visible = link.correlate(tags).scalar_subquery()
    is_used = select(literal(1)).where(tags.c.tag == names.c.name, is_visible).limit(1).scalar_subquery()
    return select(names.c.name).where(is_used.is_not(None)).limit(limit)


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
