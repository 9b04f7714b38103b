"""Shared by the tests of blocked domains."""

import httpx

PAGE = "/ui/blocked-domains"
URLS = "/api/v1/urls"
SOONER, LATER = "2090-01-01T00:00:00Z", "2099-01-01T00:00:00Z"


async def submit(browser: httpx.AsyncClient, **fields: str) -> httpx.Response:
    return await browser.post(PAGE, data=fields, follow_redirects=True)
