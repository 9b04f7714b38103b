"""`urlshortener change`: change or delete many links, through the API of the running service."""

import argparse
import asyncio
import json
import sys
from collections.abc import Mapping, Sequence
from datetime import tzinfo
from typing import Any

from urlshortener.cli.api_client import ApiClient, Progress
from urlshortener.links.bulk_change import MAX_CHANGED_LINKS
from urlshortener.settings import Settings
from urlshortener.transfer.times import parse_time


async def run(settings: Settings, arguments: argparse.Namespace) -> int:
    """Change the links. Return 0, or 1 if the user does not confirm the deletion."""
    must_confirm = arguments.delete and not arguments.yes and not arguments.dry_run
    if must_confirm and not sys.stdin.isatty():
        raise argparse.ArgumentError(None, "Without a terminal, --delete requires --yes.")
    requests = _requests(arguments, settings.timezone)
    api = ApiClient(settings, arguments.server)
    verb = "deleted" if arguments.delete else "changed"
    with Progress("links") as progress:
        for request in requests:
            progress.total += (await _send(api, {**request, "dry_run": True}))["changed"]
        if (unknown := len(set(arguments.codes)) - progress.total) > 0:
            print(f"Codes without a link: {unknown:,}.", file=sys.stderr)
        if arguments.dry_run:
            print(f"{_links(progress.total)} would be {verb}.")
            return 0
        if must_confirm and progress.total and not await _confirm(f"Delete {_links(progress.total)}?"):
            return 1
        for request in requests:
            await _change(api, request, progress)
    print(f"{_links(progress.done)} {verb}.")
    return 0


async def _change(api: ApiClient, request: Mapping[str, Any], progress: Progress) -> None:
    """Repeat the request until all links that it selects are changed."""
    cursor: Mapping[str, str] = {}
    while True:
        result = await _send(api, {**request, **cursor})
        progress.add(result["changed"])
        if result["next_cursor"] is None:
            return
        cursor = {"cursor": result["next_cursor"]}


async def _send(api: ApiClient, request: Mapping[str, Any]) -> Any:
    return await api.post("/api/v1/urls/changes", json.dumps(request).encode())


def _requests(arguments: argparse.Namespace, zone: tzinfo) -> Sequence[Mapping[str, Any]]:
    """Return the bodies of the requests. Raises ArgumentError."""
    try:
        selected, change = _filter(arguments, zone), _new_values(arguments, zone)
    except ValueError as error:  # from parse_time
        raise argparse.ArgumentError(None, str(error)) from None
    codes = list(dict.fromkeys(arguments.codes))
    if not change:
        raise argparse.ArgumentError(None, "Say what to change, for example with --add-tag TAG or --disable.")
    if bool(codes) is bool(selected):
        raise argparse.ArgumentError(None, "Select links either by their codes or by filters, such as --tag TAG.")
    if selected:
        return [{"filter": selected, "change": change}]
    return [
        {"codes": codes[start : start + MAX_CHANGED_LINKS], "change": change}
        for start in range(0, len(codes), MAX_CHANGED_LINKS)
    ]


def _filter(arguments: argparse.Namespace, zone: tzinfo) -> Mapping[str, Any]:
    return _without_none(
        q=arguments.search,
        tag=arguments.tag,
        url=arguments.url,
        domain=arguments.domain,
        created_by=arguments.created_by,
        state=arguments.state,
        created_after=_time(arguments.created_after, zone),
        created_before=_time(arguments.created_before, zone),
    )


def _new_values(arguments: argparse.Namespace, zone: tzinfo) -> Mapping[str, Any]:
    change = _without_none(
        url=arguments.new_url,
        enabled=arguments.enabled,
        add_tags=arguments.add_tag,
        remove_tags=arguments.remove_tag,
        delete=arguments.delete,
    )
    if arguments.expires_at is not None:
        is_removed = arguments.expires_at == "never"
        change["expires_at"] = None if is_removed else _time(arguments.expires_at, zone, is_end=True)
    if arguments.expired_url is not None:
        change["expired_url"] = None if arguments.expired_url == "none" else arguments.expired_url
    return change


def _without_none(**fields: Any) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value is not None}


def _time(text: str | None, zone: tzinfo, *, is_end: bool = False) -> str | None:
    return None if text is None else parse_time(text, zone, is_end=is_end).isoformat()


def _links(count: int) -> str:
    return "1 link" if count == 1 else f"{count:,} links"


async def _confirm(question: str) -> bool:
    """Ask the question in the terminal. Unlike `input`, this can be cancelled by Ctrl-C."""
    print(f"{question} [y/N] ", end="", flush=True)
    loop = asyncio.get_running_loop()
    has_answer = asyncio.Event()
    loop.add_reader(sys.stdin, has_answer.set)
    try:
        await has_answer.wait()
    finally:
        loop.remove_reader(sys.stdin)
    return sys.stdin.readline().strip().lower() in ("y", "yes")
