import logging
from pathlib import Path

import pytest

from urlshortener.errors import InvalidUrl, StoreUnavailable
from urlshortener.links.blocked_domains import BlockedDomains

LIST = """
# A comment
evil.example
  WWW.Spam.Example   # another comment
0.0.0.0 hosts.example
::1 localhost
127.0.0.1 localhost
0.0.0.0 one.example two.example
*.wildcard.example
bücher.example
! The list of good.example
com
good.example##.advert
good.example#@#.advert
||adblock.example^
203.0.113.9
"""


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "blocked.txt"


def is_blocked(domains: BlockedDomains, url: str) -> bool:
    try:
        return domains.check(url) != url
    except InvalidUrl as error:
        assert "blocked" in error.detail
        return True


def test_links_to_blocked_domains_and_their_subdomains_are_rejected(path: Path) -> None:
    path.write_text(LIST)
    domains = BlockedDomains(path)
    blocked = [
        "https://evil.example/",
        "http://a.b.evil.example:8080/x",
        "https://evil.example./",
        "https://www.spam.example/",
        "https://hosts.example/",
        "https://wildcard.example/",
        "https://one.example/",
        "https://two.example/",
        "https://xn--bcher-kva.example/",
        "webcal://EVIL.example/a",
        "webcal://%65vil.example/a",
        "ssh://3405803785/",
        "http://[::ffff:cb00:7109]/",
    ]
    allowed = [
        "https://notevil.example/",
        "https://evil.example.org/",
        "https://spam.example/",
        "https://good.example/?u=https://evil.example/",
        "http://localhost/",
        "https://example.com/",
        "mailto:cat@evil.example",
        "http://not<valid.example/",
        "http://[::ffff:1:cb00:7109]/",
        "app://not%20a%2Fhost/",
    ]
    assert [url for url in blocked + allowed if is_blocked(domains, url)] == blocked


def test_lines_without_a_domain_are_counted(path: Path, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO)
    path.write_text("0.0.0.0 first.example\n\n# comment\n||adblock.example^\n", encoding="utf-8-sig")
    assert BlockedDomains(path).in_file == {"first.example"}
    assert [vars(record)["ignored_lines"] for record in caplog.records] == [1]


def test_the_file_is_read_again_when_it_changes(path: Path, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO)
    domains = BlockedDomains(path)
    assert not is_blocked(domains, "https://evil.example/")
    path.write_text("evil.example")
    domains.reload()
    domains.reload()
    assert is_blocked(domains, "https://evil.example/")

    path.unlink()
    domains.reload()
    domains.reload()
    assert is_blocked(domains, "https://evil.example/")

    path.write_text("other.example\n")
    domains.reload()
    assert not is_blocked(domains, "https://evil.example/")
    read, unreadable = "blocked_domains_read", "blocked_domains_unreadable"
    assert [record.message for record in caplog.records] == [unreadable, read, unreadable, read]


def test_no_url_is_accepted_before_the_domains_in_the_database_are_known() -> None:
    with pytest.raises(StoreUnavailable):
        BlockedDomains(in_database=None).check("https://example.com/")
