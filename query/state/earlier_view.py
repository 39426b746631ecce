"""A STABLE function sees the tables as they were when the statement that calls it began.

    SELECT name_of(new_user('ann'))          NULL: the STABLE name_of() does not see what new_user() has inserted

A statement that may write while it computes notes its start in the call stack. If something has been written since,
the function runs with a view of the transaction's writes that lacks it. So do the subqueries of a policy for new rows.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache, partial
from typing import TYPE_CHECKING, NamedTuple, Protocol, TypeVar

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.query._ext.rows import EarlierWrites
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.tables.rows import RowTransaction

T = TypeVar("T")


class StatementStart(NamedTuple):
    """Where a statement began. `mark` is the position in the writes of the transaction."""

    mark: int
    catalog: Catalog
    call_stack: Viewing
    trigger_depth: int

    @classmethod
    def of(cls, rows: RowTransaction, call_stack: Viewing) -> StatementStart:
        return cls(rows.transaction.core.mark(), rows.catalog, call_stack, call_stack.trigger_depth)

    def has_writes_to_hide(self, rows: RowTransaction) -> bool:
        """Whether rows were written since the start. After a definition nothing is hidden, since the earlier rows might
        not fit the catalog; nor from the action of a foreign key, which counts as a trigger's statement."""
        return (
            rows.transaction.core.mark() != self.mark
            and rows.catalog is self.catalog
            and self.call_stack.trigger_depth == self.trigger_depth
        )

    def read(self, rows: RowTransaction, call: Callable[[], T]) -> T:
        """Calls `call` without the statement's writes in sight. Unlike in an EarlierView, it must only read rows."""
        return _earlier_writes()().call_as_of(rows.transaction.core, self.mark, call)


@cache
def _earlier_writes() -> type[EarlierWrites]:
    from phantomdb.query._ext.rows import EarlierWrites  # few programs need it

    return EarlierWrites


class Viewing(Protocol):
    """What this module needs of a CallStack."""

    statement_start: StatementStart | None
    earlier_view: EarlierView | None
    trigger_depth: int


def as_statement(call_stack: Viewing, rows: RowTransaction, compute: Callable[[], T]) -> T:
    """Calls `compute` as a statement that begins now, unless it is a part of one that has begun."""
    before = call_stack.statement_start
    call_stack.statement_start = before or StatementStart.of(rows, call_stack)
    try:
        return compute()
    finally:
        call_stack.statement_start = before


def as_of_start(call_stack: Viewing, rows: RowTransaction, call: Callable[[], T]) -> T:
    """Calls `call` without the writes of the running statement in sight."""
    start = call_stack.statement_start
    if start is None or call_stack.earlier_view is not None or not start.has_writes_to_hide(rows):
        return call()
    return EarlierView(rows.transaction.core, start.mark).run(call_stack, call)


class EarlierView:
    """One call of a STABLE function. Nothing can be written to the view, so its notifications wait in `later`."""

    def __init__(self, core: TransactionCore, mark: int) -> None:
        self._core, self._mark, self._writes = core, mark, _earlier_writes()()
        self.later: list[Callable[[], None]] = []

    def run(self, call_stack: Viewing, call: Callable[..., T], *arguments: object) -> T:
        call_stack.earlier_view = self
        try:
            result = self._writes.call_as_of(self._core, self._mark, partial(call, *arguments))
        finally:
            call_stack.earlier_view = None
        for write in self.later:
            write()
        return result

    def with_all_writes(self, call: Callable[..., T], *arguments: object) -> T:
        """Calls a VOLATILE function from inside the STABLE one, with all writes in sight again."""
        return self._writes.call_with_all(self._core, partial(call, *arguments))
