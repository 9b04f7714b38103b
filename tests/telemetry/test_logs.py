"""Log lines: their event names, truncated and escaped values, and the rate limit."""

import ast
import io
import json
import logging
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from opentelemetry.sdk.trace import TracerProvider

from urlshortener.telemetry import (
    LOG,
    LOG_LINES_SUPPRESSED,
    set_log_context,
    set_tracer,
    set_up_logs,
    start_span,
    use_span,
)
from urlshortener.telemetry.logs import EVENTS, RateLimitFilter

ROOT = Path(__file__).parent.parent.parent
METHODS = {"debug", "info", "warning", "error", "exception", "critical"}


def _logged_events() -> Iterator[tuple[str, ast.expr]]:
    """Yield the event argument of every logging call in the source code."""
    for file in (ROOT / "src").rglob("*.py"):
        for node in ast.walk(ast.parse(file.read_text())):
            if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.func.attr in METHODS:
                owner = node.func.value
                if getattr(owner, "id", getattr(owner, "attr", "")) == "LOG":
                    yield f"{file.relative_to(ROOT)}:{node.lineno}", node.args[0]


def test_every_log_call_uses_a_listed_event_and_every_listed_event_is_used() -> None:
    logged = {line: event.value if isinstance(event, ast.Constant) else None for line, event in _logged_events()}
    assert len(logged) > 30
    assert {line: event for line, event in logged.items() if event not in EVENTS} == {}
    assert set(EVENTS) - set(logged.values()) == set()


def test_event_names_are_lower_case_words() -> None:
    assert all(re.fullmatch(r"[a-z]+(_[a-z]+)*", event) for event in EVENTS)


@pytest.fixture
def lines() -> Iterator[io.StringIO]:
    """The log output, with the configuration that the services use."""
    root = logging.getLogger()
    handlers, level, ours = list(root.handlers), root.level, LOG.level
    written = io.StringIO()
    _write_to(written, readable=False)
    yield written
    root.handlers[:] = handlers
    root.setLevel(level)
    LOG.setLevel(ours)


def _write_to(written: io.StringIO, *, readable: bool) -> None:
    set_up_logs("info", readable=readable)
    (handler,) = logging.getLogger().handlers
    assert isinstance(handler, logging.StreamHandler)
    handler.setStream(written)


def _parsed(lines: io.StringIO) -> list[dict[str, Any]]:
    return [json.loads(line) for line in lines.getvalue().splitlines()]


def test_a_line_is_json_with_truncated_and_escaped_values(lines: io.StringIO) -> None:
    LOG.warning("broker_unavailable", extra={"reason": "x" * 9000, "host": "a\nb\x1b[31m\u2028"})
    (line,) = _parsed(lines)
    assert (line["event"], line["level"]) == ("broker_unavailable", "warning")
    assert len(line["reason"]) < 600
    assert line["host"] == "a\nb\x1b[31m\u2028"
    assert "\x1b" not in lines.getvalue()
    assert lines.getvalue().isascii()


def test_lines_for_a_terminal_are_text_without_control_characters(lines: io.StringIO) -> None:
    _write_to(lines, readable=True)
    LOG.warning("broker_unavailable", extra={"host": "a\nb\x1b[31m"})
    assert re.fullmatch(r'\d\d:\d\d:\d\d warning broker_unavailable host="a\\nb\\u001b\[31m"\n', lines.getvalue())


async def test_a_line_has_the_ids_of_its_request_and_trace(lines: io.StringIO) -> None:
    set_tracer(TracerProvider(shutdown_on_exit=False).get_tracer("test"))
    try:
        set_log_context(lambda: {"request_id": "from-the-client"})
        with use_span(start_span("GET /{code}", parent=None)) as span:
            LOG.warning("waiting")
    finally:
        set_tracer(None)
    (line,) = _parsed(lines)
    context = span.get_span_context()
    assert (line["request_id"], line["trace_id"]) == ("from-the-client", f"{context.trace_id:032x}")


def test_repeated_lines_are_dropped_and_counted() -> None:
    now = 0.0
    rate_limit = RateLimitFilter(clock=lambda: now)
    suppressed = LOG_LINES_SUPPRESSED.labels("waiting")._value.get()

    def log(event: str) -> logging.LogRecord | None:
        record = logging.makeLogRecord({"msg": event})
        return record if rate_limit.filter(record) else None

    assert sum(log("waiting") is not None for _ in range(100)) == 20
    assert log("ready") is not None
    assert all(log("request") for _ in range(100))
    assert LOG_LINES_SUPPRESSED.labels("waiting")._value.get() - suppressed == 80
    now = 11.0
    record = log("waiting")
    assert record is not None
    assert vars(record)["suppressed"] == 80
    again = log("waiting")
    assert again is not None
    assert "suppressed" not in vars(again)
