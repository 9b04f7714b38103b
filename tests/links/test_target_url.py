"""Validation and normalisation of target URLs."""

import time

import ada_url
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from urlshortener.errors import InvalidUrl
from urlshortener.links.target_url import MAX_TARGET_BYTES, is_safe_location, normalise_url


@pytest.mark.parametrize(
    ("given_text", "normalised"),
    [
        ("https://example.com", "https://example.com/"),
        ("HTTPS://EXAMPLE.com:443/a", "https://example.com/a"),
        ("http://example.com:80", "http://example.com/"),
        ("http://example.com:8080/?q#f", "http://example.com:8080/?q#f"),
        ("https://example.com/a/./b/../c", "https://example.com/a/c"),
        ("https://example.com/%7ea%2Fb?x=%20&y=+", "https://example.com/%7ea%2Fb?x=%20&y=+"),
        ("https://example.com/\"<>`{}'", "https://example.com/%22%3C%3E%60%7B%7D'"),
        ("https://bücher.example/ä?ö#ü", "https://xn--bcher-kva.example/%C3%A4?%C3%B6#%C3%BC"),
        ("https://日本語.jp/", "https://xn--wgv71a119e.jp/"),
        ("http://localhost:3000/x", "http://localhost:3000/x"),
        ("http://192.0.2.1/", "http://192.0.2.1/"),
        ("http://0x7f.1/", "http://127.0.0.1/"),
        ("http://[2001:DB8::0:1]:80/x", "http://[2001:db8::1]/x"),
        ("https://example.com./", "https://example.com./"),
        ("https://example.com/?u=https://a:b@c.example/", "https://example.com/?u=https://a:b@c.example/"),
        ("https://example.com/#a#b", "https://example.com/#a#b"),
        ("https:example.com", "https://example.com/"),
        ("https://example.com/My report.pdf?q=a b#c d", "https://example.com/My%20report.pdf?q=a%20b#c%20d"),
        ("https://example.com/a\u00a0b\u3000c", "https://example.com/a%C2%A0b%E3%80%80c"),
        ("https://example.com/a-long-\r\naddress\tin a mail", "https://example.com/a-long-addressin%20a%20mail"),
        ("https://example.com/❤️", "https://example.com/%E2%9D%A4%EF%B8%8F"),
    ],
)
def test_a_url_is_normalised_as_browsers_do(given_text: str, normalised: str) -> None:
    assert normalise_url(given_text) == normalised
    assert is_safe_location(normalised)


_INVISIBLE = [
    " ",
    "\t",
    "\r\n",
    "\0",
    "\x1f",
    "\u00a0",
    "\u3000",
    "\u2028",
    "\u200b",
    "\u200e",
    "\u202c",
    "\u2060",
    "\ufeff",
]


@pytest.mark.parametrize("around", [*_INVISIBLE, "".join(_INVISIBLE)], ids=ascii)
def test_spaces_and_invisible_characters_around_a_url_are_trimmed(around: str) -> None:
    for text in (f"{around}https://example.com/a", f"https://example.com/a{around}"):
        assert normalise_url(text) == "https://example.com/a"


@pytest.mark.parametrize(
    "text",
    [
        "example.com",
        "example.com/page",
        "www.example.com",
        "//example.com/",
        "example.com:8080/x",
        "localhost:3000",
        "127.0.0.1:3000/x",
        "https//example.com",
        " example.com ",
        "/a/b",
        "javascript:alert(1)",
        "java\nscript:alert(1)",
        "data:text/html,x",
        "ftp://example.com/",
        "file:///etc/passwd",
        "mailto:a@example.com",
    ],
)
def test_a_url_that_does_not_start_with_http_or_https_is_rejected(text: str) -> None:
    with pytest.raises(InvalidUrl, match="must start with https://"):
        normalise_url(text)


@pytest.mark.parametrize("text", ["tbd", "tbd?utm_source=news.example", "see the brief", "未定"])
def test_a_text_that_does_not_look_like_a_url_gets_an_example(text: str) -> None:
    with pytest.raises(InvalidUrl, match="Enter a URL such as https://"):
        normalise_url(text)


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("", "empty"),
        (" \u200b ", "empty"),
        ("https://example.com/\nhttps://example.org/", "more than one"),
        ("https://example.com/\r\n  HTTP://example.org/", "more than one"),
        ("https://example.com/\0a", "control"),
        ("https://example.com/\x7f", "control"),
        ("https://example.com/\x9b", "control"),
        ("https:\\\\example.com", "backslash"),
        ("https://example.com\\@evil.example/", "backslash"),
        ("https://user@example.com/", "user name"),
        ("https://user:password@example.com/", "user name"),
        ("https://:password@example.com/", "user name"),
        ("https://intranet/", "no dot"),
        ("https://intranet./", "no dot"),
        ("https://", "not a valid URL"),
        ("https://exam ple.com/", "contains a space"),
        ("exam ple.com/page", "contains a space"),
        ("example.\u3000com", "contains a space"),
        ("exam ple.com:8080/page", "contains a space"),
        ("https://my server/", "contains a space"),
        ("Mr. Smith", "must start with"),
        ("Spring sale 2.0", "must start with"),
        ("example.com/two words", "must start with"),
        ("see https://example.com/", "must start with"),
        ("https://./", "host"),
        ("https://a..example/", "host"),
        ("https://" + "a" * 64 + ".example/", "host"),
        ("https://" + "a." * 127 + "example/", "host"),
        ("https://exa%00mple.com/", "not a valid URL"),
        ("https://[::1", "not a valid URL"),
        ("https://example.com:65536/", "not a valid URL"),
        ("https://256.1.1.1/", "not a valid URL"),
        ("https://a.example/\r\n \n\thttps://b.example/", "more than one URL"),
        ("https://example.com/\ud800", "surrogate"),
        ("https://example.com/" + "a" * 7981, "longer than 8,000"),
        ("https://example.com/" + "ä" * 3000, "after escaping"),
    ],
)
def test_an_invalid_url_is_rejected_with_the_reason(text: str, reason: str) -> None:
    with pytest.raises(InvalidUrl, match=reason):
        normalise_url(text)


def test_line_breaks_in_a_url_are_removed_in_linear_time() -> None:
    start = time.process_time()
    for _ in range(20):
        assert normalise_url("https://example.com/" + "\n" * 7_900 + "b") == "https://example.com/b"
    assert time.process_time() - start < 1  # it takes milliseconds; quadratic time would take 7 s


def test_a_url_may_have_the_maximum_length() -> None:
    text = "https://example.com/".ljust(MAX_TARGET_BYTES, "a")
    assert normalise_url(text) == text


_ADDRESSES = st.builds(
    "{}{}{}{}{}{}".format,
    st.sampled_from(["http://", "https://", "HTTP:", "https:/", "https:///"]),
    st.one_of(
        st.sampled_from(
            [
                "example.com",
                "[::1]",
                "0x7f.1",
                "xn--a.b",
                "bücher.example",
                "ẞ.de",
                "a@b.c",
                "a:b@c.d",
                "@e.f",
                "1.2.3.4.",
            ]
        ),
        st.text(),
    ),
    st.sampled_from(["", ":80", ":443", ":0", ":65535"]),
    st.one_of(st.just(""), st.builds("/{}".format, st.text())),
    st.one_of(st.just(""), st.builds("?{}".format, st.text())),
    st.one_of(st.just(""), st.builds("#{}".format, st.text())),
)


@given(st.one_of(st.text(), _ADDRESSES))
@example("https://example.com/%")
@example("https://example.com/?'\"")
def test_a_normalised_url_is_safe_in_a_header_and_stays_the_same(text: str) -> None:
    try:
        normalised = normalise_url(text)
    except InvalidUrl:
        return
    assert is_safe_location(normalised)
    assert normalise_url(normalised) == normalised
    url = ada_url.URL(normalised)  # as the parser reads it
    assert url.protocol in ("http:", "https:")
    assert not url.username and not url.password
    if url.host_type == ada_url.HostType.DEFAULT:
        assert url.hostname == "localhost" or "." in url.hostname.removesuffix(".")


@pytest.mark.parametrize("text", ["mailto:a@b.example?subject=a%20b", "tel:+1-202", "app+x://open?id=1"])
def test_other_schemes_must_be_allowed(text: str) -> None:
    assert normalise_url(text, {"https", "mailto", "tel", "app+x"}) == text
    assert is_safe_location(text)
    with pytest.raises(InvalidUrl, match="must start with tel: or https://"):
        normalise_url("app:x", {"https", "tel"})


@pytest.mark.parametrize("scheme", ["javascript", "data", "file", "vbscript", "blob"])
def test_schemes_that_can_run_scripts_or_open_local_files_are_never_allowed(scheme: str) -> None:
    with pytest.raises(InvalidUrl):
        normalise_url(f"{scheme}:alert(1)", {"https", scheme})


_UNSAFE = ["javascript:x", "JavaScript:x", "data:text/html,x", "vbscript:x", "https://a.b/\r\nSet-Cookie: a=b", "a:\n"]


@pytest.mark.parametrize(
    "text", [*_UNSAFE, "", "https://", "a.b/c", "https://a.b/ ", "https://a.b/ä", "a:".ljust(8001, "x")]
)
def test_an_unsafe_stored_target_is_never_sent(text: str) -> None:
    assert not is_safe_location(text)


def test_spaces_in_a_telephone_number_are_escaped() -> None:
    assert normalise_url("tel:+1 202 555", {"tel"}) == "tel:+1%20202%20555"


@pytest.mark.parametrize(
    ("text", "ending"),
    [("htps://example.com/", ", not 'htps://'."), ("localhost:8080/a", "."), ("a" * 17 + "://example.com/", ".")],
)
def test_the_error_repeats_a_mistyped_scheme(text: str, ending: str) -> None:
    with pytest.raises(InvalidUrl) as raised:
        normalise_url(text)
    assert raised.value.message == f"The URL must start with https:// or http://{ending}"
