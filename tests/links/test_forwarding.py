"""Adding the query and the path of a request to the target of a link."""

import ada_url
import pytest
from hypothesis import given
from hypothesis import strategies as st

from urlshortener.links.forwarding import append_path, append_query, escape_query, merge_query, without_qr_parameter
from urlshortener.links.target_url import MAX_TARGET_BYTES, is_safe_location


@pytest.mark.parametrize(
    ("target", "query", "location"),
    [
        (b"https://a.example/", b"b=c", b"https://a.example/?b=c"),
        (b"https://a.example/#top", b"b=c&d", b"https://a.example/?b=c&d#top"),
        (b"https://a.example/#is?this", b"b=c", b"https://a.example/?b=c#is?this"),
        (b"https://a.example/".ljust(MAX_TARGET_BYTES - 3, b"x"), b"b=c", b"https://a.example/".ljust(7997, b"x")),
    ],
)
def test_a_query_is_appended_before_the_fragment_unless_the_url_becomes_too_long(
    target: bytes, query: bytes, location: bytes
) -> None:
    assert append_query(target, query) == location


@pytest.mark.parametrize(
    ("target", "query", "location"),
    [
        (b"https://a.example/?a=1", b"a=2&b=3", b"https://a.example/?a=1&b=3"),
        (b"https://a.example/?a=1#x", b"b=3&b=4", b"https://a.example/?a=1&b=3&b=4#x"),
        (b"https://a.example/?utm%5Fsource=mail", b"utm_source=x&&y", b"https://a.example/?utm%5Fsource=mail&y"),
        (b"https://a.example/?a", b"a=2", b"https://a.example/?a"),
        (b"https://a.example/?", b"a=2", b"https://a.example/?a=2"),
    ],
)
def test_the_parameters_of_the_target_take_precedence(target: bytes, query: bytes, location: bytes) -> None:
    assert merge_query(target, query) == location


@pytest.mark.parametrize(
    ("target", "path", "location"),
    [
        (b"https://a.example/", b"/x/y", b"https://a.example/x/y"),
        (b"https://a.example/docs/?q=1#x", b"/x", b"https://a.example/docs/x?q=1#x"),
        (b"https://a.example/docs#a/b?c", b"/x/", b"https://a.example/docs/x/#a/b?c"),
        (b"https://a.example/docs", b"/../../x/./y/../z", b"https://a.example/docs/x/z"),
        (b"https://a.example/docs", b"/%2e%2E/%2e/x", b"https://a.example/docs/x"),
        (b"https://a.example/docs", b"//evil.example/x", b"https://a.example/docs//evil.example/x"),
        (b"https://a.example", b"/\\evil.example", b"https://a.example//evil.example"),
        (b"app://open", b"/x", b"app://open/x"),
        (b"app://", b"//evil.example/x", b"app://"),
        (b"mailto:a@a.example", b"/,b@evil.example", b"mailto:a@a.example"),
        (b"https://a.example/docs", "/größe/a b".encode(), b"https://a.example/docs/gr%C3%B6%C3%9Fe/a%20b"),
    ],
)
def test_a_path_is_added_to_that_of_the_target_and_cannot_leave_it(target: bytes, path: bytes, location: bytes) -> None:
    assert append_path(target, path) == location


@given(st.binary(max_size=50))
def test_an_added_query_is_escaped_as_browsers_do_and_never_unsafe(query: bytes) -> None:
    location = append_query(b"https://a.example/", escape_query(query)).decode()
    assert is_safe_location(location)
    assert ada_url.normalize_url(location) == location


@given(st.binary(max_size=50))
def test_an_added_path_never_changes_the_host(path: bytes) -> None:
    location = append_path(b"https://a.example/docs", b"/" + path).decode()
    assert is_safe_location(location)
    assert location.startswith("https://a.example/docs/")


@pytest.mark.parametrize(
    ("query", "rest"), [(b"qr", b""), (b"qr=", b""), (b"qr=1", b""), (b"qr&a=b", b"a=b"), (b"qr=1&qr=2", b"qr=2")]
)
def test_the_parameter_of_a_qr_code_is_removed(query: bytes, rest: bytes) -> None:
    assert without_qr_parameter(query) == (rest, True)


@pytest.mark.parametrize("query", [b"", b"a=qr", b"qrs", b"a&qr"])
def test_other_queries_do_not_mark_a_scan(query: bytes) -> None:
    assert without_qr_parameter(query) == (query, False)
