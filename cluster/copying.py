"""Sends and receives checkpoints in a separate thread, because the loop must not wait for files. The thread runs
only while there is something to copy."""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable
from queue import Empty, SimpleQueue
from time import monotonic, sleep

from phantomdb.cluster.checkpoints import (
    Checkpoint,
    CheckpointMessage,
    CheckpointSource,
    CheckpointTarget,
    Fetch,
    Piece,
    Request,
    answer,
)
from phantomdb.core.errors import PhantomError

TICK_S = 0.2
IDLE_S = 2.0  # after which the thread ends


class CheckpointTransfer:
    """Serves one replica's checkpoints to others, and fetches one for it.

    The transfer's thread calls `send` and `arrived`. After `arrived` nothing is fetched until resume().
    `bytes_per_second` limits sending; 0 means no limit."""

    def __init__(
        self,
        replica: int,
        source: CheckpointSource,
        target: CheckpointTarget,
        send: Callable[[CheckpointMessage], None],
        arrived: Callable[[Checkpoint], None],
        bytes_per_second: int = 0,
    ) -> None:
        self.replica = replica
        self.source, self.target = source, target  # the source may be replaced
        self._send, self._arrived = send, arrived
        self._bytes_per_second = bytes_per_second
        self._messages: SimpleQueue[CheckpointMessage | None] = SimpleQueue()
        self._fetch: Fetch | None = None
        self._mutex = threading.Lock()  # guards `_thread` and `_is_stopped`
        self._thread: threading.Thread | None = None
        self._is_stopped = False

    @property
    def progress(self) -> tuple[int, int] | None:
        fetch = self._fetch
        return None if fetch is None else fetch.progress

    def receive(self, message: CheckpointMessage) -> None:
        self._messages.put(message)
        self._start()

    def fetch_from(self, leader: int) -> None:
        """Begin to fetch a checkpoint from a leader that has said that this replica is behind."""
        fetch = self._fetch
        if fetch is None or (fetch.source != leader and not fetch.is_done):
            self._fetch = Fetch(self.replica, leader, self.target)
            self._start()

    def resume(self) -> None:
        """Allow the next fetch. Called when the received checkpoint has been installed or is no longer needed."""
        self._fetch = None

    def stop(self) -> None:
        with self._mutex:
            thread, self._is_stopped = self._thread, True
        self._messages.put(None)
        if thread:
            thread.join()

    def _start(self) -> None:
        with self._mutex:
            if self._thread is None and not self._is_stopped:
                self._thread = threading.Thread(target=self._run, name="phantomdb-copying", daemon=True)
                self._thread.start()

    def _retires(self) -> bool:
        """Let the thread end if it has nothing to do, and return whether it should end."""
        with self._mutex:
            if self._fetch is None and self._messages.empty():
                self._thread = None
            return self._thread is None

    def _run(self) -> None:
        used = monotonic()
        while monotonic() < used + IDLE_S or not self._retires():
            try:
                message = self._messages.get(timeout=TICK_S)
                if message is None:
                    return
                used = monotonic()
            except Empty:
                message = None
            try:
                self._work(message)
            except (PhantomError, OSError, ValueError) as error:  # a full disk, say; the leader will remind us
                logging.getLogger("phantomdb.cluster").warning("the transfer of a checkpoint failed: %s", error)
                self._fetch = None

    def _work(self, message: CheckpointMessage | None) -> None:
        if isinstance(message, Request):
            if message.to == self.replica and (reply := answer(message, self.source)):
                self._send(reply)
                if self._bytes_per_second and isinstance(reply, Piece):
                    sleep(len(reply.data or b"") / self._bytes_per_second)
            return
        fetch = self._fetch
        if fetch is None or fetch.is_done:
            return
        requests = fetch.step(message, monotonic()) if message else fetch.tick(monotonic())
        for request in requests:
            self._send(request)
        self._tell_when_done(fetch)

    def _tell_when_done(self, fetch: Fetch) -> None:
        if fetch.is_done and fetch.checkpoint:
            self._arrived(fetch.checkpoint)
