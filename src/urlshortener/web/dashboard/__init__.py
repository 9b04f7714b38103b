"""The pages at /ui, for people who create and manage links in a browser."""

HOME = "/ui"
DOWNLOAD = f"{HOME}/links.csv"
FULL_EXPORT = f"{HOME}/export.zip"
AUDIT_EXPORT = f"{HOME}/audit.zip"
QR_CODES = f"{HOME}/qr-codes"
KEYS = f"{HOME}/keys"
PEOPLE = f"{HOME}/people"
ACTIVITY = f"{HOME}/activity"
UNDO = f"{ACTIVITY}/undo"
LIVE = f"{HOME}/live"
ACCOUNT = f"{HOME}/account"
BRANDING = f"{HOME}/branding"
BLOCKED_DOMAINS = f"{HOME}/blocked-domains"
HEALTH = f"{HOME}/health"
ALL_CLICKS = f"{HOME}/clicks"
COMPARE = f"{ALL_CLICKS}/compare"
TAGS = f"{HOME}/tags"
SCHEDULE = f"{HOME}/schedule"
IMPORT = f"{HOME}/import"
IMPORT_RESULT = IMPORT + "/{id}"


def is_dashboard(path: str) -> bool:
    return path == HOME or path.startswith(f"{HOME}/")
