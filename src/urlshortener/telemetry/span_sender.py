"""Sends spans to an OpenTelemetry collector (OTLP/gRPC). This module is only imported if a collector is configured."""

import logging
import os
import socket
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable

from opentelemetry.exporter.otlp.proto.grpc.trace_exporter import OTLPSpanExporter
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import SpanProcessor, TracerProvider
from opentelemetry.sdk.trace.export import SpanExportResult
from opentelemetry.sdk.trace.sampling import ALWAYS_ON
from opentelemetry.sdk.util.instrumentation import InstrumentationScope

from urlshortener.telemetry.logs import LOG
from urlshortener.telemetry.metrics import SPANS_LOST, SPANS_SENT
from urlshortener.telemetry.span_encoder import FinishedSpan, SpanEncoder
from urlshortener.telemetry.spans import set_tracer

# The exporter's own log messages are not needed, because this module counts lost spans and logs them once a minute.
logging.getLogger("opentelemetry").setLevel(logging.CRITICAL)

_MAX_QUEUED = 8192  # if more spans are waiting, new ones are dropped and counted
_MAX_PER_MESSAGE = 2048  # about 400 KB, because few large messages are cheaper; a collector accepts 4 MB
_INTERVAL_SECONDS = 1.0
_EXPORT_SECONDS = 10  # time limit for a message with all retries, so that no span is lost if the collector restarts
_SHUTDOWN_SECONDS = 1.0
_LOG_INTERVAL_SECONDS = 60.0
_SCOPE = InstrumentationScope("urlshortener")


def resource(service: str, version: str) -> Resource:
    """Return the attributes that identify this process."""
    return Resource.create(
        {
            "service.namespace": "url-shortener",
            "service.name": service,
            "service.version": version,
            "service.instance.id": f"{socket.gethostname()}:{os.getpid()}",
        }
    )


def send_traces(endpoint: str, resource: Resource) -> Callable[[], None]:
    """Start sending all spans to the collector.

    Return a function that sends the remaining spans and then stops, within 1 s. No sampling is done here, because
    web/middleware/tracing.py decides for each request whether it is traced.
    """
    provider = TracerProvider(resource=resource, sampler=ALWAYS_ON, shutdown_on_exit=False)
    sender = SpanSender(_Exporter(endpoint, SpanEncoder(resource, _SCOPE)))
    provider.add_span_processor(sender)
    set_tracer(provider.get_tracer(_SCOPE.name), sender.on_end)

    def stop() -> None:
        set_tracer(None)
        sender.shutdown()

    return stop


class _Exporter(OTLPSpanExporter):
    """The exporter of the SDK, with SpanEncoder instead of its own encoder."""

    def __init__(self, endpoint: str, encoder: SpanEncoder) -> None:
        super().__init__(endpoint, insecure=endpoint.startswith("http://"), timeout=_EXPORT_SECONDS)
        self._encoder = encoder

    def _translate_data(self, data: Iterable[FinishedSpan]) -> ExportTraceServiceRequest:
        return self._encoder.encode(data)


class SpanSender(SpanProcessor):
    """Queues finished spans, and sends them from a separate thread.

    A collector that is down or slow never delays a request, because `on_end` only adds the span to the queue. If the
    queue is full, the span is dropped and counted. docs/decisions/0015 explains why the SDK's BatchSpanProcessor is not
    used.
    """

    def __init__(self, exporter: _Exporter) -> None:
        self._exporter = exporter
        self._queue: deque[FinishedSpan] = deque()
        self._wake = threading.Event()
        self._is_stopping = False
        self._logged_at = float("-inf")
        self._thread = threading.Thread(target=self._run, name="spans", daemon=True)
        self._thread.start()

    def on_end(self, span: FinishedSpan) -> None:
        if len(self._queue) >= _MAX_QUEUED:
            SPANS_LOST.inc()
            return
        self._queue.append(span)
        if len(self._queue) == _MAX_PER_MESSAGE:
            self._wake.set()

    def _run(self) -> None:
        is_last_round = False
        while not is_last_round:
            self._wake.wait(_INTERVAL_SECONDS)
            self._wake.clear()
            is_last_round = self._is_stopping  # read before sending, so that all spans from before a shutdown are sent
            while self._queue:
                self._send([self._queue.popleft() for _ in range(min(len(self._queue), _MAX_PER_MESSAGE))])

    def _send(self, spans: list[FinishedSpan]) -> None:
        try:
            is_sent = self._exporter.export(spans) is SpanExportResult.SUCCESS  # type: ignore[arg-type]
        except Exception:  # the thread must continue after any error
            is_sent = False
        if is_sent:
            SPANS_SENT.inc(len(spans))
        else:
            SPANS_LOST.inc(len(spans))
            self._log_loss(len(spans))

    def _log_loss(self, spans: int) -> None:
        if time.monotonic() - self._logged_at > _LOG_INTERVAL_SECONDS:
            self._logged_at = time.monotonic()
            LOG.warning("spans_lost", extra={"spans": spans, "why": "the collector did not accept them in time"})

    def shutdown(self) -> None:
        self._is_stopping = True
        self._wake.set()
        self._thread.join(_SHUTDOWN_SECONDS)
        self._exporter.shutdown()
        SPANS_LOST.inc(len(self._queue))

    def force_flush(self, timeout_millis: int = 0) -> bool:
        return not self._queue
