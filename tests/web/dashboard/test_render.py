"""Large pages do not block the event loop."""

import asyncio
import itertools
from types import SimpleNamespace
from typing import Any

import pytest

from urlshortener.web.dashboard import render


async def test_other_tasks_run_while_a_large_page_is_rendered(monkeypatch: pytest.MonkeyPatch) -> None:
    values: dict[str, Any] = dict.fromkeys(("text", "error", "added_tags", "is_editing", "max_bytes", "advice"), "")
    values["periods"] = {}
    monkeypatch.setattr(render, "time", SimpleNamespace(monotonic=lambda: 0.0))
    without_pauses = await render.render("import.html", **values)
    monkeypatch.setattr(render, "time", SimpleNamespace(monotonic=itertools.count(step=0.0005).__next__))
    rendering = asyncio.create_task(render.render("import.html", **values))
    turns = 0
    while not rendering.done():
        await asyncio.sleep(0)
        turns += 1
    assert turns > 10
    assert rendering.result().body == without_pauses.body
    assert bytes(rendering.result().body).rstrip().endswith(b"</html>")
