"""Distinguishes same-origin requests from cross-site ones."""

from urllib.parse import unquote

from starlette.requests import Request

from urlshortener.web.public_url import PublicUrl

# The query parameters with which a page confirms the preceding action. Only our own pages may open such a URL.
_RESULT_PARAMETERS = {
    *("created", "deleted", "done", "removed", "revoked", "saved", "space", "unblocked", "undone"),
    *("counts", "existing", "skipped", "updated"),  # of an import
}


def is_same_origin(request: Request, public_url: PublicUrl) -> bool:
    """Whether one of these pages has caused the request. This is false for a bookmark or a pasted URL.

    Browsers send Sec-Fetch-Site only over TLS and to localhost. Elsewhere, a POST has Origin, and a GET has Referer.
    """
    if site := request.headers.get("sec-fetch-site"):
        return site == "same-origin"
    origin = request.headers.get("origin") or "/".join(request.headers.get("referer", "").split("/")[:3])
    return public_url.is_same(request.scope, origin)


def without_results(url: str) -> str:
    """Remove the query parameters that confirm an action. If there are any, also remove the fragment."""
    path, _, query = url.partition("#")[0].partition("?")
    parts = query.split("&")
    kept = [part for part in parts if unquote(part.partition("=")[0]) not in _RESULT_PARAMETERS]
    return url if kept == parts else f"{path}?{'&'.join(kept)}".removesuffix("?")
