"""`urlshortener import`: create links from a CSV file, through the API of the running service."""

import argparse
import asyncio
from http import HTTPStatus
from pathlib import Path

from urlshortener.cli.api_client import ApiClient, Progress
from urlshortener.errors import InvalidRequest
from urlshortener.settings import Settings
from urlshortener.transfer.batches import MAX_ROWS, batches
from urlshortener.transfer.csv_reader import read_table
from urlshortener.transfer.result_file import ResultFile
from urlshortener.transfer.spreadsheet import match_columns


async def run(settings: Settings, arguments: argparse.Namespace) -> int:
    """Import the file. Return 0, or 1 if a row failed."""
    api = ApiClient(settings, arguments.server)
    try:
        with Progress("rows") as progress:
            progress.total = await _count_rows(arguments.file)
            links, errors = await _import(arguments.file, api, progress)
    except OSError as error:
        raise InvalidRequest(f"{error.filename or arguments.file}: {error.strerror}") from None
    print(f"{progress.done - progress.failed:,} of {progress.total:,} links imported.")
    if links:
        print(f"Their short URLs are in {links}.")
    if errors:
        print(
            f"{progress.failed:,} rows failed. They are in {errors}, with the reasons. Correct them there, and import"
            " that file."
        )
    return 1 if errors else 0


async def _count_rows(path: Path) -> int:
    """Return the number of rows. Raises InvalidRequest if the file is not valid, before any link is created."""
    count = 0
    with path.open("rb") as file:
        table = read_table(file)
        match_columns(table.names)
        for _ in table.rows:
            count += 1
            if count % MAX_ROWS == 0:
                await asyncio.sleep(0)  # Ctrl-C takes effect here
    return count


async def _import(path: Path, api: ApiClient, progress: Progress) -> tuple[Path | None, Path | None]:
    """Create the links. Return the files with the imported rows and with the failed rows, or None if there are none."""
    with path.open("rb") as file:
        table = read_table(file)
        with (
            ResultFile(path, table, "imported", "short_url") as links,
            ResultFile(path, table, "errors", "error") as errors,
        ):
            for batch in batches(table):
                response = await api.post("/api/v1/urls/bulk", batch.content, "text/csv")
                for row, result in zip(batch.rows, response["items"], strict=True):
                    if result["status"] == HTTPStatus.CREATED:
                        links.add(result["link"]["short_url"], row)
                    else:
                        errors.add(result["problem"]["detail"], row)
                        progress.failed += 1
                progress.add(len(batch.rows))
    return links.path, errors.path
