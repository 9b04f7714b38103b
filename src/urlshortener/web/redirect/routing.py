"""Separates requests for short links from all others."""

from fastapi import FastAPI
from starlette.requests import ClientDisconnect, Request
from starlette.types import Receive, Scope, Send

from urlshortener.errors import UrlShortenerError
from urlshortener.web.problems import closed_response, problem_of, problem_response
from urlshortener.web.redirect.handler import RedirectHandler

PATH = "/{code}"


class ShortLinkRouter:
    """Sends requests for short links to the redirect handler, and all others to the FastAPI application.

    This is necessary because FastAPI needs more time to find a route than the whole redirect takes.
    """

    def __init__(self, app: FastAPI, redirects: RedirectHandler) -> None:
        self._app = app
        self._redirects = redirects

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["method"] not in ("GET", "HEAD"):
            return await self._app(scope, receive, send)
        try:
            if not await self._redirects.accepts(scope):
                return await self._app(scope, receive, send)
            scope["route_template"] = PATH
            await self._redirects(scope, receive, send)
        except UrlShortenerError as error:
            response = await problem_response(Request(scope), problem_of(error))
            await response(scope, receive, send)
        except ClientDisconnect:
            await closed_response()(scope, receive, send)
