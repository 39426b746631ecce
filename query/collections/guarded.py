"""The rows of a table in which rules limit the session's role (query/enforcement/rows.py).

The policies are tested before a reader's own filter, which may fail or take long. A call that would scan everything
asks the planner for the visible rows, so an index serves the policy.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, cast

from phantomdb.query.catalog.objects import FLEXIBLE_KEY
from phantomdb.query.catalog.rights import denied
from phantomdb.query.collections.rows import RowStore
from phantomdb.query.errors import QueryError

if TYPE_CHECKING:
    from phantomdb.query.catalog.objects import Index
    from phantomdb.query.collections.paths import AccessPath
    from phantomdb.query.enforcement.rows import GuardedRows
    from phantomdb.query.indexes.keys import Row
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.tables.layout import TableLayout
    from phantomdb.query.tables.rows import RowTransaction


class GuardedStore(RowStore):
    """It leaves hidden rows out, and has HIDDEN for hidden columns. A refusal is InsufficientPrivilege."""

    def __init__(self, session: Session, rows: RowTransaction, layout: TableLayout) -> None:
        guarded = cast("GuardedRows", session.guard(rows))
        super().__init__(guarded, layout)
        self._session, self._guarded, self._rights = session, guarded, guarded.rights
        self._hidden = self._rights.hidden_columns(self.table)
        self._command, self.has_policies = "select", self._rights.has_policies(self.table)

    def aim(self, command: str) -> None:
        """Says that the rows read from now on are for an "update" or a "delete", which the role must be allowed."""
        self._rights.require(command, self.table, ())
        self._command = command

    def require_readable(self) -> None:
        self._guarded.mask(self.table)

    def require_fields(self, paths: Iterable[str] | None) -> None:
        """None stands for all fields."""
        table = self.table
        if not self._hidden:
            return
        if paths is None:
            raise denied(table)
        for path in paths:
            name = path.partition(".")[0]
            column = table.column(name)
            if not self._hidden.isdisjoint(
                [column.id] if column else table.primary_key if name == FLEXIBLE_KEY else ()
            ):
                raise denied(table)

    def require_index(self, index: Index) -> None:
        self._guarded.mask(self.table)
        if self._guarded.hides_index(self.table, index):
            raise denied(self.table)

    def require_plans(self) -> None:
        if not self._session.sees_plans:
            self._rights.require_statistics("explain", [self.table])

    def hides(self, access: AccessPath) -> bool:
        """Whether the order of an access path would tell of a hidden column."""
        return any(
            part.index is not None and self._hidden and self._guarded.hides_index(self.table, part.index.index)
            for part in (access, *access.parts)
        )

    def read(self, access: AccessPath) -> Iterator[tuple[bytes, Row]]:
        table, layout, rows = self.table, self.layout, self._guarded.unguarded
        guarded, core = self._guarded.for_statement(), rows.transaction.core
        found: Iterable[tuple[bytes, Row | None]]
        tested_at = None  # the snapshot in which the planner has tested all the policies that apply
        if (
            access.index is None
            and access.ranges == [layout.range()]
            and self.log is None
            and self._rights.has_policies(table)
            and (self._hidden.isdisjoint(table.primary_key))
        ):
            with self._session.context(self._guarded):
                keys = self._session.executor.rows_of(self._guarded.query_of_keys(table), self._guarded, ())
            found = ((key, rows.get(layout, key)) for (key,) in sorted(keys, reverse=access.is_reverse))
            if self._command == "select":
                tested_at = core.snapshot_timestamp
        else:
            found = super().read(access)
        mask = guarded.mask(table)
        for key, row in found:
            if row is not None and tested_at == core.snapshot_timestamp:
                yield key, row if mask is None else mask(row)
            elif (shown := guarded.shown(table, row, self._command)) is not None:
                yield key, shown

    def finish(self) -> None:
        try:
            super().finish()
        except QueryError as error:
            self._guarded.hide_values(error)
            raise
