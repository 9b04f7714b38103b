"""Distinguishes bots (crawlers, link previews, monitors, HTTP libraries) from people by their user agent.

A user agent belongs to a bot if it

1. contains a contact address, or the word "compatible" in a place where browsers do not have it,
2. names neither an operating system nor a known browser,
3. contains a word with an ending that is typical of programs, such as "bot", or
4. contains a name from the public list of the crawler-user-agents library.

The description of an Android phone is ignored, because some models are called Cubot or Sonic, and one build number is
on the public list.
"""

import re
from functools import lru_cache

from crawleruseragents import CRAWLER_USER_AGENTS_DATA  # type: ignore[import-untyped]

from urlshortener.events.event import MAX_USER_AGENT_LENGTH

_CACHED_USER_AGENTS = 16_384  # at most about 10 MiB

_WORD = re.compile(r"[a-z]+")

# Rule 1. The names of Google's services contain a hyphen, but those of Google's apps and phones do not.
_CONTACTS = ("http:", "https:", "www.", "google-", "-google")
_MAIL_ADDRESS = re.compile(r"@[a-z0-9-]+\.[a-z]")
_COMPATIBLE = re.compile(r"compatible;(?! msie)")
_BROWSERS_COMPATIBLE = len("mozilla/5.0 (")  # old browsers have the word "compatible" at this position

# Rule 2. The last line lists browsers whose user agents name no operating system.
_SYSTEMS = frozenset(
    _WORD.findall("""
    android adr amigaos bada beos blackberry cros darwin docomo freebsd fuchsia haiku harmonyos hpwos ios ipad iphone
    ipod kaios kindle linux mac macintosh macos maemo meego midp mobile morphos netbsd nokia openbsd openharmony openvms
    os palmos playbook samsung series solaris sonyericsson sunos symbian symbianos symbos tizen watchos webos win
    windows crkey dtv hbbtv nintendo playstation ps roku smarttv tv wii xbox
    browser dillo elinks konqueror links lynx mosaic netfront opera opr ucbrowser ucweb
    """)
)

# Rule 3. "scanner" is not included, because people scan QR codes.
_PROGRAMS = tuple(
    _WORD.findall("""
    agent bot checker crawler inspector monitor monitoring preview proxy robots spider synthetic synthetics transcoder
    curl grpc httpclient httprequest perl powershell python ruby wget
    acunetix cypress mimecast pingdomtms ptst
    """)
)
_NOT_PROGRAMS = {"cubot", "mozilla"}  # a phone brand, and a word in every browser's user agent

# Rule 4. People open links in these apps, so their names are ignored in a browser's user agent.
# fmt: off
_APPS = {
    "AP3A.240617.008", "Asana/", "Blackboard", "Bluesky/", "Code/1.", "Feedly", "Fluid", "Freespoke/", "Goodreads",
    "Grammarly/", "Instapaper/", "Mastodon", "MetaIAB Facebook", "NewsNow/", "Notion/", "PayPal/", "Sogou", "Sonic",
    "Trae/", "Tumblr/", "Tweakers", "Viber", "WhatsApp", "coccoc", "inoreader", "mail.ru", "upday/",
}
# fmt: on
_LITERAL = re.compile(r"(?:[^\\[\](){}+*?|^$.]|\\\W)+")  # a pattern without special characters

# Rules 2 to 4 ignore the part in parentheses that names Android (or "Mobile") and the phone, and the similar list in
# brackets that Facebook's app adds. Both may be truncated.
_REST = r"(?:[^()]++|\([^()]*\)?)*+"
_DEVICE = re.compile(rf"\([^()]*?(?:android|; adr |mobile; ){_REST}|android{_REST}|\[fb[^]]*")


def _listed_names() -> dict[str, list[str]]:
    """The names on the public list, indexed by their longest word.

    The few regular expressions on the list are left out, because the other rules cover them.
    """
    names: dict[str, list[str]] = {}
    for pattern in (str(entry["pattern"]) for entry in CRAWLER_USER_AGENTS_DATA):
        name = pattern.replace("\\", "")
        words = _WORD.findall(name.lower())
        if words and _LITERAL.fullmatch(pattern):
            names.setdefault(max(words, key=len), []).append(name)
    return names


_NAMES = _listed_names()


def is_bot(user_agent: str | None) -> bool:
    """Whether this user agent belongs to a bot: a crawler, link preview, monitor or HTTP library.

    A missing or empty user agent counts as a person, because privacy proxies and some apps omit it.
    Takes microseconds for any text. Only the first 512 characters are checked.
    """
    return user_agent is not None and _matches(user_agent[:MAX_USER_AGENT_LENGTH])


@lru_cache(_CACHED_USER_AGENTS)
def _matches(user_agent: str) -> bool:
    text = user_agent.lower()
    if any(contact in text for contact in _CONTACTS) or _MAIL_ADDRESS.search(text):
        return True
    if _COMPATIBLE.search(text, _BROWSERS_COMPATIBLE + 1):
        return True
    words = set(_WORD.findall(_DEVICE.sub(" android ", text))) - _NOT_PROGRAMS
    if not words:
        return False
    if words.isdisjoint(_SYSTEMS) or any(word.endswith(_PROGRAMS) for word in words):
        return True
    found = {name for word in words & _NAMES.keys() for name in _NAMES[word] if name in user_agent}
    return bool(found - _APPS if text.startswith("mozilla/") else found)
