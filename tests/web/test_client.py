"""Client address, scheme and host of a request, with and without trusted proxies."""

from ipaddress import ip_network
from typing import Any

import pytest

from urlshortener.web.problems import InvalidHost
from urlshortener.web.trusted_proxies import TrustedProxies

PROXIES = TrustedProxies([ip_network("10.0.0.0/8"), ip_network("fd00::/8")])


def scope(peer: str | None, scheme: str = "http", **headers: str) -> dict[str, Any]:
    raw = [(name.replace("_", "-").encode(), value.encode("latin-1")) for name, value in headers.items()]
    return {"client": peer and (peer, 50000), "scheme": scheme, "headers": raw}


@pytest.mark.parametrize(
    ("peer", "forwarded", "client"),
    [
        ("203.0.113.7", "", "203.0.113.7"),
        ("203.0.113.7", "198.51.100.1", "203.0.113.7"),
        ("10.0.0.1", "", "10.0.0.1"),
        ("10.0.0.1", "198.51.100.1", "198.51.100.1"),
        ("10.0.0.1", "192.0.2.66, 198.51.100.1", "198.51.100.1"),
        ("10.0.0.1", "192.0.2.66, 198.51.100.1, 10.0.0.2", "198.51.100.1"),
        ("10.0.0.1", "10.0.0.3, 10.0.0.2", "10.0.0.3"),
        ("10.0.0.1", "198.51.100.1, nonsense, 10.0.0.2", "10.0.0.2"),
        ("10.0.0.1", "nonsense", "10.0.0.1"),
        ("10.0.0.1", " , ,", "10.0.0.1"),
        ("fd00::1", "2001:db8::1", "2001:db8::1"),
        ("::ffff:10.0.0.1", "::ffff:198.51.100.1", "198.51.100.1"),
        ("10.0.0.1", "198.51.100.1:5678", "198.51.100.1"),
        ("10.0.0.1", "192.0.2.66, [2001:db8::1]:5678, 10.0.0.2:80", "2001:db8::1"),
        ("10.0.0.1", "[2001:db8::1]", "2001:db8::1"),
        ("10.0.0.1", "2001:db8::1:5678", "2001:db8::1:5678"),
        ("10.0.0.1", "192.0.2.66, 198.51.100.1:http", "10.0.0.1"),
        ("10.0.0.1", "192.0.2.66, 198.51.100.999:80", "10.0.0.1"),
        ("203.0.113.7", "198.51.100.1:5678", "203.0.113.7"),
        (None, "198.51.100.1", None),
        ("a-socket", "198.51.100.1", None),
    ],
)
def test_x_forwarded_for_is_read_from_the_right_up_to_the_first_untrusted_address(
    peer: str | None, forwarded: str, client: str | None
) -> None:
    assert PROXIES.client(scope(peer, x_forwarded_for=forwarded)) == client


def test_several_x_forwarded_for_headers_are_one_list() -> None:
    one = scope("10.0.0.1", x_forwarded_for="192.0.2.66")
    one["headers"].append((b"x-forwarded-for", b"198.51.100.1"))
    assert PROXIES.client(one) == "198.51.100.1"


def test_forwarded_headers_are_ignored_without_trusted_proxies() -> None:
    forwarded = scope("10.0.0.1", x_forwarded_for="198.51.100.1", x_forwarded_host="evil.example", host="s.example")
    assert TrustedProxies([]).client(forwarded) == "10.0.0.1"
    assert TrustedProxies([]).origin(forwarded) == "http://s.example"


def test_a_trusted_proxy_sets_scheme_and_host() -> None:
    forwarded = {"x_forwarded_proto": "https", "x_forwarded_host": "go.example:8443", "host": "inner:8080"}
    assert PROXIES.origin(scope("10.0.0.1", **forwarded)) == "https://go.example:8443"
    assert PROXIES.origin(scope("203.0.113.7", **forwarded)) == "http://inner:8080"


@pytest.mark.parametrize(
    "host", ["", "a b", "a/b", "a@b", "a:b", "a:123456", "ü", "[::1", "a\r\nX: y", "a,b", "x" * 254]
)
def test_an_invalid_host_is_rejected(host: str) -> None:
    with pytest.raises(InvalidHost):
        PROXIES.origin(scope("203.0.113.7", host=host))


@pytest.mark.parametrize("host", ["s.example", "localhost:8080", "192.0.2.1:80", "[2001:db8::1]:8080", "my_service"])
def test_a_valid_host_is_returned_unchanged(host: str) -> None:
    assert PROXIES.origin(scope("203.0.113.7", host=host)) == f"http://{host}"


def test_a_scheme_other_than_http_or_https_is_rejected() -> None:
    with pytest.raises(InvalidHost):
        PROXIES.origin(scope("10.0.0.1", host="s.example", x_forwarded_proto="javascript"))
