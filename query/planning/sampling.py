"""Estimates the number of a table's rows, and samples them: it counts the first, and reads pieces of the rest."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from itertools import pairwise
from typing import TYPE_CHECKING, Any, TypeVar

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace
from phantomdb.query._ext.rows import sample_rows
from phantomdb.query._ext.rows.spilling import batched
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.errors import OutOfQueryMemory
from phantomdb.query.plans.plan import ROW_KEY
from phantomdb.query.tables.layout import TableLayout

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.engine import Engine
    from phantomdb.query.memory_account import Claim

T = TypeVar("T")
COUNTED_ROWS = 20_000  # counted one by one, in some milliseconds; the rest is estimated
MOST_FACTOR = 50.0  # limits the estimate, as a multiple of the counted rows, if keys are not numbers
SAMPLED_ROWS = 1000
SAMPLED_BYTES = 8 << 20  # of wide rows, a sample has fewer
SAMPLED_PIECES = 20
INTERPOLATED_BYTES = 12


def sample_by_reading(
    engine: Engine,
    layout: TableLayout,
    numbers: Sequence[int],
    core: TransactionCore | None,
    counted_rows: int,
    kept_rows: int = SAMPLED_ROWS,
    most_bytes: int = SAMPLED_BYTES,
    claim: Claim | None = None,
) -> tuple[float, list[tuple[Any, ...]]]:
    """Returns what statistics.sample_of() does, from the rows that this engine reads, counting up to `counted_rows`.
    The sample has about `kept_rows` rows, or as many as take about `most_bytes`. Before it takes more than
    SAMPLED_BYTES, it waits until `claim` gets that room."""
    start, stop = layout.range()
    reader = layout.reader(engine, numbers)
    take = partial(sample_rows, reader, core, start, stop, counted_rows, kept_rows)
    count, total_bytes, reached, sample = take(most_bytes if claim is None else SAMPLED_BYTES)
    if claim is not None and len(sample) < min(count, kept_rows):
        del sample
        with suppress(OutOfQueryMemory):  # no statement on the table could run without its sample
            claim.require(most_bytes)
        count, total_bytes, reached, sample = take(most_bytes)
    if count < counted_rows:
        return float(count), sample
    between = _Interpolation(
        KeySpace(engine, ROWS_PREFIX) if core is None else TransactionKeySpace(core, ROWS_PREFIX),
        layout,
        reached,
        count,
    )
    size = max(2, min(SAMPLED_ROWS, most_bytes * count // total_bytes) // SAMPLED_PIECES)
    reader = layout.reader(engine, [*numbers, ROW_KEY])
    rows, more = 0.0, []
    ends = [piece / (SAMPLED_PIECES - 1) for piece in range(SAMPLED_PIECES)]  # of the rows that were not counted
    pieces = [
        (max(between.key_at(begin), reached + b"\0"), between.key_at(end) if end < 1 else stop)
        for begin, end in pairwise(ends)
    ]
    if (routing := engine.routing) is not None and routing.rules.is_sharded(layout.table.id):
        snapshot, space = routing.present() if core is None else core.snapshot_timestamp, bytes((ROWS_PREFIX,))
        routing.prefetch((), snapshot, [(space + low, space + high, False) for low, high in pieces])
    for (low, high), end in zip(pieces, ends[1:], strict=True):
        chunk = reader.range(core, low, high, size)
        # these rows may be much wider than the counted ones
        more += next(batched([row[:-1] for row in chunk], size, 2 * most_bytes // SAMPLED_PIECES), [])
        # the rest of the piece is assumed to be as dense as its beginning
        rows += len(chunk) if len(chunk) < size else between.rows(size, chunk[0][-1], chunk[-1][-1], end)
    if not between.is_number:  # the bytes of near keys do not tell the density elsewhere
        rows = count * (min(between.length, MOST_FACTOR) - 1)
    # the counted rows get a share of the sample in proportion to their share of the table
    more = some_of(more, len(more) * kept_rows // SAMPLED_ROWS)
    return count + rows, sample[:: max(1, round((count + rows) / count))] + more


def some_of(rows: Sequence[T], most: int) -> list[T]:
    """Picks rows by chance, but always alike. Every n-th row would miss values that come in turns."""
    from random import Random

    return list(rows) if len(rows) <= most else Random(0).sample(rows, most)


def rows_in_pieces(row_count: float) -> int:
    """About how many of the last rows in the sample of such a table come from pieces of adjacent rows."""
    return round(min(max(row_count - COUNTED_ROWS, 0), SAMPLED_ROWS - SAMPLED_ROWS // SAMPLED_PIECES))


# -------------------------------------------------------------------- interpolation between keys


class _Interpolation:
    """Estimates keys and numbers of rows between the key `reached`, before which there are `count` rows, and the last
    key. It interpolates the first column of the primary key that differs if that has integers, else the bytes of the
    keys."""

    def __init__(self, keys: KeySpace | TransactionKeySpace, layout: TableLayout, reached: bytes, count: int) -> None:
        start, stop = layout.range()
        self._keys = layout.keys
        first, last = (
            next((key for key, _ in keys.scan(start, stop, is_reverse, 1)), start) for is_reverse in (False, True)
        )
        values = [self._keys.decode(key) if key != start else () for key in (first, last)]
        same = next((at for at, (one, other) in enumerate(zip(*values, strict=True)) if one != other), 0)
        self._same = values[0][:same]
        self.is_number = all(type(value[same]) is int for value in values if value)
        most = min(len(first), len(last))
        self._skipped = next((at for at in range(most) if first[at] != last[at]), most)
        self._start = first[: self._skipped]
        self._low, self._high = self._number(reached), self._number(last)
        seen = max(1, self._low - self._number(first) + 1)
        self._density = count / seen
        self.length = 1 + (self._high - self._low) / seen  # of the whole table, in units of the part before `reached`

    def _number(self, key: bytes) -> int:
        if self.is_number:
            value: Any = self._keys.decode(key)[len(self._same)]
            return int(value)
        part = key[self._skipped : self._skipped + INTERPOLATED_BYTES]
        return int.from_bytes(part.ljust(INTERPOLATED_BYTES, b"\0"), "big")

    def _number_at(self, fraction: float) -> int:
        return int(self._low + (self._high - self._low) * fraction)

    def key_at(self, fraction: float) -> bytes:
        number = self._number_at(fraction)
        if self.is_number:
            return self._keys.prefix_of((*self._same, number))
        return self._start + number.to_bytes(INTERPOLATED_BYTES, "big")

    def rows(self, seen: int, first: bytes, last: bytes, fraction: float) -> float:
        """The approximate number of rows from the row key `first` to `fraction`. `seen` of them reach up to `last`."""
        begin, end = self._number(self._keys.prefix + first), self._number(self._keys.prefix + last)
        density = seen / (end - begin + 1) if end > begin else self._density  # many keys may share one number
        return max(float(seen), (self._number_at(fraction) - begin) * density)
