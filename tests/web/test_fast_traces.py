"""Traced redirects use the fast path. Their spans are the same as without it."""

import asyncio
from pathlib import Path
from typing import Any

import pytest

from tests.web.server_pair import BROWSER, PROXY, STRANGER, InMemoryServer, ServerPair, count_fast, request_for
from urlshortener.telemetry import REGISTRY, Sampler
from urlshortener.web.middleware import tracing as tracing_middleware
from urlshortener.web.middleware.tracing import Tracing
from urlshortener.web.redirect import fast_path
from urlshortener.web.redirect.fast_tracing import FastTracing

_TRACE, _SPAN = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"


def traced(flags: str, more: bytes = b"") -> bytes:
    return request_for("cat", BROWSER + f"traceparent: 00-{_TRACE}-{_SPAN}-{flags}\r\n".encode() + more)


@pytest.fixture
def by_proxy(tmp_path: Path) -> ServerPair:
    """Servers that start no traces of their own, and only continue those of trusted proxies."""
    return ServerPair(tmp_path, ratio=0)


def test_a_redirect_traced_by_a_trusted_proxy_uses_the_fast_path(by_proxy: ServerPair) -> None:
    assert count_fast(lambda: by_proxy.compare(PROXY, traced("01"))) == 1
    outcome = by_proxy.compare(PROXY, traced("01", b"tracestate: edge=1\r\nTraceState: other=2\r\n"))
    redirect, spool = outcome.spans
    assert redirect.startswith(f"{_TRACE} request 0 edge=1,other=2; {_SPAN} 0x300; GET /{{code}} ")
    assert spool.startswith(f"{_TRACE} request 0, spool access event ")
    assert f'"traceparent":"00-{_TRACE}-request 0-01"'.encode() in outcome.events


def test_pipelined_requests_have_separate_traces(by_proxy: ServerPair) -> None:
    outcome = by_proxy.compare(
        PROXY, traced("01", b"tracestate: a=1\r\n") + traced("00") + traced("03") + request_for("cat")
    )
    assert outcome.responses.count(b" 307 ") == 4
    assert outcome.events.count(b'"traceparent"') == 2
    assert len(outcome.spans) == 4
    assert sum(" a=1; " in span for span in outcome.spans) == 2


def test_a_sampled_redirect_uses_the_fast_path_and_ignores_untrusted_trace_context(tmp_path: Path) -> None:
    everybody = ServerPair(tmp_path, ratio=1)
    assert count_fast(lambda: everybody.compare(STRANGER, traced("01"))) == 1
    outcome = everybody.compare(STRANGER, traced("01"))
    assert len(outcome.spans) == 2
    assert _TRACE not in str(outcome)
    assert everybody.compare(PROXY, traced("00")).spans == []


def test_a_failed_redirect_is_recorded_even_if_it_was_not_sampled(tmp_path: Path) -> None:
    strict = ServerPair(tmp_path, strict=True, ratio=0)
    refused, _ = strict.compare(PROXY, traced("01")).spans
    assert "('error.type', '503')" in refused and "STATUS_CODE_ERROR" in refused
    for flags in ("00", "01"):
        outcome = strict.compare(PROXY, traced(flags), request_for("cat"))
        assert outcome.responses.count(b" 503 ") == 2
        assert sum("('urlshortener.kept_because', 'failed')" in span for span in outcome.spans) == 1 + (flags == "00")


def test_a_slow_redirect_is_recorded_even_if_it_was_not_sampled(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for module in (fast_path, tracing_middleware):
        monkeypatch.setattr(module, "SLOW_SECONDS", 0.0)
    side = InMemoryServer(tmp_path, is_fast=True, ratio=0)
    [span] = asyncio.run(side.converse(STRANGER, [request_for("cat")])).spans
    assert "('urlshortener.kept_because', 'slow')" in span and "('http.response.status_code', 307)" in span


def test_redirect_durations_have_exemplars(tmp_path: Path) -> None:
    asyncio.run(InMemoryServer(tmp_path, is_fast=True, ratio=0).converse(PROXY, [traced("01")]))
    [seconds] = [metric for metric in REGISTRY.collect() if metric.name == "http_request_duration_seconds"]
    found = [sample.exemplar.labels["trace_id"] for sample in seconds.samples if sample.exemplar]
    assert _TRACE in found


def test_all_requests_of_a_batch_without_trace_context_are_sampled_or_none() -> None:
    tracing = FastTracing(Tracing(Sampler(0.1)))
    undecided, unsampled, sampled = (
        (b"code", b"", b"", b"", b"", traceparent, b"") for traceparent in (b"", b"00-1-2-00", b"00-1-2-01")
    )
    requests: Any = [(None, b"https://example.com/", head, b"") for head in (undecided, unsampled, sampled, undecided)]
    batches = 20_000
    sampled_batches = 0
    for _ in range(batches):
        batch = tracing.start_batch(requests, 0)
        assert batch is not None
        assert [2 in batch, 1 in batch] == [True, False]
        assert (0 in batch) is (3 in batch)
        sampled_batches += 0 in batch
    assert 0.09 * batches < sampled_batches < 0.11 * batches
