"""An in-memory cache of links. If a link changes, its entry becomes stale and is looked up again."""

import math
import struct
from array import array
from collections import OrderedDict
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta

import msgspec

from urlshortener.links.forwarding import append_query
from urlshortener.links.link import Destination, Link, RedirectOptions
from urlshortener.links.spellings import Spellings
from urlshortener.links.target_url import MAX_TARGET_BYTES

# How long an entry stays fresh if the process may have missed a change. This applies to links that were read from a
# replica that may be behind, and to links that were read while the listener for changes was disconnected.
LIFE_SECONDS = 60.0
LISTENER_GRACE_SECONDS = 55.0  # how long a generation continues after the listener was disconnected
MAX_DOUBTFUL = 5_000  # if more links may have changed during a disconnect, all entries become stale, which is faster
MAX_CHANGED = 100_000  # maximum number of recently changed links to remember
MAX_ALIASES = 10_000

# The freshness of an entry: not fresh, fresh for LIFE_SECONDS, or fresh until its generation (see LinkCache) ends.
_NOT_FRESH = 0
_FRESH_FOR_A_MINUTE = 1
_FRESH = 2

# The fields of an entry: generation, freshness, version, time of the read, expiry of the link (in microseconds since
# 1970), slot and flags. The target follows them.
_ENTRY = struct.Struct("<IBQdqIB")
_unpack = _ENTRY.unpack_from
_TARGET = _ENTRY.size

# The flags of an entry.
_APPENDS_QUERY = 1
_HAS_OPTIONS = 2  # the target is followed by a line break and the options as JSON

_decode_options = msgspec.json.Decoder(RedirectOptions).decode
_NEVER_EXPIRES = 2**63 - 1
_IS_GONE = -1
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_MICROSECOND = timedelta(microseconds=1)


def microseconds(at: datetime) -> int:
    """Return the time in microseconds since 1970."""
    return (at - _EPOCH) // _MICROSECOND


@dataclass(frozen=True, slots=True, eq=False)
class PendingRead:
    """A database read in progress. Its result may not include changes that are made at the same time."""

    began_at: float
    generation: int
    was_listening: bool
    changed: set[str] = field(default_factory=set)


@dataclass(frozen=True, slots=True)
class CachedLink:
    """A decoded cache entry."""

    destination: Destination
    generation: int  # the generation in which the read began
    freshness: int
    read_at: float
    last_up_to_date_at: float
    """When the entry was last known to be up to date. Infinity means that it still is."""


class LinkCache:
    """Links in memory, up to a total size. The least recently used links are evicted first.

    A *fresh* entry is used without a lookup. An entry is fresh if it was read in the current generation (see below) and
    the link has not changed since. If the process may have missed a change (see LIFE_SECONDS), the entry is fresh for
    only a minute. All other entries are *stale*. They stay in the cache, and are served if no database answers.

    A *generation* is a period in which the process is notified of every change, though some notifications may be late.
    If the listener loses its connection, the generation continues for up to 55 s. If the listener reconnects in this
    time and can read the changes that it missed, only the changed links become stale. So the whole cache is still
    usable after a failover. Otherwise, a new generation begins, and all entries become stale.

    If a link changes while it is being read, the result is not cached, because it may not include the change.
    A result may also have a lower version than the cached entry. Such a result is discarded if it is from a replica, or
    if its read began before the entry was read. Otherwise, it replaces the entry, because a failover can undo changes.

    **Each entry is one `bytes` object** that contains all fields. This needs a third of the memory of ordinary Python
    objects. The garbage collector ignores `bytes` objects, so its pauses do not become longer as the cache grows.

    Entries are evicted with the CLOCK algorithm, which approximates "least recently used" and is very fast. Each entry
    has a slot in a ring. The slot is marked when the entry is used. If the cache is full, a hand moves around the ring.
    It clears each mark, and evicts the first entry without a mark.

    An *alias* is a code that differs from the code of its link only in case, such as `CAT` for the link `cat`. An alias
    is valid for LIFE_SECONDS. After that, it is looked up again, because an earlier version of the program may have
    created a separate link `CAT` in the meantime.
    """

    def __init__(self, max_bytes: int, clock: Callable[[], float]) -> None:
        self._max_bytes = max_bytes
        self._clock = clock
        self._entries: dict[bytes, bytes] = {}
        self._ring: list[bytes | None] = []  # the code in each slot
        self._marks = bytearray()
        self._free_slots: list[int] = []
        self._hand = 0
        self._aliases: dict[bytes, tuple[bytes, float]] = {}  # the code of the link, and when it was read
        self._spellings = Spellings()
        self._reads: set[PendingRead] = set()
        self._changed = ExpiringSet(LIFE_SECONDS, MAX_CHANGED, clock)
        self._changed_before_loss: set[str] = set()
        self._generation = 0
        self._ended_at = array("d", [math.inf])  # when each generation ended
        self.is_listening = False
        self.bytes = 0  # estimated
        self.hits = 0

    def __len__(self) -> int:
        return len(self._entries)

    @property
    def is_full(self) -> bool:
        """Whether there is no room for another link."""
        return self.bytes + _RESERVE_BYTES > self._max_bytes

    def live_location(self, code: bytes, query: bytes, now: int) -> bytes | None:
        """Return where a link leads at `now` (microseconds since 1970). `query` is the escaped query of the request.

        Return None if the link has no fresh entry, does not redirect, or has options. Most redirects use this method,
        so it must be fast.
        """
        entry = self._entries.get(code)
        if entry is None:
            return None
        generation, freshness, _, read_at, expires_at, slot, flags = _unpack(entry)
        if (
            generation != self._generation
            or now >= expires_at
            or flags >= _HAS_OPTIONS
            or (freshness != _FRESH and not (freshness and self._clock() < read_at + LIFE_SECONDS))
        ):
            return None
        self._marks[slot] = 1
        self.hits += 1
        return append_query(entry[_TARGET:], query) if query and flags else entry[_TARGET:]

    def code_of_alias(self, alias: bytes) -> bytes | None:
        """Return the code of the link to which this alias leads, or None if the alias must be looked up."""
        code, read_at = self._aliases.get(alias, (None, 0.0))
        return code if self._clock() < read_at + LIFE_SECONDS else None

    def put_alias(self, alias: str, code: str, reading: PendingRead) -> None:
        """Remember that no link has exactly the code `alias`, so this alias leads to the link `code`."""
        if len(self._aliases) >= MAX_ALIASES:
            self._aliases.clear()  # simpler than removing the oldest; aliases that are still used are looked up again
        self._aliases[alias.encode()] = code.encode(), reading.began_at

    def known(self, code: str) -> Destination | None:
        """Return the cached link if it is fresh, otherwise None."""
        held = self.get(code)
        if held is None or not self._is_fresh(held):
            return None
        self.hits += 1
        return held.destination

    def get(self, code: str) -> CachedLink | None:
        """Return the cached link, even if it is stale, or None. The code may be an alias."""
        key, known_since = code.encode(), math.inf
        if key not in self._entries:
            key, known_since = self._aliases.get(key, (key, math.inf))
        entry = self._entries.get(key)
        if entry is None:
            return None
        self._marks[_slot(entry)] = 1
        held = self._decode(key, entry)
        return held if self._clock() < known_since + LIFE_SECONDS else replace(held, freshness=_NOT_FRESH)

    def get_in_any_case(self, code: str) -> list[CachedLink]:
        """Return the cached links whose code differs from this one at most in case, even if they are stale."""
        keys = self._spellings.find(code.encode())
        return [self._decode(key, entry) for key in keys if (entry := self._entries.get(key))]

    @contextmanager
    def reading(self) -> Iterator[PendingRead]:
        """Use this context for every database read. It records which links change during the read."""
        reading = PendingRead(self._clock(), self._generation, self.is_listening)
        self._reads.add(reading)
        try:
            yield reading
        finally:
            self._reads.discard(reading)

    def put(self, link: Link, reading: PendingRead, *, from_primary: bool, is_current: bool = False) -> bool:
        """Cache a link that was read. Return False if it may be outdated and must be read again.

        `is_current` means that the replica was up to date: it had every change that this process knew of before the
        read.
        """
        if link.code in reading.changed:
            return False
        held = self._entry(link.code)
        if held is not None and held.destination.version > link.version:
            overlaps = held.read_at > reading.began_at
            if overlaps or not from_primary:
                return False
        lasts = from_primary or (is_current and link.code not in self._changed)
        if held is None or lasts or not self._is_fresh(held):
            freshness = _FRESH if lasts and reading.was_listening else _FRESH_FOR_A_MINUTE
            self._put(link.code, link.destination, reading.generation, freshness, reading.began_at)
        return True

    def put_changed(self, link: Link, reading: PendingRead) -> None:
        """Cache a link that this process has changed. The entry is stale if the link may have changed again."""
        is_void = link.code in reading.changed
        held = self._entry(link.code)
        self.changed(link.code)
        if held is None or held.destination.version <= link.version:
            freshness = _NOT_FRESH if is_void else _FRESH if reading.was_listening else _FRESH_FOR_A_MINUTE
            self._put(link.code, link.destination, reading.generation, freshness, reading.began_at)

    def put_deleted(self, code: str) -> None:
        """Mark a cached link as deleted by this process. The entry is stale, so the next request looks it up again."""
        self.changed(code)
        if (held := self._entry(code)) is not None:
            deleted = replace(held.destination, is_gone=True, version=held.destination.version + 1)
            self._put(code, deleted, held.generation, held.freshness, held.read_at)

    def remove(self, code: str) -> None:
        self._remove(code.encode())

    def changed(self, code: str) -> None:
        """Make the entry of a changed link stale, and do not cache the results of reads that are in progress."""
        self._changed.add(code)
        for reading in self._reads:
            reading.changed.add(code)
        if (held := self._entry(code)) is not None:
            self._put(code, held.destination, held.generation, _NOT_FRESH, min(held.last_up_to_date_at, self._clock()))

    def changed_recently(self, code: str) -> bool:
        """Return whether the link has changed so recently that a replica may not have the change yet."""
        return code in self._changed

    def connected(self, missed_changes: Collection[str] | None) -> None:
        """Call this when the listener for changes has connected.

        `missed_changes` are the codes of the links that have changed since `lost` was called, or None if unknown.
        """
        doubtful = self._changed_before_loss.union(missed_changes or ())
        if missed_changes is None or not self._is_disconnected or len(doubtful) > MAX_DOUBTFUL:
            self._begin_generation()
        else:
            for code in doubtful:
                self.changed(code)
            self._ended_at[self._generation] = math.inf
        self.is_listening = True

    def lost(self, silent_seconds: float) -> None:
        """Call this when the listener is disconnected. It may have missed changes in the last `silent_seconds`."""
        if self.is_listening:
            self._ended_at[self._generation] = self._clock() - silent_seconds
            # A new primary may not have the latest changes, so recently changed links are looked up after a reconnect.
            self._changed_before_loss = set(self._changed)
            self.is_listening = False

    def expire_if_disconnected(self) -> None:
        """Make all entries stale if the listener is still disconnected. Call this after LISTENER_GRACE_SECONDS."""
        if self._is_disconnected:
            self._begin_generation()

    @property
    def _is_disconnected(self) -> bool:
        return not math.isinf(self._ended_at[self._generation])

    def _begin_generation(self) -> None:
        self._ended_at[self._generation] = min(self._ended_at[self._generation], self._clock())
        self._ended_at.append(math.inf)
        self._generation += 1

    def _entry(self, code: str) -> CachedLink | None:
        key = code.encode()
        entry = self._entries.get(key)
        return None if entry is None else self._decode(key, entry)

    def _decode(self, key: bytes, entry: bytes) -> CachedLink:
        generation, freshness, version, read_at, expires_at, _, flags = _unpack(entry)
        is_gone = expires_at == _IS_GONE
        expiry = None if is_gone or expires_at == _NEVER_EXPIRES else _EPOCH + expires_at * _MICROSECOND
        target, _, options = entry[_TARGET:].partition(b"\n")
        destination = Destination(
            key.decode(),
            target.decode("ascii"),
            expiry,
            is_gone,
            version,
            bool(flags & _APPENDS_QUERY),
            _decode_options(options) if options else None,
        )
        last_up_to_date_at = self._ended_at[generation] if freshness == _FRESH else read_at
        return CachedLink(destination, generation, freshness, read_at, last_up_to_date_at)

    def _is_fresh(self, held: CachedLink) -> bool:
        if held.generation != self._generation or held.freshness == _NOT_FRESH:
            return False
        return held.freshness == _FRESH or self._clock() < held.read_at + LIFE_SECONDS

    def _put(self, code: str, destination: Destination, generation: int, freshness: int, read_at: float) -> None:
        key = code.encode()
        self._aliases.pop(key, None)
        held = self._entries.get(key)
        slot = self._new_slot(key) if held is None else _slot(held)
        expires_at = _IS_GONE if destination.is_gone else _NEVER_EXPIRES
        if destination.expires_at is not None and not destination.is_gone:
            expires_at = microseconds(destination.expires_at)
        flags = _APPENDS_QUERY * destination.appends_query | _HAS_OPTIONS * (destination.options is not None)
        fields = _ENTRY.pack(generation, freshness, destination.version, read_at, expires_at, slot, flags)
        entry = fields + destination.target.encode("ascii")
        if destination.options:
            entry += b"\n" + msgspec.json.encode(destination.options)
        self._entries[key] = entry
        self.bytes += _bytes_of(key, entry) - (_bytes_of(key, held) if held is not None else 0)
        while self.bytes > self._max_bytes:
            self._advance_hand()

    def _new_slot(self, code: bytes) -> int:
        self._spellings.add(code)
        if self._free_slots:
            slot = self._free_slots.pop()
            self._ring[slot] = code
            self._marks[slot] = 0
            return slot
        self._ring.append(code)
        self._marks.append(0)
        return len(self._ring) - 1

    def _advance_hand(self) -> None:
        """Move the hand by one slot: clear its mark, or evict its entry if it is not marked."""
        slot = self._hand
        self._hand = (slot + 1) % len(self._ring)
        if self._marks[slot]:
            self._marks[slot] = 0
        elif (code := self._ring[slot]) is not None:
            self._remove(code)

    def _remove(self, code: bytes) -> None:
        entry = self._entries.pop(code, None)
        if entry is not None:
            slot = _slot(entry)
            self._spellings.remove(code)
            self._ring[slot] = None
            self._free_slots.append(slot)
            self.bytes -= _bytes_of(code, entry)


def _slot(entry: bytes) -> int:
    slot: int = _unpack(entry)[5]
    return slot


# The memory that a cached link needs in addition to its code and its entry: for two `bytes` objects, a dictionary entry
# and a slot. tests/links/test_cache_memory.py compares this estimate with the memory that Python allocates.
_ENTRY_BYTES = 135
_RESERVE_BYTES = _ENTRY_BYTES + _TARGET + MAX_TARGET_BYTES + 64  # enough for the longest target and code


def _bytes_of(code: bytes, entry: bytes) -> int:
    """Return the estimated memory of an entry."""
    return _ENTRY_BYTES + len(code) + len(entry)


class ExpiringSet:
    """A set of codes that are removed after `seconds`. If there are more than `max_size`, the oldest are removed."""

    def __init__(self, seconds: float, max_size: int, clock: Callable[[], float]) -> None:
        self._seconds = seconds
        self._max_size = max_size
        self._clock = clock
        self._expires_at: OrderedDict[str, float] = OrderedDict()

    def __len__(self) -> int:
        return len(self._expires_at)

    def __contains__(self, code: str) -> bool:
        return self._expires_at.get(code, -math.inf) > self._clock()

    def __iter__(self) -> Iterator[str]:
        now = self._clock()
        return iter([code for code, expires_at in self._expires_at.items() if expires_at > now])

    def add(self, code: str) -> None:
        self._expires_at[code] = self._clock() + self._seconds
        self._expires_at.move_to_end(code)
        while len(self._expires_at) > self._max_size:
            self._expires_at.popitem(last=False)
