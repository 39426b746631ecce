"""Exclusion constraints: no two rows may satisfy all operators of `EXCLUDE (room WITH =, during WITH &&)`.

    insert            the row writer calls holder() before it writes the row
    update            the row writer records the row, and the statement's end calls check()
    DEFERRABLE        the same for an insert; check() may pass the row on to the commit as an ExcludedRow

The constraint is an index whose columns carry the operators. For a row, the index names the key ranges in which the
entry of a conflicting row would lie. The rows behind the entries there are compared by the operators, and the ranges
count as read at every isolation level. So of two concurrent writers of conflicting rows, each writes into a range that
the other relies on, and the later one waits or fails as it does for a unique key. The ranges hold only the entries of
overlapping rows (query/_ext/rows/interval_grid.pyx), so the writers of other rows do not meet.

All rows count, also those that a policy hides: the keys are read from the transaction itself.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from operator import itemgetter
from typing import TYPE_CHECKING, Protocol
from weakref import WeakKeyDictionary

from msgspec import Struct, field

from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.catalog.objects import Index, Table
from phantomdb.query.indexes.intervals.method import Intervals, Probe
from phantomdb.query.indexes.keys import ByteRange, Row, after
from phantomdb.query.indexes.layout import IndexLayout, compiled
from phantomdb.query.indexes.quoted_texts import index_as_written
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.tables import violations
from phantomdb.query.tables.reader import StoredRows
from phantomdb.query.tables.rows import DeferrableCheck, RowTransaction, cover_validated
from phantomdb.query.tables.unique_keys import await_deleter
from phantomdb.query.values import Value

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.tables.layout import TableLayout

# Each range that a transaction relies on costs time at its later statements and at the commits of others. So a large
# transaction relies on fewer and wider ones, as predicate locks are promoted in PostgreSQL.
EXACT_ROWS_MAX = 128  # for later rows: all entries with the same values in the columns WITH =
PREFIXES_MAX = 1024  # with more of these values, in a transaction that locks its reads: the whole index
WRITES_PER_ROW = 8  # an estimate for a fast statement, which has no RowTransaction to count in


class _Rules(Protocol):
    """What a constraint needs of TableRules (rules.py), which makes it."""

    layout: TableLayout

    def exclusion(self, catalog: Catalog, index: int) -> Exclusion: ...
    def remove_if_expired(self, rows: RowTransaction | None, row_key: bytes) -> bool: ...
    def missing_row(self) -> Exception: ...


class _Footprint(Struct):
    """What one transaction has checked against one constraint."""

    row_count: int = 0
    prefixes: set[bytes] = field(default_factory=set)


_FOOTPRINTS: WeakKeyDictionary[RowTransaction, dict[int, _Footprint]] = WeakKeyDictionary()  # by the id of the index


class Exclusion:
    """One exclusion constraint of a table; all threads share it. `rows` may be None unless the table's rows expire;
    then nothing is deferred."""

    def __init__(self, rules: _Rules, index: IndexLayout) -> None:
        self._rules, self._layout, self.index = rules, rules.layout, index
        definition = index.index
        self.number, self.is_deferrable = definition.id, definition.is_deferrable
        self.inputs = tuple(sorted(index.inputs))
        self._parts = Intervals().parts(index_as_written(definition, self._layout.table), self._layout.table)
        self._evaluators = [compiled(part.expression, self._layout.positions) for part in self._parts]
        self._operators = [column.exclusion for column in definition.columns]
        self._tests = [  # each takes a pair of values
            compiled(Builder().call(operator, [plan.Column(part.type, 0), plan.Column(part.type, 1)]), {0: 0, 1: 1})
            for operator, part in zip(self._operators, self._parts, strict=True)
        ]

    def holder(
        self, core: TransactionCore, rows: RowTransaction | None, row: Sequence[Value], row_key: bytes | None = None
    ) -> tuple[bytes, Row] | None:
        """Returns the key and the values of a stored row that conflicts with `row`, other than the one at `row_key`.
        The commit validates the answer."""
        values = self._values(row)
        if values is None:
            return None
        space = TransactionKeySpace(core, ROWS_PREFIX)
        keys, probe = self.index.keys, self._parts.conflicts(self._operators, values)
        promoted = self._promoted(core, rows, keys.prefix_of(probe.front))
        for start, stop in promoted or self._parts.grid.windows(keys, *probe):
            cover_validated(space, start, stop)
        tracks_reads = core.track_reads(False)  # a seek passes over keys that the answer does not depend on
        try:
            for other_key, stored, other in self._candidates(space, probe, row_key):
                is_conflict = all(test(pair) for test, *pair in zip(self._tests, values, other, strict=True))
                if is_conflict and not self._rules.remove_if_expired(rows, other_key):
                    for entry in self.index.entries(stored, other_key):
                        await_deleter(core, self._layout.table.id, entry)
                    return other_key, other
        finally:
            core.track_reads(tracks_reads)
        return None

    def violation(self, row: Sequence[Value], other: Row, *, is_new: bool = True) -> Exception:
        values = [evaluate(row) for evaluate in self._evaluators]
        types = [part.type for part in self._parts]
        return violations.excluded(self._layout.table, self.index.index, types, values, other, is_new)

    def check(self, core: TransactionCore, rows: RowTransaction | None, row_key: bytes) -> None:
        """Verifies a written row now, or at the commit if the constraint is deferred."""
        if not (
            self.is_deferrable
            and rows is not None
            and rows.pending.defer(ExcludedRow(self._layout.table.id, self.number, row_key, self._rules))
        ):
            self.verify(core, rows, row_key)

    def verify(self, core: TransactionCore, rows: RowTransaction | None, row_key: bytes) -> None:
        """Raises ExclusionViolation if the row still exists and conflicts with another. Of two that conflict, one that
        has expired is removed instead."""
        space = TransactionKeySpace(core, ROWS_PREFIX)
        if (row := StoredRows(space).get(self._layout, row_key)) is not None:
            if (found := self.holder(core, rows, row, row_key)) is not None:
                if self._rules.remove_if_expired(rows, row_key):
                    return
                raise self.violation(row, found[1])
            # An update may change what an operator sees and keep the entries. Concurrent writers must still meet it.
            space.write(self.index.entries(row, row_key))

    def _values(self, row: Sequence[Value]) -> Row | None:
        """The values that the operators compare; None if the row conflicts with no other."""
        if not self.index.covers(row):
            return None
        values = tuple([evaluate(row) for evaluate in self._evaluators])
        return None if any(value is None for value in values) else values

    def _candidates(
        self, space: TransactionKeySpace, probe: Probe, own_key: bytes | None
    ) -> Iterator[tuple[bytes, Row, Row]]:
        """The other rows that the index finds, between their keys and the values that the operators compare."""

        def read(start: bytes, stop: bytes) -> Iterator[bytes]:
            return map(itemgetter(0), space.scan(start, stop))

        for row_key in self._parts.grid.row_keys(read, self.index.keys, *probe):
            if row_key != own_key:
                if (row := StoredRows(space).get(self._layout, row_key)) is None:
                    raise self._rules.missing_row()
                if (values := self._values(row)) is not None:
                    yield row_key, row, values

    def _promoted(self, core: TransactionCore, rows: RowTransaction | None, prefix: bytes) -> list[ByteRange]:
        """The one range on which a large transaction relies for a row; none if the transaction is still small."""
        if rows is None:
            return [(prefix, after(prefix))] if core.write_count > EXACT_ROWS_MAX * WRITES_PER_ROW else []
        footprint = _FOOTPRINTS.setdefault(rows.unguarded, {}).setdefault(self.number, _Footprint())
        footprint.row_count += 1
        if footprint.row_count <= EXACT_ROWS_MAX:
            return []
        if rows.transaction.is_pessimistic:
            if len(footprint.prefixes) >= PREFIXES_MAX:
                return [(self.index.keys.start, self.index.keys.stop)]
            footprint.prefixes.add(prefix)
        return [(prefix, after(prefix))]


class ExcludedRow(DeferrableCheck, frozen=True):
    """A written row whose check against an exclusion constraint is deferred."""

    table: int
    index: int
    row_key: bytes
    rules: _Rules  # as of the write; the transaction may change the table's definition afterwards

    def constraint(self, rows: RowTransaction) -> tuple[Table, Index] | None:
        table = rows.catalog.get(self.table)
        if not isinstance(table, Table):
            return None
        return next(((table, index) for index in table.indexes if index.id == self.index), None)

    def verify(self, rows: RowTransaction) -> None:
        if self.constraint(rows) is not None:
            exclusion = self.rules.exclusion(rows.catalog, self.index)
            exclusion.verify(rows.transaction.core, rows, self.row_key)
