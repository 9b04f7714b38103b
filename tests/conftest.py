"""Fixtures that start real servers.

Shared servers start on first use and run until the end of the test run. Each test uses its own database or virtual host
on them, and must not stop them. A server named `own_...` is for a single test, which may stop it. All servers end
with the test run, even if it is killed.
"""

import contextlib
import functools
import gc
import os
import shutil
from collections.abc import Iterator
from unittest import mock

import httpx
import pytest

from tests.local_servers.postgresql import Postgresql, PostgresqlPair
from tests.local_servers.rabbitmq import Rabbitmq
from tests.local_servers.redis import Redis, RedisSentinel
from tests.local_servers.server import ServerMissing

# Let pytest show the values of failed assertions in shared modules too.
pytest.register_assert_rewrite("tests.analytics", "tests.end_to_end", "tests.events", "tests.links", "tests.web")


def pytest_configure() -> None:
    """Collect garbage as rarely as the services do."""
    gc.set_threshold(20_000)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Run the slowest files first, so that both xdist workers finish at about the same time."""
    items.sort(key=lambda item: ("drill" not in item.path.parts, "end_to_end" not in item.path.parts))


def pytest_collection_finish() -> None:
    """Exempt modules and tests from garbage collection, whose pauses count towards the time limits of the services."""
    gc.freeze()


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Collect garbage before each slow test. Several of them leave enough for a pause that exceeds a time limit."""
    if item.get_closest_marker("slow"):
        gc.collect()


@pytest.fixture(scope="module", autouse=True)
def _freeze_remaining_objects() -> Iterator[None]:
    """After each file, exempt the remaining objects from garbage collection. Libraries cache many of them."""
    yield
    gc.collect()
    gc.freeze()


@pytest.fixture(scope="session", autouse=True)
def _shared_tls_context() -> Iterator[None]:
    """Load the root certificates once. httpx would load them for every client, which takes longer than a request."""
    with mock.patch("httpx._transports.default.create_ssl_context", functools.cache(httpx.create_ssl_context)):
        yield


@contextlib.contextmanager
def installed() -> Iterator[None]:
    """Skip the test if a server is not installed. In CI, fail it."""
    try:
        yield
    except ServerMissing as missing:
        if os.environ.get("CI") == "true":
            pytest.fail(f"a server is not installed: {missing}", pytrace=False)
        pytest.skip(f"a server is not installed: {missing}")


def installed_program(name: str, package: str) -> str:
    """Return the path of a program from a Debian package. If it is missing, skip the test, or fail it in CI."""
    with installed():
        if found := shutil.which(name, path=f"{os.environ['PATH']}:/usr/sbin"):
            return found
        raise ServerMissing(package)


@pytest.fixture(scope="session")
def postgresql() -> Iterator[Postgresql]:
    """The shared PostgreSQL. Tests use a `database` on it."""
    with installed(), Postgresql(durable=False) as server:
        server.start()
        yield server


@pytest.fixture
def database(postgresql: Postgresql) -> Iterator[str]:
    """The name of a new database on `postgresql`."""
    name = postgresql.fresh_database()
    yield name
    postgresql.drop_database(name)


@pytest.fixture
def own_postgresql() -> Iterator[Postgresql]:
    with installed(), Postgresql("own-postgresql") as server:
        server.start()
        yield server


@pytest.fixture
def postgresql_pair() -> Iterator[PostgresqlPair]:
    """A primary and its streaming replica, for one test."""
    with installed(), PostgresqlPair() as pair:
        pair.start()
        yield pair


@pytest.fixture
def synchronous_postgresql_pair() -> Iterator[PostgresqlPair]:
    """A primary and its synchronous replica, for one test."""
    with installed(), PostgresqlPair(synchronous=True) as pair:
        pair.start()
        yield pair


@pytest.fixture(scope="session")
def redis_server() -> Iterator[Redis]:
    """The shared Redis. Tests use a `redis_database` on it. Redis functions are shared by all databases."""
    with installed(), Redis() as server:
        server.start()
        yield server


@pytest.fixture
def redis_database(redis_server: Redis) -> int:
    """The number of an empty database on `redis_server`."""
    return redis_server.fresh_database()


@pytest.fixture
def own_redis() -> Iterator[Redis]:
    with installed(), Redis("own-redis") as server:
        server.start()
        yield server


@pytest.fixture(scope="session")
def redis_sentinel() -> Iterator[RedisSentinel]:
    """The shared master with two replicas and three Sentinels. Tests must not stop any of them."""
    with installed(), RedisSentinel() as group:
        group.start()
        yield group


@pytest.fixture
def own_redis_sentinel() -> Iterator[RedisSentinel]:
    with installed(), RedisSentinel() as group:
        group.start()
        yield group


@pytest.fixture(scope="session")
def rabbitmq() -> Iterator[Rabbitmq]:
    """The shared RabbitMQ. Tests use a `vhost` on it."""
    with installed(), Rabbitmq() as server:
        server.start()
        yield server


@pytest.fixture
def vhost(rabbitmq: Rabbitmq) -> str:
    """The name of a new virtual host on `rabbitmq`."""
    return rabbitmq.fresh_vhost()


@pytest.fixture(scope="session")
def breakable_rabbitmq() -> Iterator[Rabbitmq]:
    """The server behind `own_rabbitmq`. Tests share it, because its start takes more than ten seconds."""
    with installed(), Rabbitmq("breakable-rabbitmq") as server:
        server.start()
        yield server


@pytest.fixture
def own_rabbitmq(breakable_rabbitmq: Rabbitmq) -> Iterator[Rabbitmq]:
    """A RabbitMQ that the test may stop. It is started again for the next test. Use a new virtual host."""
    yield breakable_rabbitmq
    breakable_rabbitmq.resume()
    if breakable_rabbitmq.is_running:
        breakable_rabbitmq.clear_memory_alarm()
    else:
        breakable_rabbitmq.start()
