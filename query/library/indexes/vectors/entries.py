"""The entries of a row, and when a new set of centres is due.

The first writer makes a set from the rows that the table has, if only from its own. Later, now and then, a writer
counts the pointers. It adds a set if the index has grown as far as the newest set plans, or if the rows under that set
have drifted away from it. The set is among the entries of the writer's row, so it is committed or undone with them.
"""

from __future__ import annotations

import math
import random
import struct
import time
from collections.abc import Iterator, Sequence
from threading import get_ident
from typing import TYPE_CHECKING
from zlib import crc32

from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace
from phantomdb.core.errors import CorruptionError
from phantomdb.core.support.stopping import check
from phantomdb.query.catalog.keys import ROWS_PREFIX, id_prefix, id_range
from phantomdb.query.catalog.objects import Index, IndexState
from phantomdb.query.indexes.keys import OrderedKeys, Row, after
from phantomdb.query.indexes.layout import IndexLayout, compiled
from phantomdb.query.library.indexes.vectors import training
from phantomdb.query.library.indexes.vectors.centres import (
    LISTS,
    MARKS,
    NAME_BYTES,
    POINTERS,
    SETS,
    CentreSet,
    centre_name,
    codec_for,
)
from phantomdb.query.plans.rewrite import columns_of
from phantomdb.query.support.bounded import Bounded
from phantomdb.query.values import BYTES, Value

if TYPE_CHECKING:
    from phantomdb.query.indexes.method import Part
    from phantomdb.query.library.indexes.vectors.classes import VectorClass

COUNTS = 16  # how often the pointers are counted, on average, while a table is written once over
LOOKS_ROWS = 64  # one writer in so many looks for a set that another node has added
DRIFT = 2.0  # of the spread
DRIFT_ROWS = 64  # fewer say nothing about it
MOST_SETS = 64  # then drift adds no more
TRAINING_S = 30.0
CHECKED_ROWS = 4096
FETCHED_ROWS = 256
_POINTER = struct.Struct(f"<{NAME_BYTES}s2sf")


class VectorLayout(IndexLayout):
    reads_own_entries = True

    def __init__(self, index: Index, table: int, part: Part, positions: dict[int, int]) -> None:
        keys = OrderedKeys(index.id, [BYTES], [False], [False], [""])
        super().__init__(index, keys, positions, map(positions.__getitem__, columns_of(part.expression)), self._tuples)
        self._table, self._evaluate = table, compiled(part.expression, positions)
        self._class: VectorClass = part.operator_class
        self._codec = codec_for(part.type.length or 1)
        self._marks, self._sets, self._pointers = (keys.prefix_of([first]) for first in (MARKS, SETS, POINTERS))
        self.start_of_entries = self._pointers
        # What follows is shared by all transactions. Each tests whether it sees the set before it uses it.
        self._newest: CentreSet | None = None
        self._cached: Bounded[bytes, CentreSet] = Bounded(MOST_SETS)
        self._training = b"", 0, -math.inf  # the last long one: the name of the set before it, its thread and start

    def _tuples(self, row: Sequence[Value]) -> list[Row]:
        return [] if self._point(row) is None else [(POINTERS,)]

    def _point(self, row: Sequence[Value]) -> bytes | None:
        value = self._evaluate(row) if self.covers(row) else None
        return None if value is None else self._class.point(value)

    def new_entries(self, core: TransactionCore, row: Sequence[Value], row_key: bytes) -> dict[bytes, bytes]:
        if (point := self._point(row)) is None:
            return {}
        space, entries = TransactionKeySpace(core, ROWS_PREFIX), {}
        if self.index.state is IndexState.WRITE_ONLY and (pointer := space.get(self._pointers + row_key)) is not None:
            # The build has come to a row that a writer has entered, perhaps under another set.
            stored = self._entries_at(space, pointer, point, row_key)
            if space.multi_get(stored) == list(stored.values()):
                return stored
        chance = crc32(row_key, crc32(point))
        made: CentreSet | None = None
        was_tracking = core.track_reads(False)  # any set is right for a row, so choosing one causes no conflict
        try:
            centres = self._newest
            if centres is None or chance % LOOKS_ROWS == 0 or self._marks + centres.name not in space:
                centres = self._last_set(space)
            if centres is None:
                centres = made = self._first_set(space, point)
            elif chance % (centres.due // COUNTS + 1) == 0:
                made = self._next_set(space, centres)
        finally:
            core.track_reads(was_tracking)
        if made is None:
            space.get_validated(self._marks + centres.name)  # TRUNCATE removes the sets
        else:
            centres, entries = made, {self._marks + made.name: b"", self._sets + made.name: made.stored()}
        self._newest = centres
        number, square = self._codec.nearest(centres.points, point)
        if square > centres.reach:
            number = 0  # no search would expect the row under its nearest centre, but each scans the first list
        centre = centre_name(centres.name, number)
        entries[self._pointers + row_key] = _POINTER.pack(centres.name, centre[NAME_BYTES:], square)
        entries[self.keys.prefix_of([LISTS + centre]) + row_key] = self._codec.code(centres.points, number, point)
        return entries

    def stored_entries(self, core: TransactionCore, row: Sequence[Value], row_key: bytes) -> dict[bytes, bytes]:
        if (point := self._point(row)) is None:
            return {}
        space, key = TransactionKeySpace(core, ROWS_PREFIX), self._pointers + row_key
        pointer = space.get_validated(key) if self.index.state is IndexState.WRITE_ONLY else space.get(key)
        return {key: b""} if pointer is None else self._entries_at(space, pointer, point, row_key)

    def _entries_at(
        self, space: TransactionKeySpace, pointer: bytes, point: bytes, row_key: bytes
    ) -> dict[bytes, bytes]:
        name, place, _ = self._read_pointer(pointer)
        centres, number = self._set(space, name), int.from_bytes(place)
        if number >= centres.count:
            raise self._damage()
        return {
            self._pointers + row_key: pointer,
            self.keys.prefix_of([LISTS + name + place]) + row_key: self._codec.code(centres.points, number, point),
        }

    def _read_pointer(self, pointer: bytes) -> tuple[bytes, bytes, float]:
        if len(pointer) != _POINTER.size:
            raise self._damage()
        return _POINTER.unpack(pointer)

    def _damage(self) -> CorruptionError:
        return CorruptionError(f'an entry of index "{self.index.name}" cannot be read; run REINDEX')

    # ---------------------------------------------------------------- sets

    def _set(self, space: TransactionKeySpace, name: bytes) -> CentreSet:
        return self._cached.get(name) or self._cached.put(name, CentreSet.read(name, space.get(self._sets + name)))

    def _last_set(self, space: TransactionKeySpace) -> CentreSet | None:
        marks = list(space.scan(self._marks, after(self._marks), True, 1))
        return self._set(space, marks[0][0][len(self._marks) :]) if marks else None

    def _may_train_long(self, predecessor: bytes) -> bool:
        """False for a while after another thread has begun this set, whose transaction may still be open."""
        name, thread, start = self._training
        if name == predecessor and thread != get_ident() and time.monotonic() < start + TRAINING_S:
            return False
        self._training = predecessor, get_ident(), time.monotonic()
        return True

    def _first_set(self, space: TransactionKeySpace, point: bytes) -> CentreSet:
        row_keys = []
        if self.index.state is IndexState.WRITE_ONLY and self._may_train_long(b""):
            skipped = len(id_prefix(self._table))
            row_keys = [key[skipped:] for key, _ in _checked(space.scan(*id_range(self._table)))]
        sample = self._sample(space, row_keys, len(row_keys))
        return training.trained(sample or [point], len(row_keys) if sample else 1, self._class)

    def _next_set(self, space: TransactionKeySpace, newest: CentreSet) -> CentreSet | None:
        """Returns the next set of centres, or None if none is due."""
        if self.index.state is IndexState.WRITE_ONLY and newest.due > training.MANY_ROWS:
            return None  # the build has sampled the whole table, and counting would take a tenth of its time
        names = [key[len(self._marks) :] for key, _ in space.scan(self._marks, after(self._marks))]
        if names[-1:] != [newest.name]:
            return None
        count, row_keys, squares = 0, [], 0.0
        for key, pointer in _checked(space.scan(self._pointers, after(self._pointers))):
            count += 1
            if pointer.startswith(newest.name):
                row_keys.append(key[len(self._pointers) :])
                squares += self._read_pointer(pointer)[2]
        has_drifted = len(row_keys) >= DRIFT_ROWS and squares > DRIFT * newest.spread * len(row_keys)
        if not (count >= newest.due or (has_drifted and len(names) < MOST_SETS)):
            return None
        if count >= training.MANY_ROWS and not self._may_train_long(newest.name):
            return None
        sample = self._sample(space, row_keys, count)
        return training.trained(sample, count, self._class, newest.due) if sample else None

    def _sample(self, space: TransactionKeySpace, row_keys: list[bytes], row_count: int) -> list[bytes]:
        """The points of some of these rows, in random order."""
        size, points = training.sample_size(row_count, self._codec.dimensions), []
        random.Random(row_count).shuffle(row_keys)
        for start in range(0, len(row_keys), FETCHED_ROWS):
            check()
            for _, row in self.fetch_rows(space, row_keys[start : start + FETCHED_ROWS]):
                if (point := self._point(row)) is not None:
                    points.append(point)
            if len(points) >= size:
                break
        return points[:size]


def _checked(pairs: Iterator[tuple[bytes, bytes]]) -> Iterator[tuple[bytes, bytes]]:
    for count, pair in enumerate(pairs):
        if count % CHECKED_ROWS == 0:
            check()
        yield pair
