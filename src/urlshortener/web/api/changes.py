"""The API routes that change many links together, or restore a deleted link."""

from collections.abc import Iterable

from fastapi import APIRouter
from starlette.requests import Request

from urlshortener.links.link import NO_CHANGE, Link
from urlshortener.links.selection import PageCursor
from urlshortener.links.service import LinkService
from urlshortener.web.api.change_schemas import ChangeRequest, ChangeResult
from urlshortener.web.api.links import PATH
from urlshortener.web.api.problem_schema import OMITTED, problems
from urlshortener.web.api.route import api_router
from urlshortener.web.api.schemas import ShortLink
from urlshortener.web.page_cursor import format_cursor, parse_cursor
from urlshortener.web.public_url import PublicUrl


def changes_router(links: LinkService, public_url: PublicUrl) -> APIRouter:
    """Return the routes /api/v1/urls/changes and /api/v1/urls/{code}/restore."""
    router = api_router(PATH, "links")

    @router.post("/changes", response_model_exclude_defaults=True, responses=problems(400, 401, 413, 415, 422, 503))
    async def change_links(request: Request, body: ChangeRequest) -> ChangeResult:
        """Change or delete many links, up to 1,000 with each request.

        For example, `{"filter": {"tag": "preview"}, "change": {"delete": true}}` deletes all links with a tag.

        If the response has a next_cursor, repeat the request with this value as cursor. If a request fails, it can
        safely be repeated.
        """
        principal, selected, change = request.state.principal, body.selected, body.change.change
        own_hosts = public_url.own_hosts(request.scope)
        after = None if body.cursor is None else parse_cursor(body.cursor)
        if body.dry_run:
            count = await links.count_changes(principal, selected, change, own_hosts)
            found = (await links.get_many(principal, body.codes)).values() if body.codes else ()
            return _result(body, count, (link for link in found if not link.is_deleted))
        changed = await links.change_many(principal, selected, change, own_hosts, after)
        return _result(body, changed.count, changed.links, changed.next)

    @router.post("/{code}/restore", responses=problems(400, 401, 404, 422, 503))
    async def restore_link(request: Request, code: str) -> ShortLink:
        """Restore a deleted link."""
        link = await links.restore(request.state.principal, code, NO_CHANGE, public_url.own_hosts(request.scope))
        return ShortLink.of(link, public_url.of(request.scope))

    return router


def _result(body: ChangeRequest, count: int, found: Iterable[Link], after: PageCursor | None = None) -> ChangeResult:
    known = {link.code for link in found}
    unknown = [code for code in dict.fromkeys(body.codes or ()) if code not in known]
    return ChangeResult(count, None if after is None else format_cursor(after), unknown or OMITTED)
