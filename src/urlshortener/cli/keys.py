"""`urlshortener keys`: create, list and revoke API keys, directly in the links database."""

import argparse
import asyncio
from datetime import datetime, tzinfo
from uuid import UUID

from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.analytics.link_spaces import NEW_SPACE_SECONDS
from urlshortener.bootstrap import backends
from urlshortener.clock import utc_now
from urlshortener.errors import ConfigError, InvalidBody
from urlshortener.principal import Role, admin_of
from urlshortener.settings import Settings
from urlshortener.transfer.times import parse_time


async def run(settings: Settings, arguments: argparse.Namespace) -> int:
    """Run the action. Return 0, or 1 if the key to revoke does not exist."""
    if not backends.links_exist(settings):
        raise ConfigError("There is no database. Set DATA_DIR or LINKS_URL to the same value as for the service.")
    database = backends.open_database(settings, is_shared=True)
    try:
        keys = ApiKeys(database, utc_now)
        match arguments.action:
            case "create":
                return await _create(keys, settings, arguments)
            case "revoke":
                return await _revoke(keys, arguments.id)
            case _:
                return await _list(keys, settings.timezone)
    finally:
        await database.close()


async def _create(keys: ApiKeys, settings: Settings, arguments: argparse.Namespace) -> int:
    """Print only the secret, so that scripts can use the output."""
    try:
        end = arguments.expires_at and parse_time(arguments.expires_at, settings.timezone, is_end=True)
    except ValueError as error:
        raise InvalidBody(str(error)) from None
    _, secret = await keys.create(admin_of(arguments.space), arguments.name, Role(arguments.role), end)
    if arguments.space:  # otherwise, the first clicks might be counted in the wrong space
        await asyncio.sleep(NEW_SPACE_SECONDS)
    print(secret)
    return 0


async def _revoke(keys: ApiKeys, id_: UUID) -> int:
    space = next((key.space for key in await keys.list_all() if key.id == id_), "")
    if await keys.revoke(admin_of(space), id_):
        print("Revoked. The key stops working within a second.")
        return 0
    print("There is no key with this id. `urlshortener keys list` shows all keys.")
    return 1


async def _list(keys: ApiKeys, zone: tzinfo) -> int:
    found = await keys.list_all()
    if not found:
        print("There are no keys, except ADMIN_TOKEN. `urlshortener keys create NAME` creates one.")
    for key in found:
        end, use = _format(key.expires_at, zone, "no end"), _format(key.last_used_at, zone, "unused")
        ending = f"...{key.ends_with}" if key.ends_with else ""
        print(f"{key.id}  {key.role:6}  {end:16}  {use:16}  {ending:7}  {key.name}{_format_space(key.space)}")
    return 0


def _format_space(space: str) -> str:
    return f"  (space {space})" if space else ""


def _format(at: datetime | None, zone: tzinfo, missing: str) -> str:
    return f"{at.astimezone(zone):%Y-%m-%d %H:%M}" if at else missing
