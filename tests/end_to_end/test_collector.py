"""The OpenTelemetry collector, with the configuration from the Kubernetes manifests, forwards spans and metrics."""

import random
import subprocess
import threading
import time
from collections.abc import Iterator

import grpc  # type: ignore[import-untyped]
import httpx
import pytest
import yaml  # type: ignore[import-untyped]
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2_grpc
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.proto.common.v1.common_pb2 import AnyValue, KeyValue
from opentelemetry.proto.trace.v1.trace_pb2 import ResourceSpans, ScopeSpans, Span
from prometheus_client.parser import text_string_to_metric_families

from tests.end_to_end.client import access_count, create_link
from tests.end_to_end.systems import System, all_in_one
from tests.local_servers.collector import CONFIG, MANIFEST, ROOT, Collector, binary
from tests.local_servers.otlp import OtlpReceiver
from tests.local_servers.waiting import wait_until

_CLICKS_PER_SECOND = 100
_LOAD_SECONDS = 5.0
_RESTART_SECONDS = (1.0, 3.0)

# The size of a batch in spans, the size of the queue in batches, and how long the collector waits for a full batch.
# docs/operations.md and docs/high-availability.md state the same values.
_BATCH, _BATCHES, _BATCH_SECONDS = 512, 200, 3
_IN_FLIGHT = 10  # batches that the collector may be sending, in addition to those in the queue


def test_the_collector_is_built_with_the_components_of_the_configuration() -> None:
    config, manifest = yaml.safe_load(CONFIG.read_text()), yaml.safe_load(MANIFEST.read_text())
    for kind in ("receivers", "processors", "exporters", "extensions"):
        built = " ".join(part["gomod"] for part in manifest[kind])
        for name in config[kind]:
            assert f"/{name.partition('/')[0].replace('_', '')}{kind[:-1]} " in built


def test_the_collector_accepts_the_configuration_of_the_manifests() -> None:
    done = subprocess.run([binary(), "validate", f"--config={CONFIG}"], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


@pytest.fixture
def receiver() -> Iterator[OtlpReceiver]:
    with OtlpReceiver() as receiver:
        yield receiver


@pytest.fixture
def collector(receiver: OtlpReceiver) -> Iterator[Collector]:
    with Collector(receiver.port) as collector:
        collector.start()
        yield collector


@pytest.fixture
def system(collector: Collector) -> Iterator[System]:
    system = all_in_one({"OTEL_EXPORTER_OTLP_ENDPOINT": collector.endpoint, "OTEL_TRACES_SAMPLER_ARG": "1"})
    try:
        system.start()
        yield system
    finally:
        system.close()


def test_no_span_is_lost_when_jaeger_restarts_under_load(
    receiver: OtlpReceiver, collector: Collector, system: System
) -> None:
    """The specification says "Trace Data: Jaeger restart, data loss: none"."""
    code = create_link(system)
    restart = threading.Thread(target=_restart, args=(receiver,))
    restart.start()
    clicks = _follow(f"{system.shortener}/{code}")
    restart.join()
    wait_until(lambda: access_count(system, code) == clicks, "every click is counted", within_seconds=30)
    system.shortener_process.stop()  # the process sends its last spans before it stops
    wait_until(lambda: len(_redirects(receiver)) >= clicks, "every span arrives", within_seconds=30)
    assert len(_redirects(receiver)) == clicks
    wait_until(lambda: len(_counted(receiver)) >= clicks, "the spans of counting arrive", within_seconds=30)
    assert len(_counted(receiver)) == clicks
    accepted = collector.own_metrics()["otelcol_receiver_accepted_spans"]
    assert accepted >= 4 * clicks, "a click has at least four spans"
    wait_until(
        lambda: len({span.id for span in receiver.spans}) >= accepted, "every other span arrives", within_seconds=30
    )
    assert len({span.id for span in receiver.spans}) == accepted


def test_the_collector_exposes_the_metrics_of_both_services(collector: Collector, system: System) -> None:
    jobs = ("shortener-service", "analytics-service")
    for job, ops_url in zip(jobs, system.shortener_process.ops_urls, strict=True):
        collector.scrape(job, ops_url)
    expected = {
        (name, job) for name in ("events_counted_total", "spool_bytes", "http_request_duration_seconds") for job in jobs
    }
    wait_until(lambda: expected <= _exposed(collector), "the metrics are exposed", within_seconds=30)


def _exposed(collector: Collector) -> set[tuple[str, str]]:
    """Return the names of the metrics that the collector exposes, each with the job that it comes from."""
    return {
        (family.name + ("_total" if family.type == "counter" else ""), sample.labels["job"])
        for family in text_string_to_metric_families(collector.metrics())
        for sample in family.samples
    }


def test_the_documentation_states_the_configured_queue_size() -> None:
    config = yaml.safe_load(CONFIG.read_text())
    exporter, batch = config["exporters"]["otlp/jaeger"], config["processors"]["batch"]
    assert exporter["sending_queue"]["queue_size"] == _BATCHES
    assert batch == {"timeout": f"{_BATCH_SECONDS}s", "send_batch_size": _BATCH, "send_batch_max_size": _BATCH}
    assert exporter["retry_on_failure"]["max_elapsed_time"] == "0s", "spans are retried until the queue is full"
    spans, minutes = f"{_BATCHES * _BATCH:,} spans", f"{_BATCHES * _BATCH_SECONDS // 60} minutes"
    for page in ("docs/operations.md", "docs/high-availability.md", CONFIG.relative_to(ROOT)):
        text = " ".join((ROOT / page).read_text().split())
        assert f"{spans} or {minutes}" in text


def test_only_spans_that_do_not_fit_into_the_queue_are_lost(receiver: OtlpReceiver, collector: Collector) -> None:
    receiver.stop()
    sent = (_BATCHES + _IN_FLIGHT + 20) * _BATCH
    _send(collector, sent)

    def dropped() -> int:
        return int(collector.own_metrics().get("otelcol_exporter_enqueue_failed_spans", 0))

    wait_until(lambda: dropped() > 0, "dropped spans are counted", within_seconds=10)
    assert _BATCHES * _BATCH <= sent - dropped() <= (_BATCHES + _IN_FLIGHT) * _BATCH
    assert collector.own_metrics()["otelcol_exporter_queue_size"] == _BATCHES
    receiver.start()
    wait_until(lambda: len(receiver.spans) >= sent - dropped(), "queued spans arrive", within_seconds=60)
    assert len({span.id for span in receiver.spans}) == len(receiver.spans) == sent - dropped()


def test_low_traffic_adds_one_batch_to_the_queue_every_three_seconds(
    receiver: OtlpReceiver, collector: Collector
) -> None:
    """At this rate, a queue of 200 batches is full after ten minutes."""
    started = time.monotonic()
    for _ in range(30):
        _send(collector, 1)
        time.sleep(0.25)
    max_batches = 1 + (time.monotonic() - started) / _BATCH_SECONDS
    wait_until(lambda: len(receiver.spans) == 30, "all arrive", within_seconds=10)
    assert collector.own_metrics()["otelcol_processor_batch_timeout_trigger_send"] <= max_batches


def _send(collector: Collector, count: int) -> None:
    """Send `count` spans of typical size in batches."""
    value = AnyValue(string_value="a value as long as most of ours")
    attributes = [KeyValue(key=f"an.attribute.of.{number}", value=value) for number in range(7)]
    with grpc.insecure_channel(f"127.0.0.1:{collector.port}") as channel:
        stub = trace_service_pb2_grpc.TraceServiceStub(channel)  # type: ignore[no-untyped-call]
        for start in range(0, count, _BATCH):
            spans = [
                Span(
                    trace_id=random.randbytes(16),
                    span_id=random.randbytes(8),
                    name="GET /{code}",
                    attributes=attributes,
                )
                for _ in range(min(_BATCH, count - start))
            ]
            stub.Export(
                ExportTraceServiceRequest(resource_spans=[ResourceSpans(scope_spans=[ScopeSpans(spans=spans)])])
            )


def _redirects(receiver: OtlpReceiver) -> set[str]:
    return {span.id for span in receiver.named("GET /{code}")}


def _counted(receiver: OtlpReceiver) -> set[str]:
    """Return the traces whose click was counted. The collector may send these spans in a later batch."""
    return {span.trace for span in receiver.named("count access event")}


def _restart(receiver: OtlpReceiver) -> None:
    stops, starts = _RESTART_SECONDS
    time.sleep(stops)
    receiver.stop()
    time.sleep(starts - stops)
    receiver.start()


def _follow(url: str) -> int:
    """Follow the link at a steady rate for a few seconds. Return the number of clicks."""
    clicks, started = 0, time.monotonic()
    with httpx.Client() as client:
        while (now := time.monotonic()) < started + _LOAD_SECONDS:
            assert client.get(url).status_code == 307
            clicks += 1
            time.sleep(max(0.0, started + clicks / _CLICKS_PER_SECOND - now))
    return clicks
