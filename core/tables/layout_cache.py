"""The layouts of one database's tables. The modules that tables need are loaded with the first layout."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from phantomdb.core._ext.rows.write_rules import RowCounts
    from phantomdb.core.catalog.objects import Table
    from phantomdb.core.tables.layout import TableLayout


class LayoutCache:
    """Layouts by table, each for the latest definition: a changed table is a new object and gets a new layout."""

    def __init__(self) -> None:
        self._layouts: dict[int, TableLayout] = {}
        self.rules: dict[tuple[int, bool], Any] = {}  # of rules.rules_of
        self.references: dict[tuple[int, str], Any] = {}  # of constraints.reference_of
        self.counts: dict[int, RowCounts] = {}  # by table; those of a dropped one still count for its database

    def of(self, table: Table) -> TableLayout:
        """Any thread may call this; concurrent callers may compute the same layout twice."""
        layout = self._layouts.get(table.id)
        if layout is None or layout.table is not table:
            from phantomdb.core.tables.layout import TableLayout

            layout = self._layouts[table.id] = TableLayout(table, layout)
        return layout

    def keep_only(self, tables: Iterable[int]) -> None:
        """Removes the layouts of tables that no longer exist."""
        kept = set(tables)
        for number in [number for number in self._layouts if number not in kept]:
            self._layouts.pop(number, None)
        self.rules.clear()
        self.references.clear()
