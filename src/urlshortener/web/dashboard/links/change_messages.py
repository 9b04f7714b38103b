"""The titles of changes to many links, and the messages that confirm them."""

from collections.abc import Collection

from starlette.datastructures import QueryParams

from urlshortener.messages import Message
from urlshortener.web.dashboard.forms import COUNT
from urlshortener.web.dashboard.links.change_form import TAG_ACTIONS
from urlshortener.web.dashboard.links.list_view import LINKS_ON_A_PAGE
from urlshortener.web.dashboard.render import (
    count_links,
)
from urlshortener.web.translation import translate

# The actions for many links, and the message that the list shows after each.
ACTIONS = {
    "add_tag": (Message("Add the tag “%(tag)s” to %(links)s"), Message("Added the tag to %(links)s.")),
    "remove_tag": (Message("Remove the tag “%(tag)s” from %(links)s"), Message("Removed the tag from %(links)s.")),
    "rename_tag": (Message("Rename the tag “%(old_tag)s” to “%(tag)s”"), Message("Renamed the tag on %(links)s.")),
    "delete_tag": (Message("Remove the tag “%(tag)s” from %(links)s"), Message("Deleted the tag from %(links)s.")),
    "set_target": (Message("Change the target of %(links)s"), Message("Changed the target of %(links)s.")),
    "schedule": (
        Message("Schedule a change of target for %(links)s"),
        Message("Scheduled a change of target for %(links)s."),
    ),
    "set_end": (
        Message("Set the expiry date of %(links)s to %(end)s"),
        Message("Changed the expiry date of %(links)s."),
    ),
    "remove_end": (
        Message("Remove the expiry date from %(links)s"),
        Message("Removed the expiry date from %(links)s."),
    ),
    "set_expired_url": (
        Message("Redirect %(links)s to %(expired_url)s after expiry"),
        Message("Changed “Target after expiry” for %(links)s."),
    ),
    "set_expiry": (
        Message("Set the expiry date of %(links)s to %(end)s, and redirect to %(expired_url)s after that date"),
        Message("Changed the expiry date and “Target after expiry” for %(links)s."),
    ),
    "remove_expired_url": (
        Message("Remove the target after expiry from %(links)s"),
        Message("Removed the target after expiry from %(links)s."),
    ),
    "enable": (Message("Enable %(links)s"), Message("Enabled %(links)s.")),
    "disable": (Message("Disable %(links)s"), Message("Disabled %(links)s.")),
    "delete": (Message("Delete %(links)s"), Message("Deleted %(links)s.")),
    "restore": (Message("Restore %(links)s"), Message("Restored %(links)s.")),
    "erase": ("", Message("Erased %(links)s permanently.")),
}
_UNDO_RESULTS = {
    "undo": Message("Undid the change to %(links)s."),
    "undo_partly_failed": Message("Undid the change, except for %(links)s."),
    "undo_incomplete": Message("Undid only a part of the change to %(links)s. Check its settings."),
    "undo_failed": Message("Could not undo the change to %(links)s."),
}
# After these actions have been undone, the list reports the opposite action.
_OPPOSITES = {
    "add_tag": "remove_tag",
    "remove_tag": "add_tag",
    "enable": "disable",
    "disable": "enable",
    "delete": "restore",
}
_IMPORT_RESULTS = {"update": Message("Updated %(links)s.")}
_RESULTS = {action: result for action, (_, result) in ACTIONS.items()} | _UNDO_RESULTS | _IMPORT_RESULTS
_ADDED_TAG = Message("Added the tag “%(tag)s” to %(links)s.")
_BLOCKED = Message("%(domain)s is blocked.")
_RESTORED_AS_DISABLED = Message("Links to blocked domains are restored as disabled.")


def message_of(action: str, count: str, codes: Collection[str], tag: str = "") -> str:
    """Return the message that confirms a change, or an empty string if the action or the count is invalid.

    The message names the links if `codes` has as many as were changed. Otherwise, it has their number.
    `tag` is the tag that was added, if it is known.
    """
    if action not in _RESULTS or not COUNT.fullmatch(count):
        return ""
    if not int(count):
        return translate(Message("No links were changed."))
    names = ", ".join(f"/{code}" for code in sorted(codes) if len(codes) == int(count))
    message = _ADDED_TAG if tag and action == "add_tag" else _RESULTS[action]
    return translate(message, links=names or count_links(int(count)), tag=tag)


def undo_result(action: str, *, undone: int, failed: int) -> str:
    """Return the result for `message_of` after an action was undone. The arguments are numbers of links."""
    if failed:
        return "undo_partly_failed" if undone else "undo_failed"
    return _OPPOSITES.get(action, "undo")


def with_restore_note(message: str, *, has_blocked_links: bool) -> str:
    """Append a note if some of the restored links stay disabled."""
    if message and has_blocked_links:
        return f"{message} {translate(_RESTORED_AS_DISABLED)}"
    return message


def with_block_note(message: str, query: QueryParams, blocked_domain: str) -> str:
    """After links were disabled, also confirm the block. `blocked_domain` must come from the blocklist, not the URL."""
    if message and blocked_domain and query.get("done") == "disable":
        return f"{translate(_BLOCKED, domain=blocked_domain)} {message}"
    return message


def tag_message(query: QueryParams) -> str:
    """Return the message that confirms that a tag was renamed or deleted, or an empty string."""
    return message_of(query["done"], query.get("count", ""), ()) if query.get("done") in TAG_ACTIONS else ""


def is_large_change(query: QueryParams) -> bool:
    """Whether the list confirms a change of more than one page of links, or one that needed several steps."""
    action, count = query.get("done", ""), query.get("count", "")
    can_be_undone = action in ACTIONS.keys() - {"erase", *TAG_ACTIONS} and "undone" not in query
    return can_be_undone and bool(COUNT.fullmatch(count)) and (int(count) > LINKS_ON_A_PAGE or "in_steps" in query)
