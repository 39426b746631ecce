"""Queries whose rows are computed as a cursor or a loop asks for them.

    DECLARE c CURSOR FOR SELECT * FROM item ORDER BY id;   FETCH 20 FROM c        reads 50 rows of a million

A run of the row executor pauses between two portions of rows. Meanwhile its transaction may write, or move to a newer
snapshot, so each portion is computed with the snapshot and the writes that the transaction had when the run began.

Only the last rows are kept. To go back further, the query runs once more, and all its rows are stored. So it must give
the same rows each time, and it must neither need much memory nor be much slower than the vector executor.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from phantomdb.query._ext.rows import EarlierState
from phantomdb.query.errors import NotInThatState
from phantomdb.query.functions.properties import Source
from phantomdb.query.functions.registry import Volatility
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import CONTEXT, ELSEWHERE, FIELD, MODIFIES, RECORD, ROUTINE, SCORES, VOLATILE, facts
from phantomdb.query.plans.rewrite import walk

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.query.executors.rows.executor import Program, RowPlan
    from phantomdb.query.executors.stored_rows import StoredRows
    from phantomdb.query.memory.workspace import Workspace
    from phantomdb.query.result import Row
    from phantomdb.query.values import Type

T = TypeVar("T")
Check = Callable[[], None] | None  # raises to stop the statement
# Calls its argument as a statement of the session, with that statement's check.
Resume = Callable[[Callable[[Check], T]], T]

AHEAD_ROWS = 50  # the least that a portion has
PORTION_ROWS = 1000  # the most
_NEVER_PAUSED = ELSEWHERE | FIELD | MODIFIES | RECORD | ROUTINE | SCORES | VOLATILE
_KEPT_SOURCES = (Source.CLOCK, Source.TIME_ZONE, Source.USER, Source.CATALOG)  # which a Resume restores
_REMEMBERING = (plan.Distinct, plan.Window, plan.With)  # their memory may grow with the rows that they have given


def may_pause(query: plan.Query) -> bool:
    """Whether the rows of an optimized query depend only on what a paused run keeps, and need no growing memory."""
    traits = facts(query.plan).traits
    if traits & _NEVER_PAUSED:
        return False
    for part in walk(query.plan):
        if isinstance(part, _REMEMBERING):
            return False
        if isinstance(part, plan.SetOperation) and not (part.is_all and part.kind is plan.SetKind.UNION):
            return False
        if traits & CONTEXT and isinstance(part, plan.Calling) and not _is_kept(part):
            return False
    return True


def _is_kept(call: plan.Calling) -> bool:
    return call.overload.volatility is Volatility.IMMUTABLE or call.overload.depends_on in _KEPT_SOURCES


class PausedRun:
    """One run of a plan, which computes rows only in fetch()."""

    def __init__(self, row_plan: RowPlan, core: TransactionCore, parameters: Sequence[object]) -> None:
        self._plan, self._core, self._parameters = row_plan, core, parameters
        self._state: EarlierState | None = None
        self._program: Program | None = None

    def __del__(self) -> None:
        self.close()

    def start(self, check: Check, *, may_give_up: bool = False) -> list[Row]:
        """Begins, or begins again, and returns the first AHEAD_ROWS rows. Raises TooManyRows if it `may_give_up` and
        has to read far more rows for them than was expected."""
        self._end()
        self._state = self._state or EarlierState(self._core)
        program, _ = self._program = self._plan.take_program()
        read_limit = self._plan.read_limit if may_give_up else None
        self._state.call(partial(program.begin, self._core, self._parameters, read_limit, check))
        return self.fetch(AHEAD_ROWS, check)

    def fetch(self, count: int, check: Check) -> list[Row]:
        """Returns the next rows, and fewer than `count` at the end."""
        if self._program is None or self._state is None:
            return []
        if check is not None:  # the program calls it only in a portion that reads many rows
            check()
        rows = self._state.call(partial(self._program[0].fetch, count, check))
        if len(rows) < count:
            self._end()
        return rows

    def _end(self) -> None:
        if (program := self._program) is not None:
            self._program = None
            program[0].end()
            self._plan.return_program(program)

    def close(self) -> None:
        self._end()
        if self._state is not None:
            self._state.release()


class LazyRows:
    """The rows of a paused run, by their index from 0, as StoredRows has them. `first`: those of its start()."""

    def __init__(
        self,
        names: tuple[str, ...],
        types: tuple[Type, ...],
        run: PausedRun,
        first: list[Row],
        resume: Resume[object],
        workspace: Workspace,
    ) -> None:
        self.names, self.types, self._run, self._resume, self._workspace = names, types, run, resume, workspace
        self._start, self._rows = 0, first  # the index of the first row that is kept, and these rows
        self._has_more, self._has_failed = True, False
        self._stored: StoredRows | None = None

    def reach(self, count: int, kept_count: int = 1) -> int:
        """Computes the first `count` rows, and returns how many of them there are. between() is quick for the last
        `kept_count` of these. Raises the errors of the query, and NotInThatState ever after."""
        if self._stored is not None:
            return self._stored.reach(count)
        if self._has_failed or (self._has_more and count > self._start + len(self._rows)):
            self._computing(partial(self._compute, count, kept_count))
        return min(count, self._start + len(self._rows))

    def _compute(self, count: int, kept_count: int, check: Check) -> None:
        while self._has_more and (lacking := count - self._start - len(self._rows)) > 0:
            dropped = max(0, min(len(self._rows) - 1, count - kept_count - self._start))
            del self._rows[:dropped]
            self._start += dropped
            size = min(max(lacking, AHEAD_ROWS), PORTION_ROWS)
            portion = self._run.fetch(size, check)
            self._rows += portion
            self._has_more = len(portion) == size

    def between(self, start: int, stop: int) -> list[Row]:
        """Returns rows that reach() has counted."""
        if self._stored is None and start >= self._start:
            return self._rows[start - self._start : stop - self._start]
        self.complete()
        assert self._stored is not None
        return self._stored.between(start, stop)

    def __iter__(self) -> Iterator[Row]:
        at = 0
        while (stop := self.reach(at + AHEAD_ROWS, AHEAD_ROWS)) > at:
            yield from self.between(at, stop)
            at = stop

    def complete(self) -> None:
        """Stores all rows, which then outlast the transaction."""
        if self._stored is None:
            self._computing(self._store)

    def _store(self, check: Check) -> None:
        from phantomdb.query.executors.stored_rows import StoredRows

        stream = _Stream(self.names, self.types, self._run, check)
        self._stored, self._rows = StoredRows(stream, self._workspace), []
        self._run.close()

    def _computing(self, work: Callable[[Check], None]) -> None:
        def guarded(check: Check) -> None:
            if self._has_failed:
                raise NotInThatState("the cursor cannot go on, since its query has failed; close it")
            self._has_failed = True
            work(check)
            self._has_failed = False

        self._resume(guarded)

    def close(self) -> None:
        """Releases the snapshot and the files that the run holds."""
        self._has_failed = self._stored is None
        self._run.close()


class _Stream:
    """All rows of a run from its start, for StoredRows."""

    def __init__(self, names: tuple[str, ...], types: tuple[Type, ...], run: PausedRun, check: Check) -> None:
        self.names, self.types, self._run, self._check = names, types, run, check
        self._first = run.start(check)

    def fetchmany(self, size: int = 1) -> list[Row]:
        rows, self._first = self._first[:size], self._first[size:]
        return rows + self._run.fetch(size - len(rows), self._check)
