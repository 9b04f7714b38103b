"""Copies SQLite files that other processes are using."""

import sqlite3
import time
from pathlib import Path
from urllib.parse import quote

from urlshortener.errors import StoreUnavailable

_LOCK_SECONDS = 10.0
_COPY_SECONDS = 600.0
_PAGES_PER_STEP = 10_000


class Snapshot:
    """The content of a SQLite file at the moment when this object is created.

    Other processes can continue to write, but their write-ahead log grows until the snapshot is closed. Raises
    StoreUnavailable if the file cannot be read.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        try:
            self._connection = sqlite3.connect(
                f"file:{quote(str(path.absolute()))}?mode=rw", uri=True, timeout=_LOCK_SECONDS, isolation_level=None
            )
            self._connection.execute("BEGIN")
            self._connection.execute("SELECT count(*) FROM sqlite_schema").fetchone()  # this read starts the snapshot
        except sqlite3.Error as error:
            raise _unreadable(path, error) from error

    def copy_to(self, path: Path) -> None:
        """Write the content to a new file, and check it. Raises StoreUnavailable if this takes more than 10 minutes."""
        end = time.monotonic() + _COPY_SECONDS

        def check_time(*_: int) -> None:
            if time.monotonic() > end:
                raise StoreUnavailable(f"Copying {self._path} took more than {_COPY_SECONDS / 60:g} minutes.")

        copy = sqlite3.connect(path)
        try:
            self._connection.backup(copy, pages=_PAGES_PER_STEP, progress=check_time)
        except sqlite3.Error as error:
            raise StoreUnavailable(f"{self._path} cannot be copied to {path.parent}: {error}.") from error
        finally:
            copy.close()
        check_integrity(path)

    def close(self) -> None:
        self._connection.close()


def check_integrity(path: Path) -> None:
    """Raise StoreUnavailable if a SQLite file is damaged. No other process may use the file."""
    connection = sqlite3.connect(path)
    try:
        (result,) = connection.execute("PRAGMA integrity_check(1)").fetchone()
    except sqlite3.Error as error:
        raise _unreadable(path, error) from error
    finally:
        connection.close()
    if result != "ok":
        raise StoreUnavailable(f"{path} is damaged: {result}")


def _unreadable(path: Path, error: sqlite3.Error) -> StoreUnavailable:
    return StoreUnavailable(f"{path} cannot be read: {error}.")
