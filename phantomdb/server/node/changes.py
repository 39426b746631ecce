"""Commits of known statements: the loop's thread begins them, and answers when they are on disk.

    16 clients insert a row each --> 16 commits begun --> one sync of the log --> 16 answers

So a client that waits for the disk needs no waiting thread. In a cluster it waits for a majority of disks, and
consensus reports the commit.
"""

from __future__ import annotations

import socket
import threading
from collections.abc import Callable
from contextlib import suppress
from queue import SimpleQueue
from typing import TYPE_CHECKING, Any

from phantomdb.core._ext.storage.transactions.transaction import finish_commits
from phantomdb.core.support.events import Waker
from phantomdb.protocol.answers import Failure, Rows
from phantomdb.protocol.errors import described

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.engine import Engine
    from phantomdb.core._ext.storage.replicas.replication import Replica
    from phantomdb.core._ext.storage.transactions.transaction import TransactionCore
    from phantomdb.core.query.fast.statements import FastChange
    from phantomdb.core.query.sessions.session import Session
    from phantomdb.protocol._ext.fast_answers import FastAnswers

# A commit's position, and who awaits it: the connection, the call and its answer, or a function that takes its error.
Begun = tuple[tuple[int, int], tuple["FastAnswers", Any, Any, bytes] | Callable[[Exception | None], None]]


class DeferredCommit:
    """Takes a session's transaction instead of committing it."""

    def __init__(self) -> None:
        self.transaction: TransactionCore | None = None

    def begin(self) -> None:
        pass

    def take(self, transaction: Any, *, is_all: bool) -> bool:
        if transaction.write_count:
            self.transaction = transaction
        return self.transaction is not None


def run_deferred(session: Session, change: FastChange, parameters: list[object]) -> tuple[Rows, TransactionCore] | None:
    """A change's answer, and the transaction that must be committed before it is sent. None:
    use the general path; nothing has happened."""
    session.commits = commits = DeferredCommit()
    try:
        result = change.counted(session, parameters)
    finally:
        session.commits = None
    if result is None or commits.transaction is None:
        return None
    rows = result.fetchall() if result.has_rows else None
    return Rows(None, None, rows, result.tag, result.row_count), commits.transaction


class Changes:
    """The pending commits of a server. Methods are for the loop's thread unless they say otherwise."""

    def __init__(self, engine: Engine, replica: Replica | None = None) -> None:
        self._engine, self._replica = engine, replica
        self.woken = -1  # to be polled for input; then call answer_many()
        if replica is not None:
            self._waker = Waker()
            self.woken = self._waker.read_fd
            replica.set_outcome_fd(self._waker.write_fd, self._answer)
        self.begun: list[Begun] = []  # since hand_over(), by all connections
        self._groups: SimpleQueue[list[Begun]] = SimpleQueue()  # an empty group ends the thread
        self._thread: threading.Thread | None = None  # waits for the disk; started on demand
        self._handed = self._finished = 0  # commits, of that thread

    @property
    def is_idle(self) -> bool:
        """Whether its thread has nothing to do."""
        return self._handed == self._finished

    def hand_over(self, is_alone: bool) -> None:
        """Called after a round in which commits have begun. While one connection `is_alone`, the loop's thread waits
        for the disk itself: it delays no one, and saves two thread switches."""
        begun = self.begun.copy()
        self.begun.clear()
        if self._replica is not None:
            self._replica.expect(begun)
            return
        if is_alone:
            self._finish(begun)
            return
        if self._thread is None:
            self._thread = threading.Thread(target=self._work, name="phantomdb-commits", daemon=True)
            self._thread.start()
        self._handed += len(begun)
        self._groups.put(begun)

    def answer_many(self) -> None:
        self._waker.clear()
        self._answer()

    def _answer(self) -> None:
        """Answer the commits that consensus has decided, for better or worse. Any thread may call this."""
        assert self._replica is not None
        for awaiting, error in self._replica.take_outcomes():
            if callable(awaiting):
                awaiting(error)
                continue
            fast, peer, number, message = awaiting
            try:
                if error is not None:
                    peer.finish(peer.written([number, *peer.calls.failed(error)]))
                elif not fast.finish(message):
                    peer.finish(message)
            except Exception:  # noqa: BLE001 - as in NodeServer: keep serving the others
                with suppress(OSError):
                    peer.connection.shutdown(socket.SHUT_RDWR)

    def _work(self) -> None:
        """Each sync covers all commits that have begun by then."""
        is_last = False
        while not is_last:
            group = self._groups.get()
            is_last = not group
            while not self._groups.empty():
                more = self._groups.get()
                is_last = is_last or not more
                group += more
            if group:
                self._finish(group)
                self._finished += len(group)

    def _finish(self, begun: list[Begun]) -> None:
        """Finishes begun commits and answers them. Any thread may call this."""
        error: Exception | None = None
        try:
            finish_commits(self._engine, *begun[-1][0], len(begun))
        except Exception as failure:  # noqa: BLE001 - the clients get it, and this thread must survive
            error = failure
        for _, awaiting in begun:
            if callable(awaiting):
                awaiting(error)
                continue
            fast, peer, number, message = awaiting
            if error is not None:
                peer.finish(peer.written([number, *Failure(described(error)).wire()]))
            elif not fast.finish(message):
                peer.finish(message)

    def close(self) -> None:
        """Returns when all begun commits are on disk."""
        if self._thread is not None:
            self._groups.put([])
            self._thread.join()
        if self._replica is not None:  # waiting clients retry with the next leader
            self._replica.set_outcome_fd(-1)
            self._waker.close()
