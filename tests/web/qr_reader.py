"""Decodes QR codes with an independent library."""

import re
from collections.abc import Iterable

import png  # type: ignore[import-untyped]
import zxingcpp


def _read(lines: Iterable[bytes]) -> zxingcpp.Barcode:
    """Find the only QR code in an image that consists of lines of grey pixels."""
    image = list(lines)
    pixels = memoryview(b"".join(image)).cast("B", (len(image), len(image[0])))
    (found,) = zxingcpp.read_barcodes(pixels)
    assert found.format == zxingcpp.BarcodeFormat.QRCode
    return found


def read_png(content: bytes) -> zxingcpp.Barcode:
    """Read a code on white paper. A colour is as bright as its green part."""
    reader = png.Reader(bytes=content)
    _, _, lines, info = reader.read()
    if info["planes"] > 1:  # a screenshot, which has no palette
        return _read(bytes(line[1 :: info["planes"]]) for line in lines)
    palette = reader.palette("force") if "palette" in info else [(0, 0, 0, 255), (255, 255, 255, 255)]
    greys = bytes(255 - (255 - green) * alpha // 255 for _, green, _, alpha in palette)
    return _read(bytes(line).translate(greys.ljust(256)) for line in lines)


def read_svg(content: str) -> zxingcpp.Barcode:
    """Read a code with four pixels for each module."""
    (width,) = map(int, re.findall(r'viewBox="0 0 (\d+) \1"', content))
    lines = [bytearray(b"\xff" * 4 * width) for _ in range(width)]
    for x, y, length in re.findall(r"M(\d+) (\d+)h(\d+)v1h-\3z", content):
        lines[int(y)][4 * int(x) : 4 * (int(x) + int(length))] = bytes(4 * int(length))
    return _read(bytes(line) for line in lines for _ in range(4))
