"""SQL statements for tags that were created explicitly, and so exist even if no link has them."""

from collections.abc import Sequence

from sqlalchemy import delete, select
from sqlalchemy.ext.asyncio import AsyncConnection

from urlshortener.database.base import Database
from urlshortener.database.schema import created_tags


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
