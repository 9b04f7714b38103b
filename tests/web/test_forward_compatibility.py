"""Redirects work for links that only a newer version can create, because both versions run during a rollout."""

import sqlite3
from contextlib import closing
from pathlib import Path

import httpx
import pytest

from tests.web.api import created
from tests.web.conftest import FakeSpool


def _write(folder: Path, code: str, target: str) -> None:
    """Change the link `old` into one that this version would refuse to create."""
    with closing(sqlite3.connect(folder / "links.db")) as database, database:
        database.execute("UPDATE links SET code = ?, target = ? WHERE code = 'old'", (code, target))


@pytest.mark.parametrize("code", ["1", "v1.2", "größe", "a b", "👩‍💻", "x" * 255])
@pytest.mark.parametrize("target", ["https://example.com/".ljust(8000, "x"), "app+x://open/1"])
async def test_a_link_with_an_unusual_code_or_target_redirects(
    shortener: httpx.AsyncClient, spool: FakeSpool, tmp_path: Path, code: str, target: str
) -> None:
    await created(shortener, code="old")
    await created(shortener, code="v1x")
    _write(tmp_path, code, target)
    answer = await shortener.get(f"/{code}")
    assert (answer.status_code, answer.headers.get("location")) == (307, target)
    assert [access.code for access in spool.appended] == [code]


async def test_an_injected_header_is_never_sent(shortener: httpx.AsyncClient, tmp_path: Path) -> None:
    await created(shortener, code="old")
    _write(tmp_path, "cat", "https://example.com/\r\nSet-Cookie: a=b")
    answer = await shortener.get("/cat")
    assert answer.status_code == 404
    assert "set-cookie" not in answer.headers


async def test_a_link_names_its_domain_unless_it_is_the_default(shortener: httpx.AsyncClient, tmp_path: Path) -> None:
    assert (await created(shortener, code="old"))["domain"] is None
    _write(tmp_path, "sale@go.example", "https://example.com/")
    assert (await shortener.get("/api/v1/urls/sale@go.example")).json()["domain"] == "go.example"
