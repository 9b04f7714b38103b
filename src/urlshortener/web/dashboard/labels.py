"""Translatable labels for values that are stored in English."""

from urlshortener.analytics.locations import UNKNOWN
from urlshortener.analytics.sources import DIRECT, QR_CODE
from urlshortener.analytics.user_agents import OTHER
from urlshortener.messages import Message
from urlshortener.principal import Role
from urlshortener.web.translation import country_name

ROLE_NAMES = {Role.VIEWER: Message("Viewer"), Role.EDITOR: Message("Editor"), Role.ADMIN: Message("Admin")}

DIMENSION_NAMES = {
    "source": Message("Source"),
    "country": Message("Country"),
    "browser": Message("Browser"),
    "system": Message("System"),
    "device": Message("Device"),
    "city": Message("City"),
}

_VALUE_NAMES = {
    DIRECT: Message("direct or unknown"),
    QR_CODE: Message("QR code"),
    OTHER: Message("other"),
    UNKNOWN: Message("unknown"),
    "desktop": Message("desktop"),
    "tablet": Message("tablet"),
    "phone": Message("phone"),
}


def value_name(dimension: str, value: str) -> str:
    """Return the name of a value in a breakdown."""
    return _VALUE_NAMES.get(value) or (country_name(value) if dimension == "country" else value)
