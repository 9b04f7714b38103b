"""Fixtures that serve a test application with LimitedProtocol and connect a raw client to it."""

from collections.abc import AsyncIterator

import pytest

from tests.web.raw_http import App, Client, connected, open_listener
from urlshortener.server.listener import Listener, accepting


@pytest.fixture
def app() -> App:
    return App()


@pytest.fixture
async def listener(app: App) -> AsyncIterator[Listener]:
    listener = open_listener(app)
    async with accepting([listener]):
        yield listener


@pytest.fixture
async def client(listener: Listener) -> AsyncIterator[Client]:
    async with connected(listener) as client:
        yield client
