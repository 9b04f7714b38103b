"""A brand, the rules for its values, and the contrast of its color."""

import colorsys
import re
from base64 import b64encode
from dataclasses import dataclass
from functools import lru_cache

MAX_NAME_LENGTH = 60
DEFAULT_COLOR = "#2457d6"
# The worst-case backgrounds for contrast in the light and dark color schemes of web/templates/page.html.
_LIGHT, _DARK = "#f6f7f9", "#1d2128"
_MIN_CONTRAST = 4.5  # WCAG 2.2, level AA
_MIN_CHROMA = 0.2  # below this, HLS overstates how saturated a color looks
_LOGO_TYPES = {
    rb"\x89PNG\r\n": "image/png",
    rb"\xff\xd8\xff": "image/jpeg",
    rb"RIFF....WEBP": "image/webp",
    rb"(\xef\xbb\xbf)?\s*<(\?xml\s|!--|!DOCTYPE svg|svg)": "image/svg+xml",
}


@dataclass(frozen=True, slots=True)
class Brand:
    """`logo` is a `data:` URL. All parts are optional."""

    name: str = ""
    logo: str = ""
    color: str = ""

    @property
    def exact_color(self) -> str:
        return self.color or DEFAULT_COLOR

    @property
    def color_on_light(self) -> str:
        return readable(self.exact_color, _LIGHT)

    @property
    def color_on_dark(self) -> str:
        return readable(self.exact_color, _DARK)


def is_name(text: str) -> bool:
    """Return whether the text is allowed as a name. It may be empty."""
    without_joiners = re.sub("[\u200c\u200d]", "", text)  # Persian words and some emoji need them
    return len(text) <= MAX_NAME_LENGTH and without_joiners.isprintable()


def is_color(text: str) -> bool:
    """Return whether the text is a color in the form `#rrggbb`."""
    return bool(re.fullmatch("#[0-9A-Fa-f]{6}", text))


def logo_url(content: bytes) -> str | None:
    """Return an image as a `data:` URL, or None if it does not begin like an SVG, PNG, JPEG or WebP file."""
    found = next((media_type for start, media_type in _LOGO_TYPES.items() if re.match(start, content, re.DOTALL)), None)
    return found and f"data:{found};base64,{b64encode(content).decode()}"


@lru_cache(16)  # every page for visitors needs it
def readable(color: str, background: str) -> str:
    """Darken or lighten the color until it is readable on the background. Colors are written as `#rrggbb`.

    The hue is kept. So is the saturation, unless the color is almost black, white or gray.
    """
    if contrast(color, background) >= _MIN_CONTRAST:
        return color
    rgb = [byte / 255 for byte in bytes.fromhex(color[1:])]
    hue, lightness, saturation = colorsys.rgb_to_hls(*rgb)
    saturation *= min(1, (max(rgb) - min(rgb)) / _MIN_CHROMA)
    end = 0 if luminance(background) > 0.5 else 1
    for percent in range(5, 101, 5):
        parts = colorsys.hls_to_rgb(hue, lightness + (end - lightness) * percent / 100, saturation)
        shade = "#" + bytes(round(part * 255) for part in parts).hex()
        if contrast(shade, background) >= _MIN_CONTRAST:
            return shade
    raise ValueError("No color is readable on this background.")


def contrast(color: str, other: str) -> float:
    """Return the contrast ratio of two colors as defined by WCAG: from 1 (equal) to 21 (black and white)."""
    darker, lighter = sorted((luminance(color), luminance(other)))
    return (lighter + 0.05) / (darker + 0.05)


def luminance(color: str) -> float:
    """Return the relative luminance, from 0 (black) to 1 (white)."""
    red, green, blue = (
        part / 12.92 if part <= 0.04045 else ((part + 0.055) / 1.055) ** 2.4
        for part in (byte / 255 for byte in bytes.fromhex(color[1:]))
    )
    return 0.2126 * red + 0.7152 * green + 0.0722 * blue
