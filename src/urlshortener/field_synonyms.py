"""Matches synonyms and misspellings to our field names, such as `slug` to `code`."""

import difflib
import re
from collections.abc import Sequence

# For each of our field names, the names that other URL shorteners use, in lower case and without punctuation.
_SYNONYMS = {
    "url": "longurl originalurl targeturl target destination destinationurl link href redirecturl redirectto website "
    "webaddress address page webpage landingpage leadsto",
    "code": "slug customslug urlslug alias customalias keyword customurl shortcode shorturl backhalf path shortname "
    "shortlink",
    "title": "name linkname linktitle pagetitle campaigntitle headline",
    "tags": "tag label labels category categories campaign campaigns group groups",
    "note": "notes comment comments description remark remarks",
    "expires_at": "expiry expiration expirationdate expirydate expireson expiresin expirein validuntil ttl",
    "enabled": "active isactive disabled archived paused",
    "items": "urls links",
    "limit": "perpage pagesize itemsperpage count size top",
    "cursor": "page next after offset",
    "offset": "page skip",
    "start": "from since after begin",
    "end": "to until before",
    "interval": "unit granularity bucket resolution",
    "timezone": "tz zone",
    "size": "width height pixels px resolution scale",
    "margin": "border quietzone padding",
    "error_correction": "ecc ecl level errorlevel",
    "color": "fgcolor foreground dark",
    "background": "bg bgcolor light",
}


def find(name: str, known: Sequence[str]) -> str | None:
    """Return the known name that equals `name` except for case and punctuation, or that has `name` as a synonym."""
    plain = plain_name(name)
    same = (each for each in known if plain == plain_name(each) or plain in _SYNONYMS.get(each, "").split())
    return next(same, None)


def nearest(name: str, known: Sequence[str]) -> str | None:
    """Return the known name that was probably meant, or None if no name is similar."""
    by_plain = {plain_name(each): each for each in known}
    near = difflib.get_close_matches(plain_name(name), by_plain, n=1)
    return find(name, known) or (by_plain[near[0]] if near else None)


def plain_name(name: str) -> str:
    """Return the name in lower case, without punctuation and spaces."""
    return re.sub(r"[^a-z0-9]", "", name.lower())
