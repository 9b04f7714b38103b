"""Tests must not depend on today's date.

The tests below handle times and need no server. They run again with a clock that is 400 days ahead.
"""

import subprocess
import sys
from pathlib import Path

import pytest

_ROOT = Path(__file__).parents[2]
_TESTS = (
    "tests/events/test_event.py",
    "tests/events/test_event_source.py",
    "tests/events/test_in_process.py",
    "tests/events/test_spool.py",
    "tests/events/test_spool_epoch_end.py",
    "tests/events/test_spool_failures.py",
    "tests/events/test_spool_format.py",
    "tests/events/test_spool_model.py",
    "tests/events/test_spool_retention.py",
    "tests/events/test_strict_spool.py",
    "tests/analytics/test_sqlite_repository.py",
)


@pytest.mark.timeout(400)
@pytest.mark.slow
def test_tests_pass_with_a_clock_400_days_ahead() -> None:
    pytest = [sys.executable, "-m", "pytest", "-q", "-p", "tests.future_clock", "-p", "no:cacheprovider"]
    arguments = [*pytest, "-k", "not amqp and not real_broker", *_TESTS]
    done = subprocess.run(arguments, cwd=_ROOT, check=False, capture_output=True, text=True, timeout=380)
    assert done.returncode == 0, done.stdout[-5000:] + done.stderr[-1000:]
