"""The layouts of one database's tables. The modules that tables need are loaded with the first layout."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any, TypeVar

if TYPE_CHECKING:
    from phantomdb.query._ext.rows.writing import RowCounts
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.objects import Table
    from phantomdb.query.tables.layout import TableLayout

V = TypeVar("V")
SPARE_TABLES = 256  # how many more layouts there must be, before those of dropped tables are looked for again


class LayoutCache:
    """Layouts by table, each for the latest definition: a changed table is a new object and gets a new layout.
    `use_large_values` gives the database the format for them, and returns whether it could."""

    def __init__(self, use_large_values: Callable[[], bool] = lambda: False) -> None:
        self.use_large_values = use_large_values
        self._layouts: dict[int, TableLayout] = {}
        self.rules: dict[tuple[int, bool], Any] = {}  # of rules.rules_of
        self.rules_version = 0  # of the newest stored catalog that any were made for
        self.references: dict[tuple[int, str], Any] = {}  # of constraints.reference_of
        self.counts: dict[int, RowCounts] = {}  # by table; by database, the sums of the tables that were removed
        self._removing, self._remove_at = threading.RLock(), SPARE_TABLES  # a finalizer may close a session
        self._followers: list[Callable[[int], object]] = []

    def follow(self, forget: Callable[[int], object]) -> None:
        """Has `forget` called with the id of each table whose layout is removed, so that no cache by table grows with
        the tables that have ever been. It may be called for a temporary table that still exists."""
        self._followers.append(forget)

    def by_table(self) -> dict[int, V]:
        """Returns a new such cache."""
        cache: dict[int, V] = {}
        self.follow(lambda table: cache.pop(table, None))
        return cache

    def of(self, table: Table) -> TableLayout:
        """Any thread may call this; concurrent callers may compute the same layout twice."""
        layout = self._layouts.get(table.id)
        if layout is None or layout.table is not table:
            from phantomdb.query.tables.layout import TableLayout

            layout = self._layouts[table.id] = TableLayout(table, layout)
        return layout

    def counts_of(self, catalog: Catalog, table: Table) -> RowCounts:
        """The table's counters for pg_stat_user_tables."""
        if len(self._layouts) > self._remove_at:
            self._remove_dropped(catalog)
        return self._counts_at(table.id, catalog.database_of(table))

    def _counts_at(self, number: int, database: int) -> RowCounts:
        from phantomdb.query._ext.rows.writing import RowCounts

        return self.counts.setdefault(number, RowCounts(database))

    def remove(self, dropped: Iterable[int]) -> None:
        """Removes what it has of these tables. The ids of other objects do no harm."""
        with self._removing:
            for number in dropped:
                if self._layouts.pop(number, None) is None:
                    continue
                for forget in self._followers:
                    forget(number)
                if (rows := self.counts.pop(number, None)) is not None:
                    total = self._counts_at(rows.database, rows.database)
                    total.inserted += rows.inserted
                    total.updated += rows.updated
                    total.deleted += rows.deleted
                for fires_triggers in (False, True):
                    self.rules.pop((number, fires_triggers), None)
                for key, reference in list(self.references.items()):
                    if number in (key[0], reference.parent.table.id):
                        self.references.pop(key, None)

    def _remove_dropped(self, catalog: Catalog) -> None:
        """Removes the tables that the catalog lacks, unless they are newer than all that it has. That finds those
        whose end nobody has reported, and those that an old snapshot has used since."""
        newest = max(catalog.objects)
        self.remove([number for number in list(self._layouts) if number < newest and not catalog.get(number)])
        self._remove_at = 2 * len(self._layouts) + SPARE_TABLES
