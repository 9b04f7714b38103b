"""The form that gives many links a new target. It shows a preview before the change can be confirmed."""

from collections.abc import Mapping, Sequence
from datetime import datetime
from urllib.parse import urlsplit

from starlette.responses import Response

from urlshortener.errors import InvalidBody, InvalidRequest
from urlshortener.link_key import is_link_key
from urlshortener.links.bulk_change import BulkChange
from urlshortener.links.history import LinkHistory
from urlshortener.links.link import Link
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.selection import ALL, LinkFilter
from urlshortener.links.service import LinkService
from urlshortener.links.target_url import is_http
from urlshortener.links.url_parameters import raw_utm_parameters, removed_parts, replace_parameters
from urlshortener.messages import Message
from urlshortener.principal import Principal
from urlshortener.web.dashboard import HOME
from urlshortener.web.dashboard.change_descriptions import describe_url_change
from urlshortener.web.dashboard.link_form import error_message, with_scheme
from urlshortener.web.dashboard.links.list_view import LINKS_ON_A_PAGE, STATES, ListView
from urlshortener.web.dashboard.links.schedule_fields import shared_schedule_fields
from urlshortener.web.dashboard.render import render

_OPTIONS = "keep_parameters", "only_host"
_INSPECTED_LINKS = 100  # the preview shows one page, but its warnings cover this many links
_SEARCHED_CHANGES = 10  # of each link; the suggestion is only meant for a recent change


def is_confirmed(form: Mapping[str, str]) -> bool:
    """Whether the user has confirmed a preview with the current target and options."""
    has_same_choice = all(bool(form.get(name)) == bool(form.get(f"previewed_{name}")) for name in _OPTIONS)
    return bool(form.get("new_target")) and form["new_target"] == form.get("previewed_target") and has_same_choice


def read_target_change(form: Mapping[str, str]) -> BulkChange:
    """Return the change that the form describes. Raises InvalidBody."""
    if not form.get("new_target"):
        raise InvalidBody(Message("Enter a URL first."), "new_target")
    return BulkChange(
        target=with_scheme(form["new_target"]),
        keep_parameters=bool(form.get("keep_parameters")),
        only_host=bool(form.get("only_host")),
    )


async def show_target_form(
    service: LinkService,
    principal: Principal,
    view: ListView,
    form: Mapping[str, str],
    codes: Sequence[str],
    *,
    own_hosts: OwnHosts,
    now: datetime,
    error: InvalidRequest | None = None,
) -> Response:
    """Show the current targets, and the new ones if the form has a valid URL. Raises InvalidRequest.

    Without `codes`, the form is for all links that match the filters of the view. `error` is the reason why a
    confirmed change has failed.
    """
    inspected, total = await read_selected(service, principal, view, codes)
    links = inspected[:LINKS_ON_A_PAGE]
    if "suggested_target" in form:
        form = {**form, "new_target": form["suggested_target"]}
    # An empty field is not an error if the user only extends the selection.
    if "all" in form and "code" in form and not form.get("new_target"):
        form = {name: value for name, value in form.items() if name != "new_target"}
    changes: list[tuple[Link, str]] = []
    if "new_target" in form and error is None:
        try:
            targets = service.preview_targets(inspected, read_target_change(form), own_hosts)
            changes = list(zip(inspected, targets, strict=True))
        except InvalidRequest as preview_error:
            error = preview_error
    can_extend = await has_other_pages(service, principal, view, codes)
    can_suggest = total == len(links) and not can_extend and not form.get("new_target")
    searches = {ListView().search_url_for(link.target) for link in links}
    back_url = view.url_of(HOME, selected=codes)
    response = await render(
        "change_target.html",
        links=links,
        is_all=not codes,
        total=total,
        has_other_pages=can_extend,
        has_uninspected_links=total > len(inspected),
        new_target=form.get("new_target", shared_address(links) if can_suggest else ""),
        keep_parameters=bool(form.get("keep_parameters")),
        only_host=bool(form.get("only_host")),
        loses_paths=any(_has_path(link.target) and not _has_path(new) for link, new in changes if is_http(new)),
        previews={link.code: describe_url_change(link.target, new) for link, new in changes[:LINKS_ON_A_PAGE]},
        removed=sorted({part for link, new in changes for part in removed_parts(link.target, new)}),
        has_inactive_links=any(not link.enabled or link.has_expired(now) for link in inspected),
        has_shared_schedule=bool(shared_schedule_fields(inspected, total, view.zone, now)),
        now=now,
        is_suggested="suggested_target" in form,
        is_first_view="new_target" not in form,
        is_preview_outdated="previewed_target" in form,
        previous_target=await _find_previous_target(service, principal, links) if can_suggest else "",
        errors={"new_target": error_message(error)} if error else {},
        asked_at=now.isoformat(),
        view=view,
        search_url=searches.pop() if len(searches) == 1 else "",
        states=STATES,
        back_url=back_url,
    )
    # Reloading shows the list. A preview must not add another entry to the browser's history.
    response.headers["HX-Push-Url"] = "false" if "new_target" in form else back_url
    return response


async def read_selected(
    service: LinkService, principal: Principal, view: ListView, codes: Sequence[str]
) -> tuple[Sequence[Link], int]:
    """Return the newest 100 selected links, and their total number. Raises InvalidBody if there are none.

    Without `codes`, all links that match the view are selected.
    """
    selection = LinkFilter(codes=tuple(filter(is_link_key, codes))) if codes else view.selection
    links = (await service.list(principal, _INSPECTED_LINKS, selection=selection)).links
    if not links:
        raise InvalidBody(Message("These links have been changed or deleted. Reload the page."))
    return links, len(links) if codes else await service.count(principal, selection)


async def has_other_pages(service: LinkService, principal: Principal, view: ListView, codes: Sequence[str]) -> bool:
    """Whether a full page of a filtered list is selected, and more links match. The user may have meant all of them."""
    if len(codes) < LINKS_ON_A_PAGE or view.selection == ALL:
        return False
    return await service.count(principal, view.selection, len(codes) + 1) > len(codes)


def _has_path(url: str) -> bool:
    return is_http(url) and urlsplit(url).path != "/"


def shared_address(links: Sequence[Link]) -> str:
    """Return the target without UTM parameters if it is the same for all links, or else an empty string."""
    urls = {replace_parameters(link.target, raw_utm_parameters(link.target), ()) for link in links}
    return urls.pop() if len(urls) == 1 else ""


async def _find_previous_target(service: LinkService, principal: Principal, links: Sequence[Link]) -> str:
    """Return the URL that these links had before their last change of target, or an empty string if there is none.

    UTM parameters that differed between the links are left out.
    """
    histories = await service.histories(principal, [link.code for link in links], _SEARCHED_CHANGES)
    targets = list(map(_previous_target, histories.values()))
    parameters = list(map(raw_utm_parameters, targets))
    differing = {
        name for one in parameters for name in one if any(one[name] != other.get(name) for other in parameters)
    }
    urls = {replace_parameters(target, differing, ()) for target in targets}
    return urls.pop() if len(urls) == 1 else ""


def _previous_target(history: LinkHistory) -> str:
    """Return the previous target. The result is empty if there is none, or if it was reverted and may be harmful."""
    changes = [change.fields["target"] for change in history.changes if "target" in change.fields]
    if not changes:
        return ""
    (previous, current), *earlier = changes
    return "" if any(old == current for old, _ in earlier) else str(previous)
