"""The Host of a real node (host.py): one thread waits for all that concerns the node, and runs its passes.

commits of any thread, syncs --eventfd--+
posted calls -----------------eventfd---+--> poll --> Node.run_pass()
messages, connections --------ZeroMQ----+
"""

from __future__ import annotations

import os
import secrets
import threading
import time
from collections.abc import Callable
from concurrent import futures
from contextlib import closing
from functools import partial
from typing import TypeVar

from phantomdb.cluster._ext import Future
from phantomdb.cluster.runtime.host import Pass, Writer
from phantomdb.cluster.runtime.transport import Transport
from phantomdb.cluster.store_log import StoreLog
from phantomdb.cluster.syncs import LogSyncs
from phantomdb.cluster.work import Call, WorkQueue
from phantomdb.core._ext.storage.sharding import set_epoch
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.reserve import free_bytes
from phantomdb.core.storage.sharding.router import WouldBlock
from phantomdb.core.storage.store import Store
from phantomdb.core.support import clock
from phantomdb.core.support.events import READABLE, Waker

T = TypeVar("T")
THREADS_MAX = 32  # for requests that wait for a disk; more of them wait in line


def is_writable(directory: str) -> bool:
    return os.access(directory, os.W_OK)


class SystemHost(WorkQueue):
    """Implements Host. It closes the transport when its loop ends, so that nobody waits for a stopped node."""

    def __init__(self, transport: Transport) -> None:
        super().__init__(self._fail)
        self.now: Callable[[], float] = time.monotonic
        self._transport, self._poller = transport, transport.news.poller
        self._pool = futures.ThreadPoolExecutor(THREADS_MAX, "phantomdb-requests")
        self._wakers: dict[StoreLog, Waker] = {}
        self._watched: dict[int, tuple[Waker, Call]] = {}  # by descriptor
        self._on_failure: Callable[[BaseException], object] = lambda _error: None
        self._loop: threading.Thread | None = None
        self._is_ending = False

    def epoch_ns(self) -> int:
        """A thread may be suspended between reading the two clocks, so the quickest of three readings counts."""
        readings = [(time.monotonic_ns(), time.time_ns(), time.monotonic_ns()) for _ in range(3)]
        before_ns, time_of_day_ns, _ = min(readings, key=lambda reading: reading[2] - reading[0])
        return time_of_day_ns - before_ns

    def follow_time(self, root: Store, epoch_ns: int | None) -> None:
        set_epoch(root.engine, epoch_ns or 0)
        if epoch_ns is not None:
            clock.follow(epoch_ns)

    def random(self, bits: int) -> int:
        return secrets.randbits(bits)

    def free_bytes(self, directory: str) -> int:
        if not is_writable(directory) and os.path.exists(directory):
            raise OSError(f"{directory} cannot be written")
        return free_bytes(directory)

    # ---- the loop --------------------------------------------------------------------------------

    @property
    def is_running(self) -> bool:
        return self._loop is not None and self._loop.is_alive()

    def start(self, run_pass: Pass, failed: Callable[[BaseException], object]) -> None:
        self._on_failure = failed
        self._loop = threading.Thread(target=self._drive, args=(run_pass,), name="phantomdb-raft", daemon=True)
        self._loop.start()

    def stop(self) -> None:
        self._is_ending = True
        self.wake()
        if self._loop is not None:
            self._loop.join()

    def close(self) -> None:
        self.join()
        self._pool.shutdown(cancel_futures=True)
        self._transport.close()

    def wait(self, future: futures.Future[T], timeout_s: float | None) -> T:
        return future.result(timeout_s)

    def _fail(self, error: BaseException) -> None:
        self._is_ending = True
        self._on_failure(error)
        self.wake()

    def _drive(self, run_pass: Pass) -> None:
        try:
            with closing(self._transport):
                self.waker.watch(self._poller)
                for socket in self._transport.sockets():
                    self._poller.register(socket.fileno(), READABLE)
                self._run_passes(run_pass)
        except BaseException as error:  # noqa: BLE001    nobody else would see it
            self._fail(error)

    def _run_passes(self, run_pass: Pass) -> None:
        transport, waker, watched, wakes_at = self._transport, self.waker, self._watched, 0.0
        poll, news = self._poller.poll, transport.news.descriptors
        while not self._is_ending:
            has_messages, has_news, is_woken = transport.may_have_input, False, False
            for source, _ in poll(0.0 if has_messages else max(0.0, wakes_at - time.monotonic())):
                if source == waker.read_fd:
                    waker.rearm()
                    is_woken = True
                elif (found := watched.get(source)) is not None:
                    found[0].rearm()
                    found[1]()
                elif source in news:
                    has_news = True
                else:
                    has_messages = True
            wakes_at = run_pass(has_messages, has_news, is_woken)

    # ---- threads ---------------------------------------------------------------------------------

    def in_pool(self, work: Callable[[], T]) -> Future[T]:
        future: Future[T] = Future()

        def run() -> None:
            try:
                self.post(partial(future.set, work()))
            except Exception as error:  # noqa: BLE001    passed to the task that waits
                self.post(partial(future.fail, error))

        self._pool.submit(run)
        return future

    def in_store(self, _replica: Writer, work: Callable[[bool], T], /, is_large: bool = False) -> Future[T]:
        if not is_large:
            future: Future[T] = Future()
            try:
                future.set(work(False))
                return future
            except WouldBlock:
                pass
        return self.in_pool(partial(work, True))

    def spawn(self, work: Call) -> futures.Future[None]:
        ended: futures.Future[None] = futures.Future()

        def run() -> None:
            try:
                work()
            finally:
                ended.set_result(None)

        threading.Thread(target=run, name="phantomdb-question", daemon=True).start()
        return ended

    # ---- logs ------------------------------------------------------------------------------------

    def open_log(self, log: StoreLog, ended: Callable[[PhantomError | None], object]) -> LogSyncs:
        waker = self._wakers[log] = Waker()
        return LogSyncs(log, self, waker.write_fd, ended)

    def watch_log(self, log: StoreLog, woken: Call | None) -> None:
        waker = self._wakers[log]
        if self._watched.pop(waker.read_fd, None):
            self._poller.unregister(waker.read_fd)
        if woken is not None:
            log.replica.set_wake_fd(waker.write_fd)
            self._watched[waker.read_fd] = waker, woken
            waker.watch(self._poller)

    def close_log(self, log: StoreLog) -> None:
        if waker := self._wakers.pop(log, None):
            log.replica.set_wake_fd(-1)
            waker.close()
