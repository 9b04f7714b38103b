"""Pages are in the language of the reader. The API is in English."""

import threading
from datetime import UTC, datetime
from functools import cache
from gettext import NullTranslations
from zoneinfo import ZoneInfo

import httpx
import pytest
from jinja2 import Environment, PackageLoader
from starlette.requests import Request

from tests.web.conftest import API_KEY, Clock, access_event
from tests.web.dashboard.pages import settings_form, shorten, text_of
from urlshortener.analytics.sqlite.repository import SqliteAnalytics
from urlshortener.cli.checks import _dead_letters
from urlshortener.findings import Finding
from urlshortener.messages import Message, without_full_stop
from urlshortener.web import pages, translation
from urlshortener.web.dashboard import render
from urlshortener.web.dashboard.labels import author_name, value_name
from urlshortener.web.dashboard.render import count_links
from urlshortener.web.translation import (
    format_percent,
    language_of,
    load_templates,
    local_time,
    translate,
    use_language,
)

URL = "https://example.com/"


@pytest.mark.parametrize(
    ("header", "language"),
    [
        (b"", "en"),
        (b"DE-at, en", "de"),
        (b"fr, en;q=0.5, ja;q=0.8", "ja"),
        (b"de;q=0, *", "en"),
        (b"../de, \xff;;, ja;q=nan", "en"),
    ],
)
def test_the_best_available_language_is_chosen(header: bytes, language: str) -> None:
    headers = [(b"accept-language", header), (b"cookie", b"language=../unknown")]
    assert language_of(Request({"type": "http", "path": "/ui", "headers": headers})) == language


@pytest.mark.parametrize(
    ("language", "expected"),
    [
        ("en", ["1 link", "1,234 links", "Mar 2, 2020, 08:30", "Austria"]),
        ("de", ["1 Link", "1.234 Links", "02.03.2020, 08:30", "Österreich"]),
        ("ja", ["1件のリンク", "1,234件のリンク", "2020/03/02 08:30", "オーストリア"]),
    ],
)
def test_plurals_numbers_times_and_countries_follow_the_language(language: str, expected: list[str]) -> None:
    with use_language(language):
        time = local_time(datetime(2020, 3, 1, 23, 30, tzinfo=UTC), ZoneInfo("Asia/Tokyo"))
        assert [translate(count_links(1)), translate(count_links(1234)), time, value_name("country", "AT")] == expected


@pytest.mark.parametrize("source", ['{{ _("%(a)s", a=a) }}', "{% trans %}{{ a }}{% endtrans %}", "{{ message }}"])
def test_translations_and_their_values_are_escaped(source: str, monkeypatch: pytest.MonkeyPatch) -> None:
    class HostileCatalogue(NullTranslations):
        def gettext(self, message: str) -> str:
            return f'"><b>{message}'

    monkeypatch.setattr(translation, "_catalogue", lambda _: HostileCatalogue())
    template = load_templates("urlshortener.web").from_string(source)
    assert template.render(a="<i>%s", message=Message("%(a)s", a="<i>%s")) == "&#34;&gt;&lt;b&gt;&lt;i&gt;%s"


@pytest.mark.parametrize(
    ("stored", "shown"),
    [
        ("ana@example.org", "ana@example.org"),
        ("key News", "Schlüssel News"),
        ("undo by admin", "admin (Rücknahme)"),
        ("undo by key undo by 100%", "Schlüssel „undo by 100%“ (Rücknahme)"),
    ],
)
def test_the_prefixes_of_authors_are_translated(stored: str, shown: str) -> None:
    with use_language("de"):
        assert author_name(stored) == shown


async def test_a_chosen_language_overrides_that_of_the_browser(visitor: httpx.AsyncClient) -> None:
    visitor.headers["Accept-Language"] = "de"
    assert '<html lang="de">' in (await visitor.get("/ui/sign-in")).text
    for referrer, page in (("http://s.example/ui?q=cat", "/ui?q=cat"), ("http://s.example//evil.example/ui/", "/ui")):
        chosen = await visitor.post("/ui/language", data={"language": "ja"}, headers={"Referer": referrer})
        assert chosen.headers["Location"] == page
    await visitor.post("/ui/language", data={"language": "en"}, headers={"Origin": "http://evil.example"})
    await visitor.post("/ui/language", data={"language": "xx"})
    assert '<html lang="ja">' in (await visitor.get("/ui/sign-in")).text


async def test_errors_of_forms_are_translated(browser: httpx.AsyncClient) -> None:
    browser.headers["Accept-Language"] = "de"
    assert "Die URL muss mit https:// oder http:// beginnen." in text_of(await shorten(browser, "/cat"))
    assert "Der Titel darf höchstens" in text_of(await shorten(browser, URL, title="x" * 5000))
    await shorten(browser, URL, code="cat")
    assert "Der Kurzlink /cat führt bereits zu" in text_of(await shorten(browser, URL, code="cat"))
    table = await browser.post("/ui/import", files={"table": f"url,expires_at\n{URL},bald".encode()})
    assert "bald ist kein Datum." in text_of(table)
    table = await browser.post("/ui/import", files={"table": f"url,forward_path\n{URL},vielleicht".encode()})
    assert "Erlaubt sind true und false." in text_of(table)
    browser.cookies.clear()
    assert "Sie sind abgemeldet." in (await browser.get("/ui", headers={"HX-Request": "true"})).json()["detail"]


async def test_history_and_explanation_are_translated_but_not_what_people_wrote(
    browser: httpx.AsyncClient, stats: SqliteAnalytics, clock: Clock
) -> None:
    browser.headers["Accept-Language"] = "de"
    await shorten(browser, URL, code="cat", title="Today")
    await browser.post("/ui/links/cat", data={**await settings_form(browser, "cat"), "title": "50% off"})
    await stats.record([access_event("cat", 1, clock.at)])
    page = text_of(await browser.get("/ui/links/cat?why=1"))
    assert "hat den Titel in „50% off“ geändert (vorher „Today“)" in text_of(
        await browser.get("/ui/links/cat?tab=history")
    )
    assert "Nicht gezählt werden" in page
    assert "Not counted" in (await browser.get("/api/v1/analytics/cat/explain", headers={"X-Api-Key": API_KEY})).text


async def test_the_pages_for_visitors_are_translated_but_json_is_not(shortener: httpx.AsyncClient) -> None:
    shortener.headers["Accept-Language"] = "ja"
    for code in ("cat", "gone"):
        await shortener.post("/api/v1/urls", json={"url": URL, "code": code})
    await shortener.delete("/api/v1/urls/gone")
    for path, text in (("/dog", "見つかりません"), ("/gone", "期限切れ"), ("/cat+", "転送先")):
        page = await shortener.get(path, headers={"Accept": "text/html"})
        assert '<html lang="ja">' in page.text and text in page.text
        assert "Accept-Language" in page.headers["Vary"]
    assert "Vary" not in (await shortener.get("/cat")).headers
    assert (await shortener.get("/api/v1/urls/dog")).json()["detail"] == "No link has this code."


def test_a_percent_sign_is_an_ordinary_character() -> None:
    message = Message("%(share)s% of 100 %", share=5)
    assert message == translate(message) == "5% of 100 %"
    assert translate(Message("100% sure")) == "100% sure"
    assert load_templates("urlshortener.web").from_string('{{ _("%(a)s%", a=5) }}').render() == "5%"


def test_a_message_without_its_full_stop_is_still_translated() -> None:
    message = without_full_stop(Message("The queue is full."))
    with use_language("de"):
        assert (message, translate(message)) == ("The queue is full", "Die Queue ist voll.")


async def test_findings_are_translated_only_on_the_page(browser: httpx.AsyncClient, findings: list[Finding]) -> None:
    findings.append(_dead_letters(Message("events"), 1234))
    page = await browser.get("/ui/health", headers={"Accept-Language": "de"})
    for text in ("Ereignisse", "1.234", "<code>urlshortener dead-letters show</code> zeigt die Gründe."):
        assert text in page.text
    assert "events: 1234 dead letters" in str(findings[0])


@pytest.mark.parametrize("path", ["/ui/sign-in", "/unknown", "/cat+"])
async def test_the_first_page_loads_neither_catalogue_nor_templates_in_the_event_loop(
    path: str, browser: httpx.AsyncClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    threads = set()

    @cache
    def catalogue(language: str) -> NullTranslations:
        threads.add(threading.current_thread())
        return NullTranslations()

    class EmptyTemplates(PackageLoader):
        def get_source(self, environment: Environment, template: str) -> tuple[str, str, None]:
            threads.add(threading.current_thread())
            return '{{ _("Text") }}', template, None

    await shorten(browser, URL, code="cat")
    monkeypatch.setattr(translation, "_LOADED", set())
    monkeypatch.setattr(translation, "_catalogue", catalogue)
    monkeypatch.setattr(pages._TEMPLATES, "loader", EmptyTemplates("urlshortener.web"))
    monkeypatch.setattr(render._TEMPLATES, "loader", EmptyTemplates("urlshortener.web.dashboard"))
    browser.cookies.clear()
    assert (await browser.get(path, headers={"Accept": "text/html"})).text == "Text"
    assert threading.current_thread() not in threads


@pytest.mark.parametrize(
    ("language", "expected"), [("en", "1,200%"), ("de", "1.200\N{NO-BREAK SPACE}%"), ("ja", "1,200%")]
)
def test_percentages_are_formatted_for_the_language(language: str, expected: str) -> None:
    with use_language(language):
        assert format_percent(1200) == expected
