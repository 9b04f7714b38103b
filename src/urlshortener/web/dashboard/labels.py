"""Labels for stored values: translatable names, and URLs in a readable form."""

import re
import unicodedata
from collections.abc import Collection, Mapping, Sequence
from urllib.parse import unquote

from urlshortener.analytics.locations import UNKNOWN
from urlshortener.analytics.sources import DIRECT, QR_CODE
from urlshortener.analytics.user_agents import OTHER
from urlshortener.links.bulk_undo import UNDO_NAME_PREFIX
from urlshortener.links.link import IF_NONE, MERGE, NEVER
from urlshortener.links.url_parameters import EXPORTED_UTM_PARAMETERS, raw_utm_parameters, replace_parameters
from urlshortener.messages import Message
from urlshortener.principal import KEY_NAME_PREFIX, PERSON_ROLES, Role
from urlshortener.web.translation import country_name, translate

_ENCODED_CHARACTER = re.compile("%[C-F][0-9A-F](?:%[89AB][0-9A-F]){1,3}", re.IGNORECASE)  # in UTF-8
_ENCODED_ASCII = re.compile("%(?!7F)[2-7][0-9A-F]", re.IGNORECASE)  # without control characters
_USUAL_PREFIX = re.compile(r"^https://(?:www\.(?=[\w-]+\.\w))?")  # `www.com` keeps its first part
_ADDRESS = re.compile(r"((?:\w+://)?+[^/?#]+)(/[^?#]{4,})(/[^?#]{11}.*)")  # host, directory, rest
_MAX_LENGTH_ON_PHONE = 28  # longer addresses are shortened on phones
_JAPANESE_PUNCTUATION = frozenset("・、。「」")
_FILLERS = "\u115f\u1160\u3164\uffa0"  # Korean letters that are invisible
_TAG_COLORS = 10  # see `data-color` in style.css and script.js

ROLE_NAMES: Mapping[str, Message] = {
    Role.CREATOR: Message("Creator"),
    Role.VIEWER: Message("Viewer"),
    Role.EDITOR: Message("Editor"),
    Role.ADMIN: Message("Admin"),
}
KEY_ROLE_DESCRIPTIONS = {
    Role.CREATOR: Message("Creator: only create links"),
    Role.VIEWER: Message("Viewer: read links and clicks"),
    Role.EDITOR: Message("Editor: create, edit and delete links, read clicks"),
    Role.ADMIN: Message("Admin: also manage people and keys"),
}
PERSON_ROLE_DESCRIPTIONS = {role: KEY_ROLE_DESCRIPTIONS[role] for role in PERSON_ROLES}

FORWARD_QUERY_LABELS = {
    IF_NONE: Message("Pass on if the target has none"),
    MERGE: Message("Always pass on (the target takes precedence)"),
    NEVER: Message("Never pass on"),
}

DIMENSION_NAMES = {
    "source": Message("Referrer"),
    "country": Message("Country"),
    "browser": Message("Browser"),
    "system": Message("System"),
    "device": Message("Device"),
    "city": Message("City"),
}

_VALUE_NAMES = {
    DIRECT: Message("Direct or unknown"),
    QR_CODE: Message("QR code"),
    OTHER: Message("Other"),
    UNKNOWN: Message("Unknown"),
    "desktop": Message("Desktop"),
    "tablet": Message("Tablet"),
    "phone": Message("Phone"),
}


def value_name(dimension: str, value: str) -> str:
    """Return the name of a value in a breakdown."""
    return _VALUE_NAMES.get(value) or (country_name(value) if dimension == "country" else value)


def country_flag(code: str) -> str:
    """Return the flag emoji for a country code such as `DE`, or an empty string for any other text."""
    if not re.fullmatch("[A-Z]{2}", code):
        return ""
    return "".join(unicodedata.lookup(f"REGIONAL INDICATOR SYMBOL LETTER {letter}") for letter in code)


def author_name(name: str) -> str:
    """Return the name of a person or an API key in the reader's language. The history stores it in English."""
    if name.startswith(UNDO_NAME_PREFIX):
        # Translators: the name of a person whose changes were made by "Undo several actions"
        return translate(Message("%(name)s (undo)", name=author_name(name.removeprefix(UNDO_NAME_PREFIX))))
    if name.startswith(KEY_NAME_PREFIX):
        key = name.removeprefix(KEY_NAME_PREFIX)
        if " " in key:
            # Translators: an API key whose name has several words, as the subject of a sentence
            return translate(Message("key “%(name)s”", name=key))
        # Translators: an API key, as the subject of a sentence such as "key Newsletter created the link"
        return translate(Message("key %(name)s", name=key))
    return name


def tag_color(tag: str) -> int:
    """Return the number of a tag's colour. script.js computes the same number."""
    return sum(tag.encode()) % _TAG_COLORS


def readable_url(url: str) -> str:
    """Decode the non-ASCII text in a URL. Characters that could disguise the address stay encoded."""
    return _ENCODED_CHARACTER.sub(_decode_character, url)


def short_target(url: str, shown_tags: Collection[str]) -> tuple[str, Sequence[str]]:
    """Shorten a target for a list. Remove its UTM parameters, and return their values separately.

    Values that are already shown as a tag or in the path are left out, except the source: tags may be cut off.
    """
    url = _USUAL_PREFIX.sub("", url)
    address = readable_url(replace_parameters(url, raw_utm_parameters(url), ()))
    shown = {*shown_tags, *address.partition("?")[0].split("/")}
    return address, [value for name, value in utm_values(url) if name == "utm_source" or value not in shown]


def utm_values(url: str) -> Sequence[tuple[str, str]]:
    """Return the name and the readable value of each UTM parameter. Invisible characters stay encoded.

    The source, the medium and the campaign always come first, because pages show the values without their names.
    """
    by_name = {**dict.fromkeys(EXPORTED_UTM_PARAMETERS, ()), **raw_utm_parameters(url)}
    parameters = (part.partition("=") for parts in by_name.values() for part in parts)
    return [(name, _readable_value(value)) for name, _, value in parameters if value]


def _readable_value(value: str) -> str:
    """Decode a parameter value like `readable_url`, including its spaces and punctuation."""
    return _ENCODED_ASCII.sub(lambda match: unquote(match[0]), readable_url(value))


def split_address(address: str) -> tuple[str, str, str]:
    """Split a shortened target into its host, its directory and the rest, so that phones can omit the directory.

    The rest has at least 12 characters, because an ending such as `/index.html` does not identify a page. If omitting
    the directory would save too little, the first part is the whole address and the others are empty.
    """
    parts = _ADDRESS.fullmatch(address) if len(address) > _MAX_LENGTH_ON_PHONE else None
    return (parts[1], parts[2], parts[3]) if parts else (address, "", "")


def _decode_character(match: re.Match[str]) -> str:
    character = unquote(match[0])
    is_visible = (character.isalnum() and character not in _FILLERS) or character in _JAPANESE_PUNCTUATION
    is_right_to_left = any(unicodedata.bidirectional(each) in ("R", "AL", "AN") for each in character)
    return character if is_visible and not is_right_to_left else match[0]
