"""The page "Branding", on which admins set the name, logo and color of the pages for visitors."""

import re
from collections.abc import Mapping

from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response

from urlshortener.branding.brand import DEFAULT_COLOR, MAX_NAME_LENGTH, Brand, is_color, is_name, logo_url
from urlshortener.branding.store import RELOAD_SECONDS, BrandStore
from urlshortener.errors import InvalidBody
from urlshortener.messages import Message
from urlshortener.principal import Principal
from urlshortener.web import pages
from urlshortener.web.dashboard import BRANDING
from urlshortener.web.dashboard.forms import read_form, read_parts
from urlshortener.web.dashboard.link_form import error_messages
from urlshortener.web.dashboard.render import ask_to_confirm, redirect, render
from urlshortener.web.problems import BodyTooLarge
from urlshortener.web.translation import language_of

_EXAMPLE_TARGET = "https://example.com/summer-sale"
_MAX_LOGO_BYTES = 8 * 1024  # with a larger logo in its preview, this page would exceed 60 kB
_MAX_FILE_BYTES = 4 * 1024 * 1024  # branding.js shrinks files up to this size


class BrandingPage:
    """Shows a form for the brand, and examples of the pages for visitors."""

    def __init__(self, brands: BrandStore) -> None:
        self._brands = brands

    async def show(self, request: Request, principal: Principal) -> Response:
        """Show the form. With `example=404`, `410` or `preview`, return that page as a visitor gets it.

        With `readable=<color>`, return the CSS value that these pages would use for the color.
        """
        if "readable" in request.query_params:
            brand = Brand(color=_read_color(request.query_params["readable"]))
            return PlainTextResponse(f"light-dark({brand.color_on_light}, {brand.color_on_dark})")
        brand = await self._brands.reload()  # another replica may have saved it
        if request.query_params.get("example") in ("404", "410", "preview"):
            return _example(request.query_params["example"], language_of(request))
        return await self._form(brand, {}, is_saved="saved" in request.query_params)

    async def submit(self, request: Request, principal: Principal) -> Response:
        """Save the brand. Without a new file, the logo stays the same."""
        saved = await self._brands.reload()
        try:
            fields = dict(await read_parts(request, _MAX_FILE_BYTES))
        except BodyTooLarge:
            return await self._form(saved, {}, _logo_too_large())
        file = fields.pop("logo", b"")
        texts = {name: content.decode(errors="replace").strip() for name, content in fields.items()}
        if "name" not in texts or "color" not in texts:
            raise InvalidBody(Message("The form is not complete."))
        kept_logo = "" if "remove_logo" in texts else saved.logo
        try:
            logo = _read_logo(file) if file else kept_logo
            brand = Brand(_read_name(texts["name"]), logo, _read_color(texts["color"]))
        except InvalidBody as error:
            return await self._form(saved, texts, error, has_lost_file=bool(file) and error.field != "logo")
        await self._brands.save(principal, brand)
        return redirect(f"{BRANDING}?saved=1")

    async def restore_default(self, request: Request, principal: Principal) -> Response:
        """After a confirmation, discard the saved brand. The brand from the settings then applies."""
        if "confirmed" not in await read_form(request):
            question = Message("Remove the saved branding?")
            consequence = Message("The saved name, logo and colour will be deleted. This cannot be undone.")
            return await ask_to_confirm(
                request.url.path, {}, question, consequence, Message("Remove the branding"), cancel_url=BRANDING
            )
        await self._brands.save(principal, self._brands.default)
        return redirect(f"{BRANDING}?saved=1")

    async def _form(
        self,
        brand: Brand,
        typed: Mapping[str, str],
        error: InvalidBody | None = None,
        *,
        is_saved: bool = False,
        has_lost_file: bool = False,
    ) -> Response:
        return await render(
            "branding.html",
            form={"name": brand.name, "color": brand.color, **typed},
            brand=brand,
            errors=error_messages(error, ("name", "logo", "color")),
            is_saved=is_saved,
            has_lost_file=has_lost_file,
            is_default=brand == self._brands.default,
            has_settings=self._brands.default != Brand(),
            default_color=DEFAULT_COLOR,
            max_name_length=MAX_NAME_LENGTH,
            max_logo_bytes=_MAX_LOGO_BYTES,
            max_file_bytes=_MAX_FILE_BYTES,
            reload_seconds=RELOAD_SECONDS,
        )


def _example(name: str, language: str) -> Response:
    if name == "preview":
        html = pages.preview_page(BRANDING, _EXAMPLE_TARGET, language)
    else:
        html = pages.problem_page(int(name), "", language)
    return pages.page(html, headers={"Cache-Control": "no-store"}, is_example=True)


def _read_name(text: str) -> str:
    """Return the name with single, ordinary spaces. Raises InvalidBody."""
    name = " ".join(text.split())
    if not is_name(name):
        raise InvalidBody(Message("Use at most %(max)s printable characters.", max=MAX_NAME_LENGTH), "name")
    return name


def _read_color(text: str) -> str:
    """Return a color as `#rrggbb`, also if it was typed as `rrggbb` or `#rgb`. Raises InvalidBody."""
    digits = text.strip().lower().removeprefix("#")
    color = "#" + (re.sub("(.)", r"\1\1", digits) if len(digits) == 3 else digits)
    if digits and not is_color(color):
        raise InvalidBody(Message("Enter a colour code such as #0a7d5a."), "color")
    return color if digits else ""


def _read_logo(content: bytes) -> str:
    """Return the `data:` URL of an uploaded file. Raises InvalidBody."""
    url = logo_url(content[: _MAX_LOGO_BYTES + 1])
    if url is None:
        raise InvalidBody(Message("Choose an SVG, PNG, JPEG or WebP image."), "logo")
    if len(content) > _MAX_LOGO_BYTES:
        raise _logo_too_large()
    return url


def _logo_too_large() -> InvalidBody:
    return InvalidBody(Message("Choose an image of at most %(max)s KiB.", max=_MAX_LOGO_BYTES // 1024), "logo")
