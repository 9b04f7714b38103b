"""Compares the rows of an imported table with the saved links, and creates the new ones."""

import asyncio
import dataclasses
from collections.abc import Callable, Collection, Container, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import tzinfo
from itertools import chain

from urlshortener.errors import CodeTaken, InvalidRequest, LinkExists
from urlshortener.links.own_hosts import OwnHosts
from urlshortener.links.service import LinkService
from urlshortener.links.validation import NewLink
from urlshortener.principal import Principal
from urlshortener.web.dashboard.imports.errors import RowErrors, describe_errors, find_repeated_codes
from urlshortener.web.dashboard.imports.spellings import Replacement, find_replacements
from urlshortener.web.dashboard.imports.state import ImportState
from urlshortener.web.dashboard.imports.table import LinkTable
from urlshortener.web.dashboard.imports.updates import LinkUpdates, Update
from urlshortener.web.dashboard.link_form import as_tag, taken_code_error
from urlshortener.web.dashboard.utm_parameters import Campaigns, parameters_of

Errors = dict[int, InvalidRequest]
"""The error of each row that cannot be created, by position. LinkExists means that the row is skipped."""


@dataclass(frozen=True, slots=True)
class Findings:
    """What a preview says about the rows in the first part of a table. The keys are their positions."""

    errors: RowErrors = field(default_factory=RowErrors)
    existing: Mapping[int, str] = field(default_factory=dict)  # the code of the link that makes a row unnecessary
    duplicates: Mapping[int, str] = field(default_factory=dict)  # the code of a link with the same target
    updates: Mapping[int, Update] = field(default_factory=dict)
    replacements: Sequence[Replacement] = ()  # of campaign parameters with an unusual spelling
    created: int = 0  # the number of links that earlier parts have created


@dataclass(frozen=True, slots=True)
class Importer:
    """Handles the first part of a table during one request. Its methods raise Unavailable.

    A row is skipped if a link with the same code and target exists, so a table can be extended and imported again.
    Each row has an idempotency key, so that submitting the table again does not create a link twice.
    """

    links: LinkService
    campaigns: Campaigns
    principal: Principal
    own_hosts: OwnHosts
    zone: tzinfo  # of dates without a time zone
    count_new_links: Callable[[int], None]  # applies the rate limit

    @property
    def updates(self) -> LinkUpdates:
        return LinkUpdates(self.links, self.principal, self.own_hosts)

    async def suggest_tag(self, table: LinkTable) -> str:
        """Suggest the campaign of a table as a tag, so that the campaign has a report."""
        tag = as_tag(await asyncio.to_thread(lambda: table.untagged_campaign))
        renamed = tag and await self.links.tags.find_new_name(self.principal, tag)
        return renamed or tag

    async def check(self, table: LinkTable) -> Errors:
        """Return the errors of the rows, without creating a link."""
        rows, errors = await self._read_rows(table)
        found = await self.links.check_many(self.principal, list(rows.values()), self.own_hosts)
        errors |= {position: error for position, error in zip(rows, found, strict=True) if error is not None}
        errors |= await self.updates.find_existing(table, errors)
        errors |= find_repeated_codes(table, rows, errors)
        taken = {each: error.taken for each, error in errors_to_correct(errors).items() if isinstance(error, CodeTaken)}
        links = await self.links.get_many(self.principal, list(taken.values()))
        return errors | {position: taken_code_error(links[code]) for position, code in taken.items() if code in links}

    async def inspect(self, table: LinkTable, state: ImportState, errors: Errors) -> Findings:
        """Describe these errors, and find duplicates and the values that differ from those of existing links."""
        rows, _ = await self._read_rows(table)
        found = await self._find_duplicates(rows)
        keys = state.idempotency_keys(table.first_part())
        # After going back in the browser, a row's own link is not a duplicate.
        used = await self.links.find_used_keys(self.principal, [keys[position] for position in found]) if found else ()
        existing = {position: error.taken for position, error in errors.items() if isinstance(error, LinkExists)}
        return Findings(
            errors=await describe_errors(self.links, self.principal, table, errors_to_correct(errors), self.own_hosts),
            existing=existing,
            duplicates={each: code for each, code in found.items() if each not in errors and keys[each] not in used},
            updates=await self.updates.find(table, errors),
            replacements=await self._find_replacements(rows, {*existing, *found}),
            created=await self.links.count_created(self.principal, state.key_prefix) if state.done else 0,
        )

    async def without_duplicates(self, table: LinkTable, marked: Collection[str]) -> LinkTable:
        """Remove the rows at these positions, unless they have been edited so that they are no longer duplicates."""
        rows, _ = await self._read_rows(table)
        duplicates = await self._find_duplicates(rows)
        return await asyncio.to_thread(table.without, {position for position in duplicates if str(position) in marked})

    async def create(self, table: LinkTable, state: ImportState, kept: Container[int], *, only_valid: bool) -> Errors:
        """Create the links of a table that has only one part, and return its errors.

        If a row has an error other than LinkExists, nothing is created, unless `only_valid` is set or the
        position of the row is in `kept`.
        """
        keys = state.idempotency_keys(table)
        errors = await self.check(table)
        # If a row is submitted again, its code is taken by its own link.
        used = await self.links.find_used_keys(self.principal, keys)
        errors = {position: error for position, error in errors.items() if keys[position] not in used}
        if errors_to_correct(errors, kept) and not only_valid:
            return errors
        refused = await self._create_rows(table, keys, errors)
        taken = [position for position, error in refused.items() if isinstance(error, CodeTaken)]
        checked = await self.check(table) if taken else {}  # only this finds LinkExists
        return errors | refused | {position: checked[position] for position in taken if position in checked}

    async def has_created_links(self, state: ImportState) -> bool:
        """Return whether any part of this import has created a link."""
        return bool(await self.links.find_created(self.principal, state.key_prefix, 1))

    async def _create_rows(self, table: LinkTable, keys: Sequence[str], excluded: Container[int]) -> Errors:
        """Create the links of all rows except those in `excluded`."""
        rows, errors = await self._read_rows(table)
        new = {
            position: dataclasses.replace(row, idempotency_key=keys[position])
            for position, row in rows.items()
            if position not in excluded
        }
        self.count_new_links(len(new))
        created = await self.links.create_many(self.principal, list(new.values()), self.own_hosts)
        self.campaigns.clear_cache()
        errors |= {
            position: each for position, each in zip(new, created, strict=True) if isinstance(each, InvalidRequest)
        }
        return {position: error for position, error in errors.items() if position not in excluded}

    async def _find_duplicates(self, rows: Mapping[int, NewLink]) -> dict[int, str]:
        """Find the rows without a code whose target already has an active link. Return that link's code by position."""
        urls = {position: row.url for position, row in rows.items() if not row.code}
        codes = await self.links.find_by_urls(self.principal, urls.values(), self.own_hosts)
        return {position: codes[url] for position, url in urls.items() if url in codes}

    async def _find_replacements(
        self, rows: Mapping[int, NewLink], positions_with_link: Container[int]
    ) -> Sequence[Replacement]:
        """Find unusual spellings of campaign parameters. The spellings of rows that already have a link are kept."""
        urls = {position: row.url for position, row in rows.items() if "utm_" in row.url}
        if not urls:
            return ()
        existing = (parameters_of(url) for each, url in urls.items() if each in positions_with_link)
        saved = chain(await self.campaigns.recent(self.principal), existing)
        return await asyncio.to_thread(find_replacements, urls.values(), saved)

    async def _read_rows(self, table: LinkTable) -> tuple[dict[int, NewLink], Errors]:
        """Return the links of the valid rows by position, and the errors of the others. Copies are left out."""
        all_rows, copies = await asyncio.to_thread(lambda: (table.first_part().links(self.zone), table.copies))
        rows = {position: row for position, row in all_rows.items() if position not in copies}
        links = {position: row for position, row in rows.items() if isinstance(row, NewLink)}
        return links, {position: row for position, row in rows.items() if isinstance(row, InvalidRequest)}


def existing_codes(table: LinkTable, errors: Errors) -> dict[int, str]:
    """Return the code of each link that already matches its row, by row number."""
    return {table.numbers[each]: error.taken for each, error in errors.items() if isinstance(error, LinkExists)}


def errors_to_correct(errors: Errors, kept: Container[int] = ()) -> Errors:
    """Return the errors that the user must correct. Rows in `kept` and rows whose link exists are skipped."""
    return {each: error for each, error in errors.items() if not (isinstance(error, LinkExists) or each in kept)}
