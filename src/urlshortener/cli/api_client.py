"""Sends the requests of a command to the API of the running service, and shows the progress."""

import asyncio
import http.client
import json
import sys
import time
import urllib.error
import urllib.request
from dataclasses import dataclass
from typing import Any, Self

from urlshortener.bootstrap import local_secrets
from urlshortener.cli.ui import local_url
from urlshortener.errors import ConfigError, InvalidRequest, Unavailable
from urlshortener.settings import Settings

_RESPONSE_SECONDS = 30.0
_MAX_WAIT_SECONDS = 600.0  # how long a request is repeated while the service is unavailable
_MAX_DELAY_SECONDS = 60


class _NoRedirects(urllib.request.HTTPRedirectHandler):
    """Rejects redirects, because a redirected request would contain the API key, but not the body."""

    def redirect_request(self, *_: Any) -> None:
        return None


class ApiClient:
    """Sends requests with the API key of the settings.

    `url` is the URL of the service. By default, it is PUBLIC_URL, or else the address in HOST and SHORTENER_PORT.
    """

    def __init__(self, settings: Settings, url: str | None) -> None:
        self._url = (url or settings.public_url or local_url(settings, settings.shortener_port)).rstrip("/")
        if not self._url.startswith(("http://", "https://")):
            raise ConfigError(f"The URL of the service must start with https:// or http://, not {self._url}.")
        self._authorization = f"Bearer {_api_key(settings)}"
        self._opener = urllib.request.build_opener(_NoRedirects)
        self._has_answered = False

    async def post(self, path: str, content: bytes, media_type: str = "application/json") -> Any:
        """Send a request that can safely be repeated. Return the JSON value of the response.

        Once the service has responded to any request, outages are retried for up to 10 minutes. Raises ConfigError if
        the API key is wrong, and Unavailable or InvalidRequest for other failures.
        """
        headers = {"Content-Type": media_type, "Authorization": self._authorization}
        request = urllib.request.Request(f"{self._url}{path}", content, headers)  # noqa: S310
        end = time.monotonic() + _MAX_WAIT_SECONDS
        while True:
            try:
                return await asyncio.to_thread(self._send, request)
            except Unavailable as error:
                if not self._has_answered or time.monotonic() > end:
                    raise
                await asyncio.sleep(error.retry_after_seconds)

    def _send(self, request: urllib.request.Request) -> Any:
        try:
            with self._opener.open(request, timeout=_RESPONSE_SECONDS) as response:
                self._has_answered = True
                return json.load(response)
        except json.JSONDecodeError:
            raise InvalidRequest(f"{self._url} is not the URL of a URL shortener.") from None
        except urllib.error.HTTPError as error:
            self._has_answered = True
            raise self._error(error) from None
        except (OSError, http.client.HTTPException):
            raise Unavailable(f"No service answers at {self._url}.") from None

    def _error(self, error: urllib.error.HTTPError) -> Exception:
        try:
            detail = str(json.load(error)["detail"])
        except (ValueError, LookupError, TypeError, OSError):  # for example, the response of a proxy
            detail = f"{self._url} responded with the status {error.code}."
        if error.code in (429, 502, 503, 504):
            unavailable = Unavailable(detail)
            delay = error.headers.get("Retry-After", "")
            unavailable.retry_after_seconds = min(int(delay), _MAX_DELAY_SECONDS) if delay.isdecimal() else 1
            return unavailable
        return ConfigError(detail) if error.code == http.HTTPStatus.UNAUTHORIZED else InvalidRequest(detail)


def _api_key(settings: Settings) -> str:
    if settings.admin_token:
        return settings.admin_token
    path = local_secrets.admin_token_file(settings)
    try:
        return path.read_text().strip()
    except OSError:
        raise ConfigError(
            f"There is no API key in {path}. Set ADMIN_TOKEN or DATA_DIR to the same value as for the service."
        ) from None


@dataclass(slots=True)
class Progress:
    """Counts what the service has processed, and shows the numbers in a terminal.

    Use it as a context manager. If an error or Ctrl-C ends the command too early, it prints how to continue.
    """

    unit: str  # what is counted, in the plural
    total: int = 0
    done: int = 0
    failed: int = 0

    def add(self, count: int) -> None:
        self.done += count
        if count and sys.stderr.isatty():
            failed = f", {self.failed:,} failed" if self.failed else ""
            sys.stderr.write(f"\r{self.done:,} of {self.total:,} {self.unit}{failed} ")
            sys.stderr.flush()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, _: object, error: BaseException | None, __: object) -> None:
        if not self.done and not isinstance(error, asyncio.CancelledError):
            return
        if sys.stderr.isatty():
            sys.stderr.write("\n")
        if error:
            print(
                f"Stopped after {self.done:,} of {self.total:,} {self.unit}. Run the same command again to continue."
                " Repeating it is safe.",
                file=sys.stderr,
            )
