"""Writes CSV tables as a ZIP file while it is being sent, without keeping it in memory or on disk."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Iterable, Mapping, Sequence
from contextlib import aclosing
from dataclasses import dataclass
from datetime import datetime
from itertools import count
from zipfile import ZIP_DEFLATED, ZipFile, ZipInfo

from urlshortener.transfer.spreadsheet import format_rows
from urlshortener.web.csv_export import BYTE_ORDER_MARK, Rows

MAX_ROWS = 1_000_000  # in one file; Excel opens at most 1,048,576
_MAX_BYTES = 1024**3  # in one file; from 2 GiB, ZIP needs an extension that not every program can read


@dataclass(frozen=True, slots=True)
class Table:
    """The content of `name`.csv. A long table continues in `name`-2.csv and so on, each with the header."""

    name: str
    header: Sequence[str]
    batches: AsyncIterator[Rows]  # each has at most a few thousand rows


class _Output:
    """Collects what ZipFile writes. It cannot seek, so ZipFile writes the size of each file after its content."""

    def __init__(self) -> None:
        self._parts: list[bytes] = []

    def write(self, data: bytes, /) -> int:
        self._parts.append(data)
        return len(data)

    def flush(self) -> None:
        pass

    def close(self) -> None:
        pass

    def take(self) -> bytes:
        parts, self._parts = self._parts, []
        return b"".join(parts)


async def zip_stream(texts: Mapping[str, str], tables: Iterable[Table], now: datetime) -> AsyncGenerator[bytes, None]:
    """Yield the parts of a ZIP file. `texts` are additional files, by name.

    If a table raises an exception, the end of the ZIP file is missing, so it cannot be mistaken for a complete one.
    """
    output = _Output()
    with ZipFile(output, "w") as archive:
        for name, text in texts.items():
            archive.writestr(_file_info(name, now), text)
        for table in tables:
            async with aclosing(_write_table(archive, table, now)) as steps:  # its file must be closed first
                async for _ in steps:
                    if part := output.take():
                        yield part
    yield output.take()


async def _write_table(archive: ZipFile, table: Table, now: datetime) -> AsyncGenerator[None, None]:
    """Write the files of a table, and yield after each batch."""
    batch = await anext(table.batches, None)
    for number in count(1):
        name = f"{table.name}-{number}.csv" if number > 1 else f"{table.name}.csv"
        with archive.open(_file_info(name, now), "w") as file:
            rows, size = 0, file.write((BYTE_ORDER_MARK + format_rows([table.header])).encode())
            while batch is not None and (not rows or (rows + len(batch) <= MAX_ROWS and size < _MAX_BYTES)):
                rows += len(batch)
                size += file.write(format_rows(batch).encode())
                yield
                await asyncio.sleep(0)  # let redirects run
                batch = await anext(table.batches, None)
        if batch is None:
            return


def _file_info(name: str, now: datetime) -> ZipInfo:
    info = ZipInfo(name, now.timetuple()[:6])
    info.compress_type = ZIP_DEFLATED
    return info
