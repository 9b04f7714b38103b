"""What happens to unused invitations when the person or key that created them is no longer an admin."""

from datetime import timedelta
from uuid import UUID

import pytest

from tests.accounts.conftest import Clock
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.people import People
from urlshortener.database.base import Database
from urlshortener.principal import ADMIN, Principal, Role

MIA = Principal("mia@example.org", Role.ADMIN)
ANA, BEN = "ana@example.org", "ben@example.org"
PASSWORD = "correct horse"


@pytest.fixture
def people(database: Database, clock: Clock) -> People:
    return People(database, clock)


@pytest.fixture
async def mia_id(people: People) -> UUID | None:
    return await people.accept(await people.invite(ADMIN, MIA.name, Role.ADMIN), PASSWORD)


@pytest.mark.parametrize("new_role", [None, Role.EDITOR])
async def test_the_invitations_of_a_former_admin_are_cancelled(
    people: People, mia_id: UUID, new_role: Role | None
) -> None:
    await people.accept(await people.invite(ADMIN, ANA, Role.ADMIN), PASSWORD)
    reset, invitation = await people.invite(MIA, ANA), await people.invite(MIA, BEN, Role.ADMIN)
    unrelated = await people.invite(ADMIN, "eva@example.org")
    await (people.change_role(ADMIN, mia_id, new_role) if new_role else people.remove(ADMIN, mia_id))
    assert await people.find_invited(reset) is None
    assert await people.find_invited(invitation) is None
    assert await people.find_invited(unrelated) == "eva@example.org"
    assert await people.check_password(ANA, PASSWORD) is not None


@pytest.mark.parametrize("new_role", [None, Role.EDITOR])
async def test_the_invitations_of_a_former_admin_key_are_cancelled(
    people: People, database: Database, clock: Clock, new_role: Role | None
) -> None:
    keys = ApiKeys(database, clock)
    key, _ = await keys.create(ADMIN, "setup", Role.ADMIN)
    token = await people.invite(Principal(key.principal_name, Role.ADMIN), ANA)
    await (keys.change_role(ADMIN, key.id, new_role) if new_role else keys.revoke(ADMIN, key.id))
    assert await people.find_invited(token) is None


async def test_a_later_invitation_by_another_admin_keeps_working(people: People, mia_id: UUID, clock: Clock) -> None:
    await people.invite(MIA, ANA)
    clock.now += timedelta(seconds=1)
    token = await people.invite(ADMIN, ANA)
    await people.remove(ADMIN, mia_id)
    assert await people.find_invited(token) == ANA


async def test_admins_who_leave_keep_their_invitations_but_not_their_reset_links(people: People, mia_id: UUID) -> None:
    await people.accept(await people.invite(ADMIN, ANA, Role.ADMIN), PASSWORD)
    reset, invitation = await people.invite(MIA, ANA), await people.invite(MIA, BEN, Role.ADMIN)
    await people.remove(MIA, mia_id)
    assert await people.find_invited(reset) is None
    assert await people.find_invited(invitation) == BEN


@pytest.mark.usefixtures("mia_id")
async def test_inviting_an_admin_with_a_lower_role_cancels_their_invitations(people: People) -> None:
    invitation = await people.invite(MIA, BEN, Role.ADMIN)
    own = await people.invite(ADMIN, MIA.name, Role.EDITOR, replace_role=True)
    assert await people.find_invited(invitation) is None
    assert await people.find_invited(own) == MIA.name
