"""What each role may do on the pages."""

import httpx
import pytest

from tests.web.conftest import Clock
from tests.web.dashboard.pages import ANA, sign_in, text_of
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.people import People
from urlshortener.principal import ADMIN, PERSON_ROLES, Role, admin_of


async def test_the_header_names_the_person_and_their_role(visitor: httpx.AsyncClient, people: People) -> None:
    await sign_in(visitor, people, Role.VIEWER)
    assert f"Viewer · {ANA}" in text_of(await visitor.get("/ui"))


# Each request, with the lowest role that may make it.
REQUESTS = [
    ("GET", "/ui", Role.VIEWER),
    ("GET", "/ui/links.csv", Role.VIEWER),
    ("GET", "/ui/clicks", Role.VIEWER),
    ("GET", "/ui/tags", Role.VIEWER),
    ("GET", "/ui/live", Role.VIEWER),
    ("GET", "/ui/account", Role.VIEWER),
    ("POST", "/ui/account", Role.VIEWER),
    ("POST", "/ui", Role.EDITOR),
    ("POST", "/ui/links/cat", Role.EDITOR),
    ("GET", "/ui/schedule/cat", Role.EDITOR),
    ("POST", "/ui/schedule/cat", Role.EDITOR),
    ("POST", "/ui/change", Role.EDITOR),
    ("GET", "/ui/import", Role.EDITOR),
    ("POST", "/ui/import", Role.EDITOR),
    ("POST", "/ui/import/0123456789abcdef", Role.EDITOR),
    ("GET", "/ui/export.zip", Role.EDITOR),
    ("GET", "/ui/audit.zip", Role.ADMIN),
    ("POST", "/ui/activity/undo/enable", Role.ADMIN),
    ("GET", "/ui/blocked-domains", Role.ADMIN),
    ("POST", "/ui/blocked-domains", Role.ADMIN),
    ("GET", "/ui/keys", Role.ADMIN),
    ("POST", "/ui/keys", Role.ADMIN),
    ("GET", "/ui/people", Role.ADMIN),
    ("GET", "/ui/activity", Role.ADMIN),
    ("GET", "/ui/activity.csv", Role.ADMIN),
    *(("POST", f"/ui/activity{path}", Role.ADMIN) for path in ("/undo", "/undo-row")),
    ("GET", "/ui/branding", Role.ADMIN),
    ("POST", "/ui/branding", Role.ADMIN),
    ("POST", "/ui/branding/default", Role.ADMIN),
    ("GET", "/ui/health", Role.ADMIN),
    ("POST", "/ui/people", Role.ADMIN),
]


@pytest.mark.parametrize("role", PERSON_ROLES)
async def test_each_role_may_open_exactly_its_pages(visitor: httpx.AsyncClient, people: People, role: Role) -> None:
    await sign_in(visitor, people, role)
    refused = [
        (method, path) for method, path, _ in REQUESTS if (await visitor.request(method, path)).status_code == 403
    ]
    order = PERSON_ROLES
    assert refused == [(method, path) for method, path, lowest in REQUESTS if order.index(lowest) > order.index(role)]


async def test_only_admins_see_live_counts_of_several_spaces(
    visitor: httpx.AsyncClient, people: People, clock: Clock
) -> None:
    await ApiKeys(people._database, clock).create(admin_of("team"), "a key", Role.VIEWER)
    for role, status in {Role.EDITOR: 404, Role.ADMIN: 200}.items():
        await sign_in(visitor, people, role)
        assert (await visitor.get("/ui/live")).status_code == status
        assert (await visitor.get("/ui/clicks")).status_code == 200


async def test_the_pages_offer_only_what_the_role_allows(visitor: httpx.AsyncClient, people: People) -> None:
    await sign_in(visitor, people, Role.ADMIN)
    await visitor.post("/ui", data={"url": "https://example.com/", "code": "cat"})
    offers = ("Shorten a link", "Edit", "API keys", "People")
    pages = {}
    for role in PERSON_ROLES:
        await people.invite(ADMIN, ANA, role, replace_role=True)
        pages[role] = text_of(await visitor.get("/ui")), (await visitor.get("/ui/links/cat?tab=settings")).text
    assert {role: [offer for offer in offers if offer in page] for role, (page, _) in pages.items()} == {
        Role.VIEWER: [],
        Role.EDITOR: ["Shorten a link", "Edit"],
        Role.ADMIN: list(offers),
    }
    assert [role for role, (_, page) in pages.items() if 'name="delete"' in page] == [Role.EDITOR, Role.ADMIN]


@pytest.mark.parametrize("role", [Role.VIEWER, Role.EDITOR, Role.ADMIN])
async def test_people_who_cannot_create_api_keys_are_told_how_to_get_one(
    browser: httpx.AsyncClient, people: People, role: Role
) -> None:
    await sign_in(browser, people, role)
    has_menu_entry = 'href="/ui/account#api"' in (await browser.get("/ui")).text
    has_advice = "ask an admin to create an API key" in (await browser.get("/ui/account")).text
    assert has_menu_entry == has_advice == (role is not Role.ADMIN)
