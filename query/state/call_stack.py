"""The state of the functions, procedures and triggers that are running in a session. routines.py runs them."""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from phantomdb.core.errors import PhantomError
from phantomdb.query._ext.state import CallStackFields
from phantomdb.query.errors import StatementTooComplex

if TYPE_CHECKING:
    from phantomdb.query.state.earlier_view import EarlierView, StatementStart
    from phantomdb.query.tables.row_triggers import Changes

MAX_DEPTH = 1024  # of calls and triggers inside each other


class CallStack(CallStackFields):
    """The routines that are running, one inside another. Its `depth` is 0 while there is none."""

    __slots__ = (
        "_locks",
        "earlier_view",
        "ending_depth",
        "has_committed",
        "is_behind_lock",
        "is_call_read_only",
        "isolation",
        "read_relations",
        "statement_start",
        "transition",
        "trigger_depth",
        "volatile_steps",
        "writing_depth",
    )

    def __init__(self) -> None:
        self.depth = 0
        self.trigger_depth = 0  # how many of the running routines are triggers
        self.is_enclosed = False  # the snapshot of a running statement must not move
        self.volatile_steps = 0  # see context.StepCounter
        self.is_call_read_only = False  # the transaction is read-only just for the time of a function
        self.writing_depth = 0  # how many of the running routines may change rows
        self.statement_start: StatementStart | None = None  # None: STABLE functions see all that is written
        self.earlier_view: EarlierView | None = None  # of the running STABLE function
        self.transition: Changes = ()  # the rows of the transition tables of the innermost trigger that has some
        self.read_relations: set[int] | None = None  # if set, it collects the relations that routines name
        self.reads = None  # if set, it collects what all statements read, and so none takes a fast path
        self.is_behind_lock = False  # see note_lock()
        self.ending_depth = 0  # how many of the outermost routines may end the transaction
        self.has_committed = False  # one of them has, so their statement must not run again
        self.isolation = ""  # of the transaction that they have begun last
        self._locks: set[Hashable] = set()

    @contextmanager
    def allowing_ends(self) -> Iterator[None]:
        """Runs DO or CALL outside a transaction block, where its body may commit and roll back."""
        self.ending_depth = 1
        try:
            yield
        except PhantomError as error:
            if self.has_committed:
                from phantomdb.query.state.partial_commits import note_partial_commit

                note_partial_commit(error, self.isolation)
            raise
        finally:
            self.ending_depth, self.has_committed = 0, False

    def require_depth(self) -> None:
        """Raises StatementTooComplex if one more call would nest routines too deeply."""
        if self.depth >= MAX_DEPTH:
            raise StatementTooComplex(
                f"stack depth limit exceeded: triggers and functions may be nested {MAX_DEPTH} deep"
            )

    def note_lock(self, key: Hashable, *, has_old_snapshot: bool) -> None:
        """Records a lock that an enclosed routine has taken. If no earlier attempt of the statement held the lock, and
        the snapshot may lack what its previous holder has committed, the statement `is_behind_lock` and runs again."""
        if key not in self._locks:
            self._locks.add(key)
            self.is_behind_lock |= has_old_snapshot

    def forget_lock(self, key: Hashable) -> None:
        """Forgets a lock that was released, since others may commit under it before it is taken again."""
        self._locks.discard(key)

    def forget_locks(self) -> None:
        """Forgets the locks of note_lock(), before the first attempt of a statement."""
        self._locks.clear()
        self.is_behind_lock = False
