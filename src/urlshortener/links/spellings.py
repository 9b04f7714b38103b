"""Finds the codes of cached links regardless of case."""

from collections import defaultdict

_BUCKETS = 1024


class Spellings:
    """The cached codes that contain upper-case letters. Other codes are found by converting a request to lower case.

    Earlier versions generated such codes, so there may be a million. A dictionary would need an entry and an object for
    each. Instead, the codes are stored as lines in a few byte arrays, which adds only one byte to each code.
    """

    def __init__(self) -> None:
        self._buckets: defaultdict[int, bytearray] = defaultdict(lambda: bytearray(b"\n"))

    def add(self, code: bytes) -> None:
        if code != code.lower():
            self._bucket(code).extend(code + b"\n")

    def remove(self, code: bytes) -> None:
        """Remove a code that was added."""
        if code != code.lower():
            bucket = self._bucket(code)
            start = bucket.index(b"\n%b\n" % code)
            del bucket[start : start + len(code) + 1]

    def find(self, code: bytes) -> list[bytes]:
        """Return the code in lower case, followed by its other spellings that were added."""
        bucket, found = self._bucket(code), [code.lower()]
        lines, wanted, start = bucket.lower(), b"\n%b\n" % code.lower(), 0
        while start := lines.find(wanted, start) + 1:
            found.append(bytes(bucket[start : start + len(code)]))
        return found

    def _bucket(self, code: bytes) -> bytearray:
        return self._buckets[hash(code.lower()) % _BUCKETS]
