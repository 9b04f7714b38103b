"""The API routes for links. They only translate between HTTP and `LinkService`, which contains all rules."""

from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from typing import Annotated, Any

import msgspec
from fastapi import APIRouter, Depends, Header, Query
from starlette.requests import Request
from starlette.responses import Response

from urlshortener.errors import InvalidRequest, NotFound, Unavailable
from urlshortener.links.creation import Creation
from urlshortener.links.idempotency_keys import key_of_item
from urlshortener.links.link import UNCHANGED, Change
from urlshortener.links.service import LinkService
from urlshortener.links.validation import NewLink
from urlshortener.principal import Principal
from urlshortener.web.api.csv_body import CSV_BODY
from urlshortener.web.api.problem_schema import problems
from urlshortener.web.api.route import api_router
from urlshortener.web.api.schemas import (
    BulkCreate,
    BulkResult,
    LinkCreate,
    LinkQuery,
    LinkReplace,
    LinkUpdate,
    ShortLink,
    ShortLinkPage,
)
from urlshortener.web.csv_export import export_links
from urlshortener.web.page_cursor import format_cursor, parse_cursor
from urlshortener.web.problems import problem_of
from urlshortener.web.public_url import PublicUrl
from urlshortener.web.qr_code import MEDIA_TYPES, QrCodeStyle, qr_code

PATH = "/api/v1/urls"
_REPLAYED = "Idempotent-Replayed"
_REPLAYED_HEADER = {
    _REPLAYED: {
        "description": "`true` if nothing was created, because an earlier request had the same idempotency key. "
        "Otherwise, the header is omitted.",
        "schema": {"type": "string"},
    }
}

IdempotencyKey = Annotated[
    str | None,
    Header(
        alias="Idempotency-Key",
        description=(
            "1 to 128 printable ASCII characters. For 30 days, the same key and body return the same link. "
            f"If nothing new was created for this reason, the response has the header `{_REPLAYED}: true`. "
            "API keys with the role `creator` share one set of these keys, and all other API keys share another."
        ),
        json_schema_extra={"pattern": r"^[\x20-\x7e]{1,128}$"},
    ),
]


def links_router(links: LinkService, public_url: PublicUrl) -> APIRouter:
    """Return the routes below /api/v1/urls."""
    router = api_router(PATH, "links")

    @router.post(
        "",
        status_code=201,
        response_model=ShortLink,
        responses={201: {"headers": _REPLAYED_HEADER}, **problems(400, 401, 409, 410, 413, 415, 422, 503)},
    )
    async def create_link(request: Request, body: LinkCreate, idempotency_key: IdempotencyKey = None) -> Response:
        """Create a link.

        The status is 200 if an existing link was returned because of `reuse`.

        A URL on a blocked domain is rejected with status 422 and the code DOMAIN_BLOCKED.
        """
        short_origin = public_url.of(request.scope)
        new = NewLink(**vars(body), idempotency_key=idempotency_key)
        own_hosts = public_url.own_hosts(request.scope)
        request.app.state.limits.count_new_links(request.scope, request.state.principal)
        creation = await links.create_or_reuse(request.state.principal, new, own_hosts)
        headers = {"Location": f"{PATH}/{creation.link.code}", **_replay_headers([creation])}
        return _json(ShortLink.of(creation.link, short_origin), 200 if creation.is_reused else 201, headers)

    @router.post(
        "/bulk",
        response_model=BulkResult,
        responses={200: {"headers": _REPLAYED_HEADER}, **problems(400, 401, 413, 415, 422, 503)},
        openapi_extra={"requestBody": CSV_BODY},
    )
    async def create_links(request: Request, body: BulkCreate, idempotency_key: IdempotencyKey = None) -> Response:
        """Create up to 1,000 links, from JSON or CSV.

        Valid links are created even if others are not. The status is then still 200, so check the field `failed`.
        After a 503 response, repeat the whole request: links with an idempotency_key are not created twice. The header
        Idempotency-Key protects all other links, as long as the items stay exactly the same.
        """
        short_origin = public_url.of(request.scope)
        numbered = enumerate(body.items)
        new = [_with_key(item, idempotency_key, position) for position, item in numbered if isinstance(item, NewLink)]
        request.app.state.limits.count_new_links(request.scope, request.state.principal, len(new))
        created = iter(await links.create_many(request.state.principal, new, public_url.own_hosts(request.scope)))
        outcomes = [next(created) if isinstance(item, NewLink) else item for item in body.items]
        failed = sum(isinstance(outcome, InvalidRequest) for outcome in outcomes)
        items = [_bulk_item(outcome, short_origin) for outcome in outcomes]
        return _json({"failed": failed, "items": items}, headers=_replay_headers(outcomes))

    @router.get("", response_model=ShortLinkPage, responses=problems(400, 401, 422, 503))
    async def list_links(
        request: Request,
        query: Annotated[LinkQuery, Depends()],
        limit: Annotated[int, Query(ge=1, le=100, description="The maximum number of links.")] = 20,
        cursor: Annotated[str | None, Query(description="The next_cursor of the previous page.")] = None,
        total: Annotated[bool, Query(description="Whether to return the number of all links that match.")] = False,
    ) -> Response:
        """List links, by default the newest first.

        To find the changes since a time, use sort=changed, and stop when updated_at is more than a minute before that
        time. Then repeat this with state=deleted. Erased links are in neither list, so make a full copy regularly.
        """
        short_origin = public_url.of(request.scope)
        principal = request.state.principal
        after = None if cursor is None else parse_cursor(cursor, query.effective_sort)
        page = await links.list(principal, limit, after, query.selection, query.effective_sort)
        answer: dict[str, object] = {
            "items": [ShortLink.of(link, short_origin) for link in page.links],
            "next_cursor": None if page.next is None else format_cursor(page.next, query.effective_sort),
        }
        if total:
            answer["total"] = await links.count(principal, query.selection)
        return _json(answer)

    @router.get(".csv", response_class=Response, responses=_file("text/csv"))
    async def export_links_as_csv(request: Request, query: Annotated[LinkQuery, Depends()]) -> Response:
        """Download all links that match, as a CSV file that can be imported again.

        The file is in UTF-8 and begins with a byte order mark, which Excel needs. In Python, read it as `utf-8-sig`.
        """
        origin = public_url.of(request.scope)
        return await export_links(
            links, request.state.principal, query.selection, query.effective_sort, origin, read_clicks=links.clicks
        )

    @router.get("/{code}", responses=problems(400, 401, 404, 422, 503))
    async def get_link(request: Request, code: str) -> ShortLink:
        """Get a link."""
        short_origin = public_url.of(request.scope)
        async with _with_restore_hint(links, request.state.principal, code):
            return ShortLink.of(await links.get(request.state.principal, code), short_origin)

    @router.put("/{code}", responses=problems(400, 401, 404, 413, 415, 422, 503))
    async def replace_link(request: Request, code: str, body: LinkReplace) -> ShortLink:
        """Change the target of a link, and keep its other fields."""
        return await update(request, code, Change(target=body.url))

    @router.patch("/{code}", responses=problems(400, 401, 404, 413, 415, 422, 503))
    async def update_link(request: Request, code: str, body: LinkUpdate) -> ShortLink:
        """Change a link."""
        fields = body.model_dump(exclude_unset=True)
        return await update(request, code, Change(target=fields.pop("url", UNCHANGED), **fields))

    @router.delete("/{code}", status_code=204, response_class=Response, responses=problems(401, 404, 422, 503))
    async def delete_link(
        request: Request,
        code: str,
        purge: Annotated[bool, Query(description="Whether to erase the link, so that it cannot be restored.")] = False,
    ) -> None:
        """Delete a link.

        Unless it is purged, it can be restored with POST /api/v1/urls/{code}/restore. Its code cannot be used for
        another link. The status is 404 if the link is already deleted.

        With purge=true, everything else about the link is erased, including its clicks. A deleted link can be purged.
        """
        async with _with_restore_hint(links, request.state.principal, code):
            await (links.purge if purge else links.delete)(request.state.principal, code)

    async def update(request: Request, code: str, change: Change) -> ShortLink:
        short_origin = public_url.of(request.scope)
        own_hosts = public_url.own_hosts(request.scope)
        async with _with_restore_hint(links, request.state.principal, code):
            return ShortLink.of(await links.update(request.state.principal, code, change, own_hosts), short_origin)

    _add_qr_code_routes(router, links, public_url)
    return router


def _add_qr_code_routes(router: APIRouter, links: LinkService, public_url: PublicUrl) -> None:
    @router.get("/{code}/qr.svg", response_class=Response, responses=_file(MEDIA_TYPES["svg"], 404))
    async def get_svg_qr_code(request: Request, code: str, style: Annotated[QrCodeStyle, Depends()]) -> Response:
        """Get the QR code of a link as SVG."""
        link = await links.get(request.state.principal, code)
        return qr_code(public_url.of(request.scope), link.code, "svg", style)

    @router.get("/{code}/qr.png", response_class=Response, responses=_file(MEDIA_TYPES["png"], 404))
    async def get_png_qr_code(request: Request, code: str, style: Annotated[QrCodeStyle, Depends()]) -> Response:
        """Get the QR code of a link as PNG."""
        link = await links.get(request.state.principal, code)
        return qr_code(public_url.of(request.scope), link.code, "png", style)


@asynccontextmanager
async def _with_restore_hint(links: LinkService, principal: Principal, code: str) -> AsyncIterator[None]:
    """If the block raises NotFound because the link is deleted, explain how to restore it."""
    try:
        yield
    except NotFound:
        with suppress(Unavailable):
            link = (await links.get_many(principal, [code])).get(code)
            if link and link.is_deleted:
                raise NotFound(f"This link was deleted. An editor can restore it: POST {PATH}/{code}/restore") from None
        raise


def _with_key(item: NewLink, request_key: str | None, position: int) -> NewLink:
    """Derive an idempotency key from that of the bulk request, unless the item has its own."""
    if request_key is None or item.idempotency_key is not None:
        return item
    return replace(item, idempotency_key=key_of_item(request_key, position))


def _replay_headers(outcomes: Sequence[Creation | InvalidRequest]) -> Mapping[str, str]:
    """Return the header that marks a repeated request, if there are links and none of them is new."""
    replayed = [outcome.is_replayed for outcome in outcomes if isinstance(outcome, Creation)]
    return {_REPLAYED: "true"} if replayed and all(replayed) else {}


def _file(media_type: str, *errors: int) -> dict[int | str, dict[str, Any]]:
    """Return the `responses` of a route that sends a file."""
    schema = {"type": "string"} if media_type.startswith("text/") else {"type": "string", "format": "binary"}
    content = {media_type: {"schema": schema}}
    return {200: {"description": "The file.", "content": content}, **problems(400, 401, *errors, 422, 503)}


def _json(value: object, status: int = 200, headers: Mapping[str, str] | None = None) -> Response:
    """Return a JSON response. It is encoded here, because this is faster than in FastAPI."""
    return Response(msgspec.json.encode(value), status, headers, "application/json")


def _bulk_item(outcome: Creation | InvalidRequest, origin: str) -> dict[str, object]:
    """Return the content of a BulkItemResult, as a dictionary without the fields that do not apply."""
    if isinstance(outcome, Creation):
        return {"status": 201, "link": ShortLink.of(outcome.link, origin)}
    problem = problem_of(outcome).as_dict()
    if problem.get("field") == "Idempotency-Key":
        problem["field"] = "idempotency_key"
    return {"status": problem["status"], "problem": problem}
