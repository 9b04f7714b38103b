"""The API routes for tags."""

from fastapi import APIRouter
from starlette.requests import Request
from starlette.responses import Response

from urlshortener.links.service import LinkService
from urlshortener.links.tags import normalise_tag
from urlshortener.web.api.change_schemas import RenamedTag, Tag, TagCreate, TagList, TagUpdate
from urlshortener.web.api.problem_schema import problems
from urlshortener.web.api.route import api_router

PATH = "/api/v1/tags"


def tags_router(links: LinkService) -> APIRouter:
    """Return the routes below /api/v1/tags. Tags can contain slashes."""
    router = api_router(PATH, "tags")

    @router.get("", responses=problems(401, 422, 503))
    async def list_tags(request: Request) -> TagList:
        """List all tags, those with the most links first.

        The response has at most 1,000 tags.
        """
        return TagList([Tag(tag.name, tag.links) for tag in await links.tags.most_used(request.state.principal)])

    @router.post("", status_code=201, responses=problems(400, 401, 413, 415, 422, 503))
    async def create_tag(request: Request, body: TagCreate) -> Tag:
        """Create a tag that exists even if no link has it.

        The request can be repeated. Links can also get tags that were not created first.
        """
        tag = await links.tags.create(request.state.principal, body.name)
        return Tag(tag.name, tag.links)

    @router.patch("/{tag:path}", responses=problems(400, 401, 404, 413, 415, 422, 503))
    async def rename_tag(request: Request, tag: str, body: TagUpdate) -> RenamedTag:
        """Rename a tag on all links.

        If another tag already has the new name, the two tags are merged. After a 503 response, repeat the request to
        continue.
        """
        changed = await links.tags.rename(request.state.principal, tag, body.name)
        return RenamedTag(normalise_tag(body.name), changed)

    @router.delete("/{tag:path}", status_code=204, response_class=Response, responses=problems(401, 404, 422, 503))
    async def delete_tag(request: Request, tag: str) -> None:
        """Delete a tag, and remove it from all links.

        After a 503 response, repeat the request to continue.
        """
        await links.tags.delete(request.state.principal, tag)

    return router
