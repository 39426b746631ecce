"""Computes further rows of a paused query (query/executors/rows/paused.py) as a statement of its session."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, TypeVar
from weakref import ref

from msgspec.structs import replace

from phantomdb.query import context

if TYPE_CHECKING:
    from phantomdb.query.executors.rows.paused import Check
    from phantomdb.query.state.routines import CallingSession
    from phantomdb.query.tables.rows import RowTransaction

T = TypeVar("T")
_OF_THE_START = ("catalog", "role", "search_path", "session_user", "styles", "timezone", "user")


class Resumption:
    """Made in the statement that starts the query, whose time zone, user and catalog all rows get. The session has
    this object in its cursors, so the reference back is weak."""

    def __init__(self, session: CallingSession) -> None:
        running = context.current()
        self._session, self._kept = ref(session), {name: getattr(running, name) for name in _OF_THE_START}

    def __call__(self, work: Callable[[Check], T]) -> T:
        session = self._session()
        assert session is not None  # it is fetching

        def in_context(_rows: RowTransaction) -> T:
            running = context.current()
            compute = partial(work, None if running.cancellation is None else running.cancellation.check)
            view = session.call_stack.earlier_view
            with context.use(replace(running, **self._kept)):
                return compute() if view is None else view.with_all_writes(compute)

        return session.run_statement(in_context, writes=False, uses_rows=False)
