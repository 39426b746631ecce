"""Inline requests (dispatcher.py) where other nodes take part. No thread waits for them.

calls at a follower --> its lease on the root, or else one grant for all --> the loop's thread runs them
    a commit in one group that this node leads --> that group's next batch
    any other change                           --> the coordinator
    what needs to read on other nodes          --> the pool
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.cluster.transactions.local_commits import Done, LocalCommits
from phantomdb.core.errors import CommitUnknown, NotLeader, PhantomError
from phantomdb.core.support.events import Waker

if TYPE_CHECKING:
    from phantomdb.cluster.tasks import Future
    from phantomdb.core._ext.storage.sharding import SmallCommit
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.core.storage.sharding.router import WorkByGroup
    from phantomdb.server.cluster.member import Member

Resume = Callable[[bool], object]  # called with whether there is a timestamp grant


class AcrossNodes:
    """Methods are for the server's loop, which polls `woken`. Callbacks must not raise."""

    def __init__(self, member: Member) -> None:
        self._member = member
        self._waker = Waker()
        self.woken = self._waker.read_fd
        self._closing = threading.Lock()  # the node's loop outlives this one
        self.has_work = False  # for hand_over()
        self._arrived: list[Resume] = []  # in this round of the loop, as the next
        self._commits: list[tuple[WorkByGroup, Callable[[Future[int]], None]]] = []  # for a coordinator
        self._local_commits = LocalCommits(member.transactions.agent, member.transactions.submit)
        self._granted: deque[tuple[list[Resume], bool]] = deque()

    def await_tick(self, resume: Resume) -> None:
        self.has_work = True
        self._arrived.append(resume)

    def hand_over(self) -> None:
        """Called at the end of each round that has set `has_work`."""
        transactions, self.has_work = self._member.transactions, False
        self._local_commits.hand_over()
        if self._commits:
            commits, self._commits = self._commits, []
            for work, done in commits:
                transactions.submit(self._member.router.committing(work), done)
        if self._arrived:
            arrived, self._arrived = self._arrived, []
            transactions.submit(transactions.catching_up(), partial(self._note_grant, arrived))

    def _note_grant(self, arrived: list[Resume], grant: Future[None]) -> None:
        with self._closing:
            self._granted.append((arrived, grant.error is None))
            if self.woken >= 0:
                self._waker.wake()

    def resume(self) -> None:
        """Called when `woken` is readable."""
        self._waker.clear()
        self.run_granted()

    def run_granted(self) -> None:
        while self._granted:
            arrived, has_grant = self._granted.popleft()
            for resume in arrived:
                resume(has_grant)

    def commit(self, core: TransactionCore, done: Done, *, needs_grant: bool) -> bool:
        """Begins to commit, and ends the transaction. The node's loop then calls `done`. After any error but
        CommitUnknown nothing was committed. False: it is too large for this way. For `needs_grant` see
        LocalCommits.add()."""
        routing = core.engine.routing
        assert routing is not None
        self.has_work = True
        if (small := routing.small_commit(core)) and self._local_commits.add(small, done, needs_grant):
            core.rollback()
            return True
        work = routing.work_of(core)
        if work.pieces is None:
            self._commits.append((work, partial(_end, core, done)))
        return work.pieces is None

    def prepare_local(self, core: TransactionCore) -> SmallCommit | None:
        """Returns the transaction for commit_local(), or None if it needs a coordinator."""
        routing = core.engine.routing
        small = None if routing is None else routing.small_commit(core)
        return small if small and self._local_commits.leads(small.group) else None

    def commit_local(self, commit: SmallCommit, done: Done, *, needs_grant: bool) -> None:
        """Begins to commit as commit() does. The transaction stays open, and keeps its locks."""
        self.has_work = True
        if not self._local_commits.add(commit, done, needs_grant):
            done(NotLeader())

    def close(self) -> None:
        with self._closing:
            self._waker.close()
            self.woken = -1


def _end(core: TransactionCore, done: Done, outcome: Future[int]) -> None:
    core.rollback()  # only now: its snapshot has kept what is validated
    error = outcome.error
    done(error if isinstance(error, PhantomError | None) else CommitUnknown(f"an internal {type(error).__name__}"))
