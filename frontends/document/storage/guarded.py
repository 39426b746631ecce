"""The documents of a table in which rules limit the session's role (query/collections/guarded.py).

A hidden row is no document, and a hidden column no field.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from phantomdb.frontends.document.filters.compiler import Filter
from phantomdb.frontends.document.indexes.access import Sort
from phantomdb.frontends.document.storage.documents import RowDocuments
from phantomdb.frontends.document.storage.tables import DocumentTable
from phantomdb.plugin import AccessPath, GuardedStore

if TYPE_CHECKING:
    from phantomdb.frontends.document.arguments import Hint
    from phantomdb.frontends.document.values import Document
    from phantomdb.plugin import EntryReader, Index, RowTransaction, Session

_ONLY_WRITE = ("$set", "$setOnInsert", "$currentDate")  # the operators that do not read what they replace


class GuardedDocuments(RowDocuments):
    hides_rows = True

    def __init__(self, session: Session, rows: RowTransaction, table: DocumentTable) -> None:
        store = self._guarded = GuardedStore(session, rows, table.layout)
        super().__init__(store, session.engine, table)
        self.has_policies = store.has_policies

    def aim(self, command: str, update: object = None) -> None:
        self._guarded.aim(command)
        if isinstance(update, Mapping):
            self._guarded.require_fields(
                path
                for operator, fields in update.items()
                if operator.startswith("$") and operator not in _ONLY_WRITE
                for path in fields
            )
        elif update is not None:  # a pipeline may read any field
            self._guarded.require_fields(None)

    def entry_reader(self, index: Index) -> EntryReader:
        self._guarded.require_index(index)
        return super().entry_reader(index)

    def require_fields_of(self, filter_: Filter, sort: Sort = ()) -> None:
        self._guarded.require_readable()
        self._guarded.require_fields(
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
        return AccessPath(ranges=[self.table.layout.range()]) if self._guarded.hides(access) else access

    def explain(self, filter_: Filter, sort: Sort, limit: int, hint: Hint) -> Document:
        self._guarded.require_plans()
        return super().explain(filter_, sort, limit, hint)
