"""The form that gives many links a new target. It shows a preview before the change can be confirmed."""

from collections.abc import Mapping, Sequence
from datetime import datetime

from starlette.responses import Response

from urlshortener.errors import InvalidBody, InvalidRequest
from urlshortener.link_key import is_link_key
from urlshortener.links.bulk_change import BulkChange
from urlshortener.links.link import Link
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.selection import LinkFilter
from urlshortener.links.service import LinkService
from urlshortener.links.url_parameters import raw_utm_parameters, removed_parameters, replace_parameters
from urlshortener.messages import Message
from urlshortener.principal import Principal
from urlshortener.web.dashboard import HOME
from urlshortener.web.dashboard.change_descriptions import describe_url_change
from urlshortener.web.dashboard.link_form import error_message, with_scheme
from urlshortener.web.dashboard.list_view import STATES, ListView
from urlshortener.web.dashboard.render import render

_MAX_SHOWN_LINKS = 25  # as many as can be selected in the list
_SEARCHED_CHANGES = 10  # of each link


def is_confirmed(form: Mapping[str, str]) -> bool:
    """Whether the user has confirmed a preview of the target and the checkbox in this form."""
    has_same_choice = bool(form.get("keep_parameters")) == bool(form.get("previewed_keep_parameters"))
    return bool(form.get("new_target")) and form["new_target"] == form.get("previewed_target") and has_same_choice


def read_target_change(form: Mapping[str, str]) -> BulkChange:
    """Return the change that the form describes. Raises InvalidBody."""
    if not form.get("new_target"):
        raise InvalidBody(Message("Enter a URL first."), "new_target")
    return BulkChange(target=with_scheme(form["new_target"]), keep_parameters=bool(form.get("keep_parameters")))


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
    selection = LinkFilter(codes=tuple(filter(is_link_key, codes))) if codes else view.selection
    links = (await service.list(principal, _MAX_SHOWN_LINKS, selection=selection)).links
    if not links:
        raise InvalidBody(Message("These links have been changed or deleted. Reload the page."))
    if "suggested_target" in form:
        form = {**form, "new_target": form["suggested_target"]}
    changes: list[tuple[Link, str]] = []
    if "new_target" in form and error is None:
        try:
            changes = list(zip(links, service.preview_targets(links, read_target_change(form), own_hosts), strict=True))
        except InvalidRequest as preview_error:
            error = preview_error
    back_url = view.url_of(HOME, selected=codes)
    response = await render(
        "change_target.html",
        links=links,
        is_all=not codes,
        total=len(links) if codes else await service.count(principal, selection),
        new_target=form.get("new_target", ""),
        keep_parameters=bool(form.get("keep_parameters")),
        previews={link.code: describe_url_change(link.target, new) for link, new in changes},
        removed=sorted({name for link, new in changes for name in removed_parameters(link.target, new)}),
        was_outdated="previewed_target" in form,
        previous_target="" if form.get("new_target") else await _find_previous_target(service, principal, links),
        errors={"new_target": error_message(error)} if error else {},
        asked_at=now.isoformat(),
        view=view,
        states=STATES,
        back_url=back_url,
    )
    # Reloading shows the list. A preview must not add another entry to the browser's history.
    response.headers["HX-Push-Url"] = "false" if "new_target" in form else back_url
    return response


async def _find_previous_target(service: LinkService, principal: Principal, links: Sequence[Link]) -> str:
    """Return the previous target of these links without its UTM parameters, or an empty string if they differ."""
    histories = await service.histories(principal, [link.code for link in links], _SEARCHED_CHANGES)
    previous = set()
    for history in histories.values():
        target = next((change.fields["target"][0] for change in history.changes if "target" in change.fields), "")
        previous.add(replace_parameters(target, raw_utm_parameters(target), ()))
    return previous.pop() if len(previous) == 1 else ""
