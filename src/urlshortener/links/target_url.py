"""Validates and normalises target URLs."""

import contextlib
import re
import string
from collections.abc import Collection
from functools import partial, reduce
from ipaddress import IPv6Address
from urllib.parse import quote

import ada_url

from urlshortener.errors import InvalidUrl
from urlshortener.messages import Message

MAX_TARGET_BYTES = 8000
DEFAULT_SCHEMES = frozenset({"http", "https"})
UNSAFE_SCHEMES = frozenset({"javascript", "vbscript", "data", "blob", "file"})
"""Schemes that can run scripts or open local files. They are never allowed."""

_PLAIN = re.compile(rf"[!-\[\]-~]{{1,{MAX_TARGET_BYTES}}}")  # no space, control character or backslash
# These characters are removed before and after a URL: spaces and control characters, as in browsers, and invisible
# characters that editors, chat programs and terminals add.
# fmt: off
_AROUND = "".join(map(chr, [
    *range(0x21), 0x85, 0xA0, 0xAD, 0x61C, 0x1680, 0x180E,
    *range(0x2000, 0x2010), *range(0x2028, 0x2030), *range(0x205F, 0x2070), 0x3000, 0xFEFF,
]))
# fmt: on
# Control characters, except tabs and line breaks, which the parser removes.
_CONTROL = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f]")
_ANOTHER_URL = re.compile(r"[\r\n][^\S\r\n]*+https?://", re.IGNORECASE)
_HAS_SCHEME = re.compile(r"https?:", re.IGNORECASE)
# Without a scheme, the host must end like a domain. Otherwise, ordinary sentences would match.
_SPACE_IN_HOST = re.compile(r"(?:(?i:https?://)|(?=[^/?#:]*\.\s*[a-z]{2,}(?:[/?#:]|$)))[^/?#:]*\s")
_SAFE_LOCATION = re.compile(
    rf"(?:https?://|(?!(?:https?|{'|'.join(sorted(UNSAFE_SCHEMES))}):)[a-z][a-z0-9+.-]*:)[\x21-\x7e]+"
)
_DOMAIN = re.compile(r"[^\s/?#@:%\\]+\.[^\s/?#@:%\\]+")
_STARTS_WITH_DOMAIN = re.compile(r"(?P<scheme>(?:https?://)?)(?P<domain>[\w-]+(?:\.[\w-]+)+)(?P<rest>(?:[:/].*)?)")
_ASCII_DOMAIN = re.compile(r"[a-z0-9_-]+(?:\.[a-z0-9_-]+)+")
_IPV4 = re.compile(r"(?:[0-9]+\.){3}[0-9]+")
_MAX_HOST_LENGTH = 248  # so that the searched text, the first 256 characters of a URL, contains the whole host
_MAX_LABEL_LENGTH = 63
_MAX_SHOWN_SCHEME_LENGTH = 16


def normalise_url(text: str, schemes: Collection[str] = DEFAULT_SCHEMES) -> str:
    """Return the URL as a browser would request it, in printable ASCII. Raises InvalidUrl.

    `schemes` are the allowed schemes, such as `https` or `mailto`.

    Spaces before and after the URL are removed. Like browsers, the parser follows the WHATWG standard: it escapes
    spaces inside the URL, and removes tabs and line breaks. It would also convert backslashes to slashes, which is
    rarely what the user wants, so URLs with backslashes are rejected.
    """
    if not _PLAIN.fullmatch(text):
        text = text.strip(_AROUND)
        _check_text(text)
    try:
        href = ada_url.normalize_url(text)
    except ValueError:
        raise _unparsable(text, schemes) from None
    scheme = href.partition(":")[0]
    if scheme not in schemes or scheme in UNSAFE_SCHEMES:
        raise _scheme_error(schemes, scheme if href.startswith(f"{scheme}://") else "")
    if scheme in DEFAULT_SCHEMES:
        _check_host(href)
    else:  # the parser keeps the spaces in a URL such as `tel:+1 202 555`
        href = href.replace(" ", "%20")
    if len(href) > MAX_TARGET_BYTES:
        raise InvalidUrl(Message("The URL is longer than %(max)s bytes after escaping.", max=MAX_TARGET_BYTES))
    if not is_safe_location(href):
        raise InvalidUrl(Message("This is not a valid URL."))
    return href


def escaped_spellings(text: str) -> list[str]:
    """Return the forms that a part of a URL may have in a normalised URL.

    Non-ASCII characters and spaces are percent-encoded. A domain at the start of the text is converted too. In the
    value of a query parameter, punctuation such as `/` may also be encoded. `=` is kept, so that the text can
    begin with the name of the parameter.
    """
    escape = partial(quote, safe=string.punctuation)
    spellings = [escape(text), quote(text, safe="=")]
    if (start := _STARTS_WITH_DOMAIN.fullmatch(text)) and not start["domain"].isascii():
        with contextlib.suppress(InvalidUrl):
            spellings.append(start["scheme"] + normalise_domain(start["domain"]) + escape(start["rest"]))
    return spellings


def normalise_domain(text: str) -> str:
    """Return a domain as in normalised URLs, such as `xn--mnchen-3ya.de` for `München.de`. Raises InvalidUrl."""
    domain = text.strip().removeprefix("*.").strip(".").lower()
    if _ASCII_DOMAIN.fullmatch(domain):
        return domain
    try:
        host = ada_url.URL(f"http://{domain}/").hostname if _DOMAIN.fullmatch(domain) else ""
    except ValueError:
        host = ""
    if not _ASCII_DOMAIN.fullmatch(host):
        raise InvalidUrl(Message("This is not a domain. Enter a domain such as example.com."), "domain")
    return host


def is_http(url: str) -> bool:
    """Whether a URL has the scheme HTTP or HTTPS."""
    return url.lower().startswith(("http:", "https:"))


def has_space(text: str) -> bool:
    """Whether a URL, as it was typed, has a space inside it. This is valid, but often a mistake."""
    return len(text.split(maxsplit=1)) > 1


def is_in_domain(host: str, domain: str) -> bool:
    """Whether a host is this domain or one of its subdomains. Both must be normalised."""
    return host == domain or host.endswith(f".{domain}")


def domain_of(url: str) -> str:
    """Return the host of a normalised URL, or an empty text if it has none, such as `mailto:cat@example.com`.

    An IPv6 address such as `[::ffff:203.0.113.9]` is returned as the IPv4 address to which it leads.
    """
    host = ""
    with contextlib.suppress(ValueError):  # another program may have stored the URL
        host = ada_url.URL(url).hostname
        if host and not _HAS_SCHEME.match(url):  # the parser normalises the host only for a few schemes
            host = ada_url.URL(f"http://{host}/").hostname
    if host.startswith("[::ffff:"):
        return str(IPv6Address(host[1:-1]).ipv4_mapped or host)
    return host.rstrip(".")


def _check_host(href: str) -> None:
    """Reject user names, passwords, and host names that public DNS cannot resolve."""
    # The parser has escaped all ambiguous characters, so plain string operations are safe from here on.
    authority = href.split("/", 3)[2]
    if "@" in authority:
        raise InvalidUrl(Message("The URL must not contain a user name or password."))
    if not authority.startswith("["):
        host = authority.partition(":")[0]
        if not _IPV4.fullmatch(host):
            _check_name(host)


def is_safe_location(text: str) -> bool:
    """Return whether it is safe to send this text in a Location header.

    Stored targets are also checked, because another program may have written them. Line breaks could add headers to
    the response, and some schemes can run scripts.
    """
    return len(text) <= MAX_TARGET_BYTES and _SAFE_LOCATION.fullmatch(text) is not None


def _unparsable(text: str, schemes: Collection[str]) -> InvalidUrl:
    if _SPACE_IN_HOST.match(text):
        return InvalidUrl(Message("The host name of the URL contains a space."))
    if _HAS_SCHEME.match(text):
        return InvalidUrl(Message("This is not a valid URL."))
    if not any(character in text.partition("?")[0] for character in ".:/"):  # adding a scheme would not help
        return InvalidUrl(Message("This is not a URL. Enter a URL such as https://example.com/page."))
    return _scheme_error(schemes)


def _scheme_error(schemes: Collection[str], found: str = "") -> InvalidUrl:
    """List the allowed schemes. Also repeat the one that was found, so that a typo such as `htps` stands out."""
    allowed = sorted(set(schemes) - UNSAFE_SCHEMES, reverse=True)
    starts = [f"{scheme}://" if scheme in DEFAULT_SCHEMES else f"{scheme}:" for scheme in allowed]
    expected = reduce(_either, starts)
    if 0 < len(found) <= _MAX_SHOWN_SCHEME_LENGTH:
        return InvalidUrl(
            Message("The URL must start with %(schemes)s, not '%(found)s'.", schemes=expected, found=f"{found}://")
        )
    return InvalidUrl(Message("The URL must start with %(schemes)s.", schemes=expected))


def _either(first: str, second: str) -> str:
    return Message("%(first)s or %(second)s", first=first, second=second)


def _check_text(text: str) -> None:
    if not text:
        raise InvalidUrl(Message("The URL is empty."))
    try:
        size_bytes = len(text.encode())
    except UnicodeEncodeError:
        raise InvalidUrl(Message("The URL contains an unpaired surrogate, which is not a character.")) from None
    if size_bytes > MAX_TARGET_BYTES:
        raise InvalidUrl(Message("The URL is longer than %(max)s bytes.", max=MAX_TARGET_BYTES))
    if _CONTROL.search(text):
        raise InvalidUrl(Message("The URL contains a control character."))
    if "\\" in text:
        raise InvalidUrl(Message("The URL contains a backslash."))
    if _ANOTHER_URL.search(text):
        raise InvalidUrl(Message("The text contains more than one URL. Send one at a time."))


def _check_name(host: str) -> None:
    """Reject host names that public DNS cannot resolve, except localhost."""
    labels = host.removesuffix(".").split(".")
    if labels == ["localhost"]:
        return
    if len(host) > _MAX_HOST_LENGTH or not all(0 < len(label) <= _MAX_LABEL_LENGTH for label in labels):
        raise InvalidUrl(Message("The host of the URL is not a valid name."))
    if len(labels) < 2:
        raise InvalidUrl(Message("The host name of the URL is incomplete: it has no dot."))
