"""A click is counted once even if nginx sends the request to two shorteners because the first did not respond."""

import asyncio
import re
import shutil
import socket
from collections.abc import Iterator, Sequence
from pathlib import Path

import httpx
import pytest

from tests.end_to_end.systems import WITH_KEY, System, all_in_one
from tests.local_servers.cut_proxy import CutProxy
from tests.local_servers.ports import free_port
from tests.local_servers.server import Server, ServerMissing
from tests.local_servers.waiting import wait_until

# The retry options are those of k8s/base/ingress.
_CONFIGURATION = """
daemon off;
worker_processes 1;
pid nginx.pid;
error_log stderr warn;
events {{ worker_connections 64; }}
http {{
  access_log off;
  client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path f; uwsgi_temp_path u; scgi_temp_path s;
  upstream shorteners {{ {upstreams} }}
  server {{
    listen 127.0.0.1:{port};
    location / {{
      proxy_pass http://shorteners;
      proxy_next_upstream error timeout;
      proxy_next_upstream_tries 2;
      proxy_next_upstream_timeout 2s;
      proxy_set_header X-Edge-Request-Id $request_id;
      proxy_set_header X-Forwarded-For $remote_addr;
    }}
  }}
}}
"""


class Nginx(Server):
    """An nginx that sends a request to another upstream if the first does not respond."""

    def __init__(self, upstreams: Sequence[int]) -> None:
        super().__init__("nginx")
        self.port = free_port()
        servers = " ".join(f"server 127.0.0.1:{port} max_fails=0;" for port in upstreams)
        self._configuration = self.folder / "nginx.conf"
        self._configuration.write_text(_CONFIGURATION.format(upstreams=servers, port=self.port))

    def _command(self) -> Sequence[str]:
        binary = shutil.which("nginx") or "/usr/sbin/nginx"
        if not Path(binary).exists():
            raise ServerMissing("nginx-light")
        return [binary, "-p", str(self.folder), "-c", str(self._configuration), "-e", "stderr"]

    def _answers(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex((self.host, self.port)) == 0


@pytest.fixture(scope="module")
def system() -> Iterator[System]:
    made = all_in_one({"TRUSTED_PROXIES": "127.0.0.0/8"})
    try:
        made.start()
        yield made
    finally:
        made.close()


def request_ids(proxy: CutProxy) -> list[bytes]:
    return re.findall(rb"X-Edge-Request-Id: ([0-9a-f]{32})\r\n", proxy.requests)


async def test_a_click_that_is_retried_on_another_shortener_is_counted_once(system: System) -> None:
    """The first shortener has already written an event when its response is lost."""
    address = httpx.URL(system.shortener)
    clicks = 20
    async with (
        CutProxy("127.0.0.1", address.port or 0) as failing,
        CutProxy("127.0.0.1", address.port or 0) as healthy,
        httpx.AsyncClient(headers=WITH_KEY) as client,
    ):
        await client.post(f"{system.shortener}/api/v1/urls", json={"url": "https://example.com/", "code": "cat"})
        with await asyncio.to_thread(started, Nginx([failing.port, healthy.port])) as nginx:
            for _ in range(clicks):
                failing.cut_after_reply_bytes(0)
                # nginx must replace these ids. Otherwise the second click would look like a retry of the first.
                headers = {"X-Edge-Request-Id": "from-the-client", "X-Request-Id": "from-the-client"}
                answer = await client.get(f"http://127.0.0.1:{nginx.port}/cat", headers=headers)
                assert answer.status_code == 307

        retried = failing.connections_cut
        assert retried >= clicks // 3, "nginx alternates between the upstreams"
        assert set(request_ids(failing)) < set(request_ids(healthy)), "both attempts have the same id"
        assert (len(request_ids(failing)), len(set(request_ids(healthy)))) == (retried, clicks)
        await asyncio.to_thread(wait_until, lambda: metric(system, "events_retried") == retried, "retries", 10)
        # The last click may not have been retried, and may be in a later batch.
        await asyncio.to_thread(wait_until, lambda: metric(system, "events_counted") >= clicks, "clicks", 10)
        assert (metric(system, "events_counted"), metric(system, "events_retried")) == (clicks, retried)
        counts = (await client.get(f"{system.analytics}/api/v1/analytics/cat")).json()
        assert counts["access_count"] == clicks


async def test_a_rejected_prefetch_is_not_retried(system: System) -> None:
    address = httpx.URL(system.shortener)
    async with (
        CutProxy("127.0.0.1", address.port or 0) as one,
        CutProxy("127.0.0.1", address.port or 0) as other,
        httpx.AsyncClient(headers=WITH_KEY) as client,
    ):
        with await asyncio.to_thread(started, Nginx([one.port, other.port])) as nginx:
            url = f"http://127.0.0.1:{nginx.port}/cat"
            for _ in range(10):
                assert (await client.get(url, headers={"Sec-Purpose": "prefetch"})).status_code == 503
        assert len(request_ids(one)) + len(request_ids(other)) == 10


def started(nginx: Nginx) -> Nginx:
    nginx.start()
    return nginx


def metric(system: System, name: str) -> float:
    text = httpx.get(f"{system.analytics_process.ops_urls[-1]}/metrics").text
    return float(re.findall(rf"^{name}_total ([0-9.]+)$", text, re.MULTILINE)[0])
