"""The fast path answers plain requests without the HTTP framework.

Each test sends its input to a server with the fast path and to one without. Responses, events and spans must be equal.
"""

import asyncio
from itertools import pairwise
from pathlib import Path

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from tests.web.server_pair import BROWSER, INGRESS, PROXY, STRANGER, InMemoryServer, ServerPair, count_fast, request_for


@pytest.fixture(scope="module")
def both(tmp_path_factory: pytest.TempPathFactory) -> ServerPair:
    return ServerPair(tmp_path_factory.mktemp("spools"))


@pytest.fixture(scope="module")
def both_traced(tmp_path_factory: pytest.TempPathFactory) -> ServerPair:
    return ServerPair(tmp_path_factory.mktemp("spools"), ratio=1)


@pytest.mark.parametrize(
    ("peer", "data"),
    [
        (STRANGER, request_for("cat")),
        (STRANGER, request_for("cat", BROWSER + INGRESS)),
        (PROXY, request_for("cat", BROWSER + INGRESS)),
        (PROXY, request_for("cat", INGRESS.lower())),
        (PROXY, request_for("cat", b"X-Forwarded-For: 6.6.6.6, 2001:db8:1::7 , 10.1.2.3\r\n")),
        (PROXY, request_for("cat", b"X-Forwarded-For: 203.0.113.9:5678\r\n")),
        (PROXY, request_for("cat", b"X-Forwarded-For: unknown\r\n")),
        ("2001:db8:10::1", request_for("cat", INGRESS)),
        (STRANGER, request_for("cat", b"")),
        (STRANGER, request_for("cat", b"User-Agent: a\r\nhost: 127.0.0.1:8080\r\nX: y\r\n")),
        (PROXY, request_for("cat", INGRESS + BROWSER)),
        (STRANGER, request_for("cat?utm=1&b=/%20?", b"Host: s.example\r\nConnection: keep-alive\r\n")),
        (STRANGER, request_for("A-_9", b'user-agent: \xff\xc3\xa9 "quoted" \\ \t end\r\nREFERER: \xe2\x82\xac\r\n')),
        (STRANGER, request_for("x" * 64)),
        (STRANGER, request_for("soon")),
        (STRANGER, request_for("if-none?a=b")),
        (STRANGER, request_for("Appends")),
        (STRANGER, request_for("Appends?")),
        (STRANGER, request_for("Appends?a=b&c=%22/?[]")),
        (STRANGER, request_for("Appends?qrs=1")),
        (STRANGER, request_for("APPENDS?a=b")),
        (STRANGER, request_for("long?a=b")),
        (STRANGER, request_for("long?" + "a" * 100)),
    ],
)
def test_plain_requests_for_cached_links_use_the_fast_path(both: ServerPair, peer: str, data: bytes) -> None:
    assert count_fast(lambda: both.compare(peer, data)) == 1
    response, is_closed, event, _ = both.compare(peer, data)
    assert response.startswith(b"HTTP/1.1 307 ") and not is_closed and event


def test_events_contain_the_address_and_request_id_from_a_trusted_proxy(both: ServerPair) -> None:
    event = both.compare(PROXY, request_for("cat", BROWSER + INGRESS)).events
    assert b'"ip_address":"198.51.100.0"' in event
    assert b'"request_id":"0123456789abcdef0123456789abcdef"' in event
    event = both.compare(STRANGER, request_for("cat", BROWSER + INGRESS)).events
    assert b'"ip_address":"203.0.113.0"' in event and b"request_id" not in event


@pytest.mark.parametrize("named", [b"unknown", b"6.6.6.6, unknown", b"10.0.0.1"])
def test_events_contain_the_address_of_the_proxy_without_a_valid_forwarded_address(
    both: ServerPair, named: bytes
) -> None:
    outcomes = [
        both.compare(peer, request_for("cat", b"X-Forwarded-For: %b\r\n" % named)) for peer in (PROXY, "10.2.3.4") * 2
    ]
    assert [b'"ip_address":"10.2.3.0"' in one.events for one in outcomes] == [False, named != b"10.0.0.1"] * 2


def test_plain_pipelined_requests_use_the_fast_path(both: ServerPair) -> None:
    assert count_fast(lambda: both.compare(STRANGER, request_for("cat") * 3, request_for("soon"))) == 4


@pytest.mark.parametrize(
    "data",
    [
        request_for("cat").replace(b"GET", b"HEAD"),
        request_for("cat").replace(b"GET", b"get"),
        request_for("cat").replace(b"HTTP/1.1", b"HTTP/1.0"),
        request_for("cat").replace(b"HTTP/1.1", b"http/1.1"),
        request_for("cat", b"Connection: close\r\n"),
        request_for("cat", b"Content-Length: 2\r\n") + b"ab",
        request_for("cat", b"Content-Length: 0\r\n"),
        request_for("cat", b"Transfer-Encoding: chunked\r\n") + b"0\r\n\r\n",
        request_for("cat", b"Connection: Upgrade\r\nUpgrade: websocket\r\n"),
        request_for("cat", b"Expect: 100-continue\r\n"),
        request_for("cat", BROWSER + b"Sec-Purpose: prefetch;prerender\r\n"),
        request_for("cat", BROWSER + b"sec-purpose: prefetch\r\n"),
        request_for("cat", b"Purpose: prefetch\r\n"),
        request_for("cat", b"X-Purpose: preview\r\n"),
        request_for("cat", b"X-moz: prefetch\r\n"),
        request_for("cat", b"User-Agent: a\r\nuser-agent: b\r\n"),
        request_for("cat").replace(b"Host: s.example\r\n", b""),
        request_for("cat", b"Host: s.example\r\nX: y\r\nhost: s.example\r\n"),
        request_for("cat", b"X: y\r\nHost: s.example\r\nhost: s.example\r\n"),
        request_for("cat", b"Host:\r\n"),
        request_for("cat", b"Host: a/b\r\n"),
        request_for("cat", b"X: y\r\nHost: a b\r\n"),
        request_for("cat", b"X:\r\n" * 100),
        request_for("cat?q=\xe9").replace(b"\xc3\xa9", b"\xe9"),
        request_for("cat?q=\xe9"),
        request_for("cat", b"Referer:\r\n"),
        request_for("cat", b"Referer:   a\r\n"),
        request_for("cat", b"Referer: a \r\n"),
        request_for("cat", b"User-Agent: " + b"a" * 513 + b"\r\n"),
        request_for("cat", b"X: " + b"a" * 17_000 + b"\r\n"),
        request_for("cat", b"X: a\nContent-Length: 5\r\n"),
        request_for("cat", b"X: a\r\r\n"),
        request_for("cat", b"X: a\x00b\r\n"),
        request_for("cat", b"X: a\r\n folded\r\n"),
        request_for("cat", b"X : a\r\n"),
        request_for("cat", b": a\r\n"),
        request_for("cat", b"X\r\n"),
        request_for("cat").replace(b"\r\n", b"\n"),
        b"GET /cat HTTP/1.1\n\r\n\r\n\r",
        request_for("cat") + b"GARBAGE\r\n\r\n",
        request_for("cat") + b"GET /c",
        request_for("cat") + request_for("cold"),
        b"\r\n" + request_for("cat"),
        request_for("cat#x"),
        request_for("cat%20"),
        request_for("/cat"),
        request_for("x" * 65),
        request_for("http://s.example/cat"),
        request_for("cold"),
        request_for("unknown"),
        request_for("past"),
        request_for("off"),
        request_for("gone"),
        request_for("appends"),
        request_for("merges"),
        request_for("merges?a=1&b=2"),
        request_for("later"),
        request_for("started"),
        request_for("replaced?a=b"),
        request_for("folder"),
        request_for("folder/a/../b?c"),
        request_for("cat/a"),
        request_for("cat?qr"),
        request_for("Appends?qr=1&a=b"),
        request_for("Appends?a='b'"),
        request_for('Appends?a="<b>"'),
        request_for("Appends?\xe9"),
        request_for("health"),
        request_for("docs"),
    ],
)
@pytest.mark.parametrize("peer", [PROXY, STRANGER])
def test_all_other_requests_skip_the_fast_path(both: ServerPair, peer: str, data: bytes) -> None:
    assert count_fast(lambda: both.compare(peer, data)) == 0


@pytest.mark.parametrize(
    "headers",
    [
        INGRESS + b"x-forwarded-for: 1.2.3.4\r\n",
        INGRESS + b"x-edge-request-id: two\r\n",
        b"X-Edge-Request-Id: a,b\r\n",
        b'X-Edge-Request-Id: a"b\r\n',
        b"traceparent: rubbish\r\n",
        b"traceparent: 00-00000000000000000000000000000000-00f067aa0ba902b7-01\r\n",
        b"traceparent: 01-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01\r\n",
    ],
)
def test_repeated_or_invalid_headers_of_a_trusted_proxy_skip_the_fast_path(both: ServerPair, headers: bytes) -> None:
    assert count_fast(lambda: both.compare(PROXY, request_for("cat", headers))) == 0
    assert count_fast(lambda: both.compare(STRANGER, request_for("cat", headers))) == 1


@pytest.mark.parametrize(
    "accept", [b"*/*", b"text/html\r\nAccept-Language: de", b"application/json;q=1, text/html;q=0.5"]
)
def test_redirects_get_a_503_if_a_strict_spool_does_not_confirm_their_events(tmp_path: Path, accept: bytes) -> None:
    strict = ServerPair(tmp_path, strict=True)
    response, is_closed, event, _ = strict.compare(STRANGER, request_for("cat", b"Accept: " + accept + b"\r\n"))
    assert response.startswith(b"HTTP/1.1 503 ") and b"retry-after: " in response and event and not is_closed


def test_the_format_of_each_pipelined_503_depends_on_its_accept_header(tmp_path: Path) -> None:
    accepting = [request_for("cat", b"Accept: " + what + b"\r\n") for what in (b"text/html", b"application/json")]
    responses = ServerPair(tmp_path, strict=True).compare(STRANGER, b"".join(accepting)).responses
    assert (responses.count(b"<!doctype html>"), responses.count(b'"code":"')) == (1, 1)


def test_requests_for_the_access_log_skip_the_fast_path(tmp_path: Path) -> None:
    drawn = iter([False, True])
    side = InMemoryServer(tmp_path, is_fast=True)
    side.redirects._is_logged = lambda: next(drawn)
    assert count_fast(lambda: asyncio.run(side.converse(STRANGER, [request_for("cat"), request_for("cat")]))) == 1


def test_the_next_request_after_a_split_one_uses_the_fast_path(both: ServerPair) -> None:
    head = request_for("cat")
    for cut in (1, 20, len(head) - 1):
        assert count_fast(lambda at=cut: both.compare(STRANGER, head[:at], head[at:], head)) == 1  # type: ignore[misc]


@pytest.mark.parametrize(("count", "fast"), [(100, 100), (101, 0), (400, 0)])
def test_at_most_100_pipelined_requests_are_answered(both: ServerPair, count: int, fast: int) -> None:
    data = request_for("cat", b"Host: a\r\n")
    assert count_fast(lambda: both.compare(STRANGER, data * count)) == fast
    responses, is_closed, _, _ = both.compare(STRANGER, data * count)
    assert responses.count(b"HTTP/1.1 307 ") == 100
    assert (is_closed, responses.count(b"\r\nconnection: close\r\n")) == ((True, 1) if count > 100 else (False, 0))


@pytest.mark.parametrize("header", [b"Connection:", b"Transfer-Encoding:", b"Content-Length:", b"Host:", b"Expect:"])
def test_a_request_that_ends_after_a_header_name_is_incomplete(both: ServerPair, header: bytes) -> None:
    piece = b"GET /cat HTTP/1.1\r\nHost: a\r\n" + header + b"\r\n"
    assert count_fast(lambda: both.compare(STRANGER, piece)) == 0
    assert count_fast(lambda: both.compare(STRANGER, piece, b"\r\n")) == 0


INVALID = [
    request_for("cat")[:30],
    request_for("cat", b"X: a\nContent-Length: 5\r\n"),
    request_for("cat", b"X: a\rb\r\n"),
    request_for("cat", b"X: a\x00b\r\n"),
    request_for("cat")[:-1],
    b"\n" + request_for("cat"),
    request_for("cat").replace(b"\r\n", b"\n"),
    request_for("unknown"),
    request_for("cold"),
    b"POST /api/v1/urls HTTP/1.1\r\nHost: s.example\r\nContent-Length: 0\r\n\r\n",
]


@pytest.mark.parametrize("invalid", INVALID)
def test_invalid_input_does_not_affect_other_requests_in_the_same_batch(both: ServerPair, invalid: bytes) -> None:
    plain = [(STRANGER, request_for("cat")), (PROXY, request_for("soon", BROWSER + INGRESS))]
    assert (
        count_fast(lambda: both.compare_together([plain[0], (STRANGER, invalid), plain[1], (PROXY, invalid), plain[0]]))
        == 3
    )


def test_one_event_loop_iteration_handles_several_full_batches(both: ServerPair) -> None:
    many = [
        (peer, request_for(code, BROWSER + INGRESS)) for peer in (PROXY, STRANGER) for code in ["cat", "soon"] * 100
    ]
    many[:: len(many) // 3] = [(STRANGER, invalid) for invalid in INVALID[:4]]
    assert count_fast(lambda: both.compare_together(many)) == 396


def test_line_endings_split_between_two_connections_are_invalid(both: ServerPair) -> None:
    halves = [request_for("cat", b"X: a\r")[:-2], b"\n" + request_for("cat"), request_for("cat", b"X: a\nb\r\n")]
    assert count_fast(lambda: both.compare_together([(STRANGER, half) for half in halves])) == 0


@pytest.mark.parametrize(
    "pieces",
    [
        [request_for("cold"), request_for("cat"), request_for("soon")],
        [request_for("cat"), request_for("cold"), request_for("soon")],
        [request_for("cat")[:30], request_for("cat")[30:], request_for("soon")],
        [request_for("cat", b"Content-Length: 5\r\n"), b"abc", b"de" + request_for("soon")],
    ],
)
def test_input_waits_for_earlier_input_on_the_same_connection(both: ServerPair, pieces: list[bytes]) -> None:
    assert both.fast.receive_at_once(pieces) == both.ordinary.receive_at_once(pieces)


@pytest.mark.parametrize(
    "piece", [request_for("cat"), request_for("cat") * 2, request_for("cold"), request_for("cat")[:30]]
)
def test_requests_received_just_before_shutdown_are_answered(both: ServerPair, piece: bytes) -> None:
    responses, is_closed = both.fast.receive_at_once([piece], is_shut_down=True)
    assert (responses, is_closed) == both.ordinary.receive_at_once([piece], is_shut_down=True)
    assert is_closed


_CODES = st.sampled_from(
    ["cat"] * 8 + ["A-_9", "soon", "past", "off", "gone", "cold", "unknown", "api", "cat/", "/cat", "cat%20.", "c%61t"]
)
_TARGETS = st.builds(
    lambda code, query: code + query,
    _CODES,
    st.sampled_from(["", "", "?q=1", "?", "?a b", "#f", "??", "?q=\xe9", "?q=\xc3\xa9"]),
)
_WORDS = st.text('abcXYZ019 -_,;:/."\\\t\x00\r\né\xff', max_size=12).map(lambda text: text.encode("latin-1"))
_NAMES = st.sampled_from(
    [
        b"Host",
        b"Accept",
        b"user-agent",
        b"User-Agent",
        b"REFERER",
        b"X-Forwarded-For",
        b"x-edge-request-id",
        b"X y",
        b"",
    ]
)
_HOSTS = st.sampled_from(
    [b"Host: s.example\r\n"] * 12 + [b"host: 127.0.0.1:8080\r\n", b"Host:\r\n", b"Host: a/b\r\n", b"Host:a\r\n", b""]
)
_LINES = st.one_of(
    st.sampled_from([line + b"\r\n" for line in (BROWSER + INGRESS).split(b"\r\n")[1:] if line]),
    st.sampled_from(
        [
            b"Connection: keep-alive\r\n",
            b"connection: Keep-Alive\r\n",
            b"Connection: close\r\n",
            b"Connection: upgrade\r\nUpgrade: h2c\r\n",
            b"Proxy-Connection: close\r\n",
            b"Content-Length: 0\r\n",
            b"Content-Length: 5\r\n",
            b"Transfer-Encoding: chunked\r\n",
            b"Expect: 100-continue\r\n",
            b"Sec-Purpose: prefetch;prerender\r\n",
            b"SEC-PURPOSE:prefetch\r\n",
            b"Sec-Purpose: navigate\r\n",
            b"purpose: Prefetch\r\n",
            b"X-Purpose: preview\r\n",
            b"x-moz: prefetch\r\n",
            b"Sec-Fetch-Mode: navigate\r\n",
            b"Sec-GPC: 1\r\n",
            b"Priority: u=0, i\r\n",
            b"X-Forwarded-For: 1.2.3.4, 10.9.9.9\r\n",
            b"X-Forwarded-For: 2001:db8::1\r\n",
            b"X-Edge-Request-Id: an id\r\n",
            b"traceparent: 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01\r\n",
            b"Traceparent: 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-03\r\n",
            b"tracestate: ingress=1,edge=2\r\n",
            b"TraceState:a=b \r\n",
        ]
    ),
    st.builds(
        lambda name, blank, value: name + b":" + blank + value + b"\r\n",
        _NAMES,
        st.sampled_from([b" ", b"", b"  "]),
        _WORDS,
    ),
)
_HEADS = st.builds(
    lambda method, target, version, host, before, behind: (
        b"%b /%b %b\r\n%b%b%b\r\n"
        % (method, target.encode("latin-1"), version, b"".join(before), host, b"".join(behind))
    ),
    st.sampled_from([b"GET"] * 8 + [b"HEAD", b"POST", b"get"]),
    _TARGETS,
    st.sampled_from([b"HTTP/1.1"] * 10 + [b"HTTP/1.0", b"HTTP/1.2", b"HTTp/1.1"]),
    _HOSTS,
    st.just([]) | st.lists(_LINES, max_size=3),
    st.lists(_LINES, max_size=8),
)
_CORRUPTIONS = st.tuples(
    st.integers(0, 400),
    st.integers(0, 3),
    st.sampled_from([b"\r", b"\n", b"\r\n", b"\x00", b" ", b":", b"\x7f", b"a", b""]),
)


def corrupt(data: bytes, corruptions: list[tuple[int, int, bytes]]) -> bytes:
    """Replace some bytes with others."""
    for at, length, replacement in corruptions:
        data = data[:at] + replacement + data[at + length :]
    return data


def cut(data: bytes, places: list[int]) -> list[bytes]:
    edges = [0, *sorted(min(place, len(data)) for place in places), len(data)]
    return [piece for start, end in pairwise(edges) if (piece := data[start:end])]


@pytest.mark.parametrize("servers", ["both", "both_traced"])
@settings(max_examples=150, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(
    peer=st.sampled_from([PROXY, STRANGER]),
    heads=st.lists(_HEADS, min_size=1, max_size=4),
    corruptions=st.lists(_CORRUPTIONS, max_size=2) | st.just([]),
    places=st.lists(st.integers(0, 1500), max_size=3) | st.just([]),
)
def test_responses_events_and_spans_are_equal_with_and_without_the_fast_path(
    request: pytest.FixtureRequest,
    servers: str,
    peer: str,
    heads: list[bytes],
    corruptions: list[tuple[int, int, bytes]],
    places: list[int],
) -> None:
    request.getfixturevalue(servers).compare(peer, *cut(corrupt(b"".join(heads), corruptions), places))


@settings(max_examples=300, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(
    code=st.sampled_from(["cat", "if-none", "Appends", "APPENDS", "long"]),
    parts=st.lists(st.characters(min_codepoint=0x21, max_codepoint=0xFF) | st.sampled_from(["qr", "&", "=", "%20"])),
)
def test_any_query_is_handled_equally_with_and_without_the_fast_path(
    both: ServerPair, code: str, parts: list[str]
) -> None:
    both.compare(STRANGER, request_for(f"{code}?{''.join(parts)}"))


@settings(max_examples=100, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(
    pieces=st.lists(
        st.tuples(
            st.sampled_from([PROXY, STRANGER]),
            st.builds(
                corrupt, st.lists(_HEADS, min_size=1, max_size=2).map(b"".join), st.lists(_CORRUPTIONS, max_size=1)
            ),
        ),
        min_size=1,
        max_size=6,
    )
)
def test_responses_to_simultaneous_requests_are_equal_with_and_without_the_fast_path(
    both: ServerPair, pieces: list[tuple[str, bytes]]
) -> None:
    both.compare_together([(peer, piece or b"GET") for peer, piece in pieces])
