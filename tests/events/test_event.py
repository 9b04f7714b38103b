"""The JSON encoding of events, and the visitor data that they contain."""

import json
from datetime import UTC, datetime, timedelta
from pathlib import Path

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from urlshortener.events.event import AccessEvent, EventId, InvalidEvent, PlainAccess, decode, encode, encode_plain
from urlshortener.events.spool.spool import Spool
from urlshortener.events.visitor import Visitors

AT = datetime(2026, 11, 23, 10, 0, 0, 123456, UTC)
_EVENT = {"event_id": "019", "code": "cat", "accessed_at": "2026-11-23T10:00:00.123456Z"}


def _body(**changes: object) -> bytes:
    return json.dumps({**_EVENT, **changes}).encode()


headers = st.none() | st.text(min_size=1, max_size=100)


@given(user_agent=headers, referer=headers, seq=st.integers(0, 2**48 - 1), request=st.none() | st.just("r1"))
def test_a_decoded_event_equals_the_encoded_one(
    user_agent: str | None, referer: str | None, seq: int, request: str | None
) -> None:
    body = encode("epoch-1", seq, "019", "cat", AT, user_agent, "192.0.2.0", referer, "9f2c", request)
    assert b"\n" not in body
    (event,) = decode(body)
    assert event == AccessEvent(EventId("epoch-1", seq), "cat", AT, user_agent, "192.0.2.0", referer, "9f2c", request)
    assert decode(b"[" + body + b"," + body + b"]") == [event, event]


@given(
    header=st.none() | st.text(st.characters(max_codepoint=255), min_size=1, max_size=100),
    seq=st.integers(0, 2**48 - 1),
    request=st.none() | st.just("r1"),
    microsecond=st.sampled_from([0, 1, 100, 999_999]),
)
def test_encode_plain_returns_the_same_bytes_as_encode(
    header: str | None, seq: int, request: str | None, microsecond: int
) -> None:
    at = AT.replace(microsecond=microsecond)
    as_json = msgspec.json.encode(header)
    request_id_field = b"" if request is None else b',"request_id":"r1"'
    plain: PlainAccess = (b"cat", as_json, b'"192.0.2.0"', as_json, b"9f2c", request_id_field)
    assert encode_plain("epoch-1", seq, "019-", at, [plain, plain]) == [
        encode("epoch-1", n, f"019-{n % 2**32:08x}", "cat", at, header, "192.0.2.0", header, "9f2c", request)
        for n in (seq, seq + 1)
    ]


def test_header_bytes_that_cannot_be_decoded_are_replaced() -> None:
    (event,) = decode(encode("e", 0, "019", "cat", AT, "a\udcffb", None, None, None))
    assert event.user_agent == "a?b"


def test_long_headers_are_truncated() -> None:
    (event,) = decode(encode("e", 0, "019", "cat", AT, "a" * 5000, None, "b" * 5000, None))
    assert (len(event.user_agent or ""), len(event.referer or "")) == (512, 1024)


def test_events_share_the_memory_of_equal_texts() -> None:
    body = _body(epoch="epoch-1", seq=0, user_agent="Firefox", referer="https://news.example/")
    (first,), (second,) = decode(body), decode(body)
    assert first.user_agent is second.user_agent
    assert first.referer is second.referer


def test_an_event_without_epoch_and_sequence_is_identified_by_its_event_id() -> None:
    assert decode(_body())[0].id == "019"


def test_the_request_id_is_optional() -> None:
    assert b"request_id" not in encode("e", 0, "019", "cat", AT, None, None, None, None)
    for request_id in (None, "4bf9", "a" * 64):
        (event,) = decode(_body(epoch="e", seq=0, request_id=request_id))
        assert event.request_id == request_id


def test_the_request_id_of_an_event_without_an_epoch_is_ignored() -> None:
    assert decode(_body(request_id="4bf9"))[0].request_id is None


@pytest.mark.parametrize("code", ["sale@go.example", "a/b c", "größe-👩‍💻", "x" * 255])
def test_codes_that_only_later_versions_allow_are_accepted(code: str) -> None:
    """During an upgrade, this version may receive events for domains and codes that only the new version allows."""
    assert decode(_body(code=code))[0].code == code
    assert decode(encode("e", 0, "019", code, AT, None, None, None, None))[0].code == code


def test_unknown_fields_are_ignored() -> None:
    assert decode(_body(mood="curious"))[0].code == "cat"


@pytest.mark.parametrize("anything", [None, "", 7, "a b", "a,b", "a" * 65, ["a"], {"a": 1}])
def test_an_invalid_request_id_or_traceparent_is_ignored(anything: object) -> None:
    (event,) = decode(_body(epoch="e", seq=0, request_id=anything, traceparent=anything))
    assert (event.code, event.request_id) == ("cat", None)


@pytest.mark.parametrize(
    "body",
    [
        b"",
        b"null",
        b"7",
        b"\xff\xfe",
        b"{",
        b"[" * 100_000,
        b"[1]",
        _body(code=7),
        _body(code=""),
        _body(code="a" * 256),
        _body(code="a?b"),
        _body(code="a#b"),
        _body(code="a@"),
        _body(code="cat\n"),
        _body(event_id=""),
        _body(event_id="a" * 65),
        _body(event_id="\u0000"),
        _body(event_id="\u007f"),
        _body(event_id="é"),
        _body(event_id="a\n", epoch="e", seq=1),
        _body(event_id=None),
        _body(accessed_at="yesterday"),
        _body(accessed_at="2026-11-23T10:00:00"),
        _body(accessed_at=1),
        _body(accessed_at="0001-01-01T00:00:00+12:00"),
        _body(accessed_at="1969-12-31T23:59:59Z"),
        _body(accessed_at="2100-01-01T00:00:00Z"),
        _body(epoch="e"),
        _body(seq=1),
        _body(epoch="e", seq=-1),
        _body(epoch="e", seq=2**48),
        _body(epoch="e", seq=1.5),
        _body(epoch="e e", seq=1),
        _body(epoch="e\n", seq=1),
        _body(epoch="", seq=1),
        _body(epoch="e" * 65, seq=1),
        b"[" + _body() + b"," + _body(code="") + b"]",
        b'{"event_id":"x","code":"cat","accessed_at":"2026-11-23T10:00:00Z","referer":"\\ud800"}',
        b" " * (8 * 1024 * 1024 + 1),
    ],
)
def test_invalid_events_are_rejected_with_a_reason_that_does_not_quote_them(body: bytes) -> None:
    with pytest.raises(InvalidEvent) as refused:
        decode(body)
    assert str(refused.value)
    assert "yesterday" not in str(refused.value)


@pytest.mark.parametrize(
    ("full", "masked"),
    [
        ("192.0.2.77", "192.0.2.0"),
        ("2001:db8:1:2:3:4:5:6", "2001:db8:1::"),
        ("::ffff:192.0.2.77", "192.0.2.0"),
        ("fe80::1%eth0", "fe80::"),
        ("not an address", None),
        (None, None),
    ],
)
def test_addresses_are_shortened_to_their_network(full: str | None, masked: str | None) -> None:
    assert Visitors("secret-of-all-replicas", keep_full_address=False).mask_address(full) == masked


def test_the_full_address_is_kept_if_the_setting_allows_it() -> None:
    assert Visitors("secret-of-all-replicas", keep_full_address=True).mask_address("192.0.2.77") == "192.0.2.77"


def test_a_visitor_hash_is_equal_on_all_replicas_and_differs_between_links_and_days() -> None:
    here, there = (Visitors("secret-of-all-replicas", keep_full_address=False) for _ in range(2))
    first = here.hash("cat", "192.0.2.77", "Firefox", AT)
    assert there.hash("cat", "192.0.2.77", "Firefox", AT + timedelta(hours=13)) == first
    assert here.hash("cat", "192.0.2.77", "Firefox", AT + timedelta(days=1)) != first
    assert here.hash("cat", "192.0.2.77", "Firefox", AT) == first
    assert here.hash("cat", "192.0.2.78", "Firefox", AT) != first
    assert here.hash("cat", "192.0.2.77", "Chrome", AT) != first
    assert here.hash("dog", "192.0.2.77", "Firefox", AT) != first
    assert Visitors("another-secret-word", keep_full_address=False).hash("cat", "192.0.2.77", "Firefox", AT) != first


def test_visitor_hashes_are_the_same_in_every_version_and_in_batches() -> None:
    """Otherwise visitors would be counted twice during an upgrade, while two versions are running."""
    visitors = Visitors("secret-of-all-replicas", keep_full_address=False)
    assert visitors.hash("cat", "192.0.2.77", "Firefox", AT) == "114b72121bea07c041ff5365"
    visits = [(b"cat", b"192.0.2.77", b"Firefox"), ("größe".encode(), b"", b"")]
    assert visitors.hash_batch(visits, AT) == [
        b"114b72121bea07c041ff5365",
        visitors.hash("größe", None, None, AT).encode(),
    ]


async def test_the_spool_does_not_contain_full_addresses(tmp_path: Path) -> None:
    visitors = Visitors("secret-of-all-replicas", keep_full_address=False)
    spool = Spool(tmp_path, 1 << 20)
    address, agent = "198.51.100.213", "Firefox"
    await spool.append("cat", AT, agent, visitors.mask_address(address), None, visitors.hash("cat", address, agent, AT))
    written = b"".join(path.read_bytes() for path in tmp_path.glob("*/*"))
    assert b"198.51.100.0" in written
    assert address.encode() not in written
