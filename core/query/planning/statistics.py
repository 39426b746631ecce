"""The statistics that planning uses: the number of rows of a table, and the distribution of values in its columns.

    ANALYZE          stored with the catalog, about the whole table
    a sample         taken while a statement is planned if nothing is stored, or too much has changed since: it counts
                     the first rows, and reads a thousand rows from all over the table

So no statement waits for statistics, a new table has some at once, and plans are renewed after many changes. Statements
of this process report the rows that they change (`note`); slightly outdated statistics are good enough.
"""

from __future__ import annotations

import datetime
from collections import Counter, defaultdict
from collections.abc import Callable, Mapping, Sequence
from decimal import Decimal
from functools import partial
from itertools import compress, filterfalse, pairwise, repeat
from operator import eq, is_
from typing import TYPE_CHECKING, Any

from phantomdb.core._ext.rows.row_reads import sample_rows
from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core._ext.storage.transactions.transaction import TransactionCore, TransactionKeySpace
from phantomdb.core.catalog.keys import ROWS_PREFIX
from phantomdb.core.catalog.objects import ColumnStatistics, Table
from phantomdb.core.errors import CorruptionError, GroupUnavailable
from phantomdb.core.plans.plan import ROW_KEY, ROW_RECORD
from phantomdb.core.tables.layout import TableLayout
from phantomdb.core.tables.rows import TableStore
from phantomdb.core.values import ANY, Kind
from phantomdb.core.values.field_values import field_reader

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.engine import Engine
    from phantomdb.core.query.planning.foreign_changes import ForeignChanges

COUNTED_ROWS = 20_000  # counted one by one, in some milliseconds; the rest is estimated
MOST_FACTOR = 50.0  # limits the estimate, as a multiple of the counted rows, if keys are not numbers
SAMPLED_ROWS = 1000
SAMPLED_PIECES = 20
MOST_COMMON = 20  # values kept, if they are more frequent than the average
SLICES = 50  # in a histogram
CHANGED_FRACTION = 0.1  # of the rows; statistics are stale when more than this and CHANGED_ROWS have changed
CHANGED_ROWS = 500
RENEWING_CHANGES = 1 << 48  # more than any plan outlasts
KEPT_COUNTS = 7  # of stale statistics in a row that pass on their count, after updates alone
LONGEST_CHARACTERS = 200  # of a value in the statistics
INTERPOLATED_BYTES = 12
NULL_BYTES = 0.125  # the overhead of any value in a record

# Kinds whose values are compared and kept. For others only the fraction of NULLs is known.
COMPARED = frozenset(
    {
        Kind.BOOL,
        Kind.INT,
        Kind.FLOAT,
        Kind.DECIMAL,
        Kind.TEXT,
        Kind.BYTES,
        Kind.DATE,
        Kind.TIME,
        Kind.TIMESTAMP,
        Kind.TIMESTAMPTZ,
        Kind.UUID,
    }
)

Sample = Sequence[Sequence[Any]]
_FIELD_CLASSES = {type(None), bool, int, float, Decimal, str, datetime.datetime}  # of the fields that are compared


class PlannerStatistics:
    """The statistics of one table at one time. They are stale once more than `changed_limit` changes have been noted,
    which is a `fraction` of the rows. `documents` returns a column of some rows, for statistics of its fields.
    `sample` may be a function, which is called when a column is first asked for."""

    moved_limit = -1.0  # the inserts and deletes up to which `row_count` holds
    kept_count = 0  # how many statistics before these had the same count

    def __init__(
        self,
        row_count: float,
        changed_limit: float,
        columns: Mapping[int, ColumnStatistics],
        documents: Callable[[int], Sequence[object]],
        table: Table | None = None,
        numbers: Sequence[int] = (),
        sample: Sample | Callable[[], Sample] = (),
        fraction: float = CHANGED_FRACTION,
    ) -> None:
        self.row_count, self.changed_limit, self.fraction = row_count, changed_limit, fraction
        self._columns: dict[int, ColumnStatistics | None] = dict(columns)
        self._fields: dict[tuple[int, tuple[str | int, ...]], ColumnStatistics | None] = {}
        self._documents, self._read = dict[int, Sequence[object]](), documents
        self._table, self._numbers, self._sample = table, numbers, sample

    def column(self, number: int, path: tuple[str | int, ...] = ()) -> ColumnStatistics | None:
        """The statistics of a stored column, or of a field of the documents in it; None: there are none."""
        if path:
            if (number, path) not in self._fields:
                self._fields[number, path] = self._of_field(number, path)
            return self._fields[number, path]
        if number not in self._columns:
            self._columns[number] = self._of_column(number)
        return self._columns[number]

    def _of_field(self, number: int, path: tuple[str | int, ...]) -> ColumnStatistics | None:
        """Returns the statistics of a field of documents, or None if its values are lists or of several kinds."""
        if number not in self._documents:
            self._documents[number] = self._read(number)
        read = field_reader([str(step) for step in path], ANY)
        values = [read(document) for document in self._documents[number]]
        if not values or not {type(value) for value in values} <= _FIELD_CLASSES:
            return None
        try:
            return column_statistics(values, True, False, self.row_count)
        except TypeError:  # the values have no common order
            return None

    def _of_column(self, number: int) -> ColumnStatistics | None:
        if self._table is None or number not in self._numbers:
            return None
        sample = self._sample
        if callable(sample):
            sample = self._sample = sample()
        position = self._numbers.index(number)
        values = [row[position] for row in sample]
        return column_statistics(values, *compared(self._table, number), self.row_count) if values else None


def compared(table: Table, number: int) -> tuple[bool, bool]:
    """(whether the values of a column can be compared and kept, whether they are unique)"""
    return table.column_by_id(number).type.kind in COMPARED, _is_unique(table, number)


def column_statistics(values: Sequence[Any], is_compared: bool, is_unique: bool, row_count: float) -> ColumnStatistics:
    """The statistics of a column, from the values of some of its rows."""
    there = [value for value in values if value is not None]
    null_fraction = 1 - len(there) / len(values)
    if not there:
        return ColumnStatistics(1.0, 0.0, average_bytes=NULL_BYTES)
    average_bytes = _total_bytes(there) / len(values) + NULL_BYTES
    count = round(row_count * (1 - null_fraction))
    if not is_compared:
        return ColumnStatistics(null_fraction, float(count), average_bytes=average_bytes)
    ordered = list(compress(there, map(eq, there, there)))  # Python cannot order NaN
    counts = Counter(ordered)
    distinct = float(count)
    if not is_unique:
        distinct = distinct_estimate(list(counts.values()), len(there), count)
    average = len(there) / max(1, len(counts))
    common = [
        (value, times)
        for value, times in counts.most_common(MOST_COMMON)
        if (times > 1 and times > average) or len(counts) <= MOST_COMMON
    ]
    most_common = {value for value, _ in common}
    rest = sorted(filterfalse(most_common.__contains__, ordered))
    slices = min(SLICES, len(rest) - 1)
    bounds = [rest[len(rest) * at // slices if at < slices else -1] for at in range(slices + 1)] if slices > 0 else []
    return ColumnStatistics(
        null_fraction,
        distinct,
        tuple((value, times / len(values)) for value, times in common if _is_short(value)),
        tuple(bounds) if all(map(_is_short, bounds)) else (),
        average_bytes,
    )


def _total_bytes(values: Sequence[Any]) -> int:
    """The approximate size of values."""
    classes = list(map(type, values))
    return sum(
        [
            sum(map(len, compress(values, map(is_, classes, repeat(cls)))))
            if issubclass(cls, (str, bytes))
            else classes.count(cls) * (8 if issubclass(cls, (int, float)) else 16)
            for cls in set(classes)
        ]
    )


def _is_short(value: object) -> bool:
    return not isinstance(value, (str, bytes)) or len(value) <= LONGEST_CHARACTERS


def distinct_estimate(times: Sequence[int], seen: int, row_count: int) -> float:
    """An estimate of the number of distinct values in all rows, by Haas and Stokes, as in PostgreSQL. `times` says how
    often each value occurs in a sample of `seen` rows."""
    different, once = len(times), times.count(1)
    if seen >= row_count or not once:
        return float(different)
    if once == different:  # all values of the sample differ, so the column looks like a key
        return float(row_count)
    estimate = seen * different / (seen - once + once * seen / row_count)
    return min(float(row_count), max(float(different), estimate))


def _is_unique(table: Table, number: int) -> bool:
    return table.primary_key == (number,) or any(
        index.is_unique
        and len(index.columns) == 1
        and index.columns[0].column == number
        and not index.columns[0].path
        and index.predicate is None
        for index in table.indexes
    )


class StatisticsCache:
    """The statistics of one database's tables. Threads share the cache; two that miss at once may both compute
    them."""

    def __init__(self, tables: TableStore) -> None:
        self._tables = tables
        self.changed: defaultdict[int, int] = defaultdict(int)  # changed rows, by table
        self._updated: defaultdict[int, int] = defaultdict(int)  # ... of which these are known to be updates
        self._analyzed: dict[int, int] = {}  # ... at the time of the last ANALYZE
        self._seen: dict[int, int] = {}
        self._cached: dict[int, tuple[Table, PlannerStatistics]] = {}
        self.foreign: ForeignChanges | None = None  # on a node of a cluster

    def note(self, table: int, count: int, *, is_update: bool = False) -> None:
        """Notes that `count` rows of the table have changed, or are about to."""
        self.changed[table] += count
        if is_update:
            self._updated[table] += count

    def seen(self, table: int, row_count: int) -> None:
        """Notes the number of rows that a scan has found. On a follower no statement reports what changes."""
        cached = self._cached.get(table)
        is_underestimated = cached is not None and row_count > 2 * cached[1].row_count + CHANGED_ROWS
        has_doubled = self._seen.get(table, 0) * 2 < row_count  # a sample that guesses too few would do so again
        if is_underestimated and has_doubled:
            self._seen[table] = row_count
            self.note(table, row_count)

    def assume(self, table: Table, row_count: float) -> None:
        """Takes another node's estimate of a table's rows, for a store whose changes nobody notes. Plans are made again
        when that has doubled or halved, and a sample is taken only if a condition needs one."""
        cached = self._cached.get(table.id)
        if cached is None or cached[0] is not table or not 0.5 <= (row_count + 1) / (cached[1].row_count + 1) <= 2:
            if cached is not None:
                self.note(table.id, RENEWING_CHANGES)
            numbers, documents = _sampled_columns(table), partial(self._documents, table)
            self._cached[table.id] = (
                table,
                PlannerStatistics(
                    row_count,
                    self.changed[table.id],
                    {},
                    documents,
                    table,
                    numbers,
                    partial(self._sample, table, numbers),
                ),
            )

    def analyzed(self, table: int) -> None:
        """Notes that ANALYZE has stored new statistics."""
        self._analyzed[table] = self.changed.get(table, 0)
        self._cached.pop(table, None)

    def is_stale(self, table: int, statistics: PlannerStatistics) -> bool:
        return self.changed.get(table, 0) > statistics.changed_limit

    def of(self, table: Table, core: TransactionCore | None = None) -> PlannerStatistics:
        """The table's statistics, cached until they are stale. New ones count what the transaction `core` has written:
        it may have filled the table."""
        cached = self._cached.get(table.id)
        if cached is not None and cached[0] is table and not self.is_stale(table.id, cached[1]):
            return cached[1]
        before = None if cached is None or cached[0] is not table else cached[1]
        core = core if core is not None and core.write_count else None
        tracks = core is not None and core.track_reads(False)  # no answer depends on the sample
        try:
            statistics = self._computed(table, before, core)
        except GroupUnavailable:  # the statement may not need that group; these are stale
            return before or PlannerStatistics(COUNTED_ROWS, -1, {}, lambda _number: ())
        finally:
            if core is not None:
                core.track_reads(tracks)
        self._cached[table.id] = table, statistics
        if self._tables.store.engine.routing is not None or self._tables.store.has_workers:
            from phantomdb.core.query.planning.foreign_changes import ForeignChanges

            self.foreign = self.foreign or ForeignChanges(self._tables.store, self, CHANGED_ROWS + 1)
            self.foreign.follow(
                table.id, statistics.row_count, statistics.changed_limit - self.changed.get(table.id, 0)
            )
        return statistics

    def size_of(self, table: Table) -> tuple[float, float]:
        """(approximate number of rows, average bytes of a row)"""
        rows, sample = sample_of(self._tables, table, [ROW_RECORD, ROW_KEY])
        return rows, sum(len(record) + len(key) for record, key in sample) / max(1, len(sample))

    def _sample(self, table: Table, numbers: Sequence[int]) -> Sample:
        try:
            return sample_of(self._tables, table, numbers)[1]
        except GroupUnavailable:
            return ()

    def _documents(self, table: Table, number: int) -> Sequence[object]:
        return [row[0] for row in self._sample(table, [number])]

    def _computed(
        self, table: Table, before: PlannerStatistics | None, core: TransactionCore | None
    ) -> PlannerStatistics:
        documents = partial(self._documents, table)
        changed = self.changed.get(table.id, 0)
        stored = self._tables.catalogs.statistics(table.id)
        if stored is not None:
            limit = self._analyzed.get(table.id, 0) + stored.row_count * CHANGED_FRACTION + CHANGED_ROWS
            if changed <= limit:
                return PlannerStatistics(float(stored.row_count), limit, stored.columns, documents)
        numbers = _sampled_columns(table)
        moved = changed - self._updated.get(table.id, 0)
        kept = before if before and moved <= before.moved_limit and before.kept_count < KEPT_COUNTS else None
        rows, sample = (
            sample_of(self._tables, table, numbers, core)
            if kept is None
            else (kept.row_count, partial(self._sample, table, numbers))
        )
        fraction = CHANGED_FRACTION
        if before is not None and abs(before.row_count - rows) <= rows * CHANGED_FRACTION:
            fraction = min(2 * before.fraction, 1.0)  # rows change, but their number does not
        statistics = PlannerStatistics(
            rows, changed + rows * fraction + CHANGED_ROWS, {}, documents, table, numbers, sample, fraction
        )
        if kept is not None:
            statistics.moved_limit, statistics.kept_count = kept.moved_limit, kept.kept_count + 1
        elif core is None:  # a transaction's own rows may be rolled back
            statistics.moved_limit = moved + rows * CHANGED_FRACTION
        return statistics


def _sampled_columns(table: Table) -> list[int]:
    return [column.id for column in table.columns if column.type.kind in COMPARED]


def sample_of(
    tables: TableStore, table: Table, numbers: Sequence[int], core: TransactionCore | None = None
) -> tuple[float, list[tuple[Any, ...]]]:
    """(approximate number of rows, a sample of them with the stored columns `numbers`), as of now or as `core` sees
    them, in some milliseconds. The same rows give the same sample. A table of up to SAMPLED_ROWS rows is returned
    whole, in the order of its keys."""
    engine = tables.store.engine
    if engine.has_rules:
        from phantomdb.core.query.fragments.samples import sample_in_groups

        if (found := sample_in_groups(engine, table, numbers, core)) is not None:
            return found
    try:
        return sample_by_reading(engine, tables.layouts.of(table), numbers, core, COUNTED_ROWS)
    except CorruptionError:
        if tables.catalogs.as_of(0).get(table.id) == table:
            raise
        return float(COUNTED_ROWS), []  # the rows have another format than this definition, such as one of the past


def sample_by_reading(
    engine: Engine, layout: TableLayout, numbers: Sequence[int], core: TransactionCore | None, counted_rows: int
) -> tuple[float, list[tuple[Any, ...]]]:
    """Returns what sample_of() does, from the rows that this engine reads. It counts up to `counted_rows` of them."""
    start, stop = layout.range()
    reader = layout.reader(engine, numbers)
    count, _, reached, sample = sample_rows(reader, core, start, stop, counted_rows, SAMPLED_ROWS)
    if count < counted_rows:
        return float(count), sample
    between = _Interpolation(
        KeySpace(engine, ROWS_PREFIX) if core is None else TransactionKeySpace(core, ROWS_PREFIX),
        layout,
        reached,
        count,
    )
    size = SAMPLED_ROWS // SAMPLED_PIECES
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
        more += [row[:-1] for row in chunk]
        # the rest of the piece is assumed to be as dense as its beginning
        rows += len(chunk) if len(chunk) < size else between.rows(size, chunk[0][-1], chunk[-1][-1], end)
    if not between.is_number:  # the bytes of near keys do not tell the density elsewhere
        rows = count * (min(between.length, MOST_FACTOR) - 1)
    # the counted rows get a share of the sample in proportion to their share of the table
    return count + rows, sample[:: max(1, round((count + rows) / count))] + more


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
