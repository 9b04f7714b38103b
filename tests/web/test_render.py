"""Large pages do not block the event loop."""

import asyncio
import itertools
from types import SimpleNamespace
from typing import Any

import pytest

from urlshortener.web.dashboard import render


async def test_other_tasks_run_while_a_large_page_is_rendered(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(render, "time", SimpleNamespace(monotonic=itertools.count(step=0.0005).__next__))
    values: dict[str, Any] = {"text": "", "error": "", "max_bytes": 1, "advice": ""}
    rendering = asyncio.create_task(render.render("import.html", **values))
    turns = 0
    while not rendering.done():
        await asyncio.sleep(0)
        turns += 1
    assert turns > 10
    assert bytes(rendering.result().body).rstrip().endswith(b"</html>")
