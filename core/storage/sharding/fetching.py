"""Rows of groups, as one thread reads them. A trip costs as much as hundreds of rows, so no loop may ask row by row.

    prefetch()   a caller that knows its next keys and ranges has them fetched in one trip
    rehearse()   any other runs its reads once without waiting: each stops where it would ask, and names its keys
    expected     a key that is read after the statement travels with the statement's own first trip
    gaps         a loop that finds keys absent, as single inserts do, learns how far the next key of that group is
    otherwise    after many single trips to one table, the table is fetched whole if that costs no more than they did

What a thread has fetched stays until it reads at another snapshot. At one snapshot nothing can change.
"""

from __future__ import annotations

import threading
import time
from bisect import bisect_left, insort
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Literal, TypeVar

from phantomdb.core._ext.storage.sharding import decode, divide, encode, take_hash_slots_read
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.sharding import moves
from phantomdb.core.storage.sharding.messages import (
    Read,
    decode_many,
    encode_many,
    encode_request,
)
from phantomdb.core.storage.sharding.pages import Pages, groups_of, page_request, read
from phantomdb.core.storage.sharding.router import ALL_HASH_SLOTS, HASH_SLOT_COUNT, ROOT, Router, again
from phantomdb.core.storage.sharding.rules import AREA_BYTES, IN_ROOT, TABLES, Rules, id_of
from phantomdb.core.support.stopping import thread

T = TypeVar("T")
Range = tuple[bytes, bytes, bool]  # start, stop, is it read backwards
Fetchers = list[Callable[[], bytes]]
KEPT_BYTES = 16 << 20
ROW_BYTES = 150  # beside a row's key and value
FIRST_ROWS = 64  # of a range that is fetched ahead, from each group
ROUNDS = 2  # of a rehearsal, for each scan: entries of an index, then their rows
SAMPLE = 3  # the steps from the first item of a rehearsal to the last
SINGLE_TRIPS = 16  # to one table before it may be fetched whole; then four times as many
ROWS_PER_TRIP = 250  # how many rows cost as much as a trip
GAP_PRICE = 16  # so many absent keys pay for a trip that asks for a gap, which is wasted unless they ascend
ROW_KEYS_MAX = 8  # a trip for more keys is taken for that of a batch
LARGE_FOR_S = 10.0  # how long a table that had too many rows is not tried again


class Missed(BaseException):
    """Ends a read in a rehearsal."""


class _Table:
    """The single trips to a table or index, and then perhaps all its keys."""

    __slots__ = ("credit", "gaps", "groups", "keys", "next_try", "trips")

    def __init__(self) -> None:
        self.trips, self.next_try = 0, SINGLE_TRIPS
        self.groups: set[int] = set()
        self.keys: list[bytes] | None = None
        self.gaps: dict[int, list[tuple[bytes, bytes]]] = {}  # by hash slot: sorted ranges in which it has no key
        self.credit = 0  # see GAP_PRICE


def _end_of(area: bytes) -> bytes:
    return TABLES + (id_of(area) + 1).to_bytes(AREA_BYTES - 1, "big")


def _between_ids(start: bytes, stop: bytes, numbers: list[int]) -> list[tuple[bytes, bytes]]:
    """Returns the parts of a range that have no key with one of these ids, which ascend."""
    areas = [TABLES + number.to_bytes(AREA_BYTES - 1) for number in numbers]
    parts = zip([start, *map(_end_of, areas)], [*areas, stop], strict=True)
    return [(max(low, start), min(high, stop)) for low, high in parts if max(low, start) < min(high, stop)]


class Fetching(threading.local):
    """Each thread has its own state. All keys are internal keys, and snapshots are even."""

    def __init__(self, router: Router, rules: Rules, large: dict[bytes, tuple[int, float]]) -> None:
        self._router, self._rules = router, rules
        self.expected: bytes | None = None
        self._large = large  # of all threads: table -> (more rows than this, until)
        self._wanted: tuple[list[bytes], list[Range]] | None = None  # in a rehearsal
        self._confined: tuple[bytes, bytes, int] | None = None
        self._forget(0)

    def _forget(self, snapshot: int) -> None:
        self._snapshot, self._bytes = snapshot, 0
        self._rows: dict[bytes, bytes | None] = {}
        self._pages: dict[Range, dict[int, bytes]] = {}  # the first of each group, by its hash slots
        self._tables: dict[bytes, _Table] = {}

    def _use(self, snapshot: int) -> None:
        if self._snapshot != snapshot or self._bytes > KEPT_BYTES:
            self._forget(snapshot)

    def hash_slots_of(self, start: bytes, stop: bytes, snapshot: int) -> int:
        hash_slots = self._rules.hash_slots_of(start, stop, snapshot)
        return hash_slots if self._router.owners() else IN_ROOT

    # ---------------------------------------------------------------- reads

    def read(self, key: bytes, snapshot: int) -> bytes | Literal[False] | None:
        """Returns the value of a key that has a rule, None if it has none, or False if there are no groups."""
        if self._snapshot == snapshot and key in self._rows:
            return self._rows[key]
        if not self._router.owners():
            return False
        self._use(snapshot)
        if self._is_whole(key) or self._take_from_gap(key):
            return self._rows.get(key)
        self._miss([key], [])
        self._note_trip(key, again(partial(self._fetch, [key], [])))
        self._note_if_absent(key)
        return self._rows.get(key, False)

    def has(self, key: bytes, snapshot: int) -> bool:
        """Returns whether read() needs no trip for the key."""
        return self._snapshot == snapshot and (key in self._rows or self._is_whole(key))

    def scan(
        self, start: bytes, stop: bytes, is_reverse: bool, limit: int | None, snapshot: int
    ) -> tuple[Fetchers | None, bool]:
        """Returns a function for each group that may have rows of the range, which fetches that group's pages, or None
        if no group may; and whether the root may have rows of the range."""
        hash_slots = self.hash_slots_of(start, stop, snapshot)
        if hash_slots == IN_ROOT or start >= stop:
            return None, True
        if self._confined is not None and self._confined[:2] == (start, stop):
            own = hash_slots & self._confined[2]
            return Pages(self._router, own, start, stop, is_reverse, limit, snapshot).fetchers(), False
        if hash_slots & IN_ROOT and (copied := self._copied_ids(snapshot)):
            return [
                fetcher
                for bounds in _between_ids(start, stop, copied)
                for fetcher in Pages(
                    self._router, ALL_HASH_SLOTS, *bounds, is_reverse, limit, snapshot, None, self.before_trip
                ).fetchers()
            ], True
        self._use(snapshot)
        if not hash_slots & IN_ROOT and (table := self._tables.get(start[:AREA_BYTES])) and table.keys is not None:
            keys = table.keys[bisect_left(table.keys, start) : bisect_left(table.keys, stop)]
            page = encode([(key, self._rows[key]) for key in (keys[::-1] if is_reverse else keys)[:limit]], 0)
            return [partial(next, iter([page]), b"")], False
        first = self._pages.get((start, stop, is_reverse))
        if first is None:
            self._miss([], [(start, stop, is_reverse)])
            if self._missing_expected() and hash_slots.bit_count() == 1:
                self.prefetch((), snapshot, [(start, stop, is_reverse)])
                first = self._pages.get((start, stop, is_reverse))
        pages = Pages(
            self._router,
            hash_slots & ALL_HASH_SLOTS,
            start,
            stop,
            is_reverse,
            limit,
            snapshot,
            first or {},
            self.before_trip,
        )
        if first is None and not hash_slots & IN_ROOT:
            self._note_trip(start, pages.groups)
        return pages.fetchers(), hash_slots & IN_ROOT != 0

    def _copied_ids(self, snapshot: int) -> list[int]:
        """Returns the ids that lie in the root, although the groups may have keys with them."""
        numbers = {
            number for row in moves.pending(self._rules.engine, snapshot).values() for number in moves.ids_in(row)
        }
        return [number for number in sorted(numbers) if self._rules.of(number, snapshot) is None]

    @contextmanager
    def confined(self, start: bytes, stop: bytes, hash_slots: int) -> Iterator[None]:
        """Meanwhile a scan of exactly this range of sharded keys may leave out those of other hash slots."""
        self._confined = start, stop, hash_slots
        try:
            yield
        finally:
            self._confined = None

    # ---------------------------------------------------------------- ahead

    def prefetch(self, keys: Iterable[bytes], snapshot: int, ranges: Iterable[Range] = ()) -> None:
        """Fetches these rows, and the first rows of these ranges, in one trip. Those of the root are left out."""
        self._use(snapshot)
        rows, pages, is_whole = self._rows, self._pages, self._is_whole
        keys = [key for key in dict.fromkeys(keys) if key not in rows and not (self._tables and is_whole(key))]
        ranges = [bounds for bounds in dict.fromkeys(ranges) if bounds not in pages and not is_whole(bounds[0])]
        if is_one_row := len(keys) <= ROW_KEYS_MAX:
            keys = [key for key in keys if not self._take_from_gap(key)]
        if keys or ranges:
            self._miss(keys, ranges)
            again(partial(self._fetch, keys, ranges))
            for key in keys if is_one_row else ():
                self._note_if_absent(key)

    def rehearse(self, read: Callable[[T], object], items: Sequence[T], snapshot: int, scans: int) -> None:
        """Fetches ahead what the first `scans` of read(item) begin with, for all items. `read` must have no effect but
        reads."""
        outer = self._wanted
        if not items or not thread.may_wait or (outer is None and self._is_at_home(read, items, snapshot)):
            return
        for _ in range(ROUNDS * scans):
            wanted = self._wanted = outer or ([], [])
            try:
                items = [item for item in items if self._misses(read, item)]
            finally:
                self._wanted = outer
            if not items:
                return
            if outer is not None:
                raise Missed
            if not any(wanted):  # they need further pages
                return
            self.prefetch(wanted[0], snapshot, wanted[1])

    def _is_at_home(self, read: Callable[[T], object], items: Sequence[T], snapshot: int) -> bool:
        """Returns whether the items seem to be those of one tenant, whose group this node leads: the thread has made no
        trip, and a sample of them reads one hash slot here. A rehearsal would then only read everything twice."""
        if self._snapshot == snapshot & ~1 and self._bytes:
            return False
        self._wanted = [], []
        take_hash_slots_read()
        try:
            is_missed = any(self._misses(read, items[(len(items) - 1) * n // SAMPLE]) for n in range(SAMPLE + 1))
        finally:
            self._wanted = None
        return not is_missed and take_hash_slots_read().bit_count() == 1

    @staticmethod
    def _misses(read: Callable[[T], object], item: T) -> bool:
        try:
            read(item)
        except Missed:
            return True
        except (PhantomError, ArithmeticError, TypeError, ValueError):  # the real read raises it, if it gets there
            pass
        return False

    def before_trip(self) -> None:
        """Ends a read in a rehearsal, for a trip that cannot be made ahead."""
        self._miss([], [])

    def _miss(self, keys: list[bytes], ranges: list[Range]) -> None:
        if self._wanted is not None:
            self._wanted[0].extend(keys)
            self._wanted[1].extend(ranges)
            raise Missed

    def _missing_expected(self) -> list[bytes]:
        return [] if self.expected is None or self.expected in self._rows else [self.expected]

    def _fetch(self, keys: list[bytes], ranges: list[Range]) -> Iterable[int]:
        """Returns the groups that it has asked."""
        snapshot, owners = self._snapshot, self._router.owners()
        keys = list({*keys, *expected}) if (expected := self._missing_expected()) else keys
        shares = divide(
            encode([(key, None) for key in keys]),
            owners,
            partial(self._rules.of, snapshot=snapshot),
            partial(self.hash_slots_of, snapshot=snapshot),
        )
        rows: dict[bytes, bytes | None] = dict.fromkeys(keys)
        for key, _, _ in decode(shares.pop(ROOT)[0]) if ROOT in shares else ():
            del rows[key]
        asked: dict[int, list[tuple[tuple[Range, int] | None, bytes]]] = {
            group: [(None, encode_request(Read.KEYS, hash_slots, snapshot, 0, batch))]
            for group, (batch, hash_slots, _) in shares.items()
        }
        for bounds in ranges:
            hash_slots = (
                self.hash_slots_of(bounds[0], bounds[1], snapshot) & ALL_HASH_SLOTS if bounds[0] < bounds[1] else 0
            )
            for group, own in groups_of(hash_slots, owners).items():
                asked.setdefault(group, []).append(((bounds, own), page_request(*bounds, own, snapshot, FIRST_ROWS)))
        answers = (
            read(
                self._router,
                [
                    (group, encode_many([request for _, request in its]) if ranges else its[0][1])
                    for group, its in asked.items()
                ],
            )
            if asked
            else []
        )
        for its, answer in zip(asked.values(), answers, strict=True):
            self._bytes += len(answer)
            for (wanted, _), one in zip(its, decode_many(answer) if ranges else [answer], strict=False):
                if wanted is None:
                    rows.update([(key, value) for key, value, _ in decode(one)])
                else:
                    self._pages.setdefault(wanted[0], {})[wanted[1]] = one
        self._rows.update(rows)
        self._bytes += ROW_BYTES * (len(rows) + len(ranges))
        return asked

    def _table(self, area: bytes) -> _Table:
        if (table := self._tables.get(area)) is None:
            table = self._tables[area] = _Table()
        return table

    # ---------------------------------------------------------------- gaps

    def _hash_slot_of(self, key: bytes) -> int:
        """Returns -1 for a key of the root."""
        rule = self._rules.of(id_of(key), self._snapshot)
        return -1 if rule is None else rule.hash_slot_of(key)

    def _take_from_gap(self, key: bytes) -> bool:
        """Notes the key as absent if it lies in a known gap, and returns whether it does."""
        if (table := self._tables.get(key[:AREA_BYTES])) is None or not table.gaps:
            return False
        gaps = table.gaps.get(self._hash_slot_of(key), [])
        if not (at := bisect_left(gaps, (key,))) or key >= gaps[at - 1][1]:
            return False
        table.credit += 1
        self._rows[key] = None
        self._bytes += ROW_BYTES
        return True

    def _note_if_absent(self, key: bytes) -> None:
        """Counts a trip that has not found its key, and now and then asks the same group for its next key. The ids of a
        sequence ascend, so all later ones lie before that."""
        if self._rows.get(key, False) is not None or key[:1] != TABLES or self._is_whole(key):
            return
        table = self._table(key[:AREA_BYTES])
        table.credit += 1
        if table.credit < GAP_PRICE or (own := self._hash_slot_of(key)) < 0:
            return
        table.credit -= GAP_PRICE
        owners, stop = self._router.owners(), _end_of(key)
        hash_slots = [one for one in range(HASH_SLOT_COUNT) if owners[one] == owners[own]]
        pages = Pages(self._router, sum(1 << one for one in hash_slots), key, stop, False, 1, self._snapshot)
        gap = key, min([decode(page)[0][0] for fetch in pages.fetchers() if (page := fetch())], default=stop)
        for hash_slot in hash_slots:
            insort(table.gaps.setdefault(hash_slot, []), gap)
        self._bytes += ROW_BYTES

    # ---------------------------------------------------------------- whole tables

    def _is_whole(self, key: bytes) -> bool:
        return (table := self._tables.get(key[:AREA_BYTES])) is not None and table.keys is not None

    def _note_trip(self, key: bytes, groups: Iterable[int]) -> None:
        """Counts a single trip to a table, and fetches the table whole if that has become cheaper.

        That waits until all groups have been asked anyway, so that no group can fail a statement that needs only
        others. Groups that this node leads take no trip."""
        area = key[:AREA_BYTES]
        table = self._table(area)
        table.trips += 1
        table.groups.update(groups)
        if (
            table.trips >= table.next_try
            and area[:1] == TABLES
            and all(map(self._router.led, set(self._router.owners()) - table.groups))
        ):
            table.next_try, most = 4 * table.trips, ROWS_PER_TRIP * table.trips
            more_than, until = self._large.get(area, (0, 0.0))
            if more_than < most or until < time.monotonic():
                table.keys = self._fetch_whole(area, most)

    def _fetch_whole(self, area: bytes, most: int) -> list[bytes] | None:
        rows: dict[bytes, bytes | None] = {}
        size = 0
        fetchers = Pages(self._router, ALL_HASH_SLOTS, area, _end_of(area), False, most + 1, self._snapshot).fetchers()
        while pages := [page for fetch in fetchers if (page := fetch())]:
            rows.update([(key, value) for page in pages for key, value, _ in decode(page)])
            size += sum(map(len, pages))
            if len(rows) > most or self._bytes + size + ROW_BYTES * len(rows) > KEPT_BYTES:
                self._large[area] = most if len(rows) > most else 1 << 62, time.monotonic() + LARGE_FOR_S
                return None
        self._rows.update(rows)
        self._bytes += size + ROW_BYTES * len(rows)
        return sorted(rows)
