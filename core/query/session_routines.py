"""What runs statements inside of a statement: the blocks of triggers and functions, for which SQL has its frontend.

They run in a session of their own, which has the transaction, the rights and the names of the one around it.
"""
from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from threading import get_ident
from typing import TYPE_CHECKING, Any

from phantomdb.core.query.errors import FeatureNotSupported, ReadOnlyTransaction

if TYPE_CHECKING:
    from phantomdb.core.catalog.objects import Table, Trigger
    from phantomdb.core.tables.index_layout import Row
    from phantomdb.core.tables.rows import RowTransaction


class SessionRoutines:
    """Of a session, for one transaction. `inner`: makes the session for what runs inside; `frontend`: that of the
    session itself, by name."""

    def __init__(self, rows: RowTransaction, inner: Callable[[], Any], frontend: Callable[[str], Any]) -> None:
        self._rows, self._inner, self._frontend = rows, inner, frontend
        self._thread = get_ident()

    @contextmanager
    def _inside(self) -> Iterator[Any]:
        """The inner session, whose triggers and functions are inside of that one."""
        session = self._inner()
        try:
            yield session
        finally:
            self._rows.routines = self
            self._frontend("sql").notices += session.frontend("sql").notices

    def fire(self, table: Table, trigger: Trigger, operation: str, new: Row | None, old: Row | None) -> Row | None:
        """The row that the trigger's function returns; None: NULL."""
        with self._inside() as session:
            returned: Row | None = session.frontend("sql").fire(table, trigger, operation, new, old)
            return returned

    def call(self, function: int, arguments: Sequence[Any], may_write: bool) -> Any:
        """FeatureNotSupported: it changes rows while a statement reads them, or the vector executor calls it."""
        if get_ident() != self._thread:
            raise FeatureNotSupported("a function with a block in PL/pgSQL cannot be called in this query")
        with self._inside() as session:
            was_read_only = session.is_read_only
            session.is_read_only = was_read_only or not may_write
            try:
                return session.frontend("sql").call(function, arguments)
            except ReadOnlyTransaction:
                if was_read_only:
                    raise
                raise FeatureNotSupported("a function that changes rows is called alone, SELECT f(...), not by a "
                                          "statement that reads a table") from None
