"""Checks that indexes and rows agree: every index has the entries of every row, and no others.

    for each row of a table         its entries exist and lead to the row
    for each index                  it has as many entries as all rows together should have

Together the two checks prove equality, and neither holds more than a batch in memory. Large values are checked in the
same way. An index that is still being built is skipped, since it has the entries of some rows only. So is one over a
Python function that this process lacks or has in another version, or of a method that it lacks, since its entries
cannot be computed.
"""

from __future__ import annotations

from collections import Counter
from itertools import islice

from phantomdb.core.errors import CorruptionError
from phantomdb.query._ext.rows import tag_count
from phantomdb.query.catalog.keys import id_range
from phantomdb.query.catalog.objects import IndexState, Table
from phantomdb.query.errors import DatatypeMismatch, NotInThatState, UndefinedFunction
from phantomdb.query.indexes.layout import IndexLayout
from phantomdb.query.indexes.registry import method_of
from phantomdb.query.tables.capped import CappedLog
from phantomdb.query.tables.reader import StoredRows
from phantomdb.query.tables.rows import RowTransaction

BATCH_ROWS = 256
_WITHOUT_FUNCTION = (UndefinedFunction, DatatypeMismatch, NotInThatState)  # from python_functions.calls.registered()


def check_tables(rows: RowTransaction) -> dict[str, int]:
    """Checks all tables that the transaction sees; returns the numbers of `row_tables`, `rows` and `index_entries`,
    and of `unchecked_indexes` if any lack their function. Snapshot isolation suits it best, since it reads everything.
    CorruptionError names the first index that disagrees with its table."""
    counts = Counter(row_tables=0, rows=0, index_entries=0)
    for table in rows.catalog.objects.values():
        if isinstance(table, Table):
            counts.update(check_table(rows, table))
    return dict(counts)


def check_table(rows: RowTransaction, table: Table) -> dict[str, int]:
    """The counts for one table, with expired rows and their entries. May raise CorruptionError."""
    layout, core = rows.layout(table.id), rows.transaction.core
    expected = {index: 0 for index in layout.indexes if index.index.state is IndexState.PUBLIC}
    count = unchecked = tags = 0
    stored = rows.space.scan(*layout.range())
    while batch := list(islice(stored, BATCH_ROWS)):
        count += len(batch)
        decoded = StoredRows(rows.space).decoded(layout, batch)
        tags += sum([tag_count(record) for _, record in batch])
        for index in list(expected):
            try:
                entries = [entry for key, row in decoded for entry in index.stored_entries(core, row, key).items()]
            except _WITHOUT_FUNCTION:
                del expected[index]
                unchecked += 1
                continue
            expected[index] += len(entries)
            if (fault := method_of(index.index, table).verify(rows.space, entries)) is not None:
                raise _disagreement(table, index, fault)
    for index, number in expected.items():
        there = sum(1 for _ in rows.space.scan(index.start_of_entries, index.keys.stop))
        if there != number:
            raise _disagreement(table, index, f"has {there} entries, the rows of the table have {number}")
    if table.large_values_id and (there := sum(1 for _ in rows.space.scan(*id_range(table.large_values_id)))) != tags:
        raise CorruptionError(
            f'table "{table.name}" has {there} large values, its rows have {tags}; copy the rows to a new table'
        )
    if table.cap is not None:
        CappedLog(rows, table).check()
    counts = {"row_tables": 1, "rows": count, "index_entries": sum(expected.values())}
    return {**counts, "unchecked_indexes": unchecked} if unchecked else counts


def _disagreement(table: Table, index: IndexLayout, what: str) -> CorruptionError:
    return CorruptionError(f'index "{index.index.name}" of table "{table.name}" {what}; drop it and create it again')
