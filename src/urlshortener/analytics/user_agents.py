"""Reads browser, system and device from a user agent.

The tables list only common values; everything else is OTHER. Versions are ignored, because browsers no longer report
them accurately.
"""

import re
from functools import lru_cache
from typing import NamedTuple

from urlshortener.events.event import MAX_USER_AGENT_LENGTH

OTHER = "other"

_CACHED_USER_AGENTS = 16_384

# The first match wins. Most browsers also name Chrome and Safari, so Chrome and Safari come last. Apps with a built-in
# browser add their own name.
_BROWSERS = (
    ("Instagram", "Instagram"),
    ("Barcelona", "Threads"),
    ("FBAN/", "Facebook"),
    ("FBAV/", "Facebook"),
    ("FB_IAB", "Facebook"),
    ("musical_ly", "TikTok"),
    ("BytedanceWebview", "TikTok"),
    ("trill_", "TikTok"),
    ("Snapchat", "Snapchat"),
    ("Twitter for", "X"),
    ("TwitterAndroid", "X"),
    ("LinkedInApp", "LinkedIn"),
    ("Pinterest", "Pinterest"),
    ("Line/", "LINE"),
    ("KAKAOTALK", "KakaoTalk"),
    ("MicroMessenger", "WeChat"),
    ("GSA/", "Google app"),
    ("Edg", "Edge"),
    ("OPR/", "Opera"),
    ("OPT/", "Opera"),
    ("OPX/", "Opera"),
    ("Opera", "Opera"),
    ("SamsungBrowser", "Samsung Internet"),
    ("YaBrowser", "Yandex Browser"),
    ("Vivaldi", "Vivaldi"),
    ("DuckDuckGo", "DuckDuckGo"),
    ("Ddg/", "DuckDuckGo"),
    ("Brave", "Brave"),
    ("UCBrowser", "UC Browser"),
    ("MiuiBrowser", "Mi Browser"),
    ("HuaweiBrowser", "Huawei Browser"),
    ("Whale/", "Whale"),
    ("Silk/", "Silk"),
    ("FxiOS/", "Firefox"),
    ("Firefox/", "Firefox"),
    ("CriOS/", "Chrome"),
    ("MSIE ", "Internet Explorer"),
    ("Trident/", "Internet Explorer"),
    ("; wv)", "Android WebView"),
    ("Chrome/", "Chrome"),
    ("Safari/", "Safari"),
    ("AppleWebKit", "iOS WebView"),
)

_SYSTEMS = (
    ("Windows", "Windows"),
    ("iPhone", "iOS"),
    ("iPad", "iOS"),
    ("iPod", "iOS"),
    ("Android", "Android"),
    ("HarmonyOS", "HarmonyOS"),
    ("CrOS", "ChromeOS"),
    ("Macintosh", "macOS"),
    ("Tizen", "Tizen"),
    ("Linux", "Linux"),
    ("X11", "Linux"),
)

_TV = re.compile(r"\bTV\b|SmartTV|SMART-TV|AppleTV|GoogleTV|Web0S|BRAVIA|HbbTV|CrKey|Roku|AFT[A-Z]")
_TABLET = re.compile(r"iPad|Tablet|\bTab\b|Kindle|Silk/")
_DESKTOPS = frozenset(("Windows", "macOS", "Linux", "ChromeOS"))
_MOBILE = frozenset(("iOS", "Android", "HarmonyOS"))


class UserAgent(NamedTuple):
    """What a user agent says about the visitor's browser."""

    browser: str
    system: str
    device: str  # phone, tablet, desktop, TV or OTHER


def read_user_agent(text: str | None) -> UserAgent:
    """Read the first 512 characters of a user agent. Takes microseconds for any text."""
    return _read((text or "")[:MAX_USER_AGENT_LENGTH])


@lru_cache(_CACHED_USER_AGENTS)
def _read(text: str) -> UserAgent:
    system = _first(_SYSTEMS, text)
    return UserAgent(_first(_BROWSERS, text), system, _device(system, text))


def _first(table: tuple[tuple[str, str], ...], text: str) -> str:
    return next((name for part, name in table if part in text), OTHER)


def _device(system: str, text: str) -> str:
    if _TV.search(text):
        return "TV"
    if system in _DESKTOPS:
        return "desktop"
    if _TABLET.search(text) or (system == "Android" and "Mobile" not in text):
        return "tablet"
    return "phone" if system in _MOBILE or "Mobile" in text else OTHER
