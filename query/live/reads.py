"""A read set in terms of dependencies: what the statements of a program's function have read.

    a query, with its policies      the rows that its plan and parameters name, as for a live query
    a collection                    the documents that the role may see
    keys and values                 the keys and ranges (keys.py)

Queries are noted where they are executed, so those of views, SQL functions and policies count, whatever the frontend.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import lru_cache
from typing import TYPE_CHECKING, cast

from phantomdb.query.execution.queries import QueryExecutor
from phantomdb.query.feeds.keys import ALL_KEYS, KEY, RANGE, NotedKeys
from phantomdb.query.planning.dependencies import Dependencies, Dependency, follows_clock, scans_of
from phantomdb.query.plans import plan
from phantomdb.query.values import BYTES

if TYPE_CHECKING:
    from phantomdb.core.storage.transactions import TransactionKeyValue
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.objects import Table
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.tables.rows import RowTransaction
    from phantomdb.query.values import Value

MOST_READS = 2000  # queries, and dependencies, of one run; further queries depend on their whole tables


def widened(dependency: Dependency) -> Dependency:
    """All rows of its table, or all keys."""
    return ALL_KEYS if dependency.table in (KEY, RANGE) else Dependency(dependency.table, (), (), None)


class Reads:
    """Those of one run. It is the `reads` of the session's call stack meanwhile."""

    def __init__(self) -> None:
        self.dependencies: set[Dependency] = set()
        self.follows_clock = False
        self._query_count = 0
        self._timed: dict[int, object] = {}  # the trees that note_clock() has seen, by id

    def note_query(
        self, executor: QueryExecutor, query: plan.Query, rows: RowTransaction, parameters: Sequence[object]
    ) -> None:
        """Notes a query that has passed the guard. Raises FeatureNotSupported if its changes cannot be watched."""
        scans = executor.prepared.derived(query, scans_of, "scans")
        tables = {scan.table for scan, _ in scans}
        self.note_clock(query, rows.catalog, tables)
        self._query_count += bool(scans)
        if not scans or max(self._query_count, len(self.dependencies)) > MOST_READS:
            self.dependencies.update([Dependency(table, (), (), None) for table in tables])
            return
        dependencies = Dependencies(scans, cast("Sequence[Value]", parameters), rows.catalog)
        call_stack = executor.session.call_stack
        call_stack.reads = None  # the rows behind links are among the dependencies already
        try:
            self.dependencies.update(dependencies.current(lambda link, values: executor.rows_of(link, rows, values)))
        finally:
            call_stack.reads = self

    def note_table(self, session: Session, rows: RowTransaction, table: Table) -> None:
        """Notes all rows of a table that the session's policies show."""
        query, parameters = _all_rows(table.id), cast("Sequence[object]", ())
        with session.context(rows):
            if (guarded := session.guarded(query, rows.catalog)) is not None:
                self.note_clock(guarded.lifted, rows.catalog)
                query, parameters = guarded.statement, guarded.parameters(session, ())
            self.note_query(QueryExecutor(session, session.executor.prepared.shared), query, rows.unguarded, parameters)

    def note_clock(self, tree: object, catalog: Catalog, tables: Iterable[int] = ()) -> None:
        """Notes whether time alone can change what a plan, or expressions, give."""
        if id(tree) not in self._timed:
            self._timed[id(tree)] = tree
            if follows_clock(tree, catalog, tables):
                self.follows_clock = True

    def noting(self, keys: TransactionKeyValue) -> TransactionKeyValue:
        return NotedKeys(keys, self.dependencies)


@lru_cache(maxsize=256)
def _all_rows(table: int) -> plan.Query:
    """The same object each time, so that its guard and its scans are cached."""
    key = plan.extra_column(BYTES)
    return plan.Query(plan.Scan(table, (plan.ScanColumn(key, plan.ROW_KEY),)), ("",), (key,))
