"""Writes texts, numbers and dates in the language of the reader.

Babel and the catalogues in `locales` are loaded on first use, so a process that shows no pages does not pay for them.
`preload` does this outside the event loop.
"""

# ruff: noqa: PLC0415

import asyncio
import io
import re
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import ContextVar
from datetime import date, datetime, time, timedelta, tzinfo
from functools import cache, lru_cache
from gettext import GNUTranslations, NullTranslations
from importlib import resources
from typing import TYPE_CHECKING

from jinja2 import Environment, PackageLoader, StrictUndefined
from jinja2.ext import Extension
from markupsafe import Markup, escape
from starlette.requests import Request

from urlshortener.messages import Message, fill
from urlshortener.web.dashboard import is_dashboard
from urlshortener.web.negotiation import preferences

if TYPE_CHECKING:
    from babel import Locale
    from babel.dates import DateTimePattern

ENGLISH = "en"
LANGUAGES = {ENGLISH: "English", "de": "Deutsch", "ja": "日本語"}
COOKIE = "language"

# Translators: a date pattern, see https://babel.pocoo.org/en/latest/dates.html#pattern-syntax
_DATE = Message("MMM d, y")
# Translators: a date pattern
_DATE_AND_TIME = Message("MMM d, y, HH:mm")
# Translators: a date pattern
DAY_AND_MONTH = Message("MMM d")

_JUST_NOW = timedelta(seconds=5)

_LANGUAGE = ContextVar("language", default=ENGLISH)

_LOADER = ThreadPoolExecutor(1, "pages")  # a single thread, so that concurrent requests do not repeat the work
_LOADED: set[tuple[Callable[[str], None], str]] = set()


def language_of(request: Request) -> str:
    """Return the language that was chosen in the dashboard, or else the one that the browser prefers, or English."""
    if is_dashboard(request.scope["path"]) and request.cookies.get(COOKIE) in LANGUAGES:
        return request.cookies[COOKIE]
    accepted = (tag.partition("-")[0] for tag in preferences(request.headers.getlist("accept-language")))
    return next((language for language in accepted if language in LANGUAGES), ENGLISH)


async def preload(load: Callable[[str], None], language: str) -> None:
    """Call `load` once for each language. It runs in a thread, so that redirects do not wait for it."""
    if (load, language) not in _LOADED:
        await asyncio.get_running_loop().run_in_executor(_LOADER, load, language)
        _LOADED.add((load, language))


def load_catalogue(language: str) -> None:
    """Load the texts of a language."""
    _catalogue(language)


def load_formats(language: str) -> None:
    """Load Babel's data for the numbers, dates and countries of a language."""
    _thousands_separator(language)
    _date_pattern(_DATE)


@contextmanager
def use_language(language: str) -> Iterator[None]:
    """Use this key of LANGUAGES in the current task."""
    before = _LANGUAGE.set(language)
    try:
        yield
    finally:
        _LANGUAGE.reset(before)


def current_language() -> str:
    """Return the language that `use_language` has set."""
    return _LANGUAGE.get()


def translate(text: str, /, **values: object) -> str:
    """Translate a Message, with additional values for its placeholders. Any other text is returned unchanged."""
    return fill(_template_of(text), _localise({**text.values, **values})) if isinstance(text, Message) else text


def translate_to_html(message: Message, /, **values: object) -> Markup:
    """Like `translate`, but escape the result. Values that are Markup are inserted unchanged."""
    return _as_html(_template_of(message), {**message.values, **values})


def format_number(number: int) -> str:
    """Format a whole number. This is faster than Babel's `format_decimal`, and pages contain hundreds of numbers."""
    return f"{number:,}".replace(",", _thousands_separator(_LANGUAGE.get()))


def format_percent(number: int | str) -> str:
    """Add the percent sign to a whole number, or to a text such as `<1`. Some languages put a space before it."""
    return f"{format_number(number) if isinstance(number, int) else number}{_percent_sign(_LANGUAGE.get())}"


def format_date(day: date, pattern: str = _DATE) -> str:
    """Format a date or a time with one of Babel's patterns. If the pattern is a Message, it is translated first."""
    return _date_pattern(translate(pattern)).apply(day, _locale(_LANGUAGE.get()))


def format_range(first: date, last: date) -> str:
    """Format a range of days without repeating its year or month, for example `Oct 31 – Nov 29, 2026`."""
    from babel.dates import format_interval

    if first == last:
        return format_date(first)
    return format_interval(first, last, "yMMMd", locale=_locale(_LANGUAGE.get()))


def local_time(at: datetime, zone: tzinfo, pattern: str = _DATE_AND_TIME) -> str:
    """Format a time in this time zone."""
    return format_date(at.astimezone(zone), pattern)


def local_end(at: datetime, zone: tzinfo) -> str:
    """Format the end of a period. If it ends at midnight, show its last day, as the user entered it."""
    local = at.astimezone(zone)
    return format_date(local.date() - timedelta(days=1)) if local.time() == time() else local_time(at, zone)


def local_date(at: datetime, zone: tzinfo) -> str:
    """Format the day of a time in this time zone."""
    return _format_day(at.astimezone(zone).date(), _DATE, _LANGUAGE.get())


def recent_date(at: datetime, zone: tzinfo, now: datetime) -> str:
    """Format a time as `today, 14:05`, as `yesterday, 23:50`, or else as a date. The current year is left out."""
    local, today = at.astimezone(zone), now.astimezone(zone).date()
    if local.date() == today:
        return translate(Message("today, %(time)s", time=format(local, "%H:%M")))
    if (today - local.date()).days == 1:
        return translate(Message("yesterday, %(time)s", time=format(local, "%H:%M")))
    return _format_day(local.date(), DAY_AND_MONTH if local.year == today.year else _DATE, _LANGUAGE.get())


def time_ago(at: datetime, now: datetime) -> str:
    """Format a past time as `just now`, `14 minutes ago` and so on."""
    from babel.dates import format_timedelta

    if now - at < _JUST_NOW:
        return translate(Message("just now"))
    return format_timedelta(at - now, threshold=1, add_direction=True, locale=_locale(_LANGUAGE.get()))


@lru_cache(256)
def _format_day(day: date, pattern: str, language: str) -> str:
    with use_language(language):
        return format_date(day, pattern)


def country_name(code: str) -> str:
    """Return the name of a country such as `DE`, or the code if it is unknown."""
    return str(_locale(_LANGUAGE.get()).territories.get(code, code))


class _ShortIndentation(Extension):
    """Reduces the indentation of templates to at most one space, so that pages are smaller."""

    def preprocess(self, source: str, name: str | None, filename: str | None = None) -> str:
        source = re.sub(r"(?<=>\n) +", "", source)  # after an HTML tag, the line break is enough
        # After a Jinja tag, the space may separate words, because the line break is removed.
        return re.sub("\n +", "\n ", source)


def load_templates(package: str) -> Environment:
    """Return the templates of a package. They translate texts in `_()` and `ngettext()`, and every Message they show.

    Jinja's own functions trust translations as HTML. These escape them, and format numbers.
    """
    templates = Environment(
        loader=PackageLoader(package),
        auto_reload=False,
        extensions=["jinja2.ext.i18n", _ShortIndentation],
        finalize=translate,
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    templates.install_null_translations(newstyle=True)  # type: ignore[attr-defined]
    templates.globals |= {
        "_": _gettext,
        "gettext": _gettext,
        "ngettext": _ngettext,
        "language": current_language,
        "number": format_number,
        "percent": format_percent,
    }
    templates.filters |= {
        "translate": translate,
        "translate_to_html": translate_to_html,
        "date": format_date,
        "local_date": local_date,
        "local_end": local_end,
        "local_time": local_time,
        "recent_date": recent_date,
        "time_ago": time_ago,
    }
    return templates


def _gettext(text: str, /, **values: object) -> Markup:
    if not values:
        return _fixed_text(text, _LANGUAGE.get())
    return _as_html(_catalogue(_LANGUAGE.get()).gettext(text), values)


@cache
def _fixed_text(text: str, language: str) -> Markup:
    return escape(_catalogue(language).gettext(text))


def _ngettext(one: str, many: str, num: int, /, **values: object) -> Markup:
    return _as_html(_catalogue(_LANGUAGE.get()).ngettext(one, many, num), {"num": num, **values})


def _as_html(template: str, values: Mapping[str, object]) -> Markup:
    escaped = {name: escape(_localise_value(value)) for name, value in values.items()}
    return Markup(fill(_escape_template(template), escaped))  # noqa: S704 - both parts are escaped


@cache
def _escape_template(template: str) -> str:
    return str(escape(template))


def _template_of(message: Message) -> str:
    catalogue = _catalogue(_LANGUAGE.get())
    if message.plural_template is None:
        return catalogue.gettext(message.template)
    number = message.values["num"]
    assert isinstance(number, int)
    return catalogue.ngettext(message.template, message.plural_template, number)


def _localise(values: Mapping[str, object]) -> dict[str, object]:
    return {name: _localise_value(value) for name, value in values.items()}


def _localise_value(value: object) -> object:
    if isinstance(value, Message):
        return translate(value)
    if isinstance(value, datetime):
        return format_date(value, _DATE_AND_TIME)
    if isinstance(value, date):
        return format_date(value)
    return format_number(value) if isinstance(value, int) else value


@cache
def _catalogue(language: str) -> NullTranslations:
    """Compile the catalogue in memory, so that there is no build step."""
    if language == ENGLISH:
        return NullTranslations()
    from babel.messages.mofile import write_mo
    from babel.messages.pofile import read_po

    compiled = io.BytesIO()
    with resources.files(__package__).joinpath("locales", f"{language}.po").open("rb") as file:
        write_mo(compiled, read_po(file))
    compiled.seek(0)
    return GNUTranslations(compiled)


@cache
def _thousands_separator(language: str) -> str:
    from babel.numbers import get_group_symbol

    return get_group_symbol(_locale(language))


@cache
def _percent_sign(language: str) -> str:
    return str(_locale(language).percent_formats[None].suffix[0])


@cache
def _date_pattern(pattern: str) -> "DateTimePattern":
    from babel.dates import parse_pattern

    return parse_pattern(pattern)


@cache
def _locale(language: str) -> "Locale":
    from babel import Locale

    return Locale(language)
