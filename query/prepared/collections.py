"""The direct runs of a collection: what a frontend needs to read and write its rows by compiled code alone."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.query._ext.prepared import RunCounter
from phantomdb.query._ext.rows import begin as begin_fenced
from phantomdb.query._ext.rows.writing import DocumentWriter
from phantomdb.query.prepared.statements import direct_run
from phantomdb.query.result import Result
from phantomdb.query.tables.rules import rules_of

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.objects import Table
    from phantomdb.query.engine import QueryEngine


class DirectCollection:
    """It is valid for one version of the catalog. `changes` runs the writes of `writer` in transactions, and `finds`
    counts the reads. `language` and `name` label both in the statistics of statements."""

    def __init__(self, engine: QueryEngine, catalog: Catalog, table: Table, language: str, name: str) -> None:
        self.writer = DocumentWriter(rules_of(engine.tables.layouts, catalog, table.id))
        self.changes = direct_run(catalog, Result(), (table.id,))
        self.changes.language, self.changes.text = language, f"{name}.write"
        self.finds = RunCounter(language, f"{name}.find", is_sampled=True)

    def snapshot(self, engine: QueryEngine) -> TransactionCore | None:
        """A snapshot, which the caller rolls back; None: the catalog has changed."""
        store, changes = engine.store, self.changes
        return begin_fenced(store.engine, False, store.transaction_bytes, changes.version_row, changes.fences[0])
