"""A new target for many links, in the API and on the pages."""

import re
from html import unescape

import httpx
import pytest

from tests.web.api import created, problem
from tests.web.conftest import Clock
from tests.web.dashboard.pages import change, follow, found, hidden_fields, shorten, text_of
from urlshortener.links import service
from urlshortener.links.url_parameters import split_origin
from urlshortener.web.dashboard.links import target_form

CHANGES = "/api/v1/urls/changes"
OLD, NEW = "https://old.example/sale", "https://new.example/sale"


async def location(client: httpx.AsyncClient, code: str) -> str:
    return (await client.get(f"/{code}")).headers["Location"]


async def confirm(browser: httpx.AsyncClient, preview: httpx.Response, url: str, **others: str) -> httpx.Response:
    """Press the button that changes the links, with this URL in the field."""
    [(path, content)] = re.findall('(?s)action="(/ui/change[^"]*)"(.*?)</form>', preview.text)
    [previewed_target] = re.findall('name="previewed_target" value="([^"]*)"', content)
    fields = {
        "new_target": url,
        "previewed_target": previewed_target,
        "code": re.findall(r'name="code" value="(\w+)"', content),
    }
    return await browser.post(unescape(path), data={**hidden_fields(preview), **fields, **others})


@pytest.fixture
async def campaign(browser: httpx.AsyncClient) -> None:
    """Three links with the tag `sale` and their code as the source, and one link without the tag."""
    for code in ("mail", "print", "radio"):
        await shorten(browser, f"{OLD}?utm_source={code}", code=code, tags="sale")
    await shorten(browser, OLD, code="other")


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        (f"{OLD}?page=2#top", NEW, NEW),
        (f"{OLD}?utm_source=a%20b&page=2&utm_id=7", NEW, f"{NEW}?utm_source=a%20b&utm_id=7"),
        (f"{OLD}?utm_source=a", f"{NEW}?page=3#end", f"{NEW}?page=3&utm_source=a#end"),
        (f"{OLD}?utm_source=a&utm_campaign=b", f"{NEW}?utm_campaign=c", f"{NEW}?utm_campaign=c&utm_source=a"),
        (f"{OLD}?utm_term=a&utm_term={{b}}", NEW, f"{NEW}?utm_term=a&utm_term={{b}}"),
        (f"{OLD}#page?utm_source=a", " HTTPS://New.Example/sale ", NEW),
    ],
)
async def test_a_link_keeps_the_utm_parameters_that_the_new_url_does_not_set(
    shortener: httpx.AsyncClient, old: str, new: str, expected: str
) -> None:
    await created(shortener, code="cat", url=old)
    assert await location(shortener, "cat") == old
    for _ in range(2):
        assert (await shortener.post(CHANGES, json={"codes": ["cat"], "change": {"url": new}})).status_code == 200
        assert await location(shortener, "cat") == expected
    assert len((await shortener.get("/api/v1/urls/cat/history")).json()["items"]) == 1


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("?page=2&utm_source=a#top", "", "?page=2&utm_source=a#top"),
        ("?page=2&flag&id=1&id=2#top", "?page=3#end", "?page=3&flag&id=1&id=2#end"),
        ("?q=a%20b+c&&", "#end", "?q=a%20b+c#end"),
        ("#/route?x=1", "?page=3", "?page=3#/route?x=1"),
        ("", "", ""),
    ],
)
async def test_a_link_can_keep_its_other_parameters_and_its_fragment(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, old: str, new: str, expected: str
) -> None:
    await created(shortener, code="cat", url=OLD + old)
    preview = await change(browser, action="set_target", new_target=NEW + new, keep_parameters="on", code="cat")
    assert f"Will be: {NEW}{expected} " in text_of(preview)
    await confirm(browser, preview, NEW + new, keep_parameters="on")
    assert await location(shortener, "cat") == NEW + expected


@pytest.mark.parametrize(("previewed", "sent", "expected"), [("", "on", f"{NEW}?page=2"), ("on", "", NEW)])
async def test_a_checkbox_that_was_changed_after_the_preview_gets_another_preview(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, previewed: str, sent: str, expected: str
) -> None:
    await created(shortener, code="cat", url=f"{OLD}?page=2")
    preview = await change(browser, action="set_target", new_target=NEW, keep_parameters=previewed, code="cat")
    assert ("These parts of the URLs will be removed: page" in text_of(preview)) == (not previewed)
    updated = text_of(await confirm(browser, preview, NEW, keep_parameters=sent))
    assert f"Will be: {expected} " in updated
    assert "The preview was out of date" in updated
    assert await location(shortener, "cat") == f"{OLD}?page=2"


async def test_every_step_of_a_long_change_keeps_the_parameters(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(service, "MAX_CHANGED_LINKS", 1)
    for code in ("cat", "dog"):
        await created(shortener, code=code, url=f"{OLD}?pet={code}")
    path = "/ui/change?domain=old.example"
    preview = await change(browser, path, action="set_target", new_target=NEW, keep_parameters="on", all="yes")
    await change(browser, path, **hidden_fields(await confirm(browser, preview, NEW, keep_parameters="on")))
    assert [await location(shortener, code) for code in ("cat", "dog")] == [f"{NEW}?pet=cat", f"{NEW}?pet=dog"]


@pytest.mark.parametrize(("keep", "text"), [("on", "keeps the parameters"), ("", "other parameters are removed")])
async def test_the_second_confirmation_says_what_happens_to_the_parameters(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, keep: str, text: str
) -> None:
    await created(shortener, code="cat", url=OLD)
    path = "/ui/change?domain=old.example"
    preview = await change(browser, path, action="set_target", new_target=NEW, keep_parameters=keep, all="yes")
    assert text in text_of(await confirm(browser, preview, NEW, keep_parameters=keep, total="0"))


@pytest.mark.parametrize("url", ["", "javascript:alert(1)", "https://ana:secret@example.com/"])
async def test_an_invalid_target_is_rejected(shortener: httpx.AsyncClient, url: str) -> None:
    body = {"codes": ["cat"], "change": {"url": url}}
    assert problem(await shortener.post(CHANGES, json=body)) == (422, "INVALID_URL", "url")


async def test_no_link_is_changed_if_a_target_would_be_too_long(shortener: httpx.AsyncClient) -> None:
    await created(shortener, code="ant", url=OLD)
    await created(shortener, code="cat", url=f"{OLD}?utm_term={'a' * 5000}")
    response = await shortener.post(CHANGES, json={"codes": ["ant", "cat"], "change": {"url": NEW + "b" * 5000}})
    assert problem(response) == (422, "INVALID_BODY", "url")
    assert "The target of cat would be longer" in response.text
    assert await location(shortener, "ant") == OLD


@pytest.mark.usefixtures("campaign")
async def test_the_new_targets_of_selected_links_are_shown_before_they_are_saved(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient
) -> None:
    form = await change(browser, action="set_target", code=["mail", "print"])
    assert f"/mail {OLD}?utm_source=mail" in text_of(form)
    assert follow(form, "Cancel") == "/ui?selected=mail&selected=print"

    preview = await change(browser, action="set_target", new_target="new.example/sale", code=["mail", "print"])
    assert f"/mail Now: {OLD}?utm_source=mail Will be: {NEW}?utm_source=mail" in text_of(preview)
    assert await location(shortener, "mail") == f"{OLD}?utm_source=mail"

    saved = await confirm(browser, preview, "new.example/sale")
    assert "Changed the target of /mail, /print." in text_of(await browser.get(saved.headers["Location"]))
    assert await location(shortener, "print") == f"{NEW}?utm_source=print"
    assert await location(shortener, "radio") == f"{OLD}?utm_source=radio"


@pytest.mark.usefixtures("campaign")
async def test_links_that_were_moved_together_can_be_moved_back(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient
) -> None:
    codes = ["mail", "print"]
    await confirm(browser, await change(browser, action="set_target", new_target=NEW, code=codes), NEW)
    await change(browser, action="add_tag", tag="moved", code=codes)
    assert "Previous target" not in text_of(await change(browser, action="set_target", code=[*codes, "radio"]))
    form = await change(browser, action="set_target", code=codes)
    assert f"Previous target: {OLD} Use this URL" in text_of(form)
    preview = await change(browser, action="set_target", new_target="", suggested_target=OLD, code=codes)
    assert await location(shortener, "mail") == f"{NEW}?utm_source=mail"
    await confirm(browser, preview, OLD)
    assert await location(shortener, "mail") == f"{OLD}?utm_source=mail"
    assert "Previous target" not in text_of(await change(browser, action="set_target", code=codes))


@pytest.mark.usefixtures("campaign")
async def test_a_shared_target_can_be_edited_instead_of_typed_again(browser: httpx.AsyncClient) -> None:
    codes = ["mail", "print"]
    form = await change(browser, action="set_target", code=codes)
    assert f'required value="{OLD}">' in form.text and "previewed_target" not in form.text
    await confirm(browser, await change(browser, action="set_target", new_target=NEW, code=["mail"]), NEW)
    assert 'required value="" autofocus' in (await change(browser, action="set_target", code=codes)).text


async def test_the_form_offers_a_search_for_other_links_to_the_old_page(browser: httpx.AsyncClient) -> None:
    targets = {
        "ant": "https://www.old.example/page/?utm_source=a#top",
        "bee": "https://old.example/page#end",
        "cat": "http://old.example/page",
        "dog": "https://old.example/other",
    }
    for code, url in targets.items():
        await shorten(browser, url, code=code)
    form = await change(browser, action="set_target", code=["ant", "bee"])
    [search] = re.findall('href="([^"]+)">Search for similar targets', form.text)
    found = (await browser.get(search)).text
    assert [code for code in targets if f"/ui/links/{code}" in found] == ["ant", "bee", "cat"]
    assert "similar targets" not in (await change(browser, action="set_target", code=["ant", "dog"])).text


async def test_the_previous_target_has_the_utm_parameters_that_all_links_shared(
    browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    codes, new = ["mail", "print"], f"{NEW}?utm_campaign=autumn"
    for code in codes:
        await shorten(browser, f"{OLD}?utm_source={code}&utm_campaign=spring", code=code)
    await confirm(browser, await change(browser, action="set_target", new_target=new, code=codes), new)
    path, offer = "/ui/change?domain=new.example", f"Previous target: {OLD}?utm_campaign=spring Use"
    assert offer in text_of(await change(browser, path, action="set_target", all="yes"))
    monkeypatch.setattr(target_form, "LINKS_ON_A_PAGE", 1)
    assert "Previous target" not in text_of(await change(browser, path, action="set_target", all="yes"))


@pytest.mark.usefixtures("campaign")
@pytest.mark.parametrize(
    ("query", "codes", "is_offered"),
    [
        ("tag=sale", ["mail", "print"], True),
        ("tag=sale", ["mail"], False),
        ("tag=sale", ["mail", "print", "radio"], False),
        ("", ["mail", "print"], False),
    ],
)
async def test_the_links_on_other_pages_are_offered_if_a_whole_page_is_selected(
    browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch, query: str, codes: list[str], is_offered: bool
) -> None:
    monkeypatch.setattr(target_form, "LINKS_ON_A_PAGE", max(2, len(codes)))
    form = await change(browser, f"/ui/change?{query}", action="set_target", code=codes)
    assert ("Include all links that match" in text_of(form)) is is_offered
    if is_offered:  # the button would send a prefilled URL for links that may have other targets
        assert OLD not in re.findall(r'<input[^>]* name="new_target"[^>]*>', form.text)[0]


@pytest.mark.parametrize("query", ["", "?page=2"])
async def test_the_warnings_cover_links_that_are_not_shown(
    browser: httpx.AsyncClient, clock: Clock, monkeypatch: pytest.MonkeyPatch, query: str
) -> None:
    monkeypatch.setattr(target_form, "LINKS_ON_A_PAGE", 1)
    await shorten(browser, OLD + query, code="hidden")
    clock.advance(minutes=1)
    await shorten(browser, OLD, code="shown")
    path = "/ui/change?domain=old.example"
    text = text_of(await change(browser, path, action="set_target", new_target=NEW, all="yes"))
    assert "/hidden" not in text and "are disabled" not in text and "links that are not shown" not in text
    assert ("will be removed: page" in text) is bool(query)


async def test_the_preview_warns_that_a_fragment_will_be_removed(browser: httpx.AsyncClient) -> None:
    await shorten(browser, f"{OLD}#/product/42", code="cat")
    preview = await change(browser, action="set_target", new_target=NEW, code="cat")
    assert "will be removed: #/product/42" in text_of(preview)


@pytest.mark.usefixtures("campaign")
async def test_a_url_that_was_edited_after_the_preview_gets_another_preview(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient
) -> None:
    preview = await change(browser, action="set_target", new_target=NEW, code="other")
    assert f"Will be: {NEW}/2" in text_of(await confirm(browser, preview, f"{NEW}/2"))
    assert await location(shortener, "other") == OLD


@pytest.mark.usefixtures("campaign")
async def test_a_link_that_is_missing_from_the_preview_is_not_changed(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient
) -> None:
    await change(browser, action="delete", code="other")
    assert "Reload the page." in text_of(await change(browser, action="set_target", code="other"))
    preview = await change(browser, action="set_target", new_target=NEW, code=["mail", "other"])
    await change(browser, action="restore", code="other")
    await confirm(browser, preview, NEW)
    assert await found(browser, domain="new.example") == ["mail"]


@pytest.mark.usefixtures("campaign")
async def test_all_links_that_match_get_a_new_target_in_steps(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(service, "MAX_CHANGED_LINKS", 2)
    monkeypatch.setattr(target_form, "LINKS_ON_A_PAGE", 2)
    monkeypatch.setattr(target_form, "_INSPECTED_LINKS", 2)
    path = "/ui/change?tag=sale"
    preview = await change(browser, path, action="set_target", new_target=NEW, all="yes")
    assert "match these filters: Tag: sale" in text_of(preview)
    assert text_of(preview).count("Will be:") == 2
    assert "Only the 2 newest links are shown." in text_of(preview)
    assert "The links that are not shown keep their UTM parameters too. Any other" in text_of(preview)
    progress = await confirm(browser, preview, NEW)
    assert (await change(browser, path, **hidden_fields(progress))).status_code == 303
    for code in ("mail", "print", "radio"):
        assert await location(shortener, code) == f"{NEW}?utm_source={code}"
    assert await location(shortener, "other") == OLD


@pytest.mark.usefixtures("campaign")
async def test_a_new_target_must_be_confirmed_again_if_more_links_match(browser: httpx.AsyncClient) -> None:
    path = "/ui/change?tag=sale"
    preview = await change(browser, path, action="set_target", new_target=NEW, all="yes")
    await change(browser, action="add_tag", tag="sale", code="other")
    question = await confirm(browser, preview, NEW)
    assert f"Change the target of 4 links? Tag: sale New target: {NEW}" in text_of(question)
    await change(browser, path, **hidden_fields(question))
    assert len(await found(browser, domain="new.example")) == 4


@pytest.mark.usefixtures("campaign")
@pytest.mark.parametrize("url", ["", "ftp://new.example/"])
async def test_an_invalid_target_stays_in_the_form(browser: httpx.AsyncClient, url: str) -> None:
    page = await change(browser, action="set_target", new_target=url, code="mail")
    assert re.search(f'aria-invalid="true"[^>]* value="{url}"', page.text)
    assert "previewed_target" not in page.text


async def test_the_target_stays_in_the_form_if_the_confirmed_change_fails(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient
) -> None:
    url = NEW + "b" * 5000
    await created(shortener, code="cat", url=OLD)
    preview = await change(browser, action="set_target", new_target=url, code="cat")
    await shortener.patch("/api/v1/urls/cat", json={"url": f"{OLD}?utm_term={'a' * 5000}"})
    page = await confirm(browser, preview, url)
    assert "The target of cat would be longer" in text_of(page)
    assert re.search(f'aria-invalid="true"[^>]* value="{url}"', page.text)


@pytest.mark.parametrize(("query", "marked"), [("?v=", "?v="), ("?v=" + "q" * 60, "?…" + "q" * 20)])
async def test_the_preview_shows_a_difference_at_the_end_of_a_long_url(
    browser: httpx.AsyncClient, query: str, marked: str
) -> None:
    url = OLD + "p" * 300 + query
    await shorten(browser, f"{url}1", code="cat")
    preview = await change(browser, action="set_target", new_target=f"{url}2", code="cat")
    assert re.findall("<(?:del|ins)>([^<]*)", preview.text) == [f"{marked}1", f"{marked}2"]


async def test_the_preview_says_if_a_target_stays_the_same(browser: httpx.AsyncClient) -> None:
    await shorten(browser, OLD, code="cat", title="Cats")
    preview = await change(browser, action="set_target", new_target=OLD, code="cat")
    assert f"/cat Cats No change: {OLD}" in text_of(preview)


@pytest.mark.usefixtures("campaign")
async def test_the_page_of_a_tag_offers_a_new_target_for_its_links(browser: httpx.AsyncClient) -> None:
    page = await browser.get("/ui/tags/sale")
    [path] = re.findall(
        r'action="([^"]*)"><input type="hidden" name="all" value="yes">\s*<[^>]*"set_target"', page.text
    )
    form = await browser.post(unescape(path), data={"all": "yes", "action": "set_target"})
    assert "Change the target of 3 links" in text_of(form)


@pytest.mark.usefixtures("campaign")
@pytest.mark.parametrize("is_disabled", [True, False])
async def test_the_preview_warns_that_a_disabled_link_stays_disabled(
    browser: httpx.AsyncClient, is_disabled: bool
) -> None:
    await browser.post("/ui/change", data={"action": "disable", "code": "mail" if is_disabled else "other"})
    preview = await browser.post("/ui/change?tag=sale", data={"all": "yes", "action": "set_target", "new_target": NEW})
    assert ("do not lead to the new target" in text_of(preview)) == is_disabled
    assert ("/mail disabled" in text_of(preview)) == is_disabled


@pytest.mark.parametrize("is_all", [False, True])
async def test_only_the_host_can_be_changed(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient, *, is_all: bool
) -> None:
    rests = {"home": "/", "guide": "/docs//a%20b?id=1&&x&id=2#top", "route": "/#/a?b=//c/d"}
    for code, rest in rests.items():
        await shorten(browser, f"http://www.old.example:81{rest}", code=code, tags="site")
    selection: dict[str, str | list[str]] = {"all": "yes"} if is_all else {"code": list(rests)}
    for _ in range(2):
        fields = {"action": "set_target", "new_target": "new.example", "only_host": "on", **selection}
        preview = await change(browser, "/ui/change?tag=site", **fields)
        assert "will be removed" not in preview.text
        assert (await confirm(browser, preview, "new.example", only_host="on")).status_code == 303
        for code, rest in rests.items():
            assert await location(shortener, code) == f"https://new.example{rest}"


@pytest.mark.usefixtures("campaign")
@pytest.mark.parametrize("url", [NEW, "new.example?a=1", "new.example#top"])
async def test_a_new_host_must_not_have_a_path(browser: httpx.AsyncClient, url: str) -> None:
    page = await change(browser, action="set_target", code="mail", new_target=url, only_host="on")
    assert "enter it without a path" in page.text and 'name="previewed_target"' not in page.text


@pytest.mark.usefixtures("campaign")
async def test_the_preview_warns_if_the_paths_would_be_lost(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient
) -> None:
    warning = "The paths of the old targets will be removed."
    assert warning not in (await change(browser, action="set_target", code="other", new_target=NEW)).text
    preview = await change(browser, action="set_target", code="other", new_target="new.example")
    assert warning in preview.text
    again = await confirm(browser, preview, "new.example", only_host="on")
    assert "The preview was out of date" in again.text and await location(shortener, "other") == OLD


@pytest.mark.parametrize("rest", ["", "/", "?next=/a", "#/a", "/a//b"])
def test_a_url_is_split_after_its_host_even_without_a_path(rest: str) -> None:
    assert split_origin(f"https://[2001:db8::1]:81{rest}") == ("https://[2001:db8::1]:81", rest)
