"""The page on which admins block domains, so that no new link can lead to them."""

import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from typing import NamedTuple
from urllib.parse import urlencode

from starlette.requests import Request
from starlette.responses import Response

from urlshortener.analytics.service import AnalyticsService
from urlshortener.blocklist.store import BlockedDomain, BlockedDomainStore
from urlshortener.errors import InvalidRequest, InvalidUrl, NotFound, Unavailable
from urlshortener.links.blocked_domains import RELOAD_SECONDS
from urlshortener.links.bulk_undo import UNDO_NAME_PREFIX
from urlshortener.links.history import LinkHistory
from urlshortener.links.link import Link
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.reversal import SEARCHED_CHANGES, URL_FIELDS
from urlshortener.links.selection import ACTIVE, DISABLED, EXPIRED, SCHEDULED, LinkFilter
from urlshortener.links.service import LinkService
from urlshortener.links.target_url import domain_of, is_in_domain, normalise_domain, normalise_url
from urlshortener.links.url_parameters import split_origin
from urlshortener.messages import Message
from urlshortener.principal import Principal
from urlshortener.web.dashboard import BLOCKED_DOMAINS
from urlshortener.web.dashboard.forms import read_fields
from urlshortener.web.dashboard.link_form import error_message
from urlshortener.web.dashboard.links.change_pages import ChangePages
from urlshortener.web.dashboard.links.list_view import code_or_text
from urlshortener.web.dashboard.render import page_start, reader_zone, redirect, render
from urlshortener.web.public_url import PublicUrl

_DOMAINS_ON_A_PAGE = 25
_MAX_COUNTED_LINKS = 1_000
_MAX_CHECKED_DOMAINS = 3  # each needs up to three searches
_MAX_CHECKED_LINKS = 100  # expired or disabled links of each domain
_ADDRESS_OR_RANGE = re.compile(r"https?://(?P<address>[0-9.]*[0-9])\.?(?P<mask>/(\d\d?|(\d+\.)+\d+))?/?", re.IGNORECASE)


class _DomainLinks(NamedTuple):
    """The numbers of links to a domain and its subdomains."""

    domain: str
    total: int | None = 0  # at most _MAX_COUNTED_LINKS; None if they cannot be counted at the moment
    disabled: int = 0

    @property
    def is_exact(self) -> bool:
        return self.total is not None and self.total < _MAX_COUNTED_LINKS

    @property
    def are_all_disabled(self) -> bool:
        """Also true if there are no links."""
        return self.is_exact and self.total == self.disabled


class BlockedDomainsPage:
    """Lists the blocked domains, with a form to block another one."""

    def __init__(
        self,
        store: BlockedDomainStore,
        links: LinkService,
        analytics: AnalyticsService,
        public_url: PublicUrl,
        now: Callable[[], datetime],
        *,
        changes: ChangePages,
    ) -> None:
        self._store = store
        self._links = links
        self._analytics = analytics
        self._public_url = public_url
        self._changes = changes
        self._now = now

    async def show(self, request: Request, principal: Principal) -> Response:
        """Show the page. With the parameter `domain`, also say whether it is blocked, and how many links lead to it.

        With the code of a link in the parameter `link`, do the same for the domain to which it leads now.
        """
        if code := request.query_params.get("link"):
            return await self._show_for_link(request, principal, code)
        domain = ""
        with suppress(InvalidUrl):
            domain = _domain_in(request.query_params.get("domain", ""))
        return await self._page(request, principal, domain=domain)

    async def submit(self, request: Request, principal: Principal) -> Response:
        """Block or unblock a domain. With the field `disable`, also disable its links.

        With the field `enable`, enable the links in the form that are still disabled only because of the last block.
        """
        fields = await read_fields(request)
        form = dict(fields)
        if "unblock" in form:
            domain = _domain_in(form["unblock"])
            await self._store.unblock(principal, domain)
            return redirect(f"{BLOCKED_DOMAINS}?{urlencode({'domain': domain, 'unblocked': 1})}")
        if "enable" in form:
            domain, shown = _domain_in(form["enable"]), {value for name, value in fields if name == "code"}
            await self._store.reload()
            codes = [code for code in await self._find_disabled_during_block(principal, domain) if code in shown]
            return await self._changes.enable_links(request, principal, domain, codes)
        return await self._block(request, principal, form)

    async def _block(self, request: Request, principal: Principal, form: Mapping[str, str]) -> Response:
        typed = form.get("domain", "")
        try:
            if link := await self._find_link(request, principal, typed):
                self._current_domain(link)  # validate here, so that an error keeps the typed text
                return redirect(f"{BLOCKED_DOMAINS}?{urlencode({'link': link.code})}")  # asks before blocking
            domain = _domain_to_block(typed, self._public_url.own_hosts(request.scope))
            if _is_url_of_page(typed):  # the user may expect that only this page is blocked
                return redirect(f"{BLOCKED_DOMAINS}?{urlencode({'domain': domain})}")  # asks before blocking
            await self._store.block(principal, domain)
        except InvalidRequest as error:
            return await self._page(request, principal, typed=typed, error=error)
        if "disable" in form:
            await self._store.reload()  # the result depends on whether the domain is blocked
            with suppress(Unavailable):  # the next page says which links are left, and offers to disable them
                return await self._changes.disable_domain(request, principal, domain, form.get(f"total:{domain}", ""))
        return redirect(f"{BLOCKED_DOMAINS}?{urlencode({'domain': domain})}")

    async def _show_for_link(self, request: Request, principal: Principal, code: str) -> Response:
        try:
            link = await self._find_link(request, principal, f"/{code}")
            domain = self._current_domain(link) if link else ""
        except InvalidRequest as error:
            return await self._page(request, principal, error=error)
        expired_code = link.code if link and link.uses_expired_url(self._now()) else ""
        return await self._page(request, principal, domain=domain, expired_code=expired_code)

    async def _find_link(self, request: Request, principal: Principal, text: str) -> Link | None:
        """Return the link with this short URL, or None if the text is not the URL of a link.

        Raises NotFound for a path without a link, such as `/report.pdf`, which could be mistaken for a domain.
        """
        origin, is_path = self._public_url.of(request.scope), text.startswith("/") and not text.startswith("//")
        url = origin + text if is_path else text
        code = code_or_text(url, origin)
        link = await self._links.find_ignoring_case(principal, code) if code != url else None
        if link is None and is_path:
            raise NotFound(Message("No link has this code."))
        return link

    def _current_domain(self, link: Link) -> str:
        """Return the domain to which a link leads now. Raises InvalidUrl if it cannot be blocked."""
        return _domain_of_target(link.target_at(self._now()))

    async def _page(
        self,
        request: Request,
        principal: Principal,
        *,
        domain: str = "",
        expired_code: str = "",  # of the link whose target after expiry has this domain
        typed: str = "",
        error: InvalidRequest | None = None,
    ) -> Response:
        await self._store.reload()  # this also applies the preceding change
        start, blocking_domain = page_start(request, "start"), self._store.current.find(domain)
        listed = await self._store.list(principal, _DOMAINS_ON_A_PAGE + 1, start)
        was_unblocked = "unblocked" in request.query_params
        parent = _parent_of(domain) if not self._store.current.find(_parent_of(domain)) else ""
        codes_to_enable: Sequence[str] = ()
        if domain and not blocking_domain:
            with suppress(Unavailable):
                codes_to_enable = await self._find_disabled_during_block(principal, domain)
        links = await self._links_to(principal, domain)
        offers_disabling = not (links.are_all_disabled or was_unblocked)
        return await render(
            "blocked_domains.html",
            domain=domain,
            expired_code=expired_code,
            blocking_domain=blocking_domain,
            links=links,
            parent=await self._links_to(principal, parent) if parent and not was_unblocked else None,
            scheduled_codes=await self._find_scheduled(principal, domain) if offers_disabling else (),
            is_in_file=blocking_domain in self._store.current.in_file,
            blocked_subdomains=sorted(
                each for each in self._store.current.in_database or () if each.endswith(f".{domain}")
            ),
            was_unblocked=was_unblocked,
            codes_to_enable=codes_to_enable,
            has_other_spaces=bool(domain) and await self._analytics.has_other_spaces(),
            typed=typed,
            errors={"domain": error_message(error)} if error else {},
            listed=listed[:_DOMAINS_ON_A_PAGE],
            with_redirects=[] if domain or start else await self._find_with_redirects(principal, listed),
            start=start,
            next_start=start + _DOMAINS_ON_A_PAGE if len(listed) > _DOMAINS_ON_A_PAGE else None,
            domains_in_file=len(self._store.current.in_file),
            reload_seconds=RELOAD_SECONDS,
            zone=reader_zone(request),
        )

    async def _find_disabled_during_block(self, principal: Principal, domain: str) -> Sequence[str]:
        """Return the codes of the links to a domain that were disabled during its last block, and can be enabled now.

        Return no codes if the domain has too many disabled links. Raises Unavailable.
        """
        period = await self._store.find_last_block(principal, domain)
        if period is None:
            return []
        page = await self._links.list(principal, _MAX_CHECKED_LINKS, None, LinkFilter(domain=domain, state=DISABLED))
        codes = [] if page.next else [link.code for link in page.links if not self._links.blocked_domains_of(link)]
        histories = await self._links.histories(principal, codes, SEARCHED_CHANGES)
        return sorted(code for code, history in histories.items() if _was_disabled_between(history, *period))

    async def _find_scheduled(self, principal: Principal, domain: str) -> Sequence[str]:
        """Return the codes of the newest active links that lead to a domain only after a scheduled change."""
        with suppress(Unavailable):
            page = await self._links.list(principal, _MAX_CHECKED_LINKS, None, LinkFilter(domain=domain, state=ACTIVE))
            scheduled = (link for link in page.links if link.has_scheduled_target(self._now()))
            return [link.code for link in scheduled if not is_in_domain(domain_of(link.target), domain)]
        return []

    async def _find_with_redirects(self, principal: Principal, listed: Sequence[BlockedDomain]) -> Sequence[str]:
        """Return the most recently blocked domains that links may still redirect to. A parent covers its subdomains."""
        latest = [each.domain for each in listed[:_MAX_CHECKED_DOMAINS]]
        checked = [each for each in latest if not any(each.endswith(f".{other}") for other in latest)]
        return [each for each in checked if await self._has_redirects_to(principal, each)]

    async def _has_redirects_to(self, principal: Principal, domain: str) -> bool:
        """Return whether a link may redirect to this blocked domain, now or later. False if that cannot be checked."""
        with suppress(Unavailable):
            for state in (ACTIVE, SCHEDULED):
                if await self._links.count(principal, LinkFilter(domain=domain, state=state), 1):
                    return True
            # An expired link only counts if its target after expiry is on the domain.
            page = await self._links.list(principal, _MAX_CHECKED_LINKS, None, LinkFilter(domain=domain, state=EXPIRED))
            if page.next is not None:
                return True  # too many to check; an unnecessary warning is better than a missing one
            reached = {each for link in page.links for each in self._links.blocked_domains_of(link)}
            return any(is_in_domain(each, domain) for each in reached)
        return False

    async def _links_to(self, principal: Principal, domain: str) -> _DomainLinks:
        total = await self._count_links(principal, LinkFilter(domain=domain)) if domain else 0
        if total == 0:
            return _DomainLinks(domain)
        disabled = await self._count_links(principal, LinkFilter(domain=domain, state=DISABLED))
        return _DomainLinks(domain, total, disabled or 0)

    async def _count_links(
        self, principal: Principal, selection: LinkFilter, limit: int = _MAX_COUNTED_LINKS
    ) -> int | None:
        """Return at most `limit`, or None if the links cannot be counted at the moment."""
        with suppress(Unavailable):
            return await self._links.count(principal, selection, limit)
        return None


def _was_disabled_between(history: LinkHistory, start: datetime, end: datetime) -> bool:
    """Whether a link that is disabled now was disabled in this period, and has kept its URLs since then.

    An undo does not count, because it disables the links of an intruder.
    """
    relevant = (change for change in history.changes if change.fields.keys() & {"enabled", *URL_FIELDS})
    change = next(relevant, None)
    if change is None or change.fields.keys() & URL_FIELDS:
        return False
    return start <= change.changed_at <= end and not change.changed_by.startswith(UNDO_NAME_PREFIX)


def _domain_to_block(text: str, own_hosts: OwnHosts) -> str:
    """Like `_domain_in`, but reject this service's own address, and ranges of IP addresses."""
    domain = _domain_in(text)
    typed = _ADDRESS_OR_RANGE.fullmatch(_as_url(text))
    if typed and (typed["mask"] or typed["address"] != domain):
        raise InvalidUrl(Message("Enter one complete IP address. Ranges cannot be blocked."))
    try:
        own_hosts.check(normalise_url(_as_url(text)))
    except InvalidUrl:
        raise InvalidUrl(
            Message("This is the address of this service. Enter the target of the link instead.")
        ) from None
    return domain


def _domain_of_target(target: str) -> str:
    """Return the domain of a target. Raises InvalidUrl for an IPv6 address or a phone number."""
    try:
        return normalise_domain(domain_of(target))
    except InvalidUrl:
        detail = Message(
            "This link leads to %(url)s, which cannot be blocked. Disable the link instead.", url=target[:100]
        )
        raise InvalidUrl(detail) from None


def _domain_in(text: str) -> str:
    """Return the normalised domain of a URL, which may lack its scheme. Raises InvalidUrl."""
    try:
        return normalise_domain(domain_of(normalise_url(_as_url(text))))
    except InvalidUrl:
        raise InvalidUrl(Message("This is not a domain. Enter a domain such as example.com.")) from None


def _is_url_of_page(text: str) -> bool:
    """Whether a text has a path, a query or a fragment after its host."""
    _, rest = split_origin(_as_url(text.strip()))
    return bool(rest.strip("/"))


def _as_url(text: str) -> str:
    has_scheme = text.lower().startswith(("http://", "https://"))
    return text if has_scheme else "https://" + text.removeprefix("*").removeprefix(".")


def _parent_of(domain: str) -> str:
    """Return `b.example` for `a.b.example`, and an empty string for `b.example` or an IP address."""
    parent = domain.partition(".")[2]
    return parent if "." in parent and not parent.replace(".", "").isdigit() else ""
