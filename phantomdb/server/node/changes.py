"""Commits of known statements: the loop's thread begins them, and answers when they are on disk.

    16 clients insert a row each --> 16 commits begun --> one sync of the log --> 16 answers

So a client that waits for the disk needs no waiting thread. In a cluster it waits for a majority of disks, and
consensus reports the commit.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.transactions import finish_commits
from phantomdb.core.support.events import Waker
from phantomdb.server._ext import CommitWaiter

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.engine import Engine
    from phantomdb.core._ext.storage.replicas import Replica

Begun = tuple[tuple[int, int], Callable[[Exception | None], None]]  # a commit's position, and what gets its outcome


class Changes:
    """The pending commits of a server. Methods are for the loop's thread unless they say otherwise."""

    def __init__(self, engine: Engine, replica: Replica | None = None) -> None:
        self._engine, self._replica = engine, replica
        self.waker = Waker()  # the loop watches it, and then calls answer_ended()
        if replica is not None:
            replica.set_outcome_fd(self.waker.write_fd, self.answer_ended)
        self.begun: list[Begun] = []  # since hand_over(), by all connections
        self._waiter = CommitWaiter(engine, self.waker.write_fd)
        self._waiting: deque[Begun] = deque()  # those that the waiter has
        self._thread: threading.Thread | None = None  # runs the waiter; started on demand

    @property
    def is_idle(self) -> bool:
        """Whether its thread has nothing to do."""
        return not self._waiting

    def hand_over(self, is_alone: bool) -> None:
        """Called after a round in which commits have begun. While one connection `is_alone`, the loop's thread waits
        for the disk itself: it delays no one, and saves two thread switches."""
        begun = self.begun.copy()
        self.begun.clear()
        if self._replica is not None:
            self._replica.expect(begun)
        elif is_alone or not self._waiter.is_needed:
            self._finish(begun)
        else:
            if self._thread is None:
                self._thread = threading.Thread(target=self._waiter.run, name="phantomdb-commits", daemon=True)
                self._thread.start()
            self._waiting += begun
            self._waiter.add(*begun[-1][0], len(begun))

    def _finish(self, begun: list[Begun]) -> None:
        error: Exception | None = None
        try:
            finish_commits(self._engine, *begun[-1][0], len(begun))
        except Exception as failure:  # noqa: BLE001 - the clients get it
            error = failure
        for _, awaiting in begun:
            awaiting(error)

    def answer_ended(self) -> None:
        """Answers the commits that have an outcome, for better or worse. In a cluster any thread may call this."""
        if self._replica is None:
            for error in self._waiter.take_outcomes():
                self._waiting.popleft()[1](error)
        else:
            for awaiting, error in self._replica.take_outcomes():
                awaiting(error)

    def close(self) -> None:
        """Returns when all begun commits are on disk."""
        self._waiter.close()
        if self._thread is not None:
            self._thread.join()
            self.answer_ended()
        if self._replica is not None:  # waiting clients retry with the next leader
            self._replica.set_outcome_fd(-1)
        self.waker.close()
