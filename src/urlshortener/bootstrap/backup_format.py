"""The format of backups: a compressed tar archive with the files of DATA_DIR.

The file SHA256SUMS in the archive lists the checksums of all other files, for `sha256sum --check`.
"""

import gzip
import hashlib
import os
import tarfile
import zlib
from collections.abc import Iterator
from pathlib import Path, PurePosixPath

from urlshortener.errors import InvalidRequest

_SUMS = "SHA256SUMS"
_COMPRESSION_LEVEL = 6
_READ_BYTES = 1024 * 1024
_MAX_SUMS_BYTES = 64 * 1024 * 1024  # read into memory


def pack(folder: Path, archive: Path) -> None:
    """Write all files in a folder to a new archive, and read it back to check it."""
    paths = {str(path.relative_to(folder)): path for path in sorted(folder.rglob("*")) if path.is_file()}
    sums = "".join(f"{_digest(path)}  {name}\n" for name, path in paths.items())
    (folder / _SUMS).write_text(sums)
    with os.fdopen(os.open(archive, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
        with tarfile.open(fileobj=file, mode="w:gz", compresslevel=_COMPRESSION_LEVEL) as tar:
            for name, path in {_SUMS: folder / _SUMS, **paths}.items():
                tar.add(path, name)
        file.flush()
        os.fsync(file.fileno())
    check(archive)


def check(archive: Path) -> None:
    """Read the whole archive, and raise InvalidRequest if it is damaged or incomplete."""
    _read(archive, None)


def unpack(archive: Path, folder: Path) -> None:
    """Write the files to a new folder, and check them. Raises InvalidRequest if one is damaged or missing."""
    _read(archive, folder)
    (folder / _SUMS).unlink()


def _read(archive: Path, folder: Path | None) -> None:
    try:
        with tarfile.open(archive, "r:gz") as tar:
            found = dict(_members(tar, folder))
            sums = tar.extractfile(_SUMS) if _SUMS in found else None
            lines = sums.read(_MAX_SUMS_BYTES).decode().splitlines() if sums else []
            expected = dict(line.split("  ", 1)[::-1] for line in lines)
    except (tarfile.TarError, EOFError, zlib.error, ValueError, gzip.BadGzipFile) as error:
        raise InvalidRequest(f"{archive} cannot be read as a backup: {error}.") from error
    found.pop(_SUMS, None)
    if not expected or found != expected:
        raise InvalidRequest(f"{archive} is not a complete backup: its files do not match the checksums in {_SUMS}.")


def _members(tar: tarfile.TarFile, folder: Path | None) -> Iterator[tuple[str, str]]:
    """Yield the name and the checksum of each file. If a folder is given, write the files to it."""
    for member in tar:
        name = PurePosixPath(member.name)
        source = tar.extractfile(member) if member.isfile() else None
        if source is None or name.is_absolute() or ".." in name.parts:
            raise ValueError(f"it contains {member.name}, which is not an ordinary file")
        path = Path(os.devnull) if folder is None else folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        digest = hashlib.sha256()
        with path.open("wb") as target:
            while part := source.read(_READ_BYTES):
                digest.update(part)
                target.write(part)
            if folder is not None:
                target.flush()
                os.fsync(target.fileno())
        yield str(name), digest.hexdigest()


def _digest(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def sync_folder(folder: Path) -> None:
    """Flush the directory entries of a folder to disk."""
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
