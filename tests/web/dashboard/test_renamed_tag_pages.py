"""What happens on the pages after a tag has been renamed."""

import httpx
import pytest

from tests.web.api import count_tags
from tests.web.dashboard.pages import follow, found, hidden_fields, shorten, text_of

CAMPAIGN = {"utm_campaign": "Sale", "campaign_tag": "on"}


async def change_tag(browser: httpx.AsyncClient, tag: str, action: str, name: str = "") -> httpx.Response:
    path = f"/ui/change?tag={tag}"
    question = await browser.post(path, data={"action": action, "tag": name, "all": "yes"})
    return await browser.post(path, data=hidden_fields(question))


@pytest.fixture(autouse=True)
async def renamed_campaign(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat", **CAMPAIGN)
    await change_tag(browser, "sale", "rename_tag", "spring")


async def test_a_new_link_of_the_campaign_gets_the_new_tag(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="dog", **CAMPAIGN)
    assert {*await found(browser, tag="spring", q="utm_campaign=Sale")} == {"cat", "dog"}
    assert await found(browser, tag="sale") == []


async def test_the_form_can_look_up_the_new_name(browser: httpx.AsyncClient) -> None:
    names = [(await browser.get("/ui/tags", params={"renamed": tag})).json() for tag in ("Sale", "spring")]
    assert names == ["spring", None]


async def test_the_old_tag_is_used_if_it_is_typed(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="dog", tags="SALE", **CAMPAIGN)
    assert (await found(browser, tag="spring"), await found(browser, tag="sale")) == (["cat"], ["dog"])


async def test_the_tag_of_a_similar_link_still_follows_its_campaign(browser: httpx.AsyncClient) -> None:
    page = (await browser.get("/ui?like=cat")).text
    assert 'name="campaign_tag" type="checkbox" checked' in page and 'value="spring"' not in page


@pytest.mark.parametrize("old_name", ["winter", "a,b", "x" * 500])
async def test_a_forged_url_cannot_claim_that_a_tag_was_renamed(browser: httpx.AsyncClient, old_name: str) -> None:
    page = await browser.get("/ui/tags/spring", params={"old_name": old_name})
    assert page.status_code == 200 and "has been renamed" not in text_of(page)


async def test_a_bookmark_leads_to_the_new_name_with_the_same_view(browser: httpx.AsyncClient) -> None:
    page = await browser.get("/ui/tags/sale?period=7d&country=DE", follow_redirects=True)
    assert (page.url.path, page.url.params["period"], page.url.params["country"]) == ("/ui/tags/spring", "7d", "DE")
    assert "has been renamed to “spring”" in text_of(page)
    refresh = await browser.get("/ui/tags/sale", headers={"HX-Request": "true"})
    assert refresh.status_code == 404 and "has been renamed to “spring”" in refresh.text
    empty_list = await browser.get("/ui?tag=sale&sort=clicks")
    assert follow(empty_list, "Show the links with the tag “spring”") == "/ui?tag=spring&sort=clicks"


async def test_renaming_keeps_the_period(browser: httpx.AsyncClient) -> None:
    form = hidden_fields(await browser.get("/ui/tags/spring?period=7d")) | {"action": "rename_tag", "tag": "easter"}
    question = await browser.post("/ui/change?tag=spring", data=form)
    assert follow(question, "Cancel") == "/ui/tags/spring?period=7d"
    renamed = await browser.post("/ui/change?tag=spring", data=hidden_fields(question))
    assert renamed.headers["Location"] == "/ui/tags/easter?period=7d&done=rename_tag&count=1"


async def test_a_tag_that_was_created_with_the_api_is_renamed_and_deleted_too(
    browser: httpx.AsyncClient, shortener: httpx.AsyncClient
) -> None:
    await shortener.post("/api/v1/tags", json={"name": "spring"})
    await change_tag(browser, "spring", "rename_tag", "easter")
    assert await count_tags(shortener) == {"easter": 1}
    await change_tag(browser, "easter", "delete_tag")
    assert await count_tags(shortener) == {}


async def test_a_new_link_leads_to_the_clicks_of_its_campaign(browser: httpx.AsyncClient) -> None:
    created = await shorten(browser, "https://example.com/", **CAMPAIGN)
    page = await browser.get(created.headers["Location"])
    assert "Clicks by tag or campaign: spring" in text_of(page) and 'href="/ui/tags/spring"' in page.text


async def test_an_import_suggests_the_new_name(browser: httpx.AsyncClient) -> None:
    page = await browser.post("/ui/import", files={"table": (None, "url,utm_campaign\nexample.com,sale")})
    assert 'name="added_tags" value="spring"' in page.text
