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
        self._arrived: list[Resume] = []                     # in this round of the loop
        self._ticked: deque[tuple[list[Resume], bool]] = deque()

    def await_tick(self, resume: Resume) -> None:
        self._arrived.append(resume)

    def ask_for_tick(self) -> None:
        """Called at the end of each round."""
        if self._arrived:
            arrived, self._arrived, transactions = self._arrived, [], self._member.transactions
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

    def commit(self, core: TransactionCore, done: Callable[[PhantomError | None], object], again: Callable[[], object]
               ) -> bool:
        """Begins to commit, and ends the transaction. The node's loop then calls `done`, with an error if the outcome
        is unknown, or `again` if nothing was committed. False: it is too large for this way."""
        member, routing = self._member, core.engine.routing
        assert routing is not None
        work = routing.work_of(core)
        if work.pieces is not None:
            return False

        def ended(outcome: Future[int]) -> None:
            core.rollback()                                  # only now: its snapshot has kept what is validated
            if outcome.error is None or isinstance(outcome.error, CommitUnknown):
                done(outcome.error)
            elif isinstance(outcome.error, PhantomError):
                again()
            else:
                done(CommitUnknown(f"an internal error: {type(outcome.error).__name__}"))

        member.transactions.submit(member.router.committing(work), ended)
        return True

    def close(self) -> None:
        with self._closing:
            os.close(self.woken)
            self.woken = -1
