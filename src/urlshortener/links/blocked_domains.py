"""Rejects links to domains that the operator or an admin has blocked."""

import asyncio
import contextlib
import os
import re
from collections.abc import Iterable, Sequence
from dataclasses import replace
from datetime import datetime
from itertools import takewhile
from pathlib import Path

from urlshortener.errors import DomainBlocked, InvalidUrl, StoreUnavailable
from urlshortener.links.link import Link, added_redirects
from urlshortener.links.target_url import domain_of, normalise_domain
from urlshortener.messages import Message
from urlshortener.telemetry import LOG

RELOAD_SECONDS = 10

_ADDRESS = re.compile(r"[0-9.]+|[0-9a-f]*:[0-9a-f:]*")


class BlockedDomains:
    """The domains in a file, and those that admins have blocked. Their subdomains are blocked too.

    The file has one domain per line, or the format of /etc/hosts. A word that begins with `#` starts a comment. Other
    lines, such as Adblock rules, are ignored.
    """

    def __init__(self, path: Path | None = None, *, in_database: frozenset[str] | None = frozenset()) -> None:
        """Read the file, like `reload`. The path is optional."""
        self._path = path
        self._file_version: tuple[int, int, int] | None = None
        self._logged_error: str | None = None
        self.in_file: frozenset[str] = frozenset()
        self.in_database = in_database  # BlockedDomainStore updates it; None until it is first read
        self.reload()

    def check(self, url: str) -> str:
        """Return the URL, which must be normalised. Raises DomainBlocked if its domain is blocked.

        Raises StoreUnavailable until the domains in the database are known.
        """
        if self._is_blocked(url):
            raise DomainBlocked(
                Message("Links to %(domain)s are not allowed, because the domain is blocked.", domain=domain_of(url))
            )
        return url

    def enforce(self, before: Link, after: Link, now: datetime) -> Link:
        """Return `after`, unless it would redirect to a blocked domain at a time when `before` would not.

        A link that is being restored is then returned as disabled, so that its target can be corrected. Otherwise,
        DomainBlocked is raised. Raises StoreUnavailable like `check`.
        """
        added = self.added_urls(before, after, now)
        if not added:
            return after
        if before.is_deleted:
            return replace(after, enabled=False)
        field, url = next(iter(added.items()))
        detail = Message(
            "/%(code)s would lead to the blocked domain %(domain)s. This request changed nothing.",
            code=after.code,
            domain=domain_of(url),
        )
        raise DomainBlocked(detail, "url" if field == "target" else field)

    def added_urls(self, before: Link, after: Link, now: datetime) -> dict[str, str]:
        """Return the URLs of `added_redirects` whose domain is blocked. Raises StoreUnavailable like `check`."""
        return {field: url for field, url in added_redirects(before, after, now).items() if self._is_blocked(url)}

    def blocked_urls(self, link: Link) -> dict[str, str]:
        """Return the URLs of a link whose domain is blocked, by field. Raises StoreUnavailable like `check`."""
        urls = {"target": link.target, "expired_url": link.expired_url}
        return {field: url for field, url in urls.items() if url and self._is_blocked(url)}

    def _is_blocked(self, url: str) -> bool:
        if self.in_database is None:
            raise StoreUnavailable(Message("The service is starting. Try again in a moment."))
        return self.matches(url)

    def matches(self, url: str) -> bool:
        """Return whether a normalised URL is known to be on a blocked domain. Unlike `check`, it never raises."""
        return bool((self.in_file or self.in_database) and self.find(domain_of(url)))

    def find(self, domain: str) -> str:
        """Return this normalised domain if it is blocked, or else its nearest blocked parent, or an empty string."""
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
            with self._path.open(encoding="utf-8-sig", errors="replace") as file:
                status = os.fstat(file.fileno())
                version = status.st_mtime_ns, status.st_size, status.st_ino
                if version != self._file_version:
                    self.in_file, ignored = _read_domains(file)
                    self._file_version, self._logged_error = version, None
                    LOG.info("blocked_domains_read", extra={"domains": len(self.in_file), "ignored_lines": ignored})
        except OSError as error:
            if error.strerror != self._logged_error:
                LOG.warning("blocked_domains_unreadable", extra={"path": str(self._path), "reason": error.strerror})
                self._file_version, self._logged_error = None, error.strerror


def _read_domains(lines: Iterable[str]) -> tuple[frozenset[str], int]:
    """Return the domains, and the number of lines that have none and are not comments."""
    domains, ignored = set[str](), 0
    for line in lines:
        if words := list(takewhile(lambda word: not word.startswith("#"), line.split())):
            found = _domains_in(words)
            domains.update(found)
            ignored += not found
    return frozenset(domains), ignored


def _domains_in(words: Sequence[str]) -> list[str]:
    """Return the domains in a line, which consists of one domain, or of an IP address and several domains."""
    if len(words) > 1:
        words = words[1:] if _ADDRESS.fullmatch(words[0]) else []
    domains = []
    for word in words:
        with contextlib.suppress(InvalidUrl):
            domains.append(normalise_domain(word))
    return domains
