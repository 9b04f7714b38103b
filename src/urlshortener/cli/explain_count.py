"""`urlshortener doctor CODE`: explains the access count of a link."""

from urlshortener.analytics.repository import LinkStats
from urlshortener.bootstrap import backends
from urlshortener.clock import utc_now
from urlshortener.errors import Unavailable
from urlshortener.findings import Finding, Level, error, note, ok
from urlshortener.link_key import is_link_key
from urlshortener.links.link import Link
from urlshortener.settings import Settings


async def explain_count(settings: Settings, code: str, *, has_errors: bool) -> list[Finding]:
    """Return findings about the access count and the state of a link.

    `has_errors` means that other checks have found errors, which may delay counting.
    """
    subject = f"count of {code}"
    if not is_link_key(code):
        return [error(subject, "this is not a valid code", "Check the spelling of the code.")]
    stats = await _find_stats(settings, code)
    link = await _explain_link(settings, subject, code, stats)
    if has_errors:
        return [link, note(subject, "the errors above may delay counting")]
    if stats is None and link.level is not Level.ERROR:
        return [link, ok(subject, "nothing is delayed or missing: nobody has followed this link yet")]
    return [link]


async def _find_stats(settings: Settings, code: str) -> LinkStats | None:
    if not backends.analytics_exist(settings):
        return None
    analytics = backends.open_analytics(settings)
    try:
        return await analytics.get(code)
    finally:
        await analytics.close()


async def _explain_link(settings: Settings, subject: str, code: str, stats: LinkStats | None) -> Finding:
    count = f"{stats.access_count} accesses, the last one at {stats.last_accessed_at}" if stats else "no accesses"
    try:
        link = await _find_link(settings, code)
    except Unavailable:
        return note(subject, f"{count}; the link itself cannot be checked: no database answers")
    if link is None:
        return error(subject, f"{count}; no link has this code", "Check the spelling of the code.")
    return _explain_state(subject, count, link)


async def _find_link(settings: Settings, code: str) -> Link | None:
    if not backends.links_exist(settings):
        return None
    links = backends.open_links(settings, backends.open_database(settings, is_shared=True))
    try:
        return (await links.find_many([code])).get(code)
    finally:
        await links.close()


def _explain_state(subject: str, count: str, link: Link) -> Finding:
    if link.is_deleted:
        return note(subject, f"{count}; the link was deleted and no longer redirects")
    if not link.enabled:
        return note(subject, f"{count}; the link is disabled and does not redirect")
    if link.has_expired(utc_now()):
        return note(subject, f"{count}; the link expired at {link.expires_at}")
    return ok(subject, f"{count}; the link exists and redirects. HEAD requests are not counted")
