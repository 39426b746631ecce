"""Runs statements inside a statement: the blocks of triggers and functions, which the SQL frontend interprets.

They run in a session of their own, which shares the transaction, the role and the search path of the outer one.
"""
from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from threading import get_ident
from typing import TYPE_CHECKING, Any, Protocol
from weakref import ref

from phantomdb.core.query.errors import FeatureNotSupported, ReadOnlyTransaction

if TYPE_CHECKING:
    from phantomdb.core.catalog.objects import Table, Trigger
    from phantomdb.core.tables.index_layout import Row
    from phantomdb.core.tables.rows import RowTransaction


class NestingSession(Protocol):
    """What routines need of a Session."""

    is_read_only: bool

    def inside(self, rows: RowTransaction) -> NestingSession: ...
    def frontend(self, name: str) -> Any: ...


class SessionRoutines:
    """Runs routines for one session and one transaction. `rows` refers to this object, so the references back are weak:
    in a cycle, a forgotten transaction would keep its snapshot and locks until the garbage collector runs."""

    def __init__(self, session: NestingSession, rows: RowTransaction) -> None:
        self._session, self._rows = ref(session), ref(rows)
        self._thread = get_ident()

    @contextmanager
    def _inside(self) -> Iterator[NestingSession]:
        """The inner session. While it runs, further triggers and functions are nested in it."""
        outer, rows = self._session(), self._rows()
        assert outer is not None and rows is not None        # one of their statements is running
        before, session = rows.routines, outer.inside(rows)
        try:
            yield session
        finally:
            rows.routines = before
            outer.frontend("sql").notices += session.frontend("sql").notices

    def fire(self, table: Table, trigger: Trigger, operation: str, new: Row | None, old: Row | None) -> Row | None:
        """The row that the trigger's function returns; None: NULL."""
        with self._inside() as session:
            returned: Row | None = session.frontend("sql").fire(table, trigger, operation, new, old)
            return returned

    def call(self, function: int, arguments: Sequence[Any], may_write: bool) -> Any:
        """Calls a function. FeatureNotSupported: it changes rows while a statement reads them, or the vector executor
        calls it."""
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
