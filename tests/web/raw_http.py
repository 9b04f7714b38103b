"""A test application, and a client that controls every byte that it sends."""

import asyncio
import contextlib
import functools
import json
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, field
from typing import Any

from starlette.types import Message, Receive, Scope, Send

from urlshortener.server.listener import Listener, listen
from urlshortener.web.limited_protocol import ConnectionReaper, LimitedProtocol

TIMEOUT_SECONDS = 10
HOST_HEADER = b"Host: s.example\r\n"


@dataclass
class App:
    """An application that responds with the method, the path and the length of the body, and records the requests."""

    requests: list[tuple[str, str]] = field(default_factory=list)  # method and path
    headers: list[list[tuple[bytes, bytes]]] = field(default_factory=list)  # of completely received requests
    bodies: list[bytes] = field(default_factory=list)
    page: bytes = b""
    disconnects: int = 0  # clients that left before their request was complete
    may_respond: asyncio.Event = field(default_factory=asyncio.Event)

    def __post_init__(self) -> None:
        self.may_respond.set()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        self.requests.append((scope["method"], scope["path"]))
        if scope["path"] == "/at-once":
            return await self._respond(scope, b"", send)
        if scope["path"] == "/page":
            await send({"type": "http.response.start", "status": 200, "headers": []})
            return await send({"type": "http.response.body", "body": self.page})
        await self.may_respond.wait()
        body = await self._body(receive)
        self.headers.append(list(scope["headers"]))
        return None if body is None else await self._respond(scope, body, send)

    async def _body(self, receive: Receive) -> bytes | None:
        body, more = b"", True
        while more:
            message: Message = await receive()
            if message["type"] == "http.disconnect":
                self.disconnects += 1
                return None
            body += message["body"]
            more = message["more_body"]
        self.bodies.append(body)
        return body

    async def _respond(self, scope: Scope, body: bytes, send: Send) -> None:
        text = f"{scope['method']} {scope['path']} {len(body)}\n".encode()
        await send({"type": "http.response.start", "status": 200, "headers": [(b"content-length", b"%d" % len(text))]})
        await send({"type": "http.response.body", "body": text})


class Client:
    """A raw connection."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader = reader
        self.writer = writer

    async def send(self, *parts: bytes) -> None:
        """Send the parts one by one, with a short pause so that the server usually reads them separately."""
        for part in parts:
            self.writer.write(part)
            with contextlib.suppress(ConnectionError):
                await self.writer.drain()
            await asyncio.sleep(0.002)

    async def response(self) -> tuple[int, dict[str, str], bytes]:
        """The next response: status, headers, body."""
        async with asyncio.timeout(TIMEOUT_SECONDS):
            head = (await self.reader.readuntil(b"\r\n\r\n")).decode("ascii")
            lines = head.split("\r\n")[:-2]
            headers = {name.lower(): value for name, _, value in (line.partition(": ") for line in lines[1:])}
            body = await self.reader.readexactly(int(headers.get("content-length", "0")))
        return int(lines[0].split(" ")[1]), headers, body

    async def problem(self) -> tuple[int, str]:
        """The status and code of the next response, which must be a problem and the last one."""
        status, headers, body = await self.response()
        assert headers["content-type"] == "application/problem+json"
        assert headers["connection"] == "close"
        text = json.loads(body)
        assert text["status"] == status
        assert set(text) == {"type", "title", "status", "detail", "code"}
        await self.wait_closed()
        return status, text["code"]

    async def wait_closed(self) -> None:
        """Wait until the server closes the connection without sending more."""
        async with asyncio.timeout(TIMEOUT_SECONDS):
            with contextlib.suppress(ConnectionError):  # a reset, if the server did not read everything
                assert await self.reader.read() == b""


def open_listener(app: Any, protocol: Callable[..., LimitedProtocol] = LimitedProtocol) -> Listener:
    """Return a listener on a free port. Connections of other listeners do not count towards its connection limit."""
    return Listener(listen("127.0.0.1", 0, "PORT"), app, functools.partial(protocol, reaper=ConnectionReaper()))


def connected(listener: Listener) -> contextlib.AbstractAsyncContextManager[Client]:
    return connected_at(listener.socket.getsockname())


@contextlib.asynccontextmanager
async def connected_at(address: tuple[str, int]) -> AsyncIterator[Client]:
    client = Client(*await asyncio.open_connection(*address))
    try:
        yield client
    finally:
        client.writer.close()


def connected_to(client: Client) -> contextlib.AbstractAsyncContextManager[Client]:
    """Open another connection to the same listener."""
    return connected_at(client.writer.get_extra_info("peername"))


async def until(condition: Any) -> None:
    async with asyncio.timeout(TIMEOUT_SECONDS):
        while not condition():
            await asyncio.sleep(0.005)
