"""Creates QR codes of short links, as SVG and PNG files."""

import re
import struct
import zlib
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from typing import Annotated, Literal

import segno
from fastapi import Query
from starlette.responses import Response

from urlshortener.errors import InvalidParameter

FileType = Literal["svg", "png"]
MEDIA_TYPES: dict[FileType, str] = {"svg": "image/svg+xml", "png": "image/png"}

_AS_DIGITS = bytes.maketrans(b"\0\1", b"01")
_TRANSPARENT = "transparent"
_MIN_CONTRAST = 100  # minimum brightness difference on a scale of 0 to 255; yellow and white differ by only 29


@dataclass(frozen=True, slots=True)
class QrCodeStyle:
    """The appearance of a QR code: the query parameters of the API, and their defaults."""

    size: Annotated[
        int, Query(ge=64, le=2048, description="Width and height in pixels. An SVG file can be scaled to any size.")
    ] = 512
    margin: Annotated[
        int, Query(ge=0, le=20, description="The width of the empty border, in modules (the squares of the QR code).")
    ] = 4
    error_correction: Annotated[
        Literal["L", "M", "Q", "H"],
        Query(description="How much of the QR code may be damaged: at least 7 % (L), 15 % (M), 25 % (Q) or 30 % (H)."),
    ] = "M"
    color: Annotated[
        str,
        Query(
            description="The colour of the modules: 3 or 6 hexadecimal digits. It must be darker than the background.",
            json_schema_extra={"pattern": "^#?([0-9A-Fa-f]{3}|[0-9A-Fa-f]{6})$"},
        ),
    ] = "000000"
    background: Annotated[
        str,
        Query(
            description="The colour of the background, or transparent.",
            json_schema_extra={"pattern": "^(#?([0-9A-Fa-f]{3}|[0-9A-Fa-f]{6})|transparent)$"},
        ),
    ] = "ffffff"


_DEFAULT_STYLE = QrCodeStyle()


def qr_code(origin: str, code: str, file_type: FileType, style: QrCodeStyle = _DEFAULT_STYLE) -> Response:
    """Return the QR code of a link as a file. Raises InvalidParameter.

    The QR code contains the short URL with `?qr` at the end, which distinguishes scans from other clicks. `origin` is
    the scheme and host of short URLs.
    """
    color, background = _colors(style)
    modules = _modules(origin, code, style)
    draw = _svg if file_type == "svg" else _png
    name = re.sub("[^A-Za-z0-9_-]+", "-", code)
    headers = {"Content-Disposition": f'inline; filename="{name}.{file_type}"'}
    return Response(draw(modules, style, color, background), headers=headers, media_type=MEDIA_TYPES[file_type])


def inline_qr_code(origin: str, code: str) -> str:
    """Return the QR code of a link as an `svg` element without a size, for use in a page."""
    modules, margin = _modules(origin, code, _DEFAULT_STYLE), _DEFAULT_STYLE.margin
    width = len(modules) + 2 * margin
    lines = (f"M{margin} {y}.5{_strokes(row)}" for y, row in enumerate(modules, margin))
    return (
        f'<svg viewBox="0 0 {width} {width}"><path fill="#fff" d="M0 0h{width}v{width}H0z"/>'
        f'<path stroke="#000" d="{"".join(lines)}"/></svg>'
    )


def _strokes(row: str) -> str:
    """Draw a line through each run of dark modules. This needs less markup than rectangles."""
    return "".join(map(_stroke, row.rstrip("0").replace("10", "1 0").split()))


@cache
def _stroke(step: str) -> str:
    """Skip some light modules, and draw the dark ones after them."""
    return f"m{step.count('0')} 0h{step.count('1')}"


def _modules(origin: str, code: str, style: QrCodeStyle) -> Sequence[str]:
    """Return the rows of a QR code, with `1` for a dark module and `0` for a light one."""
    # There are eight masks for a QR code. All are readable, and choosing the best one would take five times as long.
    symbol = segno.make_qr(f"{origin}/{code}?qr", error=style.error_correction, mask=0)
    return [row.translate(_AS_DIGITS).decode() for row in symbol.matrix]


def _colors(style: QrCodeStyle) -> tuple[bytes, bytes | None]:
    """Return both colours as RGB. The background is None if it is transparent."""
    color = _parse_color("color", style.color)
    if style.background == _TRANSPARENT:
        return color, None
    background = _parse_color("background", style.background)
    if _brightness(background) - _brightness(color) < _MIN_CONTRAST:
        raise InvalidParameter(
            "color must be much darker than background, otherwise the QR code is unreadable.", "color"
        )
    return color, background


def _parse_color(name: str, text: str) -> bytes:
    digits = text.removeprefix("#")
    if len(digits) == 3:
        digits = "".join(2 * digit for digit in digits)
    if not re.fullmatch("[0-9A-Fa-f]{6}", digits):
        raise InvalidParameter(f"{name} must have 3 or 6 hexadecimal digits, such as 1a2b3c.", name)
    return bytes.fromhex(digits)


def _brightness(color: bytes) -> float:
    """Return how bright a colour appears, from 0 to 255."""
    red, green, blue = color
    return 0.299 * red + 0.587 * green + 0.114 * blue


def _svg(modules: Sequence[str], style: QrCodeStyle, color: bytes, background: bytes | None) -> str:
    """Draw one path with a rectangle for each horizontal run of dark modules."""
    width = len(modules) + 2 * style.margin
    path = []
    for y, row in enumerate(modules, style.margin):
        for run in re.finditer("1+", row):
            path.append(f"M{style.margin + run.start()} {y}h{len(run[0])}v1h-{len(run[0])}z")
    behind = "" if background is None else f'<path fill="#{background.hex()}" d="M0 0h{width}v{width}H0z"/>'
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{style.size}" height="{style.size}" '
        f'viewBox="0 0 {width} {width}" shape-rendering="crispEdges">'
        f'{behind}<path fill="#{color.hex()}" d="{"".join(path)}"/></svg>\n'
    )


def _png(modules: Sequence[str], style: QrCodeStyle, color: bytes, background: bytes | None) -> bytes:
    """Draw an image with a palette of two colours.

    A module is a whole number of pixels wide. The remaining pixels are added to the margin.
    """
    width = len(modules) + 2 * style.margin
    scale = style.size // width
    if not scale:
        raise InvalidParameter(f"size must be at least {width} for this link and margin.", "size")
    before = (style.size - scale * len(modules)) // 2
    after = style.size - scale * len(modules) - before
    lines = [_png_line("0" * before + "".join(bit * scale for bit in row), style.size) for row in modules]
    empty = _png_line("0", style.size)
    pixels = empty * before + b"".join(line * scale for line in lines) + empty * after
    return b"".join(
        (
            b"\x89PNG\r\n\x1a\n",
            _png_chunk(b"IHDR", struct.pack(">IIBBBBB", style.size, style.size, 1, 3, 0, 0, 0)),
            _png_chunk(b"PLTE", (background or b"\xff\xff\xff") + color),
            _png_chunk(b"tRNS", b"\0") if background is None else b"",
            _png_chunk(b"IDAT", zlib.compress(pixels, 1)),
            _png_chunk(b"IEND", b""),
        )
    )


def _png_line(bits: str, size: int) -> bytes:
    """Return a line of the image: a zero byte, which means that no filter is used, and one bit for each pixel."""
    length = (size + 7) // 8
    return b"\0" + int(bits.ljust(8 * length, "0"), 2).to_bytes(length, "big")


def _png_chunk(kind: bytes, data: bytes) -> bytes:
    return struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))
