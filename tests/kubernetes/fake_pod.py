"""A pod that only records the requests that it receives."""

import threading
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


@dataclass
class ReceivedRequest:
    pod: str
    headers: dict[str, str]


@dataclass
class FakePod:
    """An HTTP server that records its requests and responds with `status`. If it is None, the connection is closed."""

    name: str
    received: list[ReceivedRequest]
    status: int | None = 200
    location: str = ""
    server: ThreadingHTTPServer = field(init=False)

    def __post_init__(self) -> None:
        pod = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def handle_any(self) -> None:
                self.rfile.read(int(self.headers.get("Content-Length", "0")))
                pod.received.append(ReceivedRequest(pod.name, {k.lower(): v for k, v in self.headers.items()}))
                if pod.status is None:
                    self.close_connection = True
                    return
                body = pod.name.encode()
                self.send_response(pod.status)
                if pod.location:
                    self.send_header("Location", pod.location)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            do_GET = do_POST = do_PATCH = do_DELETE = handle_any  # noqa: N815 (http.server looks for these names)

            def log_message(self, *_: object) -> None:
                pass

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=self.server.serve_forever, args=(0.005,), daemon=True).start()

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.server.server_port}"

    def close(self) -> None:
        self.server.shutdown()
        self.server.server_close()
