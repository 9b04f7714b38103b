"""Chooses the icons for the values in breakdowns. They are in static/values.svg, so that no other host is contacted."""

from urlshortener.analytics.sources import DIRECT, QR_CODE

VALUES_BY_ICON = {
    "direct": [DIRECT],
    "qr": [QR_CODE],
    "google": ["Google", "Google app"],
    "x": ["X"],
    "linkedin": ["LinkedIn"],
    "facebook": ["Facebook"],
    "instagram": ["Instagram"],
    "youtube": ["YouTube"],
    "search": [
        *("Baidu", "Bing", "Brave Search", "DuckDuckGo", "Ecosia", "Kagi", "Naver", "Qwant", "Startpage", "Yahoo"),
        "Yandex",
    ],
    "mail": ["Gmail", "Outlook", "Yahoo Mail"],
    "social": [
        *("Bluesky", "Discord", "Hacker News", "KakaoTalk", "LINE", "Messenger", "Microsoft Teams", "Pinterest"),
        *("Reddit", "Slack", "Snapchat", "Telegram", "Threads", "TikTok", "VK", "WeChat", "Weibo", "WhatsApp"),
    ],
    "assistant": ["ChatGPT", "Claude", "Copilot", "Gemini", "Perplexity"],
    "chrome": ["Chrome", "ChromeOS"],
    "safari": ["Safari"],
    "firefox": ["Firefox"],
    "edge": ["Edge", "Internet Explorer"],
    "windows": ["Windows"],
    "apple": ["iOS", "iOS WebView", "macOS"],
    "android": ["Android", "Android WebView"],
    "linux": ["Linux"],
    "desktop": ["desktop", "TV"],
    "tablet": ["tablet"],
    "phone": ["phone"],
}
_ICONS = {value: icon for icon, values in VALUES_BY_ICON.items() for value in values}


def value_icon(dimension: str, value: str) -> str:
    """Return the id of a value's icon, or an empty string. Countries have flags instead."""
    return "" if dimension in ("country", "city") else _ICONS.get(value, "")
