"""The system that the tests of a file run on, and a browser.

The tests run twice: with both services in one process, and with separate services. Tests of scripts and layouts run
only once (`ONLY_ALL_IN_ONE`), because they do not depend on the back ends.
"""

import os
from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser, sync_playwright

from tests.conftest import installed_program
from tests.end_to_end.systems import System, all_in_one, two_services

ONLY_ALL_IN_ONE = pytest.mark.parametrize("system", ["all in one"], indirect=True)


@pytest.fixture(scope="module", params=["all in one", "two services"])
def system(request: pytest.FixtureRequest) -> Iterator[System]:
    """A running system. All tests of a file share it, so they must not stop it."""
    if request.param == "all in one":
        system = all_in_one()
    else:
        postgresql = request.getfixturevalue("postgresql")
        rabbitmq = request.getfixturevalue("rabbitmq")
        redis = request.getfixturevalue("redis_server")
        system = two_services(
            postgresql, postgresql.fresh_database(), rabbitmq, rabbitmq.fresh_vhost(), redis, redis.fresh_database()
        )
    try:
        system.start()
        yield system
    finally:
        system.close()


@pytest.fixture(scope="module")
def chromium() -> Iterator[Browser]:
    """A browser. Every host name below `.example` leads to this machine."""
    program = installed_program("chromium-headless-shell", "chromium-headless-shell")
    options = ["--host-resolver-rules=MAP *.example 127.0.0.1"]
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=program, chromium_sandbox=os.geteuid() != 0, args=options)
        yield browser
        browser.close()
