"""The proxy configurations that the page "Health" offers."""

from pathlib import Path

import pytest

from urlshortener.cli.proxy_examples import proxy_examples
from urlshortener.cli.public_url_check import check_public_url
from urlshortener.settings import Settings

GUIDE = Path(__file__).parents[2] / "docs" / "one-server.md"


def _lines(text: str) -> list[str]:
    return [line for each in text.splitlines() if (line := each.partition("#")[0].strip())]


def test_the_examples_match_the_guide() -> None:
    """`make test-one-server` runs the guide with real proxies."""
    guide = "\n".join(_lines(GUIDE.read_text().replace("$domain", "s.example")))
    examples = proxy_examples(Settings.read({"PUBLIC_URL": "http://s.example"})).values()
    assert ["\n".join(_lines(example)) in guide for example in examples] == [True] * 3


@pytest.mark.parametrize(
    ("url", "host"),
    [
        ("http://links.acme.example:9000", "links.acme.example"),
        ("", "go.example.com"),
        ("http://intranet", "go.example.com"),
        ("http://192.0.2.1:9000", "go.example.com"),
        ("http://[2001:db8::1]", "go.example.com"),
    ],
)
def test_the_examples_have_the_host_and_port_of_the_service(url: str, host: str) -> None:
    caddy, nginx, variables = proxy_examples(Settings.read({"PUBLIC_URL": url, "SHORTENER_PORT": "9000"})).values()
    assert caddy.startswith(f"{host} {{") and f"PUBLIC_URL=https://{host}\n" in variables
    assert "127.0.0.1:9000" in caddy and "127.0.0.1:9000" in nginx


@pytest.mark.parametrize(
    "settings", [{"HOST": "::1"}, {"HOST": "0.0.0.0"}, {"EVENTS_URL": "amqp://broker"}, {"TRUSTED_PROXIES": "10.0.0.1"}]
)
def test_there_are_no_examples_for_other_setups(settings: dict[str, str]) -> None:
    assert proxy_examples(Settings.read(settings)) == {}


async def test_the_examples_belong_to_the_finding_but_are_not_printed() -> None:
    [finding] = await check_public_url(Settings.read({}))
    assert len(finding.examples) == 3
    assert "reverse_proxy" not in str(finding)
