"""Writes log events to standard error, one per line. EVENTS lists all log events.

There are three levels. `error` means that an operator must do something. `warning` means that a dependency is
unavailable or data was lost, but the service continues. `info` is for later analysis.
"""

import contextvars
import json
import logging
import time
import traceback
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from typing import Any

from opentelemetry import trace

from urlshortener.telemetry.metrics import LOG_LINES_SUPPRESSED

LOG = logging.getLogger("urlshortener")

# The names must never change, because alerts and log searches rely on them.
EVENTS: Mapping[str, str] = {
    # process
    "ready": "The service is ready for requests.",
    "draining": "The service is stopping and reports that it is not ready.",
    "stopped": "The process exits with this exit code.",
    "stop_cut_short": "A part of the service did not stop in time and was abandoned.",
    "stop_failed": "A part of the service failed while stopping.",
    "task_ended": "A background task ended unexpectedly: a bug.",
    "worker_ended": "A worker process exited unexpectedly and is being replaced.",
    "worker_not_started": "A worker process could not be started. The supervisor tries again.",
    "waiting": "A back end has not answered since the process started.",
    "setting_unknown": "An environment variable looks like a misspelled setting.",
    # HTTP
    "request": "An HTTP request, if the access log is enabled.",
    "forwarded_header_ignored": "A client that is not in TRUSTED_PROXIES sent a forwarded header. Logged once.",
    "unexpected_error": "A request failed because of a bug. The line has the traceback.",
    "export_aborted": "The database became unavailable while links were exported. The file is incomplete.",
    "brand_changed": "An admin has changed the name, logo or color on the pages for visitors.",
    # links
    "database_unavailable": "A database server cannot be used. The line has the reason.",
    "database_refused": "The database rejected a statement. 42P01 means that the schema has not been migrated.",
    "schema_is_newer": "A newer version has upgraded the links database. This is normal after a rollback.",
    "links_refused_together": "The database rejected a batch of new links. Each link is retried separately.",
    "links_failed_together": "A batch of new links failed unexpectedly. Each half is retried separately.",
    "links_not_used": "LINKS_URL has no links, but DATA_DIR contains a database with links, which are not used.",
    "link_not_safe": "The stored target URL of a link is not safe to send to a browser, so the link is ignored.",
    "lookup_failed": "A link lookup failed unexpectedly.",
    "listening_failed": "The listener for changed links failed unexpectedly and is restarted.",
    "keys_not_forgotten": "Expired idempotency keys could not be deleted. The next run deletes them.",
    # events
    "spool_full": "Events cannot be written to disk. Up to 4 MiB are kept in memory, and further events are lost.",
    "spool_unreadable": "A part of the spool cannot be read. It is left in place.",
    "spool_of_another_version": "This version cannot read the format of a spool. The spool is left in place.",
    "spool_adopted": "The events in the spool of an ended process are being sent.",
    "spool_set_aside": "A damaged or week-old part of a spool was moved to the quarantine.",
    "spool_set_aside_failed": "A part of a spool could not be moved to the quarantine.",
    "broker_connected": "Connected to a broker.",
    "broker_unavailable": "A broker cannot be used. The line has the reason.",
    "broker_topology_differs": "The exchange or a queue already exists, but with different arguments.",
    "publishing_interrupted": "The publishing connection was closed. Unconfirmed events are sent again.",
    "receiving_interrupted": "The consuming connection was closed. Unacknowledged messages are delivered again.",
    "dead_letter": "A message that is not an access event was moved to the dead letters.",
    "dead_letter_delayed": "A message could not be moved to the dead letters yet.",
    "dead_letter_not_kept": "A message could not be moved to the dead letters and stays in the spool.",
    # analytics
    "counting_paused": "The analytics store does not accept writes.",
    "spaces_unknown": "Counting waits for the links database, because there are several spaces.",
    "counted_again": "Redis may have lost the counts of some events. They are sent to Redis again.",
    "counts_missing": "The number of recorded events that are not counted has changed.",
    "breakdown_deleted": "Redis is nearly full, so the breakdown of a day was deleted. The totals are not affected.",
    "breakdowns_paused": "Redis is nearly full, so clicks are counted only in total, not by source or country.",
    "breakdowns_resumed": "Redis has enough memory again, so clicks are also counted by source and country.",
    "counts_unreachable": "A call to Redis failed. The line has the reason.",
    "counts_moved": "Another Redis process is used now, after a failover or restart.",
    "counts_on_one_disk": "Redis has no replica: its disk holds the only copy of the counts.",
    "counts_may_be_evicted": "Redis may evict counts. Set its maxmemory-policy to noeviction.",
    "counts_policy_unknown": "The eviction policy of Redis could not be read.",
    "blocked_domains_read": "The file BLOCKED_DOMAINS was read. The line has the number of domains.",
    "blocked_domains_unreadable": "The file BLOCKED_DOMAINS cannot be read, so the previous domains remain blocked.",
    "location_database_opened": "A new location database is in use. The line has its type.",
    "location_database_unreadable": "The location database cannot be read, so the previous data remains in use.",
    "tag_sums_updated": "The sums of tags were updated. The line has the number of tags and the duration.",
    "tag_sums_postponed": "The clicks for a tag could not be added up in advance. Its page may be slow for an hour.",
    "clicks_not_saved": "The clicks of links could not be copied to the links database. They are copied later.",
    "last_uses_not_saved": "The last uses of API keys and sessions could not be saved. The next run tries again.",
    "tidy_postponed": "Analytics data could not be moved or deleted. The next run tries again.",
    # telemetry
    "spans_lost": "The collector did not accept spans in time.",
}


def set_up_logs(level: str, *, readable: bool) -> None:
    """Log to standard error: as text for people if `readable`, otherwise as JSON."""
    handler = logging.StreamHandler()
    handler.setFormatter(_TextFormatter() if readable else _JsonFormatter())
    handler.addFilter(RateLimitFilter())
    root = logging.getLogger()
    root.handlers[:] = [handler]
    root.setLevel(logging.WARNING)
    LOG.setLevel(level.upper())


_context: contextvars.ContextVar[Callable[[], Mapping[str, str]] | None] = contextvars.ContextVar(
    "log_context", default=None
)


def set_log_context(fields: Callable[[], Mapping[str, str]]) -> None:
    """Add fields to all following log lines of the current request. They are computed only if a line is logged."""
    _context.set(fields)


def _context_fields() -> dict[str, str]:
    get_fields = _context.get()
    fields = dict(get_fields()) if get_fields is not None else {}
    span = trace.get_current_span()
    if span.is_recording():
        context = span.get_span_context()
        fields |= {"trace_id": f"{context.trace_id:032x}", "span_id": f"{context.span_id:016x}"}
    return fields


class RateLimitFilter(logging.Filter):
    """Logs each event at most 20 times within 10 seconds, so that an outage does not flood the log.

    The next line of the event contains the number of dropped lines, and a metric counts them. The access log is not
    limited, because it is sampled.
    """

    _WINDOW_SECONDS = 10.0
    _MAX_LINES = 20

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        super().__init__()
        self._clock = clock
        self._windows: dict[str, tuple[float, int]] = {}  # by event: start of its 10 seconds, number of lines

    def filter(self, record: logging.LogRecord) -> bool:
        event = record.msg
        if event not in EVENTS or event == "request":
            return True
        start, lines = self._windows.get(event, (float("-inf"), 0))
        if self._clock() - start > self._WINDOW_SECONDS:
            self._windows[event] = self._clock(), 1
            if lines > self._MAX_LINES:
                record.suppressed = lines - self._MAX_LINES
            return True
        self._windows[event] = start, lines + 1
        if lines >= self._MAX_LINES:
            LOG_LINES_SUPPRESSED.labels(event).inc()
            return False
        return True


_STANDARD_ATTRIBUTES = frozenset(vars(logging.makeLogRecord({}))) | {"message", "asctime", "taskName"}
_MAX_VALUE_LENGTH = 500


def _fields(record: logging.LogRecord) -> dict[str, Any]:
    fields: dict[str, Any] = {name: _truncate(value) for name, value in _context_fields().items()}
    fields |= {name: _truncate(value) for name, value in vars(record).items() if name not in _STANDARD_ATTRIBUTES}
    if record.exc_info and record.exc_info[0]:
        fields["exception"] = "".join(traceback.format_exception(*record.exc_info))[-4 * _MAX_VALUE_LENGTH :]
    return fields


def _truncate(value: object) -> object:
    if isinstance(value, bool | int | float | None):
        return value
    if isinstance(value, list | tuple):
        return [_truncate(item) for item in value[:20]]
    text = str(value)
    return text if len(text) <= _MAX_VALUE_LENGTH else text[:_MAX_VALUE_LENGTH] + "…"


class _JsonFormatter(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        at = datetime.fromtimestamp(record.created, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        head = {
            "at": at,
            "level": record.levelname.lower(),
            "event": _truncate(record.getMessage()),
            "logger": record.name,
        }
        return json.dumps(head | _fields(record), ensure_ascii=True, separators=(",", ":"))


class _TextFormatter(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        at = datetime.fromtimestamp(record.created, UTC).strftime("%H:%M:%S")
        fields = _fields(record)
        exception = fields.pop("exception", "")
        words = " ".join(f"{name}={json.dumps(value, ensure_ascii=True)}" for name, value in fields.items())
        event = json.dumps(record.getMessage(), ensure_ascii=True)[1:-1]
        line = f"{at} {record.levelname.lower():7} {event} {words}".rstrip()
        return f"{line}\n{exception}" if exception else line
