"""`urlshortener invite`: print a link with which a person can set a password and sign in."""

import argparse

from urlshortener.bootstrap import backends
from urlshortener.cli.ui import find_dashboard
from urlshortener.principal import ADMIN, Role
from urlshortener.settings import Settings


async def run(settings: Settings, arguments: argparse.Namespace) -> int:
    """Print the link. Return the exit code. The service must be running."""
    url = await find_dashboard(settings)
    database = backends.open_database(settings, is_shared=True)
    try:
        role = Role(arguments.role) if arguments.role else None
        token = await backends.open_people(database).invite(ADMIN, arguments.email, role, replace_role=True)
    finally:
        await database.close()
    print(f"{url}/ui/invitation/{token}")
    return 0
