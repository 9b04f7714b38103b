"""Reads and replaces query parameters of a URL. Replacing does not decode them, so the rest of the URL is unchanged."""

import re
from collections.abc import Collection, Mapping, Sequence
from urllib.parse import parse_qsl, quote

EXPORTED_UTM_PARAMETERS = "utm_source", "utm_medium", "utm_campaign"

_ORIGIN = re.compile(r"^[^:]+:/*[^/?#]*")
_CONTROL_CHARACTER = re.compile(r"[\x00-\x1f\x7f-\x9f]")


def split_at_query(url: str) -> tuple[str, str, str]:
    """Return the text before the query, the query, and the fragment with its `#`. Also accepts invalid URLs."""
    url, has_fragment, fragment = url.partition("#")
    address, _, query = url.partition("?")
    return address, query, has_fragment + fragment


def exported_utm_values(url: str) -> Mapping[str, str]:
    """Return the decoded value of each of EXPORTED_UTM_PARAMETERS, or an empty string if the URL lacks it.

    Surrounding white space is removed. Control characters stay percent-encoded, because they could break a CSV
    reader or affect a terminal.
    """
    query = dict(parse_qsl(split_at_query(url)[1])) if "utm" in url else {}
    return {name: _escape_controls(query[name].strip()) if name in query else "" for name in EXPORTED_UTM_PARAMETERS}


def _escape_controls(text: str) -> str:
    return _CONTROL_CHARACTER.sub(lambda found: quote(found[0]), text)


def raw_utm_parameters(url: str) -> Mapping[str, Sequence[str]]:
    """Return the `utm_*` parameters of a URL by name, such as `{"utm_source": ["utm_source=news"]}`."""
    return _raw_parameters(url, "utm_")


def removed_parts(old: str, new: str) -> list[str]:
    """Return the names of the parameters that only the old URL has, and its fragment if the new URL has none."""
    kept, (_, _, fragment) = _raw_parameters(new, ""), split_at_query(old)
    names = [name for name in _raw_parameters(old, "") if name not in kept]
    return [*names, fragment] if fragment and "#" not in new else names


def _raw_parameters(url: str, prefix: str) -> Mapping[str, Sequence[str]]:
    _, query, _ = split_at_query(url)
    parts: dict[str, list[str]] = {}
    for part in query.split("&"):
        if part and part.startswith(prefix):
            parts.setdefault(part.partition("=")[0], []).append(part)
    return parts


def replace_parameters(url: str, names: Collection[str], new_parts: Sequence[str]) -> str:
    """Remove the parameters with these names, and append new ones. An empty URL stays empty."""
    if not url or not (names or new_parts):
        return url
    address, query, fragment = split_at_query(url)
    parts = [*(part for part in query.split("&") if part and part.partition("=")[0] not in names), *new_parts]
    return f"{address}{'?' if parts else ''}{'&'.join(parts)}{fragment}"


def copy_utm_parameters(source: str, url: str) -> str:
    """Return `url` with those `utm_*` parameters of `source` that it does not have."""
    return _copy_parameters(source, url, "utm_")


def without_copied_utm_parameters(source: str, url: str) -> str | None:
    """Reverse `copy_utm_parameters`. Return None unless `source` has UTM parameters, and `url` has all of them."""
    own, copied = raw_utm_parameters(url), raw_utm_parameters(source)
    if not copied or copied.keys() - own.keys():
        return None
    return replace_parameters(url, [name for name, parts in copied.items() if own[name] == parts], ())


def split_origin(url: str) -> tuple[str, str]:
    """Split an HTTP or HTTPS URL after its host and port: `https://example.com` and `/page?a=1`."""
    rest = _ORIGIN.sub("", url)
    return url.removesuffix(rest), rest


def copy_query_and_fragment(source: str, url: str) -> str:
    """Return `url` with those parameters of `source` that it does not have, and with its fragment if it has none."""
    _, _, fragment = split_at_query(source)
    return _copy_parameters(source, url, "") + ("" if "#" in url else fragment)


def _copy_parameters(source: str, url: str, prefix: str) -> str:
    own = _raw_parameters(url, prefix)
    missing = [part for name, parts in _raw_parameters(source, prefix).items() if name not in own for part in parts]
    return replace_parameters(url, (), missing)
