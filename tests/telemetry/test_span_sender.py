"""If the collector fails, spans are lost and counted, but requests are not delayed."""

import threading
import time
from collections.abc import Iterator

import pytest
from opentelemetry.sdk.trace.export import SpanExportResult
from opentelemetry.trace import SpanContext, SpanKind, TraceFlags

from tests.local_servers.waiting import wait_until
from urlshortener.telemetry import SpanRecord, span_sender
from urlshortener.telemetry.metrics import SPANS_LOST, SPANS_SENT
from urlshortener.telemetry.span_sender import SpanSender

_SPAN = SpanRecord("GET /{code}", SpanKind.SERVER, {}, False, 1, 2, SpanContext(1, 1, False, TraceFlags(1)), None, ())


class FakeExporter:
    """Blocks each export until `unblock` is set, then succeeds or fails."""

    def __init__(self) -> None:
        self.unblock = threading.Event()
        self.succeeds = True
        self.exports = 0

    def export(self, spans: list[SpanRecord]) -> SpanExportResult:
        self.exports += 1
        self.unblock.wait(30)
        return SpanExportResult.SUCCESS if self.succeeds else SpanExportResult.FAILURE

    def shutdown(self) -> None:
        pass


@pytest.fixture
def exporter() -> Iterator[FakeExporter]:
    exporter = FakeExporter()
    yield exporter
    exporter.unblock.set()


@pytest.fixture
def sender(exporter: FakeExporter) -> SpanSender:
    return SpanSender(exporter)  # type: ignore[arg-type]


def _lost_and_sent() -> tuple[float, float]:
    return SPANS_LOST._value.get(), SPANS_SENT._value.get()


def test_spans_that_do_not_fit_into_the_queue_are_dropped_and_counted(
    sender: SpanSender, exporter: FakeExporter
) -> None:
    lost, sent = _lost_and_sent()
    sender.on_end(_SPAN)
    wait_until(lambda: exporter.exports == 1, "the first export blocks", within_seconds=10)
    start = time.monotonic()
    for _ in range(span_sender._MAX_QUEUED + 500):
        sender.on_end(_SPAN)
    assert time.monotonic() - start < 1, "on_end must not block"
    assert len(sender._queue) == span_sender._MAX_QUEUED
    assert _lost_and_sent() == (lost + 500, sent)
    exporter.unblock.set()
    expected = (lost + 500, sent + 1 + span_sender._MAX_QUEUED)
    wait_until(lambda: _lost_and_sent() == expected, "the queue is sent", within_seconds=10)
    sender.shutdown()


def test_spans_that_the_collector_rejects_are_counted_as_lost(sender: SpanSender, exporter: FakeExporter) -> None:
    lost, sent = _lost_and_sent()
    exporter.succeeds = False
    exporter.unblock.set()
    sender.on_end(_SPAN)
    wait_until(lambda: _lost_and_sent() == (lost + 1, sent), "the span is counted", within_seconds=10)
    sender.shutdown()


def test_shutdown_waits_at_most_a_second_and_counts_queued_spans_as_lost(
    sender: SpanSender, exporter: FakeExporter
) -> None:
    sender.on_end(_SPAN)
    wait_until(lambda: exporter.exports == 1, "the first export blocks", within_seconds=10)
    lost, sent = _lost_and_sent()
    sender.on_end(_SPAN)
    start = time.monotonic()
    sender.shutdown()
    assert time.monotonic() - start < 2
    assert _lost_and_sent() == (lost + 1, sent)


def test_shutdown_sends_queued_spans_even_if_the_thread_was_not_waiting_for_them(
    exporter: FakeExporter, monkeypatch: pytest.MonkeyPatch
) -> None:
    run = SpanSender._run

    def run_after_shutdown_has_begun(sender: SpanSender) -> None:
        sender._wake.wait(30)
        run(sender)

    monkeypatch.setattr(SpanSender, "_run", run_after_shutdown_has_begun)
    monkeypatch.setattr(span_sender, "_SHUTDOWN_SECONDS", 30)  # for a busy machine
    exporter.unblock.set()
    sender = SpanSender(exporter)  # type: ignore[arg-type]
    sender.on_end(_SPAN)
    sender.shutdown()
    assert exporter.exports == 1
