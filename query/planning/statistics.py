"""The statistics that planning uses: the number of rows of a table, and the distribution of values in its columns.

    ANALYZE          stored with the catalog, about the whole table
    a sample         taken while a statement is planned if nothing is stored, or too much has changed since: it counts
                     the first rows, and reads a thousand rows from all over the table

So no statement waits for statistics, a new table has some at once, and plans are renewed after many changes. Statements
of this process report the rows that they change (`note`); slightly outdated statistics are good enough.
"""

from __future__ import annotations

import datetime
import weakref
from collections import Counter, deque
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from decimal import Decimal
from functools import partial
from itertools import compress, filterfalse, groupby, repeat
from operator import attrgetter, eq, is_
from typing import TYPE_CHECKING, Any, NamedTuple

from msgspec.structs import replace

from phantomdb.core._ext.storage.transactions import TransactionCore
from phantomdb.core.errors import CorruptionError, GroupUnavailable
from phantomdb.query._ext.rows import ChangeCounts, stored_size
from phantomdb.query._ext.rows.spilling import size_of
from phantomdb.query.catalog.objects import ColumnStatistics, Table, TableStatistics
from phantomdb.query.memory_account import Claim
from phantomdb.query.planning.sampling import (
    COUNTED_ROWS,
    SAMPLED_BYTES,
    SAMPLED_PIECES,
    rows_in_pieces,
    sample_by_reading,
    some_of,
)
from phantomdb.query.plans.plan import ROW_KEY, ROW_RECORD
from phantomdb.query.tables.rows import CountedSample, TableStore
from phantomdb.query.values import ANY, Kind, is_uuid
from phantomdb.query.values.field_values import field_reader

if TYPE_CHECKING:
    from phantomdb.query.planning.foreign_changes import ForeignChanges

MOST_COMMON = 20  # values kept, if they are more frequent than the average
SLICES = 50  # in a histogram
CHANGED_FRACTION = 0.1  # of the rows; statistics are stale when more than this and CHANGED_ROWS have changed
CHANGED_ROWS = 500
FEWEST_CHANGED_ROWS = 50  # in their place for a tiny table that may be growing: its plans read it whole
RENEWING_CHANGES = 1 << 48  # more than any plan outlasts
KEPT_COUNTS = 7  # of stale statistics in a row that pass on their count, after updates alone
KEPT_BYTES = 2 << 20  # of a sample that stays for the columns that nobody has asked for yet
LONGEST_CHARACTERS = 200  # of a value in the statistics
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


class KeptSamples:
    """The budget of the rows that statistics keep for the columns and fields that nobody has asked for yet. The oldest
    are dropped first, and read again if they are needed. Threads share it."""

    def __init__(self, limit_bytes: int) -> None:
        self.limit_bytes, self._counted_bytes = limit_bytes, 0
        self._kept: deque[tuple[weakref.ref[PlannerStatistics], int]] = deque()

    @property
    def used_bytes(self) -> int:
        return sum([size for reference, size in list(self._kept) if reference() is not None])

    def add(self, statistics: PlannerStatistics, size_bytes: int) -> None:
        self._kept.append((weakref.ref(statistics), size_bytes))
        self._counted_bytes += size_bytes
        with suppress(IndexError):  # another thread has been faster
            while self._counted_bytes > self.limit_bytes and len(self._kept) > 1:
                reference, size_bytes = self._kept.popleft()
                self._counted_bytes -= size_bytes
                if (oldest := reference()) is not None:
                    oldest.drop_samples()


class Sampling(NamedTuple):
    """How statistics get rows of their table. `read` returns a sample with the stored columns that it is given, and
    `numbers` are those that have statistics."""

    table: Table
    read: Callable[[Sequence[int]], Sample]
    kept: KeptSamples
    numbers: Sequence[int] = ()


class PlannerStatistics:
    """The statistics of one table at one time. They are stale once more than `changed_limit` changes have been noted,
    which is a `fraction` of the rows. Without a `sample`, one is read when a column is first asked for."""

    moved_limit = -1.0  # the inserts and deletes up to which `row_count` holds
    kept_count = 0  # how many statistics before these had the same count

    def __init__(
        self,
        row_count: float,
        changed_limit: float,
        columns: Mapping[int, ColumnStatistics],
        sampling: Sampling | None = None,
        sample: Sample | None = None,
        fraction: float = CHANGED_FRACTION,
    ) -> None:
        self.row_count, self.changed_limit, self.fraction = row_count, changed_limit, fraction
        self._columns: dict[int, ColumnStatistics | None] = dict(columns)
        self._fields: dict[tuple[int, tuple[str | int, ...]], ColumnStatistics | None] = {}
        self._documents: dict[int, Sequence[object]] = {}
        self._sampling = sampling
        self._sample: Sample | None = None
        if sampling is not None and sample is not None:
            self._take(sampling, sample)

    def _take(self, sampling: Sampling, sample: Sample) -> Sample:
        """Keeps a small sample. Of a large one it keeps the statistics of all columns."""
        if (size_bytes := size_of(sample)) > KEPT_BYTES:
            self._columns.update({number: self._of_column(sampling, number, sample) for number in sampling.numbers})
        else:
            self._sample = sample
            sampling.kept.add(self, size_bytes)
        return sample

    def drop_samples(self) -> None:
        self._sample, self._documents = None, {}

    def column(self, number: int, path: tuple[str | int, ...] = ()) -> ColumnStatistics | None:
        """The statistics of a stored column, or of a field of the documents in it; None: there are none."""
        sampling = self._sampling
        if path:
            if (number, path) not in self._fields:
                self._fields[number, path] = sampling and self._of_field(sampling, number, path)
            return self._fields[number, path]
        if number not in self._columns and sampling is not None and number in sampling.numbers:
            if (sample := self._sample) is None:
                sample = self._take(sampling, sampling.read(sampling.numbers))
            if number not in self._columns:
                self._columns[number] = self._of_column(sampling, number, sample)
        return self._columns.get(number)

    def _of_field(self, sampling: Sampling, number: int, path: tuple[str | int, ...]) -> ColumnStatistics | None:
        """Returns the statistics of a field of documents, or None if its values are lists or of several kinds."""
        if (documents := self._documents.get(number)) is None:
            documents = [row[0] for row in sampling.read([number])]
            size_bytes = size_of(documents)
            self._documents[number] = some_of(documents, max(1, len(documents) * KEPT_BYTES // size_bytes))
            sampling.kept.add(self, min(size_bytes, KEPT_BYTES))
        read = field_reader([str(step) for step in path], ANY)
        values = [read(document) for document in documents]
        if not values or not {type(value) for value in values} <= _FIELD_CLASSES:
            return None
        try:
            return column_statistics(values, True, False, self.row_count)
        except TypeError:  # the values have no common order
            return None

    def _of_column(self, sampling: Sampling, number: int, sample: Sample) -> ColumnStatistics | None:
        table, position = sampling.table, sampling.numbers.index(number)
        values = [row[position] for row in sample]
        if not values:
            return None
        found = column_statistics(values, *compared(table, number), self.row_count)
        in_pieces = 0 if table.spread_by else rows_in_pieces(self.row_count)
        if in_pieces > SAMPLED_PIECES and compared(table, number) == (True, False):
            distinct = _distinct_in_runs(values[-in_pieces:], self.row_count)
            return replace(found, distinct_count=max(distinct, found.distinct_count))
        return found


def _distinct_in_runs(values: Sequence[object], row_count: float) -> float:
    """An estimate of the distinct values of a column from pieces of adjacent rows. Equal values often follow each
    other, as in the lines of an order. Each such run counts as one row, or all values would seem to have been seen."""
    runs = [value for value, _ in groupby(values) if value is not None]
    all_runs = round(row_count * (len(runs) - SAMPLED_PIECES) / len(values))  # each piece may begin within a run
    return distinct_estimate(list(Counter(runs).values()), len(runs), all_runs)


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
    key = attrgetter("int") if is_uuid(there[0]) else None  # UUIDs compare in Python
    rest = sorted(filterfalse(most_common.__contains__, ordered) if common else ordered, key=key)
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
        self.changed = ChangeCounts()
        self.samples, by_table = KeptSamples(tables.store.options.sample_bytes), tables.layouts.by_table
        tables.layouts.follow(self.changed.forget)
        self._updated: dict[int, int] = by_table()  # ... of which these are known to be updates
        self._analyzed: dict[int, int] = by_table()  # ... at the time of the last ANALYZE
        self._seen: dict[int, int] = by_table()
        self._moved: dict[int, int] = by_table()  # inserted and deleted rows, at the time of the last statistics
        self._cached: dict[int, tuple[Table, PlannerStatistics]] = by_table()
        self.foreign: ForeignChanges | None = None  # on a node of a cluster, or after a long transaction

    def note(self, table: int, count: int, *, is_update: bool = False) -> None:
        """Notes that `count` rows of the table have changed, or are about to."""
        self.changed.add(table, count)
        if is_update:
            self._updated[table] = self._updated.get(table, 0) + count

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
            sampling = self._sampling(table, _sampled_columns(table))
            self._cached[table.id] = table, PlannerStatistics(row_count, self.changed[table.id], {}, sampling)

    def analyzed(self, table: int) -> None:
        """Notes that ANALYZE has stored new statistics."""
        self._analyzed[table] = self.changed[table]
        self._cached.pop(table, None)

    def adopt(self, table: Table, gathered: TableStatistics) -> None:
        """Uses the statistics of an ANALYZE whose transaction is still open. Like a sample of a transaction's rows,
        they outlast its rollback."""
        self.analyzed(table.id)
        self._keep(table, self._of_analyze(table, gathered))

    def _of_analyze(self, table: Table, gathered: TableStatistics) -> PlannerStatistics:
        limit = self._analyzed.get(table.id, 0) + gathered.row_count * CHANGED_FRACTION + CHANGED_ROWS
        return PlannerStatistics(float(gathered.row_count), limit, gathered.columns, self._sampling(table))

    def is_stale(self, table: int, statistics: PlannerStatistics) -> bool:
        return self.changed[table] > statistics.changed_limit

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
            return before or PlannerStatistics(COUNTED_ROWS, -1, {})
        finally:
            if core is not None:
                core.track_reads(tracks)
        self._keep(table, statistics)
        return statistics

    def _keep(self, table: Table, statistics: PlannerStatistics) -> None:
        self._cached[table.id] = table, statistics
        store = self._tables.store
        if self._may_lack_rows(table.id, statistics) or store.engine.routing is not None or store.has_workers:
            from phantomdb.query.planning.foreign_changes import ForeignChanges

            self.foreign = self.foreign or ForeignChanges(store, self, CHANGED_ROWS + 1)
            self.foreign.follow(table.id, statistics.row_count, statistics.changed_limit - self.changed[table.id])

    def _may_lack_rows(self, table: int, fresh: PlannerStatistics) -> bool:
        """Whether far more rows have come or gone since the last statistics than these have found. Changes are noted
        before their commit, which may still be ahead and is not noted itself."""
        before = self._moved.get(table, 0)
        moved = self._moved[table] = self.changed[table] - self._updated.get(table, 0)
        return moved - before > 2 * (fresh.row_count + CHANGED_ROWS)

    def size_of(self, table: Table) -> tuple[float, float]:
        """(approximate number of rows, average bytes of a row)"""
        rows, sample = sample_of(self._tables, table, [ROW_RECORD, ROW_KEY])
        return rows, sum(stored_size(record) + len(key) for record, key in sample) / max(1, len(sample))

    def _sample(self, table: Table, numbers: Sequence[int]) -> Sample:
        try:
            return sample_of(self._tables, table, numbers)[1]
        except GroupUnavailable:
            return ()

    def _sampling(self, table: Table, numbers: Sequence[int] = ()) -> Sampling:
        return Sampling(table, partial(self._sample, table), self.samples, numbers)

    def _computed(
        self, table: Table, before: PlannerStatistics | None, core: TransactionCore | None
    ) -> PlannerStatistics:
        changed = self.changed[table.id]
        stored = self._tables.catalogs.statistics(table.id)
        if stored is not None and not self.is_stale(table.id, analyzed := self._of_analyze(table, stored)):
            return analyzed
        numbers = _sampled_columns(table)
        moved = changed - self._updated.get(table.id, 0)
        kept = before if before and moved <= before.moved_limit and before.kept_count < KEPT_COUNTS else None
        rows, sample = sample_of(self._tables, table, numbers, core) if kept is None else (kept.row_count, None)
        fraction, slack = CHANGED_FRACTION, min(CHANGED_ROWS, FEWEST_CHANGED_ROWS + 3 * rows)
        if before is not None and abs(before.row_count - rows) <= rows * CHANGED_FRACTION:
            fraction = min(2 * before.fraction, 1.0)  # rows change, but their number does not
        if before is not None and rows <= 2 * before.row_count + FEWEST_CHANGED_ROWS / 2:
            slack = CHANGED_ROWS
        statistics = PlannerStatistics(
            rows, changed + rows * fraction + slack, {}, self._sampling(table, numbers), sample, fraction
        )
        if kept is not None:
            statistics.moved_limit, statistics.kept_count = kept.moved_limit, kept.kept_count + 1
        elif core is None:  # a transaction's own rows may be rolled back
            statistics.moved_limit = moved + rows * CHANGED_FRACTION
        return statistics


def _sampled_columns(table: Table) -> list[int]:
    return [column.id for column in table.columns if column.type.kind in COMPARED]


def sample_of(
    tables: TableStore,
    table: Table,
    numbers: Sequence[int],
    core: TransactionCore | None = None,
    most_bytes: int = SAMPLED_BYTES,
    claim: Claim | None = None,
) -> CountedSample:
    """(approximate number of rows, a sample of them with the stored columns `numbers`), as of now or as `core` sees
    them, in some milliseconds. The same rows give the same sample. A table of up to SAMPLED_ROWS rows and
    `most_bytes` is returned whole, in the order of its keys. `claim`: see sample_by_reading()."""
    if (found := tables.sample_in_groups(table, numbers, core)) is not None:
        return found
    engine = tables.store.engine
    try:
        layout = tables.layouts.of(table)
        return sample_by_reading(engine, layout, numbers, core, COUNTED_ROWS, most_bytes=most_bytes, claim=claim)
    except CorruptionError:
        if tables.catalogs.as_of(0).get(table.id) == table:
            raise
        return float(COUNTED_ROWS), []  # the rows have another format than this definition, such as one of the past
