"""The documents of a table in which rules limit the session's role (query/enforcement/rows.py).

A hidden row is no document, and a hidden column no field. The policies are tested before the filter, which may fail or
take long. A call that would scan everything asks the planner for the visible rows, so an index serves the policy.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING

from phantomdb.frontends.document.filters.compiler import Filter
from phantomdb.frontends.document.indexes.access import AccessPath, Sort
from phantomdb.frontends.document.storage.documents import RowDocuments
from phantomdb.frontends.document.storage.tables import ID, DocumentTable
from phantomdb.plugin import QueryError, denied
from phantomdb.query.enforcement.rows import GuardedRows

if TYPE_CHECKING:
    from phantomdb.frontends.document.arguments import Hint
    from phantomdb.frontends.document.values import Document
    from phantomdb.plugin import EntryReader, Index, Session
    from phantomdb.query.indexes.keys import Row

_ONLY_WRITE = ("$set", "$setOnInsert", "$currentDate")  # the operators that do not read what they replace


class GuardedDocuments(RowDocuments):
    hides_rows = True

    def __init__(self, session: Session, rows: GuardedRows, table: DocumentTable) -> None:
        super().__init__(rows, session.engine, table)
        self._session, self._guarded, self._rights = session, rows, rows.rights
        self._hidden = self._rights.hidden_columns(table.table)
        self._command, self.has_policies = "select", self._rights.has_policies(table.table)

    def aim(self, command: str, update: object = None) -> None:
        self._rights.require(command, self.table.table, ())
        self._command = command
        if isinstance(update, Mapping):
            self._require_fields(
                path
                for operator, fields in update.items()
                if operator.startswith("$") and operator not in _ONLY_WRITE
                for path in fields
            )
        elif update is not None and self._hidden:  # a pipeline may read any field
            raise denied(self.table.table)

    def _require_fields(self, paths: Iterable[str]) -> None:
        table = self.table.table
        for path in paths if self._hidden else ():
            name = path.partition(".")[0]
            column = table.column(name)
            if not self._hidden.isdisjoint([column.id] if column else table.primary_key if name == ID else ()):
                raise denied(table)

    def entry_reader(self, index: Index) -> EntryReader:
        self._guarded.mask(self.table.table)
        if self._guarded.hides_index(self.table.table, index):
            raise denied(self.table.table)
        return super().entry_reader(index)

    def require_fields_of(self, filter_: Filter, sort: Sort = ()) -> None:
        self._guarded.mask(self.table.table)
        self._require_fields(
            [
                *(path for path, _ in sort),
                *(
                    conjunct.path
                    for conjunct in (
                        *filter_.conjuncts,
                        *(item for clauses in filter_.choices for clause in clauses for item in clause),
                    )
                ),
            ]
        )

    def access_path(self, filter_: Filter, sort: Sort = (), limit: int = 0, hint: Hint = None) -> AccessPath:
        self.require_fields_of(filter_, sort)
        access = super().access_path(filter_, sort, limit, hint)
        if any(
            part.index is not None and self._hidden and self._guarded.hides_index(self.table.table, part.index.index)
            for part in (access, *access.parts)
        ):  # its order would tell of a hidden column
            return AccessPath(ranges=[self.table.layout.range()])
        return access

    def _rows(self, access: AccessPath) -> Iterator[tuple[bytes, Row]]:
        table, layout, rows = self.table.table, self.table.layout, self._guarded.unguarded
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
            found = super()._rows(access)
        mask = guarded.mask(table)
        for key, row in found:
            if row is not None and tested_at == core.snapshot_timestamp:
                yield key, row if mask is None else mask(row)
            elif (shown := guarded.shown(table, row, self._command)) is not None:
                yield key, shown

    def _finish_statement(self) -> None:
        try:
            super()._finish_statement()
        except QueryError as error:
            self._guarded.hide_values(error)
            raise

    def explain(self, filter_: Filter, sort: Sort, limit: int, hint: Hint) -> Document:
        if not self._session.sees_plans:
            self._rights.require_statistics("explain", [self.table.table])
        return super().explain(filter_, sort, limit, hint)
