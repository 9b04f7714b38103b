"""The API routes for analytics: how often, when and by whom links were followed."""

import asyncio
import re
from collections.abc import Callable, Collection, Coroutine, Sequence
from dataclasses import MISSING, fields
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from typing import Annotated, Any, get_args, get_type_hints

import msgspec
from fastapi import APIRouter, Depends, Query
from pydantic import BeforeValidator
from starlette.requests import Request
from starlette.responses import Response

from urlshortener.analytics.calendar import Calendar, Period
from urlshortener.analytics.day_record import ALL_LINKS, in_space
from urlshortener.analytics.explanation import CountExplainer
from urlshortener.analytics.link_groups import MAX_LINKS, LinkGroup
from urlshortener.analytics.service import AnalyticsService, PeriodStats
from urlshortener.analytics.time_series import parse_zone
from urlshortener.errors import InvalidBody, InvalidParameter
from urlshortener.links.tags import normalise_tag
from urlshortener.principal import FIRST_SPACE, Role
from urlshortener.web.api import openapi
from urlshortener.web.api.analytics_schemas import (
    TAG_LIMIT,
    Breakdown,
    Dimension,
    Explanation,
    LinkAnalytics,
    LinkAnalyticsPage,
    Series,
    SeriesQuery,
    Summary,
)
from urlshortener.web.api.csv_format import MEDIA_TYPE, prefers_csv, to_csv
from urlshortener.web.api.problem_schema import problems
from urlshortener.web.api.route import ApiRoute

PATH = "/api/v1/analytics"

_OFFSET = re.compile(r":[0-9.,]+[-+ \u2212](?!00:?00$)")  # an unescaped + is decoded as a space
_USE_CODES = f"List the links with GET /api/v1/urls?tag=…, and then get their counts with GET {PATH}?code=…"
_USE_ALL_TIME = f"For all-time counts, use GET {PATH}?tag=… without start and end."


def _columns(model: Any) -> list[str]:
    """Return the fields that every item in a list response has. `model` is the type of the whole response."""
    items = get_type_hints(model).get("items")
    return [field.name for field in fields(get_args(items)[0]) if field.default is MISSING] if items else []


class AnalyticsRoute(ApiRoute):
    """A route that responds with CSV if the client prefers it. Optional fields without a value are omitted."""

    def __init__(self, path: str, endpoint: Callable[..., Any], **options: Any) -> None:
        options["response_model_exclude_defaults"] = True
        responses = options.get("responses") or {}
        options["responses"] = {200: {"content": {MEDIA_TYPE: {"schema": {"type": "string"}}}}, **responses}
        super().__init__(path, endpoint, **options)

    def get_route_handler(self) -> Callable[[Request], Coroutine[Any, Any, Response]]:
        handle = super().get_route_handler()
        columns = _columns(self.response_model)

        async def handle_analytics_request(request: Request) -> Response:
            response = await handle(request)
            response.headers["Vary"] = "Accept"
            if prefers_csv(request.headers.get("accept", "")):
                content = to_csv(msgspec.json.decode(response.body), columns)
                headers = {name: value for name, value in response.headers.items() if name != "content-length"}
                return Response(content, headers={**headers, "content-type": f"{MEDIA_TYPE}; charset=utf-8"})
            return response

        return handle_analytics_request


def _reject_offset(text: str) -> str:
    """Replace a time that has a UTC offset with an invalid date, because pydantic would ignore the offset.

    Midnight in UTC is accepted, because many clients format dates like that.
    """
    return "" if _OFFSET.search(text) else text


_Day = Annotated[date, BeforeValidator(_reject_offset)]
_Tag = Annotated[
    str | None,
    Query(description=f"Only links with this tag, except deleted ones. There must be at most {MAX_LINKS:,}."),
]
_Codes = Annotated[list[str] | None, Query(max_length=100, description="Only these links, in this order.")]
_START = "First day, in the service's time zone. Default: 30 days before the end."
_START_OR_ALL_TIME = "First day. Default: 30 days before the end. Without start and end, all clicks are counted."
_FirstDay = Annotated[_Day | None, Query(description=_START)]
_FirstDayOfTag = Annotated[_Day | None, Query(description=f"{_START} {TAG_LIMIT}")]
_FirstDayOrAllTime = Annotated[_Day | None, Query(description=_START_OR_ALL_TIME)]
_EndDay = Annotated[_Day | None, Query(description="The day after the last day. Default: tomorrow.")]
_By = Annotated[Dimension, Query(description="What to break the clicks down by. `source` is the referrer.")]


def analytics_router(analytics: AnalyticsService, explainer: CountExplainer) -> APIRouter:
    """Return the routes below /api/v1/analytics."""

    async def authorize(request: Request) -> None:
        """Reject a key that may not read, and a request for a link of another space."""
        request.state.principal.require(Role.VIEWER)
        if (code := request.path_params.get("code")) is not None:
            await analytics.check_link(request.state.principal.space, code)

    router = APIRouter(
        prefix=PATH,
        tags=["analytics"],
        route_class=AnalyticsRoute,
        generate_unique_id_function=openapi.operation_id,
        dependencies=[Depends(authorize)],
    )

    @router.get("", responses=problems(401, 404, 422, 503))
    async def list_analytics(
        request: Request,
        *,
        limit: Annotated[int, Query(ge=1, le=100, description="The maximum number of links.")] = 20,
        offset: Annotated[int, Query(ge=0, le=1_000_000_000, description="How many links to skip.")] = 0,
        code: _Codes = None,
        tag: _Tag = None,
        start: Annotated[_Day | None, Query(description=f"{_START_OR_ALL_TIME} {TAG_LIMIT}")] = None,
        end: _EndDay = None,
    ) -> LinkAnalyticsPage:
        """List links by `access_count`, highest first.

        `clicks` is the number that the dashboard shows as “Clicks by people”. `access_count` also includes bots.

        With start or end, only clicks in that period are counted. With code, only the links with these codes are
        listed. Codes without a link are ignored. Without code, links that were never followed are omitted.
        `GET /api/v1/urls?state=unclicked` lists the links without clicks by people.

        With tag, links without clicks are listed too, and the order is that of the clicks by people.
        """
        space = request.state.principal.space
        period = _period(analytics.calendar, start, end, tag) if start or end else None
        if tag is not None:
            if code:
                raise InvalidParameter("Use either tag or code.", "tag")
            group = await _find_group(analytics, request, tag)
            codes = await _rank(analytics, group, period)
            return LinkAnalyticsPage(await _find_links(analytics, codes[offset : offset + limit], period), len(codes))
        if code:
            links = await _find_links(analytics, await analytics.only_in(space, code), period)
            return LinkAnalyticsPage(links, len(links))
        if period is None:
            page = await analytics.top(space, limit, offset)
            return LinkAnalyticsPage([LinkAnalytics.of(stats) for stats in page.items], page.total)
        codes, total = await analytics.top_of_period(space, period, limit, offset)
        links = await _find_links(analytics, codes, period)
        return LinkAnalyticsPage(sorted(links, key=lambda link: -link.access_count), total)

    @router.get("/summary", responses=problems(401, 404, 422, 503))
    async def get_summary(
        request: Request, start: _FirstDayOfTag = None, end: _EndDay = None, tag: _Tag = None
    ) -> Summary:
        """Get the total counts of all links, or of the links with a tag, in a period.

        `clicks` is the number that the dashboard shows as “Clicks by people”. `access_count` also includes bots.

        The previous period consists of whole days. If the requested period includes today, the dashboard counts the
        previous one only up to the current time of day, so its trend can differ. To compare only whole days, set end to
        today's date.
        """
        calendar = analytics.calendar
        period = _period(calendar, start, end, tag)
        links, before = await _counted_links(analytics, request, tag), calendar.period_before(period)
        previous_start = period.start - (period.end - period.start)  # `period_before` rounds it in merged months
        if tag is not None and previous_start < calendar.first_single_day:
            before = None
        previous = None if before is None else await analytics.period_stats(links, before)
        return Summary.of(calendar.now(), await analytics.period_stats(links, period), previous)

    @router.get("/summary/series", responses=problems(401, 404, 422, 503))
    async def get_summary_series(
        request: Request, query: Annotated[SeriesQuery, Depends()], tag: _Tag = None
    ) -> Series:
        """Get the total counts of all links, or of the links with a tag, by hour or day."""
        return await _find_series(analytics, await _counted_links(analytics, request, tag), query)

    @router.get("/summary/breakdown", responses=problems(401, 404, 422, 503))
    async def get_summary_breakdown(
        request: Request, by: _By, start: _FirstDayOfTag = None, end: _EndDay = None, tag: _Tag = None
    ) -> Breakdown:
        """Get the clicks on all links, or on those with a tag, by source, country, browser, system, device or city.

        Bots are not included.
        """
        period = _period(analytics.calendar, start, end, tag)
        return Breakdown.of(by, await analytics.breakdown(await _counted_links(analytics, request, tag), period))

    @router.get("/{code}", responses=problems(401, 404, 422, 503))
    async def get_analytics(code: str, start: _FirstDayOrAllTime = None, end: _EndDay = None) -> LinkAnalytics:
        """Get the counts of a link.

        `clicks` is the number that the dashboard shows as “Clicks by people”. `access_count` also includes bots.

        With start or end, only clicks in that period are counted. A period consists of whole days in the time zone of
        the service. Old counts are only stored by month, so an old period is extended to whole months. The response
        contains the actual period.
        """
        period = analytics.calendar.period(start, end) if start or end else None
        link = await analytics.get(code)
        if period is None:
            return LinkAnalytics.of(link)
        return LinkAnalytics.of_period(link, *(await _compare(analytics, [code], period))[code])

    @router.get("/{code}/series", responses=problems(401, 404, 422, 503))
    async def get_series(code: str, query: Annotated[SeriesQuery, Depends()]) -> Series:
        """Get the counts of a link by hour or day.

        The counts include bots. With bots=false, they match “Clicks by people” in the dashboard.

        With a filter such as country=DE, clicks are counted by whole days in the time zone of the service.
        """
        found, _ = await asyncio.gather(_find_series(analytics, code, query), analytics.get(code))
        return found

    @router.get("/{code}/breakdown", responses=problems(401, 404, 422, 503))
    async def get_breakdown(code: str, by: _By, start: _FirstDay = None, end: _EndDay = None) -> Breakdown:
        """Get the clicks on a link by source, country, browser, system, device or city. Bots are not included."""
        period = analytics.calendar.period(start, end)
        await analytics.get(code)
        return Breakdown.of(by, await analytics.breakdown(code, period))

    @router.get("/{code}/explain", responses=problems(401, 404, 422, 503))
    async def explain_count(code: str) -> Explanation:
        """Explain the count of a link."""
        return Explanation.of(await explainer.explain(code))

    return router


def _period(calendar: Calendar, start: date | None, end: date | None, tag: str | None) -> Period:
    """Return the requested period. With a tag, it must not include merged months. Raises InvalidParameter."""
    if tag is None:
        return calendar.period(start, end)
    first = max(calendar.first_single_day, calendar.first_day)
    if (start and start < first) or (end and end <= first and not start):
        advice = f"{_USE_ALL_TIME} An earlier period needs two requests. {_USE_CODES}"
        raise InvalidParameter(f"If tag is set, the period must not begin before {first}. {advice}", "start")
    period = calendar.period(start, end)
    return Period(max(period.start, first), period.end)


async def _counted_links(analytics: AnalyticsService, request: Request, tag: str | None) -> str | LinkGroup:
    """Return the links with a tag. Without a tag, return the name under which all links of the space are counted."""
    if tag is None:
        return in_space(ALL_LINKS, request.state.principal.space)
    return await _find_group(analytics, request, tag)


async def _find_group(analytics: AnalyticsService, request: Request, tag: str) -> LinkGroup:
    """Return all links with a tag. Raises NotFound, or InvalidParameter if their clicks cannot be added up."""
    if request.state.principal.space != FIRST_SPACE:
        raise InvalidParameter(f"tag can only be used in the first space. {_USE_CODES}", "tag")
    try:
        group = await analytics.find_group(normalise_tag(tag))
    except InvalidBody as error:
        raise InvalidParameter(error.message, "tag") from None
    if group.is_capped:
        raise InvalidParameter(f"More than {MAX_LINKS:,} links have this tag. {_USE_CODES}", "tag")
    return group


async def _rank(analytics: AnalyticsService, group: LinkGroup, period: Period | None) -> Sequence[str]:
    """Return all codes of a group, most clicks by people first. Ties are sorted by code."""
    if period is None:
        return list(await analytics.all_time_clicks_of(group))
    clicks = await analytics.top_links_of(group, period, MAX_LINKS)
    return sorted(group.codes, key=lambda code: (-clicks.get(code, 0), code))


def _days(start: datetime | None, end: datetime | None, zone: tzinfo) -> tuple[date | None, date | None]:
    """Return the first day of a series, and the day after its last day."""
    first = None if start is None else start.astimezone(zone).date()
    last = None if end is None else (end - timedelta(microseconds=1)).astimezone(zone).date()
    return first, None if last is None else last + timedelta(days=1)


async def _compare(
    analytics: AnalyticsService, codes: Collection[str], period: Period
) -> dict[str, tuple[PeriodStats, PeriodStats | None]]:
    """Return the counts of each link in a period and in the previous period."""
    before = analytics.calendar.period_before(period)
    present = await analytics.period_stats_of(codes, period)
    previous = {} if before is None else await analytics.period_stats_of(codes, before)
    return {code: (stats, previous.get(code)) for code, stats in present.items()}


async def _find_links(analytics: AnalyticsService, codes: Sequence[str], period: Period | None) -> list[LinkAnalytics]:
    """Return the counts of these links, without those that do not exist."""
    links = await analytics.get_existing(codes)
    if period is None:
        return [LinkAnalytics.of(link) for link in links]
    stats = await _compare(analytics, [link.code for link in links], period)
    return [LinkAnalytics.of_period(link, *stats[link.code]) for link in links]


async def _find_series(analytics: AnalyticsService, code: str | LinkGroup, query: SeriesQuery) -> Series:
    requested_zone = parse_zone(query.timezone)
    zone = analytics.calendar.zone if query.values else requested_zone  # values are only stored by day
    start = None if query.start is None else _parse_time(query.start, "start", zone)
    end = None if query.end is None else _parse_time(query.end, "end", zone)
    if not query.values:
        return Series.of(
            query.interval,
            await analytics.series(
                code, query.interval, start, end, zone, compare=query.previous, with_bots=query.bots
            ),
        )
    if len(query.values) > 1 or query.interval != "day":
        raise InvalidParameter("Use only one filter, such as country=DE, and interval=day.", query.values[-1][0])
    tag = code.tag if isinstance(code, LinkGroup) else None
    period = _period(analytics.calendar, *_days(start, end, zone), tag)
    before = Period(period.start - (period.end - period.start), period.start) if query.previous else None
    return Series.of("day", await analytics.value_series(code, *query.values[0], period, before=before))


_TIME = msgspec.json.Decoder(Annotated[datetime, msgspec.Meta(tz=True)])
_DATE = re.compile(r"\d{4}-\d{2}-\d{2}", re.ASCII)
_UNESCAPED_PLUS = re.compile(r"(T.*) (\d{2}:\d{2})", re.ASCII)


def _parse_time(text: str, name: str, zone: tzinfo) -> datetime:
    """Parse a time with a time zone, or a date. A date means the beginning of the day in `zone`."""
    text = _UNESCAPED_PLUS.sub(r"\1+\2", text)  # an unescaped + in a query is decoded as a space
    try:
        if _DATE.fullmatch(text):
            return _check_year(datetime.combine(date.fromisoformat(text), time(), zone).astimezone(UTC))
        at: datetime = _TIME.decode(msgspec.json.encode(text))
        return _check_year(at.astimezone(UTC))
    except (ValueError, OverflowError):  # msgspec's errors are also ValueErrors
        raise InvalidParameter(
            f"{name} must be a date, or a time with a time zone, such as 2030-01-31T12:00:00Z.", name
        ) from None


def _check_year(at: datetime) -> datetime:
    """Reject times that cannot be converted to every time zone."""
    if not 1 < at.year < 9999:
        raise ValueError("the year is too early or too late")
    return at
