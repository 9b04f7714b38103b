"""The page for API keys, requested like from a browser without JavaScript."""

import html
import re
import shlex
from datetime import timedelta
from uuid import UUID

import httpx
import pytest

from tests.web.conftest import API_KEY, Clock, Links
from tests.web.dashboard.pages import change, follow, found, hidden_fields, shorten, text_of
from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.sessions import Sessions
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.validation import NewLink
from urlshortener.principal import ADMIN, Principal, Role


def arguments_of(command: str) -> list[str]:
    """Split a command in HTML as a shell would."""
    return shlex.split(html.unescape(command).replace("\\\n", ""))


def role_of(page: httpx.Response, name: str) -> str:
    return str(re.findall(rf'(?s)"Role of {name}">.*?value="(\w+)" selected', page.text)[0])


async def test_a_new_key_is_shown_once_and_can_be_revoked(browser: httpx.AsyncClient) -> None:
    created = await browser.post("/ui/keys", data={"name": "Newsletter", "role": "viewer", "end": "2030-12-31"})
    [ending] = set(re.findall(r"us_\w{33}(\w{4})\b", created.text))
    assert "-X PATCH" not in created.text
    page = await browser.get("/ui/keys")
    assert "us_" not in page.text
    assert 'href="http://s.example/docs"' in page.text
    assert f"Newsletter …{ending} · Viewer" in text_of(page) and role_of(page, "Newsletter") == "viewer"
    assert "created Nov 23, 2026 by admin, never used, valid until Dec 31, 2030" in text_of(page)
    [key] = re.findall('name="revoke" value="([^"]*)"', page.text)
    assert f"Revoke the key “Newsletter …{ending}”?" in text_of(await browser.post("/ui/keys", data={"revoke": key}))
    assert "Newsletter" in text_of(await browser.get("/ui/keys"))
    assert (await browser.post("/ui/keys", data={"revoke": key, "confirmed": "yes"})).status_code == 303
    valid, _, revoked = text_of(await browser.get("/ui/keys")).partition("Recently revoked keys")
    assert "Newsletter" not in valid and f"Newsletter …{ending} revoked Nov 23, 2026" in revoked


async def test_an_invalid_key_shows_the_form_again(browser: httpx.AsyncClient) -> None:
    page = await browser.post("/ui/keys", data={"name": "a" * 65, "role": "admin"})
    assert "name must have 1 to 64 characters." in text_of(page)
    assert 'value="admin" selected' in page.text
    page = await browser.post("/ui/keys", data={"name": "a", "end": "soon"})
    assert "Choose a date first." in text_of(page)
    page = await browser.post("/ui/keys", data={"name": "a", "end": "2020-01-01"})
    assert "The expiry date must be in the future." in text_of(page)
    assert (await browser.post("/ui/keys", data={"revoke": "x"})).status_code == 422


async def test_a_long_name_is_rejected_instead_of_being_cut_off(browser: httpx.AsyncClient) -> None:
    page = await browser.post("/ui/keys", data={"name": "a" * 65})
    assert "The name must have 1 to 64 characters." in text_of(page)
    assert f'value="{"a" * 65}"' in page.text and "maxlength" not in page.text


async def test_the_command_beside_a_new_key_creates_a_link(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient
) -> None:
    page = await browser.post("/ui/keys", data={"name": "Newsletter", "role": "editor"})
    [command] = re.findall("<pre>(.*?)</pre>", page.text, re.DOTALL)
    _, url, _, key, _, content_type, _, body = arguments_of(command)
    assert re.fullmatch(r"X-Api-Key: us_\w{37}", key)
    assert f"-X PATCH http://s.example/api/v1/urls/CODE \\ -H '{key}'" in text_of(page)
    headers = {"Content-Type": content_type.removeprefix("Content-Type: "), "X-Api-Key": API_KEY}  # its only key
    assert (await shortener.post(url, headers=headers, content=body)).status_code == 201


async def test_the_examples_list_and_change_a_link_and_read_its_clicks(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, analytics: httpx.AsyncClient
) -> None:
    await shorten(browser, "https://example.com/", code="CODE", tags="TAG")
    commands = re.findall('class="command"><code>(.*?)</code>', (await browser.get("/ui/keys")).text, re.DOTALL)
    _, listed, change, read = (arguments_of(command.replace("KEY", API_KEY)) for command in commands)
    found = await shortener.get(listed[1], headers={"X-Api-Key": API_KEY})
    assert [link["code"] for link in found.json()["items"]] == ["CODE"]
    _, _, method, url, _, key, _, content_type, _, body = change
    headers = dict(header.split(": ") for header in (key, content_type))
    changed = await shortener.request(method, url, headers=headers, content=body)
    assert changed.json()["original_url"] == "https://example.com/new"
    _, url, _, key = read
    assert key == f"X-Api-Key: {API_KEY}"
    assert (await analytics.get(url, headers={"X-Api-Key": API_KEY})).json()["access_count"] == 0


async def test_the_form_describes_each_role_only_in_its_option(browser: httpx.AsyncClient) -> None:
    page = await browser.post("/ui/keys", data={"name": "", "role": "viewer"})
    assert "selected>Viewer: read links and clicks</option>" in page.text
    assert "role-hint" not in page.text


async def test_usual_expiry_dates_are_suggested(browser: httpx.AsyncClient, clock: Clock) -> None:
    day = clock().date() + timedelta(days=90)
    assert f'<option value="{day}" label="In 90 days">' in (await browser.get("/ui/keys")).text


async def replacement_form(browser: httpx.AsyncClient, name: str) -> dict[str, str]:
    """Press "Replace" for a key, and return the fields of the form."""
    [url] = re.findall(f'href="([^"]+)" aria-label="Replace {re.escape(name)}"', (await browser.get("/ui/keys")).text)
    page = await browser.get(url)
    [role] = re.findall(r'value="(\w+)" selected', page.text.partition("Existing keys")[0])
    return dict(re.findall(r'name="(name|end|replaces)"[^>]* value="([^"]*)"', page.text), role=role)


async def test_a_key_is_replaced_by_one_with_the_same_role_and_lifetime(
    browser: httpx.AsyncClient, clock: Clock
) -> None:
    await browser.post("/ui/keys", data={"name": "ci", "role": "viewer", "end": "2026-12-03"})
    clock.advance(days=2)
    form = await replacement_form(browser, "ci")
    assert (form["name"], form["role"], form["end"]) == ("ci (2)", "viewer", "2026-12-05")
    failed = await browser.post("/ui/keys", data={**form, "name": "ci"})
    assert "a replacement for the key “ci”. The old key keeps working" in text_of(failed)
    created = await browser.post("/ui/keys", data=form)
    assert "which still works" in created.text and 'name="replaces"' not in created.text
    [old] = re.findall('name="revoke" value="([^"]*)"[^>]*>Revoke the old key', created.text)
    assert "Revoke the key “ci …" in text_of(await browser.post("/ui/keys", data={"revoke": old}))


@pytest.mark.parametrize(
    ("names", "suggested"),
    [(["ci (9)"], "ci (10)"), (["ci", "ci (2)"], "ci (3)"), (["a" * 64], "a" * 60 + " (2)")],
)
async def test_a_replacement_gets_an_unused_name(browser: httpx.AsyncClient, names: list[str], suggested: str) -> None:
    for name in names:
        await browser.post("/ui/keys", data={"name": name, "role": "editor"})
    form = await replacement_form(browser, names[0])
    assert (form["name"], form["end"]) == (suggested, "")


async def test_a_replacement_does_not_get_the_name_of_a_revoked_key(browser: httpx.AsyncClient) -> None:
    created = await browser.post("/ui/keys", data={"name": "ci (2)", "role": "editor"})
    [key] = re.findall('name="revoke" value="([^"]*)"', created.text)
    await browser.post("/ui/keys", data={"revoke": key, "confirmed": "yes"})
    await browser.post("/ui/keys", data={"name": "ci", "role": "editor"})
    assert (await replacement_form(browser, "ci"))["name"] == "ci (3)"


async def test_going_back_to_the_form_says_that_the_key_has_been_replaced(browser: httpx.AsyncClient) -> None:
    await browser.post("/ui/keys", data={"name": "ci", "role": "viewer"})
    form = await replacement_form(browser, "ci")
    await browser.post("/ui/keys", data=form)
    text = text_of(await browser.get("/ui/keys", params={"replaces": form["replaces"]}))
    assert "“ci” has already been replaced by “ci (2)”. This form creates another replacement." in text


async def test_a_later_visit_shows_general_advice_instead_of_a_notice_about_the_new_key(
    browser: httpx.AsyncClient,
) -> None:
    await browser.post("/ui/keys", data={"name": "ci", "role": "viewer"})
    page = await browser.get("/ui/keys")
    assert 'class="notice' not in page.text.partition("<h1>")[2]
    assert "If you did not copy it, revoke it" in text_of(page).partition("Existing keys")[2]


async def test_a_replacement_is_connected_to_all_keys_before_it(
    browser: httpx.AsyncClient, sessions: Sessions, clock: Clock
) -> None:
    keys = ApiKeys(sessions._database, clock)
    first, _ = await keys.create(ADMIN, "first", Role.EDITOR)
    second, _ = await keys.create(ADMIN, "second", Role.EDITOR, replaces=first.id)
    await keys.create(ADMIN, "third", Role.EDITOR, replaces=second.id)
    await keys.revoke(ADMIN, second.id)
    assert "“third” replaces “first”, which still works." in text_of(await browser.get("/ui/keys"))


async def test_the_links_of_a_key_and_its_earlier_keys_are_listed_exported_and_changed_together(
    browser: httpx.AsyncClient, sessions: Sessions, links: Links, clock: Clock
) -> None:
    keys, ids = ApiKeys(sessions._database, clock), dict[str, UUID]()
    for name, old in (("one", ""), ("two", "one"), ("three", "two"), ("later", "three"), ("other", "")):
        key, _ = await keys.create(ADMIN, name, Role.EDITOR, replaces=ids.get(old))
        ids[name] = key.id
        creator = Principal(key.principal_name, Role.EDITOR)
        await links.service.create(creator, NewLink("https://example.com/", name), OwnHosts((), ()))
    await keys.revoke(ADMIN, ids["two"])
    query = "created_by=key+three&earlier_keys=key+three"
    assert f'href="/ui?{html.escape(query)}" aria-label="Links: three"' in (await browser.get("/ui/keys")).text
    expected = {"one", "two", "three"}
    assert {*await found(browser, created_by="key three", earlier_keys="key three")} == expected
    assert len(await found(browser, created_by="key two", earlier_keys="key three")) == 1  # another name was typed
    assert await found(browser, created_by="key three") == ["three"]
    exported = (await browser.get(f"/ui/links.csv?{query}")).text
    assert {name for name in ids if f"/{name}," in exported} == expected
    confirmation = await change(browser, f"/ui/change?{query}", action="disable", all="yes")
    assert "Created by: key three, including the keys it replaced" in text_of(confirmation)
    await change(browser, f"/ui/change?{query}", **hidden_fields(confirmation))
    assert {*await found(browser, state="disabled")} == expected


async def test_a_key_that_still_works_is_pointed_out_after_many_rotations(
    browser: httpx.AsyncClient, sessions: Sessions, clock: Clock
) -> None:
    keys = ApiKeys(sessions._database, clock)
    key, _ = await keys.create(ADMIN, "forgotten", Role.EDITOR)
    for number in range(15):
        key, _ = await keys.create(ADMIN, f"ci {number}", Role.EDITOR, replaces=key.id)
        await keys.revoke(ADMIN, key.id)
    await keys.create(ADMIN, "newest", Role.EDITOR, replaces=key.id)
    assert "“newest” replaces “forgotten”, which still works." in text_of(await browser.get("/ui/keys"))


async def test_an_expired_key_is_not_described_as_working(browser: httpx.AsyncClient, clock: Clock) -> None:
    await browser.post("/ui/keys", data={"name": "ci", "role": "viewer", "end": "2026-11-23"})
    clock.advance(days=1)
    form = await replacement_form(browser, "ci")
    for page in (await browser.get(f"/ui/keys?replaces={form['replaces']}"), await browser.post("/ui/keys", data=form)):
        assert "ci (2)" in page.text and "old key" not in page.text


async def test_the_last_use_of_a_key_is_shown_before_it_is_revoked(
    browser: httpx.AsyncClient, sessions: Sessions, clock: Clock
) -> None:
    keys = ApiKeys(sessions._database, clock)
    key, _ = await keys.create(ADMIN, "ci", Role.EDITOR)
    assert "Last used" not in text_of(await browser.post("/ui/keys", data={"revoke": str(key.id)}))
    keys.last_uses.add(key.id, clock.at)
    await keys.last_uses.save()
    assert "Last used: Nov 23, 2026" in text_of(await browser.post("/ui/keys", data={"revoke": str(key.id)}))


async def test_revoking_a_replaced_key_warns_until_the_new_one_is_used(
    browser: httpx.AsyncClient, sessions: Sessions, clock: Clock
) -> None:
    keys = ApiKeys(sessions._database, clock)
    old, _ = await keys.create(ADMIN, "ci", Role.EDITOR)
    page = await browser.post("/ui/keys", data=await replacement_form(browser, "ci"))
    assert "Copy the key “ci (2)” now." in page.text
    [new] = [key for key in await keys.list(ADMIN) if key.replaces == old.id]
    form, warning = {"revoke": str(old.id)}, "The new key “ci (2)” does not seem to be in use yet."
    assert warning in text_of(await browser.post("/ui/keys", data=form))
    keys.last_uses.add(new.id, clock.at)
    await keys.last_uses.save()
    assert warning not in text_of(await browser.post("/ui/keys", data=form))
    assert "The new key has been used." in text_of(await browser.get("/ui/keys"))


@pytest.mark.parametrize("revoked", ["ci", "ci (2)"])
async def test_a_rotation_is_shown_until_one_of_its_keys_is_revoked(
    browser: httpx.AsyncClient, sessions: Sessions, clock: Clock, revoked: str
) -> None:
    keys = ApiKeys(sessions._database, clock)
    await keys.create(ADMIN, "ci", Role.EDITOR)
    await browser.post("/ui/keys", data=await replacement_form(browser, "ci"))
    text = text_of(await browser.get("/ui/keys"))
    assert "“ci (2)” replaces “ci”, which still works. Revoke the old key once" in text
    assert re.findall(r"(ci|ci \(2\)) …\w{4} replaced", text) == ["ci"]
    await keys.revoke(ADMIN, next(key.id for key in await keys.list(ADMIN) if key.name == revoked))
    assert not re.search(r"still works|…\w{4} replaced", text_of(await browser.get("/ui/keys")))


@pytest.mark.parametrize(("revoked", "is_kept"), [("older", True), ("newest", False)])
async def test_a_new_key_is_kept_on_the_page_unless_it_is_the_revoked_one(
    browser: httpx.AsyncClient, sessions: Sessions, clock: Clock, revoked: str, is_kept: bool
) -> None:
    keys, ids = ApiKeys(sessions._database, clock), {}
    for name in ("older", "newest"):
        clock.advance(seconds=1)
        ids[name] = (await keys.create(ADMIN, name, Role.EDITOR))[0].id
    page = await browser.post("/ui/keys", data={"revoke": str(ids[revoked]), "confirmed": "yes"}, follow_redirects=True)
    assert ('id="new-key" hx-preserve' in page.text) == is_kept


async def test_the_page_does_not_suggest_revoking_a_key_whose_replacement_has_expired(
    browser: httpx.AsyncClient, clock: Clock
) -> None:
    await browser.post("/ui/keys", data={"name": "ci", "role": "viewer"})
    page = await browser.post("/ui/keys", data={**await replacement_form(browser, "ci"), "end": "2026-11-23"})
    assert "Revoke the old key" in page.text
    clock.advance(days=1)
    assert "Revoke the old key" not in (await browser.get("/ui/keys")).text


async def test_a_key_that_only_creates_links_gets_no_examples_that_would_fail(browser: httpx.AsyncClient) -> None:
    page = await browser.post("/ui/keys", data={"name": "Shop", "role": "creator"})
    assert role_of(page, "Shop") == "creator"
    assert "create a test link" in page.text
    assert follow(page, "Links") == "/ui?created_by=key+Shop"
    assert "-X PATCH" not in page.text and "/api/v1/analytics" not in page.text
    assert "created key Shop with the role Creator" in text_of(await browser.get("/ui/activity"))
    assert 'value="creator"' not in (await browser.get("/ui/people")).text


@pytest.mark.parametrize(
    ("old", "new", "warns"),
    [
        ("creator", "editor", True),
        ("admin", "creator", True),
        ("creator", "creator", False),
        ("creator", "viewer", True),
        ("editor", "admin", False),
    ],
)
async def test_a_new_role_shows_a_warning_if_it_affects_retries(
    browser: httpx.AsyncClient, old: str, new: str, warns: bool
) -> None:
    created = await browser.post("/ui/keys", data={"name": "Shop", "role": old})
    [key] = re.findall('name="change" value="([^"]*)"', created.text)
    page = await browser.post("/ui/keys", data={"change": key, "role": new}, follow_redirects=True)
    assert ("it may now create a second link" in page.text) is warns


async def test_the_role_of_a_key_can_be_changed_until_it_is_revoked(browser: httpx.AsyncClient) -> None:
    created = await browser.post("/ui/keys", data={"name": "Shop", "role": "creator"})
    [key] = re.findall('name="change" value="([^"]*)"', created.text)
    page = await browser.post("/ui/keys", data={"change": key, "role": "editor"}, follow_redirects=True)
    assert role_of(page, "Shop") == "editor" and "Saved." in text_of(page)
    assert (await browser.post("/ui/keys", data={"change": key, "role": "owner"})).status_code == 422
    assert role_of(await browser.get("/ui/keys"), "Shop") == "editor"
    await browser.post("/ui/keys", data={"revoke": key, "confirmed": "yes"})
    assert follow(await browser.get("/ui/keys"), "Links") == "/ui?created_by=key+Shop"
    assert "has been revoked" in text_of(await browser.post("/ui/keys", data={"change": key, "role": "admin"}))


async def test_the_message_about_a_revoked_key_leads_to_its_links(browser: httpx.AsyncClient) -> None:
    created = await browser.post("/ui/keys", data={"name": "Shop", "role": "creator"})
    [key] = re.findall('name="change" value="([^"]*)"', created.text)
    page = await browser.post("/ui/keys", data={"revoke": key, "confirmed": "yes"}, follow_redirects=True)
    assert follow(page, "Show its links") == "/ui?created_by=key+Shop"
