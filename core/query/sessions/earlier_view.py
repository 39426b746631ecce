"""A STABLE function sees the tables as they were when the statement that calls it began.

    SELECT name_of(new_user('ann'))          NULL: the STABLE name_of() does not see what new_user() has inserted

A statement that may write while it computes notes its start in the call stack. If something has been written since,
the function runs with a view of the transaction's writes that lacks it. Checks and policies for new rows have no such
start, so one that counts rows sees those of its own statement.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING, NamedTuple, Protocol, TypeVar

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions.transaction import TransactionCore
    from phantomdb.core.catalog.catalog import Catalog
    from phantomdb.core.tables.rows import RowTransaction

T = TypeVar("T")


class StatementStart(NamedTuple):
    """Where a statement began. `mark` is the position in the writes of the transaction."""

    mark: int
    catalog: Catalog

    @classmethod
    def of(cls, rows: RowTransaction) -> StatementStart:
        return cls(rows.transaction.core.mark(), rows.catalog)

    def has_writes_to_hide(self, rows: RowTransaction) -> bool:
        """Whether rows were written since the start. After a definition nothing is hidden, since the earlier rows might
        not fit the catalog."""
        return rows.transaction.core.mark() != self.mark and rows.catalog is self.catalog


class Viewing(Protocol):
    """What this module needs of a CallStack."""

    statement_start: StatementStart | None
    earlier_view: EarlierView | None


def since(call_stack: Viewing, start: StatementStart, compute: Callable[[], T]) -> T:
    """Calls `compute` as a part of the statement that began at `start`."""
    before, call_stack.statement_start = call_stack.statement_start, start
    try:
        return compute()
    finally:
        call_stack.statement_start = before


def each_since(call_stack: Viewing, start: StatementStart, rows: Iterable[T]) -> Iterator[T]:
    """since() for each of the rows, which are computed on demand."""
    waiting = iter(rows)
    while (row := since(call_stack, start, lambda: next(waiting, None))) is not None:
        yield row


class EarlierView:
    """One call of a STABLE function. Nothing can be written to the view, so its notifications wait in `later`."""

    def __init__(self, core: TransactionCore, mark: int) -> None:
        from phantomdb.core._ext.rows.statement_reads import EarlierWrites  # few programs need it

        self._core, self._mark, self._writes = core, mark, EarlierWrites()
        self.later: list[Callable[[], None]] = []

    def run(self, call_stack: Viewing, call: Callable[[], T]) -> T:
        call_stack.earlier_view = self
        try:
            result = self._writes.call_as_of(self._core, self._mark, call)
        finally:
            call_stack.earlier_view = None
        for write in self.later:
            write()
        return result

    def with_all_writes(self, call: Callable[[], T]) -> T:
        """Calls a VOLATILE function from inside the STABLE one, with all writes in sight again."""
        return self._writes.call_with_all(self._core, call)
