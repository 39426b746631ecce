"""ANALYZE: computes and stores the statistics of a table's columns, from which planning estimates its conditions.

It counts all rows and reads tens of thousands at equal distances. planning/statistics.py uses the stored statistics
until too many rows have changed.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.query._ext.rows import sample_rows
from phantomdb.query.catalog.objects import Table, TableStatistics
from phantomdb.query.catalog.storage import save_statistics
from phantomdb.query.planning.statistics import column_statistics, compared
from phantomdb.query.roles import Role
from phantomdb.query.tables.rows import RowTransaction

if TYPE_CHECKING:
    from phantomdb.query.sessions.session import Session

SAMPLE_ROWS = 30_000  # as in PostgreSQL
SAMPLE_BYTES = 32 << 20
MOST_ROWS = 1 << 62


def analyze(session: Session, table: int) -> TableStatistics:
    """Computes and saves the statistics of a table, in the session's transaction or one of its own. May raise
    UndefinedTable."""
    if session.in_transaction:
        statistics = session.run_statement(lambda rows: _saved(session, rows, table))
        session.engine.statistics.adopt(session.catalog.table(table), statistics)
        return statistics
    session.begin("snapshot", is_optimistic=True)  # lets others write to the table meanwhile
    try:
        statistics = session.run_statement(lambda rows: _saved(session, rows, table))
        session.commit()
    except BaseException:
        session.rollback()
        raise
    session.engine.statistics.analyzed(table)
    return statistics


def _saved(session: Session, rows: RowTransaction, table: int) -> TableStatistics:
    if isinstance(session.identity.role, str):
        if not session.identity.rights.owns(rows.catalog.table(table)):
            session.identity.require(Role.WRITER, "ANALYZE")
        rows = rows.unguarded
    rows.fence(table)  # nothing is saved if the table is dropped meanwhile
    statistics = _gathered(session, rows, rows.catalog.table(table))
    save_statistics(rows.catalog_space, statistics)
    return statistics


def _gathered(session: Session, rows: RowTransaction, table: Table) -> TableStatistics:
    layout = rows.layouts.of(table)
    numbers = [column.id for column in table.columns]
    reader = layout.reader(session.engine.store.engine, numbers)
    core, most_bytes = rows.transaction.core, min(SAMPLE_BYTES, session.engine.store.options.row_bytes)
    count, size, _, sample = sample_rows(reader, core, *layout.range(), MOST_ROWS, SAMPLE_ROWS, most_bytes)
    if not count:
        return TableStatistics(table.id, 0, 0)
    return TableStatistics(
        table.id,
        count,
        size,
        {
            number: column_statistics([row[position] for row in sample], *compared(table, number), float(count))
            for position, number in enumerate(numbers)
        },
    )
