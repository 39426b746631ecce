"""The coordinator's record of one transaction's intents in other engines."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core._ext.storage.sharding import encode_locks, encode_range, select
from phantomdb.core.errors import NotLeader, RetryableConflict
from phantomdb.core.storage.sharding.messages import decode_part
from phantomdb.core.storage.sharding.router import ROOT, Delegated, LedGroup, Return, Router, Step, WorkByGroup
from phantomdb.core.storage.sharding.rules import TABLES
from phantomdb.core.storage.term import LOST

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.engine import Engine
    from phantomdb.core._ext.storage.sharding import SmallStatement
    from phantomdb.core.storage.term import Term


class RemoteIntents:
    """The groups in which a transaction has intents. It is TransactionCore.routed from the first request for intents
    on. `term` is that of the transaction's locks on tables."""

    def __init__(self, router: Router, holder: int, term: Term) -> None:
        self._router, self._holder, self._term = router, holder, term
        self.asked: set[int] = set()  # the groups that may have intents
        self.held: set[int] = set()  # the groups that must have some
        self.step = 0  # how many statements it has validated through the router
        self.refusals = 0  # how often the running statement has been refused
        self.is_partial = False  # the running statement was refused in one group, and may have intents in others
        self.marks_here: tuple[object, ...] | None = None  # of its intents in this engine, before that statement
        self._unlocked: dict[bytes, int] = {}  # batches that it has read in the root, each with its first step
        self._fences: dict[bytes, int] = {}  # the keys among them that no lock keeps, each with its snapshot
        self._home: LedGroup | None = None  # of its last small statement, unless a savepoint has followed
        self._home_group = ROOT
        self._saved = 0
        self._is_released_later = False
        self.unchanged: set[tuple[bytes, int]] = set()  # locks whose keys were still as in its snapshot
        self.delegated: Delegated | None = None  # its pieces hold intents too, until a commit takes them over

    def validate_and_lock(self, work: WorkByGroup) -> int:
        """Calls Router.validate_and_lock() for one piece of a statement, and notes where the transaction has intents
        now."""
        self.asked.update(work.parts)
        work.count_trips(len(work.parts))
        outcome = self._router.validate_and_lock(work, Step(self.step, self._saved))
        if outcome:
            self.refusals += 1
            self.is_partial = self.is_partial or sum(map(_locks_rows, work.parts.values())) > 1
        else:
            self.held.update(work.parts)
        return outcome

    def note_validated(self) -> None:
        """Notes that a whole statement has been validated and locked."""
        self.step += 1
        self.refusals, self.is_partial, self.marks_here = 0, False, None

    def lock_small(self, statement: SmallStatement, root: Engine) -> int | None:
        """Validates and locks a statement whose rows lie in one group. Returns None if this node does not lead that
        group; nothing is locked then."""
        outcome: int | None
        if self._home is not None and self._home_group == statement.group:
            outcome = self._home.validate_and_lock_next(statement, root)
        else:
            outcome = self._enter_group(statement, root)
        if outcome:
            self.refusals += 1
        elif outcome is not None:
            self._unlocked.setdefault(statement.root_reads, self.step)
            for key in statement.fences:
                self._fences.setdefault(key, statement.snapshot)
            self.note_validated()
        return outcome

    def _enter_group(self, statement: SmallStatement, root: Engine) -> int | None:
        """Validates and locks a small statement in a group that is not the transaction's home, and makes it the home.
        Returns None if this node does not lead that group."""
        group = statement.group
        if (participant := self._router.local(group, self._holder)) is None:
            return None
        self.asked.add(group)
        step = Step(self.step, self._saved)
        if not (outcome := participant.validate_and_lock_small(statement, step, group not in self.held, root)):
            self.held.add(group)
            self._home, self._home_group = participant, group
        return outcome

    @property
    def is_local(self) -> bool:
        """Whether all its intents lie in one group that this node leads."""
        return len(self.asked) == 1 and ROOT not in self.asked and self._router.led(*self.asked) is not None

    def unlocked_reads(self, root: Engine) -> bytes:
        """Returns the reads of the root that have no intents, as a batch. Raises NotLeader if the transaction may have
        lost its locks on tables, or its client has gone on at another node.

        Those locks keep the definitions, and intents in the group keep the parents. But the root frees the locks of a
        node that it has lost. So a commit takes a timestamp before this call, and validates the reads from there on."""
        if self._unlocked:
            self._term.require()
        for key, since in self._fences.items():
            if KeySpace(root, key[0]).changed_since(since, key[1:], key[1:] + b"\0"):
                raise NotLeader("this session has gone on at another node")
        return b"".join(self._unlocked)

    def lock(self, work: WorkByGroup) -> int:
        """Calls Router.lock(), and notes the groups that have granted locks."""
        self.asked.update(work.parts)
        granted: set[int] = set()
        try:
            work.count_trips(min(len(work.parts), 2))
            return self._router.lock(work, granted)
        finally:
            self.held |= granted

    def note_savepoint(self) -> int:
        """Notes a savepoint, and returns its step for give_back()."""
        self._saved, self._home = self.step, None
        return self.step

    def has_intents_since(self, step: int) -> bool:
        return self.step > step or self.is_partial

    def give_back(
        self, successor: int, step: int | None, keys: Sequence[tuple[bytes, int]], ranges: Iterable[tuple[bytes, bytes]]
    ) -> None:
        """Releases locks and intents as row_locks.give_back() does, with the statements from `step` on in place of
        marks."""
        locks = encode_locks(keys) + b"".join([encode_range(start, stop) for start, stop in ranges])
        given, self._holder = Return(self._holder, successor, step, locks), successor
        self.unchanged.difference_update(keys)
        self._home = None
        if step is not None:
            self.is_partial, self.marks_here = False, None
            self._unlocked = {reads: first for reads, first in self._unlocked.items() if first < step}
        self._router.give_back(given, sorted(self.asked))

    def release(self) -> None:
        """Releases all intents. The engine calls this at the end of the transaction, in any thread."""
        if self.delegated is not None:
            self._router.abandon(self.delegated)
        if self.asked and not self._is_released_later:
            self._router.release(self._holder, sorted(self.asked))

    @contextmanager
    def released_after(self, *, must_have_lasted: bool) -> Iterator[None]:
        """Wraps a block that ends the transaction without a commit in the groups, and then waits for the release, so
        that whoever hears of the end finds the rows free.

        Raises RetryableConflict if the intents `must_have_lasted`, but were lost before."""
        self._is_released_later = True
        try:
            yield
        finally:
            have_lasted = not self.asked or self._router.release_now(self._holder, sorted(self.asked))
        if must_have_lasted and not have_lasted:
            raise RetryableConflict(LOST)


def _locks_rows(data: bytes) -> bool:
    """Returns whether a part locks rows. It does not if it only protects the definitions of the statement's tables."""
    part = decode_part(data)
    return bool(part.writes or select(part.reads, TABLES)[0])
