"""A URL from another site cannot make a page confirm an action."""

import httpx
import pytest

from tests.web.conftest import API_KEY
from tests.web.dashboard.pages import shorten, text_of

RESULTS = [
    ("/ui/activity?done=disable&code=cat", "Disabled /cat."),
    ("/ui/activity?name=admin&revoked", "has been removed"),
    ("/ui?done=disable&count=7", "Disabled 7 links."),
    ("/ui?%64one=disable&count=7", "Disabled 7 links."),
    ("/ui?deleted=one&deleted=two", "Deleted 2 links."),
    ("/ui?created=cat&replaces=dog", "Delete /dog"),
    ("/ui/links/cat?tab=settings&saved=1", "Saved."),
    ("/ui/links/cat?tab=settings&saved=1&space=1", "contains a space"),
    ("/ui/tags?done=delete_tag&count=7", "Deleted the tag from 7 links."),
    ("/ui/people?removed=anything", "has been removed"),
    ("/ui/keys?revoked=key+ci", "has been revoked"),
    ("/ui/blocked-domains?domain=evil.example&unblocked=1", "evil.example is not blocked."),
    ("/ui/activity/undo?name=key+ci&since=2026-01-01&undone=12", "Undid the changes"),
]


@pytest.fixture(autouse=True)
async def existing_links(browser: httpx.AsyncClient) -> None:
    for code in ("cat", "dog"):
        await shorten(browser, "https://example.com/", code=code)


@pytest.mark.parametrize(("url", "message"), RESULTS)
async def test_only_our_own_pages_can_open_a_result(browser: httpx.AsyncClient, url: str, message: str) -> None:
    own_origin = str(browser.base_url).removesuffix("/")
    browser.headers.pop("Origin", None)
    browser.headers.pop("Sec-Fetch-Site", None)
    for headers, is_shown in (
        ({"Sec-Fetch-Site": "same-origin"}, True),
        ({"Sec-Fetch-Site": "cross-site"}, False),
        ({"Sec-Fetch-Site": "none"}, False),
        ({"Referer": f"{own_origin}/ui"}, True),  # without TLS, browsers do not send Sec-Fetch-Site
        ({"Referer": f"{own_origin}.evil.example/"}, False),
        ({"Referer": f"http://evil.example/{own_origin}"}, False),
        ({}, False),
    ):
        page = await browser.get(url, headers=headers, follow_redirects=True)
        assert (page.status_code, message in text_of(page)) == (200, is_shown), headers


@pytest.mark.parametrize(("url", "message"), RESULTS)
@pytest.mark.parametrize("fragment", ["", "#"])
async def test_signing_in_does_not_lead_to_a_result(
    browser: httpx.AsyncClient, url: str, message: str, fragment: str
) -> None:
    page = await browser.post("/ui/sign-in", data={"key": API_KEY, "next": url + fragment}, follow_redirects=True)
    assert page.url.path == url.partition("?")[0]
    assert message not in text_of(page)


async def test_the_rest_of_the_view_is_kept(browser: httpx.AsyncClient) -> None:
    page = await browser.get("/ui/tags/a%2Fb?period=7d&done=rename_tag", headers={"Sec-Fetch-Site": "none"})
    assert page.headers["Location"] == "/ui/tags/a%2Fb?period=7d"


async def test_signing_in_keeps_a_request_to_review_an_undo(visitor: httpx.AsyncClient) -> None:
    url = "/ui/links/cat?tab=settings&restore=2&undo=1"
    assert (await visitor.post("/ui/sign-in", data={"key": API_KEY, "next": url})).headers["Location"] == url
