"""The quick path (quick.py) where other nodes take part. No thread waits for them.

    calls at a follower --> one tick for all --> the loop's thread runs them --> a change goes to the coordinator
                                                                            '--> what needs more goes to the pool
"""
from __future__ import annotations

import os
import threading
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.cluster.transactions.local_commits import Commit, Done, commit_locally
from phantomdb.core.errors import CommitUnknown, PhantomError

if TYPE_CHECKING:
    from phantomdb.cluster.transactions.tasks import Future
    from phantomdb.core._ext.storage.transaction import TransactionCore
    from phantomdb.server.cluster.member import Member

Resume = Callable[[bool], object]        # called with whether there is a tick


class AcrossNodes:
    """Methods are for the server's loop, which polls `woken`. Callbacks must not raise."""

    def __init__(self, member: Member) -> None:
        self._member = member
        self.woken = os.eventfd(0, os.EFD_NONBLOCK | os.EFD_CLOEXEC)
        self._closing = threading.Lock()                     # the node's loop outlives this one
        self._arrived: list[Resume] = []                     # in this round of the loop, as the next
        self._commits: list[Commit] = []
        self._ticked: deque[tuple[list[Resume], bool]] = deque()

    def await_tick(self, resume: Resume) -> None:
        self._arrived.append(resume)

    def hand_over(self) -> None:
        """Called at the end of each round."""
        transactions = self._member.transactions
        if self._commits:
            commits, self._commits = self._commits, []
            transactions.submit(self._commit(commits, self._member.node.raft.term))
        if self._arrived:
            arrived, self._arrived = self._arrived, []
            transactions.submit(transactions.catching_up(), partial(self._note_tick, arrived))

    def _note_tick(self, arrived: list[Resume], tick: Future[None]) -> None:
        with self._closing:
            self._ticked.append((arrived, tick.error is None))
            if self.woken >= 0:
                os.eventfd_write(self.woken, 1)

    def resume(self) -> None:
        os.eventfd_read(self.woken)
        while self._ticked:
            arrived, has_tick = self._ticked.popleft()
            for resume in arrived:
                resume(has_tick)

    def commit(self, core: TransactionCore, done: Done) -> bool:
        """Begins to commit, and ends the transaction. The node's loop then calls `done`. After any error but
        CommitUnknown nothing was committed. False: it is too large for this way."""
        assert core.engine.routing is not None
        work = core.engine.routing.work_of(core)
        if work.pieces is None:
            self._commits.append((work, partial(_end, core, done)))
        return work.pieces is None

    async def _commit(self, commits: list[Commit], term: int) -> None:
        agent = self._member.transactions.agent
        for work, done in await commit_locally(agent, commits, term):
            agent.tasks.start(self._member.router.committing(work)).then(partial(_tell, done))

    def close(self) -> None:
        with self._closing:
            os.close(self.woken)
            self.woken = -1


def _end(core: TransactionCore, done: Done, error: PhantomError | None) -> None:
    core.rollback()                                          # only now: its snapshot has kept what is validated
    done(error)


def _tell(done: Done, outcome: Future[int]) -> None:
    error = outcome.error
    done(error if isinstance(error, PhantomError | None) else CommitUnknown(f"an internal {type(error).__name__}"))
