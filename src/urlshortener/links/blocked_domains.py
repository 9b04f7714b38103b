"""Rejects links to domains that the operator or an admin has blocked."""

import asyncio
import contextlib
import os
import re
from collections.abc import Iterable
from dataclasses import replace
from datetime import datetime
from pathlib import Path

from urlshortener.errors import InvalidUrl, StoreUnavailable
from urlshortener.links.link import Link
from urlshortener.links.target_url import domain_of, normalise_domain
from urlshortener.messages import Message
from urlshortener.telemetry import LOG

RELOAD_SECONDS = 10

_ADDRESS = re.compile(r"[0-9.]+|[0-9a-f]*:[0-9a-f:]*")


class BlockedDomains:
    """The domains in a file, and those that admins have blocked. Their subdomains are blocked too.

    The file has one domain per line. Common blocklists can be used: `#` begins a comment, and there may be an IP
    address before the domain, as in /etc/hosts. Other lines are ignored.
    """

    def __init__(self, path: Path | None = None, *, in_database: frozenset[str] | None = frozenset()) -> None:
        """Read the file, like `reload`. The path is optional."""
        self._path = path
        self._state: tuple[int, int, int] | str | None = None  # the version of the file, or why it cannot be read
        self.in_file: frozenset[str] = frozenset()
        self.in_database = in_database  # BlockedDomainStore updates it; None until it is first read
        self.reload()

    def check(self, url: str) -> str:
        """Return the URL, which must be normalised. Raises InvalidUrl if its domain is blocked.

        Raises StoreUnavailable until the domains in the database are known.
        """
        if self._blocks(url):
            raise InvalidUrl(
                Message("Links to %(domain)s are not allowed, because the domain is blocked.", domain=domain_of(url))
            )
        return url

    def check_change(self, before: Link, after: Link, now: datetime) -> Link:
        """Return `after`, unless the change makes a link lead to a blocked domain again.

        A link that is being restored is then returned as disabled, so that its target can be corrected. Otherwise,
        InvalidUrl is raised. Raises StoreUnavailable like `check`.
        """
        for field, url in _urls_in_use(after, now).items() - _urls_in_use(before, now).items():
            if self._blocks(url):
                if before.is_deleted:
                    return replace(after, enabled=False)
                detail = Message(
                    "/%(code)s would lead to the blocked domain %(domain)s. This request changed nothing.",
                    code=after.code,
                    domain=domain_of(url),
                )
                raise InvalidUrl(detail, field)
        return after

    def _blocks(self, url: str) -> bool:
        if self.in_database is None:
            raise StoreUnavailable(Message("The service is starting. Try again in a moment."))
        return bool((self.in_file or self.in_database) and self.find(domain_of(url)))

    def find(self, domain: str) -> str:
        """Return the blocked domain that equals or contains this normalised one, or an empty string."""
        while domain and domain not in self.in_file and domain not in (self.in_database or ()):
            domain = domain.partition(".")[2]
        return domain

    async def reload_regularly(self) -> None:
        """Read the file again when it changes, until cancelled."""
        while True:
            await asyncio.sleep(RELOAD_SECONDS)
            await asyncio.to_thread(self.reload)

    def reload(self) -> None:
        """Read the file if it has changed. If it cannot be read, the previous domains remain blocked. Never raises."""
        if self._path is None:
            return
        try:
            with self._path.open(encoding="utf-8", errors="replace") as file:
                status = os.fstat(file.fileno())
                version = status.st_mtime_ns, status.st_size, status.st_ino
                if version != self._state:
                    self.in_file = _read_domains(file)
                    self._state = version
                    LOG.info("blocked_domains_read", extra={"domains": len(self.in_file)})
        except OSError as error:
            if error.strerror != self._state:
                LOG.warning("blocked_domains_unreadable", extra={"path": str(self._path), "reason": error.strerror})
                self._state = error.strerror


def _urls_in_use(link: Link, now: datetime) -> dict[str, str]:
    """Return the URLs to which a link redirects now or later, by the name of their field in requests."""
    if link.is_deleted or not link.enabled:
        return {}
    urls = {"url": link.target} if link.expires_at is None or now < link.expires_at else {}
    return urls | ({"expired_url": link.expired_url} if link.expires_at and link.expired_url else {})


def _read_domains(lines: Iterable[str]) -> frozenset[str]:
    domains = set()
    for line in lines:
        words = line.partition("#")[0].split()
        has_address = len(words) > 1 and _ADDRESS.fullmatch(words[0])
        for name in words[1:] if has_address else words * (len(words) == 1):
            with contextlib.suppress(InvalidUrl):
                domains.add(normalise_domain(name))
    return frozenset(domains)
