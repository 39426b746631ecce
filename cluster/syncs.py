"""Has a replica's log synced by other threads, so that the node's loop never waits for the disk."""

from __future__ import annotations

import time
from collections.abc import Callable
from math import inf

from phantomdb.cluster.faults import STORE_ERRORS
from phantomdb.cluster.log import LogFull
from phantomdb.cluster.store_log import StoreLog
from phantomdb.cluster.work import WorkQueue
from phantomdb.core._ext.storage.replicas import Syncer
from phantomdb.core.errors import PhantomError

RETRY_S = 0.25  # between two attempts to save term and vote on a disk that refuses them


class LogSyncs:
    """The syncs of one log. Methods are for the loop; any thread may read the properties.

    A Syncer syncs entries, and signals `wake_fd`. Term and vote are rare, and saved by a job of their own. When a
    thread's work is over, the loop calls `ended` with the error of the store, or None."""

    def __init__(
        self, log: StoreLog, work: WorkQueue, wake_fd: int, ended: Callable[[PhantomError | None], object]
    ) -> None:
        self._log, self._work, self._wake_fd, self._ended = log, work, wake_fd, ended
        self._syncer: Syncer | None = None  # made on demand, for the store of that time
        self._saving_since = inf
        self._failure: PhantomError | None = None

    @property
    def is_active(self) -> bool:
        """Whether a thread may be using the store. That ends some time after stop()."""
        return self._syncer is not None or self._saving_since < inf

    @property
    def began(self) -> float:
        """When the oldest running sync began; infinity if none runs."""
        syncer = self._syncer
        return min(self._saving_since, syncer.began if syncer else inf)

    def request(self, wakes: bool) -> None:
        """Have all that was written synced. With `wakes` the replica gets a turn when a sync has ended; it asks again
        if that was an earlier one."""
        if self._log.has_unsaved_state():
            if self._saving_since == inf:
                self._saving_since = time.monotonic()
                self._work.in_thread(lambda: self._run(self._log.sync), self._note_saved)
            return
        if self._syncer is None:
            self._syncer = syncer = Syncer(self._log.store.engine, self._wake_fd)
            self._work.in_thread(lambda: self._run(syncer.run), self._note_stopped)
        self._syncer.request(wakes)

    def stop(self) -> None:
        """Let the threads go after the syncs that were requested. A request after that takes a new one."""
        if self._syncer:
            self._syncer.stop()

    def _run(self, sync: Callable[[], None]) -> None:
        try:
            sync()
        except LogFull:  # its messages wait, and the next turn tries again
            time.sleep(RETRY_S)
        except STORE_ERRORS as error:
            self._failure = error

    def _note_saved(self) -> None:
        self._saving_since = inf
        self._ended(self._failure)

    def _note_stopped(self) -> None:
        self._syncer = None
        self._ended(self._failure)
