"""A link that is copied from a campaign stays in this campaign, and a corrected one points out its old tag."""

import html
import re

import httpx

from tests.web.dashboard.pages import save, shorten, text_of

_WEBINAR = "https://example.com/?utm_source=linkedin&utm_medium=social&utm_campaign=webinar"


async def test_a_similar_link_reuses_only_the_source_and_the_medium(browser: httpx.AsyncClient) -> None:
    await shorten(browser, _WEBINAR)
    await shorten(browser, _WEBINAR.replace("webinar", "fair"))
    await shorten(browser, "https://example.com/?utm_source=mail&utm_campaign=sale", code="sale")
    page = await browser.get("/ui?like=sale")
    buttons = re.findall(r'name="fill_channel" value="([^"]*)"[^>]*>([^<]*)<', page.text)
    offered = {text: value for value, text in buttons}
    assert offered.keys() == {"linkedin · social", "mail"} and len(buttons) == 2
    form = {"utm_source": "mail", "utm_campaign": "sale", "fill_channel": html.unescape(offered["linkedin · social"])}
    filled = await shorten(browser, "https://example.com/", **form)
    assert "https://example.com/?utm_source=linkedin&utm_medium=social&utm_campaign=sale" in text_of(filled)


async def test_changing_the_campaign_points_out_the_tag_of_the_old_one(browser: httpx.AsyncClient) -> None:
    async def saved(**changes: str) -> str:
        response = await save(browser, "advert", **changes)
        text = text_of(await browser.get(response.headers["Location"]))
        assert "Saved." in text
        return text

    await shorten(browser, _WEBINAR.replace("webinar", "Webinar"), code="advert", tags="webinar")
    assert "still has the tag" not in await saved(utm_source="poster")
    assert "still has the tag" not in await saved(utm_campaign="WEBINAR")
    assert "This link still has the tag “webinar”. Change the tags" in await saved(utm_campaign="sale")
    assert "still has the tag" not in await saved(utm_campaign="fair")
