"""Pages are compressed, but their size does not reveal their content to other sites."""

import httpx

from tests.web.pages import shorten

SECRET = "q7Zk2LwX9vRb4TnYc5Hs8DmJ1gPf6VxA3eUo0KiNtBzQyWrE"
NOISE = 12  # bytes: the page contains a hash of its content


async def test_the_size_of_a_page_does_not_confirm_a_guess_of_another_site(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat", note=SECRET)

    async def bytes_saved_by_right_guess(headers: dict[str, str]) -> int:
        right, wrong = [
            await browser.get(f"/ui/links/cat?tab=settings&source={guess}", headers=headers)
            for guess in (SECRET, SECRET[::-1])
        ]
        return int(wrong.headers["Content-Length"]) - int(right.headers["Content-Length"])

    assert await bytes_saved_by_right_guess({"Sec-Fetch-Site": "same-origin"}) > NOISE
    for headers in (
        {"Sec-Fetch-Site": "cross-site"},
        {"Sec-Fetch-Site": "same-site"},
        {},
    ):
        assert await bytes_saved_by_right_guess(headers) < NOISE, headers


async def test_pages_are_compressed_only_for_clients_that_accept_it(browser: httpx.AsyncClient) -> None:
    compressed, plain = [await browser.get("/ui", headers={"Accept-Encoding": each}) for each in ("gzip", "gzip;q=0")]
    assert (compressed.headers["Content-Encoding"], plain.headers.get("Content-Encoding")) == ("gzip", None)
    assert compressed.text == plain.text
    assert "Accept-Encoding" in plain.headers["Vary"]


async def test_updates_of_a_page_are_not_compressed(browser: httpx.AsyncClient) -> None:
    update = await browser.get("/ui/clicks", headers={"Sec-Fetch-Site": "same-origin", "HX-Request": "true"})
    assert update.text and "Content-Encoding" not in update.headers


async def test_a_qr_code_is_compressed_as_svg_but_not_as_png(browser: httpx.AsyncClient) -> None:
    await shorten(browser, "https://example.com/", code="cat")
    svg = await browser.get("/ui/qr/cat.svg", headers={"Sec-Fetch-Site": "same-origin"})
    assert int(svg.headers["content-length"]) < len(svg.content) / 2
    assert "content-encoding" not in (await browser.get("/ui/qr/cat.png")).raise_for_status().headers
