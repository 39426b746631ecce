"""Gives documents to the row writer without making a row of Python's values."""

from collections.abc import Callable
from typing import Any, Self

from phantomdb.core._ext.storage.transactions import TransactionCore
from phantomdb.query.tables.rules import TableRules

class DocumentWriter:
    """Writes the documents of a collection without foreign keys; errors as of RowWriter. An expired document still
    holds its keys. `old`: the stored object of a document, as DocumentRows gives it."""

    def __new__(cls, rules: TableRules) -> Self: ...
    def insert(self, core: TransactionCore, documents: list[dict[str, Any]]) -> None:
        """Each must have an _id."""
    def replace(
        self,
        core: TransactionCore,
        row_key: bytes,
        old: bytes,
        document: dict[str, Any],
        with_old_times: Callable[[object, object], object] | None = None,
    ) -> bool:
        """The _id stays. False: the document is the same, and nothing was written."""
    def delete(self, core: TransactionCore, row_key: bytes, old: bytes) -> None: ...
