"""A similar link stays in its campaign. Changing the campaign of a link shows a reminder about its old tag."""

import html
import re

import httpx

from tests.web.dashboard.pages import save, shorten, text_of

_WEBINAR = "https://example.com/?utm_source=linkedin&utm_medium=social&utm_campaign=webinar"


async def test_a_similar_link_reuses_all_parameters_except_the_campaign_name(browser: httpx.AsyncClient) -> None:
    await shorten(browser, _WEBINAR)
    await shorten(browser, _WEBINAR.replace("webinar", "fair"))
    await shorten(browser, "https://example.com/?utm_source=mail&utm_campaign=sale", code="sale")
    page = await browser.get("/ui?like=sale")
    buttons = re.findall(r'name="fill_channel" value="([^"]*)"[^>]*>([^<]*)<', page.text)
    offered = {text: value for value, text in buttons}
    assert offered.keys() == {"linkedin · social", "mail"} and len(buttons) == 2
    form = {"utm_term": "shoes", "utm_campaign": "sale", "fill_channel": html.unescape(offered["linkedin · social"])}
    filled = await shorten(browser, "https://example.com/", **form)
    assert "https://example.com/?utm_source=linkedin&utm_medium=social&utm_campaign=sale " in text_of(filled)


async def test_changing_the_campaign_points_out_the_tag_of_the_old_one(browser: httpx.AsyncClient) -> None:
    async def saved(**changes: str) -> str:
        response = await save(browser, "advert", **changes)
        text = text_of(await browser.get(response.headers["Location"]))
        assert "Saved." in text
        return text

    await shorten(browser, _WEBINAR.replace("webinar", "Webinar"), code="advert", tags="webinar")
    assert "still tagged" not in await saved(utm_source="poster")
    assert "still tagged" not in await saved(utm_campaign="WEBINAR")
    assert "the link is still tagged “webinar”. Change the tags" in await saved(utm_campaign="sale")
    assert "still tagged" not in await saved(utm_campaign="fair")
