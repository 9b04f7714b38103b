"""The main function: links are created, followed and counted."""

import random
import time

import httpx
import pytest

from tests.end_to_end.client import access_count, create_link, follow_links, wait_for_counts
from tests.end_to_end.systems import WITH_KEY, System


async def test_a_link_is_created_followed_and_counted(system: System) -> None:
    code = create_link(system)
    followed = httpx.get(f"{system.shortener}/{code}")
    assert (followed.status_code, followed.content) == (307, b"")
    assert "server" not in followed.headers
    assert await wait_for_counts(system, {code: 1}, 10) == {code: 1}


@pytest.mark.parametrize(
    ("url", "location"),
    [
        ("https://example.com/a?b=c#d", "https://example.com/a?b=c#d"),
        (
            "https://ja.example/日本語?q=猫#歴史",
            "https://ja.example/%E6%97%A5%E6%9C%AC%E8%AA%9E?q=%E7%8C%AB#%E6%AD%B4%E5%8F%B2",
        ),
        ("https://bücher.example/ö", "https://xn--bcher-kva.example/%C3%B6"),
        ("https://example.com/a%2Fb%20c?x=%26&y=+", "https://example.com/a%2Fb%20c?x=%26&y=+"),
        (
            "https://example.com/?next=https://other.example/?a=b",
            "https://example.com/?next=https://other.example/?a=b",
        ),
    ],
)
def test_redirects_have_the_url_in_the_form_that_browsers_request(system: System, url: str, location: str) -> None:
    """tests/links tests the URL parser in detail."""
    followed = httpx.get(f"{system.shortener}/{create_link(system, url)}")
    assert followed.headers["location"] == location


def test_a_new_link_has_a_count_of_zero(system: System) -> None:
    stats = httpx.get(f"{system.analytics}/api/v1/analytics/{create_link(system)}", headers=WITH_KEY).json()
    assert (stats["access_count"], stats["last_accessed_at"], stats["visitors"]) == (0, None, 0)


async def test_the_count_of_a_tag_is_the_sum_of_its_links(system: System) -> None:
    cat, dog, fox = (create_link(system, tags=[tag]) for tag in ("pets", "pets", "wild"))
    expected = follow_links(system, [cat, dog, dog, *[fox] * 4])
    assert await wait_for_counts(system, expected, 10) == expected
    url, query = f"{system.analytics}/api/v1/analytics", {"tag": "pets"}
    assert httpx.get(f"{url}/summary", params=query, headers=WITH_KEY, timeout=10).json()["access_count"] == 3
    listed = httpx.get(url, params=query, headers=WITH_KEY, timeout=10).json()["items"]
    assert [(item["code"], item["access_count"]) for item in listed] == [(dog, 2), (cat, 1)]


def test_both_services_return_404_for_an_unknown_code(system: System) -> None:
    assert httpx.get(f"{system.shortener}/nobody12").status_code == 404
    assert httpx.get(f"{system.analytics}/api/v1/analytics/nobody12", headers=WITH_KEY).status_code == 404


def test_head_redirects_and_is_not_counted(system: System) -> None:
    code = create_link(system)
    assert httpx.head(f"{system.shortener}/{code}").status_code == 307
    assert access_count(system, code) == 0


async def test_a_deleted_link_returns_410_and_keeps_its_count(system: System) -> None:
    code = create_link(system)
    assert httpx.get(f"{system.shortener}/{code}").status_code == 307
    assert await wait_for_counts(system, {code: 1}, 10) == {code: 1}
    assert httpx.delete(f"{system.shortener}/api/v1/urls/{code}", headers=WITH_KEY).status_code == 204
    assert httpx.get(f"{system.shortener}/{code}").status_code == 410
    assert access_count(system, code) == 1


def test_a_changed_link_redirects_to_its_new_url(system: System) -> None:
    code = create_link(system)
    assert httpx.get(f"{system.shortener}/{code}").headers["location"] == "https://example.com/"
    changed = httpx.put(
        f"{system.shortener}/api/v1/urls/{code}", headers=WITH_KEY, json={"url": "https://example.org/new"}
    )
    assert changed.status_code == 200
    assert httpx.get(f"{system.shortener}/{code}").headers["location"] == "https://example.org/new"


async def test_five_thousand_redirects_are_counted_exactly(system: System) -> None:
    codes = [create_link(system, f"https://example.com/{number}") for number in range(50)]
    started = time.monotonic()
    expected = follow_links(system, random.choices(codes, k=5_000))
    answered = time.monotonic()
    assert await wait_for_counts(system, expected, 60) == expected
    print(f"\n5,000 redirects in {answered - started:.1f} s; all counted {time.monotonic() - answered:.1f} s later")
