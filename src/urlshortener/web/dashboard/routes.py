"""The routes of all pages."""

from collections.abc import Callable, Mapping
from datetime import datetime

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from urlshortener.accounts.api_keys import ApiKeys
from urlshortener.accounts.credentials import CredentialFinder
from urlshortener.accounts.history import AccountHistory
from urlshortener.accounts.people import People
from urlshortener.accounts.sessions import Sessions
from urlshortener.analytics.explanation import CountExplainer
from urlshortener.analytics.locations import Locations
from urlshortener.analytics.service import AnalyticsService
from urlshortener.blocklist.store import BlockedDomainStore
from urlshortener.branding.store import BrandStore
from urlshortener.garbage_collection import collect_soon
from urlshortener.links.service import LinkService
from urlshortener.principal import Role
from urlshortener.web.auth import ApiKeyAuth
from urlshortener.web.dashboard import (
    ACCOUNT,
    ACTIVITY,
    ALL_CLICKS,
    AUDIT_EXPORT,
    BLOCKED_DOMAINS,
    BRANDING,
    COMPARE,
    DOWNLOAD,
    FULL_EXPORT,
    HEALTH,
    HOME,
    IMPORT,
    IMPORT_RESULT,
    KEYS,
    LIVE,
    PEOPLE,
    QR_CODES,
    SCHEDULE,
    TAGS,
    UNDO,
)
from urlshortener.web.dashboard.accounts.account_page import AccountPage
from urlshortener.web.dashboard.accounts.keys_page import KeyPages
from urlshortener.web.dashboard.accounts.people_page import PeoplePages
from urlshortener.web.dashboard.accounts.proxy_auth import ProxyAuth
from urlshortener.web.dashboard.accounts.sign_in import SignIn
from urlshortener.web.dashboard.activity.page import ActivityPage
from urlshortener.web.dashboard.activity.row_undo import UNDO_ROW, RowUndo
from urlshortener.web.dashboard.activity.undo_page import ENABLE, SKIP, UndoPage
from urlshortener.web.dashboard.audit_tables import AuditTables
from urlshortener.web.dashboard.blocked_domains_page import BlockedDomainsPage
from urlshortener.web.dashboard.branding_page import BrandingPage
from urlshortener.web.dashboard.clicks.comparison_page import ComparisonPage
from urlshortener.web.dashboard.clicks.group_pages import GroupPages
from urlshortener.web.dashboard.clicks.reader import ClicksReader
from urlshortener.web.dashboard.full_export import FullExport
from urlshortener.web.dashboard.health_page import HealthPage
from urlshortener.web.dashboard.imports.pages import ImportPages
from urlshortener.web.dashboard.imports.result_page import ImportResultPage
from urlshortener.web.dashboard.language import language_route, translated
from urlshortener.web.dashboard.links.change_pages import ChangePages
from urlshortener.web.dashboard.links.link_page import LinkPages
from urlshortener.web.dashboard.links.list_page import ListPages
from urlshortener.web.dashboard.links.schedule_page import SchedulePage
from urlshortener.web.dashboard.live_page import LivePage
from urlshortener.web.dashboard.render import color_route, static_route, with_compression
from urlshortener.web.dashboard.utm_parameters import Campaigns
from urlshortener.web.public_url import PublicUrl


def dashboard_routes(
    links: LinkService,
    analytics: AnalyticsService,
    explainer: CountExplainer,
    locations: Locations,
    *,
    people: People,
    proxy_auth: ProxyAuth,
    sessions: Sessions,
    api_keys: ApiKeys,
    account_history: AccountHistory,
    brands: BrandStore,
    blocked_domains: BlockedDomainStore,
    auth: ApiKeyAuth,
    public_url: PublicUrl,
    health: HealthPage,
    systems: Mapping[str, str],
    now: Callable[[], datetime],
) -> list[Route]:
    """The routes below /ui. `systems` contains the name of each database and of the broker, for the page "Live"."""
    clicks = ClicksReader(analytics, explainer, locations)
    campaigns = Campaigns(links, now)
    lists = ListPages(links, analytics, campaigns, public_url, now, keys=api_keys)
    pages = LinkPages(links, analytics, clicks, public_url, now)
    schedule = SchedulePage(links, public_url, now)
    groups = GroupPages(links, analytics, clicks)
    changes = ChangePages(links, public_url, lists.show_failed_change, now)
    imports = ImportPages(links, campaigns, public_url)
    imported = ImportResultPage(links, analytics, public_url)
    credentials = CredentialFinder(people, api_keys, account_history, now)
    keys = KeyPages(api_keys, credentials, public_url, now)
    people_pages = PeoplePages(people, api_keys, credentials, public_url, admits_groups=proxy_auth.admits_groups)
    sign_in = SignIn(sessions, people, proxy_auth, auth, public_url, brands=brands)
    live = LivePage(links, analytics, explainer, systems, now)
    account = AccountPage(people, sessions, sign_in, public_url)
    activity = ActivityPage(links, credentials, account_history, public_url, now)
    undo = UndoPage(links, credentials, public_url, now)
    branding = BrandingPage(brands)
    blocked = BlockedDomainsPage(blocked_domains, links, analytics, public_url, now, changes=changes)
    export = FullExport(links, analytics, AuditTables(activity, people, api_keys, blocked_domains), public_url)
    routes = [
        language_route(sign_in),
        *sign_in.routes(),
        sign_in.protect(HOME, lists.show_all),
        sign_in.protect(HOME, lists.create, "POST", Role.EDITOR),
        sign_in.protect("/ui/links/{code:path}", pages.show),
        sign_in.protect("/ui/links/{code:path}", pages.update, "POST", Role.EDITOR),
        sign_in.protect(SCHEDULE + "/{code:path}", schedule.show, role=Role.EDITOR),
        sign_in.protect(SCHEDULE + "/{code:path}", schedule.submit, "POST", Role.EDITOR),
        sign_in.protect(ALL_CLICKS, groups.show_all),
        sign_in.protect(COMPARE, ComparisonPage(links, analytics, clicks, public_url).show),
        sign_in.protect(TAGS, groups.show_tags),
        sign_in.protect(TAGS + "/{tag:path}", groups.show_tag),
        sign_in.protect(DOWNLOAD, lists.download),
        sign_in.protect(FULL_EXPORT, export.download, role=Role.EDITOR),
        sign_in.protect(AUDIT_EXPORT, export.download_for_audit, role=Role.ADMIN),
        sign_in.protect(QR_CODES, lists.show_qr_codes),
        sign_in.protect("/ui/change", changes.show_list),
        sign_in.protect("/ui/change", changes.change, "POST", Role.EDITOR),
        sign_in.protect(LIVE, live.show, during_outage=live.show_systems),
        sign_in.protect(KEYS, keys.show, role=Role.ADMIN),
        sign_in.protect(KEYS, keys.submit, "POST", Role.ADMIN),
        sign_in.protect(PEOPLE, people_pages.show, role=Role.ADMIN),
        sign_in.protect(PEOPLE, people_pages.submit, "POST", Role.ADMIN),
        sign_in.protect(ACTIVITY, activity.show, role=Role.ADMIN),
        sign_in.protect(f"{ACTIVITY}.csv", activity.download, role=Role.ADMIN),
        sign_in.protect(ACTIVITY, activity.submit, "POST", Role.ADMIN),
        sign_in.protect(UNDO_ROW, RowUndo(links, public_url, now).submit, "POST", Role.ADMIN),
        sign_in.protect(UNDO, undo.show, role=Role.ADMIN),
        sign_in.protect(UNDO, undo.submit, "POST", Role.ADMIN),
        sign_in.protect(SKIP, undo.toggle_skipped, "POST", Role.ADMIN),
        sign_in.protect(ENABLE, undo.enable, "POST", Role.ADMIN),
        sign_in.protect(BRANDING, branding.show, role=Role.ADMIN),
        sign_in.protect(BRANDING, branding.submit, "POST", Role.ADMIN),
        sign_in.protect(f"{BRANDING}/default", branding.restore_default, "POST", Role.ADMIN),
        sign_in.protect(BLOCKED_DOMAINS, blocked.show, role=Role.ADMIN),
        sign_in.protect(BLOCKED_DOMAINS, blocked.submit, "POST", Role.ADMIN),
        sign_in.protect(HEALTH, health.show, role=Role.ADMIN),
        sign_in.protect(ACCOUNT, account.show),
        sign_in.protect(ACCOUNT, account.submit, "POST"),
        sign_in.protect(IMPORT, imports.show_form, role=Role.EDITOR),
        sign_in.protect(IMPORT, imports.submit, "POST", Role.EDITOR),
        sign_in.protect(IMPORT_RESULT, imported.show, role=Role.EDITOR),
        sign_in.protect(IMPORT_RESULT, imported.delete, "POST", Role.EDITOR),
        sign_in.protect("/ui/qr/{code:path}.{file_type}", pages.show_qr_code),
    ]
    routes = [_with_garbage_collection(with_compression(translated(route))) for route in routes]
    return [static_route(), color_route(), *routes]


def _with_garbage_collection(route: Route) -> Route:
    """Return a route that collects garbage after each response, because a page leaves many reference cycles."""

    async def endpoint(request: Request) -> Response:
        response: Response = await route.endpoint(request)
        collect_soon()
        return response

    return Route(route.path, endpoint, methods=route.methods)
