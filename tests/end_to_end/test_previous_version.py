"""This version uses the data of an earlier one, and both run side by side during a rollout.

The earlier version comes from the Git history, and uses the libraries in .venv. To test another one, set
PREVIOUS_COMMIT.
"""

import os
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path

import httpx
import pytest

from tests.end_to_end.client import create_link, follow_links, wait_for_counts
from tests.end_to_end.systems import THIS_VERSION, WITH_KEY, Process, System, all_in_one, migrate, settings_of
from tests.local_servers.ports import free_port
from tests.local_servers.postgresql import Postgresql
from tests.local_servers.rabbitmq import Rabbitmq
from tests.local_servers.redis import Redis
from tests.local_servers.waiting import wait_until

_ROOT = Path(__file__).parents[2]
_COMMIT = os.environ.get("PREVIOUS_COMMIT", "a8e81ae")


@pytest.fixture(scope="module")
def previous_version(tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    """The environment variables that select the code of the previous version."""
    archive = subprocess.run(["git", "archive", _COMMIT, "src"], cwd=_ROOT, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip(f"the Git history does not contain {_COMMIT}")
    folder = tmp_path_factory.mktemp("previous-version")
    subprocess.run(["tar", "-xC", folder], input=archive.stdout, check=True)
    # Early versions import their checksum from isal, which is no longer a dependency.
    (folder / "src/isal").mkdir()
    (folder / "src/isal/isal_zlib.py").write_text("from zlib import crc32\n")
    return {"PYTHONPATH": str(folder / "src")}


@pytest.fixture
def cluster(
    postgresql: Postgresql, database: str, rabbitmq: Rabbitmq, vhost: str, redis_server: Redis
) -> dict[str, str]:
    return settings_of(postgresql, database, rabbitmq, vhost, redis_server, redis_server.fresh_database())


@pytest.fixture
def cleanup() -> Iterator[ExitStack]:
    with ExitStack() as stack:
        yield stack


def _started(cleanup: ExitStack, settings: dict[str, str]) -> System:
    shortener, analytics = Process("shortener", settings), Process("analytics", settings)
    system = cleanup.enter_context(closing(System(shortener, analytics, [shortener, analytics])))
    system.start()
    return system


def _create_once(system: System) -> str:
    """Create a link with an idempotency key, or repeat that request. Return the link's code."""
    response = httpx.post(
        f"{system.shortener}/api/v1/urls",
        headers={**WITH_KEY, "Idempotency-Key": "order-1"},
        json={"url": "https://example.com/", "expires_at": "2999-01-01T00:00:00Z"},
        timeout=10,
    )
    assert response.is_success, response.text
    return str(response.json()["code"])


async def _assert_count(system: System, code: str, count: int) -> None:
    assert await wait_for_counts(system, {code: count}, 30) == {code: count}


def _clicks_in_graph(system: System, code: str) -> int:
    response = httpx.get(f"{system.analytics}/api/v1/analytics/{code}/series", headers=WITH_KEY, timeout=10)
    assert response.status_code == 200, response.text
    return sum(bucket["count"] for bucket in response.json()["items"])


async def test_sqlite_data_survives_an_upgrade_and_a_rollback(previous_version: dict[str, str]) -> None:
    with closing(all_in_one()) as system:
        [process] = system.processes
        codes = set()
        for starts, version in enumerate([previous_version, THIS_VERSION, previous_version, THIS_VERSION], 1):
            process.change_settings(**version)
            process.start()
            codes.add(_create_once(system))
            [code] = codes
            follow_links(system, [code] * 100)
            await _assert_count(system, code, 100 * starts)
            if version is THIS_VERSION:
                assert _clicks_in_graph(system, code) == 100 * starts
            process.stop()


async def test_an_upgrade_keeps_the_clicks_in_spool_queue_and_redis(
    previous_version: dict[str, str], cluster: dict[str, str], cleanup: ExitStack, tmp_path: Path
) -> None:
    settings = {**cluster, "SPOOL_DIR": str(tmp_path / "spool")}
    migrate(settings | previous_version)
    old = _started(cleanup, settings | previous_version)
    code = _create_once(old)
    follow_links(old, [code] * 100)  # counted in Redis
    await _assert_count(old, code, 100)
    old.analytics_process.stop()
    follow_links(old, [code] * 100)  # waiting in the queue
    old.shortener_process.stop()
    old.shortener_process.change_settings(EVENTS_URL=f"amqp://nobody@127.0.0.1:{free_port()}/")
    old.shortener_process.start()
    follow_links(old, [code] * 100)  # waiting in the spool
    old.shortener_process.kill()

    migrate(settings)
    new = _started(cleanup, settings)

    await _assert_count(new, code, 300)
    assert _clicks_in_graph(new, code) == 300
    assert _create_once(new) == code


async def test_both_versions_run_side_by_side(
    previous_version: dict[str, str], cluster: dict[str, str], cleanup: ExitStack
) -> None:
    migrate(cluster | previous_version)
    old = _started(cleanup, cluster | previous_version)
    migrate(cluster)
    migrate(cluster | previous_version)  # an old pod may restart during the rollout
    new = _started(cleanup, cluster)
    assert _create_once(new) == _create_once(old)

    codes = [create_link(old), create_link(new)]
    for system in (old, new):
        follow_links(system, codes * 500)
    for system in (old, new):
        for code in codes:
            await _assert_count(system, code, 1000)

    _assert_a_change_is_noticed(codes[0], changed_by=new, noticed_by=old)
    _assert_a_change_is_noticed(codes[1], changed_by=old, noticed_by=new)

    new.analytics_process.stop()  # so that the previous version must count the events of this one
    follow_links(new, [codes[0]] * 100)
    await _assert_count(old, codes[0], 1100)


def _assert_a_change_is_noticed(code: str, *, changed_by: System, noticed_by: System) -> None:
    url = "https://example.org/changed"
    httpx.put(f"{changed_by.shortener}/api/v1/urls/{code}", headers=WITH_KEY, json={"url": url}).raise_for_status()
    wait_until(
        lambda: httpx.head(f"{noticed_by.shortener}/{code}").headers["location"] == url,
        "the link has its new target",
        10,
    )
