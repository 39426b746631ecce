"""A worker's connection to the owner. Its thread reports what the owner must keep, and hears the owner's requests.

The reports are also the sign of life: the owner detaches a worker whose reports stop.
"""

from __future__ import annotations

import itertools
import os
import select
import socket
import threading
import time
import weakref
from collections import deque
from collections.abc import Callable
from contextlib import ExitStack, suppress
from typing import TypeVar

from phantomdb.attached import messages
from phantomdb.attached.messages import Handlers, Kept, Needs
from phantomdb.cluster.transactions.requests import Method
from phantomdb.core.errors import PhantomError, SnapshotTooOld
from phantomdb.core.support import stopping
from phantomdb.protocol._ext.attached import AttachedEngine
from phantomdb.query.errors import StatementCancelled

Q = TypeVar("Q")
A = TypeVar("A")


class OwnerLink:
    """Thread-safe. `on_report` gets the answer to each report."""

    def __init__(self, connection: socket.socket, engine: AttachedEngine) -> None:
        self._connection, self.engine = connection, engine
        self.handlers = Handlers()
        self.on_report: Callable[[Kept], None] = lambda _kept: None
        self._reporting = threading.RLock()
        self._kept: set[int] = set()  # the snapshots of the last report that the owner has
        self._deferred: deque[Callable[[], object]] = deque()
        self._answering, self._numbers = threading.local(), itertools.count(1)
        self._thread = threading.Thread(target=self._run, name="phantomdb-attached", daemon=True)
        _links.add(self)

    def start(self) -> None:
        self._thread.start()

    def call(
        self,
        method: Method[Q, A],
        request: Q,
        check: Callable[[], None] | None = None,
        on_stop: Callable[[BaseException], None] | None = None,
    ) -> A:
        """Returns the owner's answer, or raises its error. Raises DatabaseClosed if this worker is detached. `check`
        and `on_stop` are for a long wait, as in AttachedEngine.call()."""
        return messages.result_of(method, self.engine.call(messages.call_of(method, request), check, on_stop))

    def wait_for(self, method: Method[Q, A], request: Q) -> A:
        """As call(), for work that may wait for other nodes. What stops this thread's statement cancels that work, and
        is raised unless the work ends in another way."""
        number, waiting = next(self._numbers), ExitStack()
        stops: list[BaseException] = []
        has_waited = False

        def check() -> None:
            nonlocal has_waited
            if not has_waited:
                has_waited = True
                waiting.enter_context(stopping.waiting())
            if stops:
                raise stops[0]
            stopping.check()

        def stop(error: BaseException) -> None:
            stops.append(error)
            self.call(messages.STOP, number)

        try:
            return messages.result_of(method, self.engine.call(messages.call_of(method, request, number), check, stop))
        except StatementCancelled as error:
            raise (stops[0] if stops else error) from None
        finally:
            if has_waited:
                waiting.close()

    def soon(self, work: Callable[[], object]) -> None:
        """Calls `work` for a finalizer: at once, unless the owner is waiting for this thread and so may not answer."""
        if getattr(self._answering, "is_on", False):
            self._deferred.append(work)
        else:
            work()

    def open_channel(self) -> int:
        ours, theirs = messages.blocking_pair()
        with ours, theirs:
            messages.send_descriptors(self._connection, [theirs.fileno()])
            return ours.detach()

    def keep(self, timestamp: int) -> None:
        """Has the owner keep an open snapshot that is older than the last report. Raises SnapshotTooOld."""
        with self._reporting:
            if timestamp not in self._kept:
                self.report()
            if timestamp not in self._kept:
                raise SnapshotTooOld

    def report(self) -> None:
        with self._reporting:
            needs = Needs(*self.engine.needs())
            kept = self.call(messages.REPORT, needs)
            self._kept = set(needs.snapshots).difference(kept.too_old)
            self.on_report(kept)

    def close(self) -> None:
        """Detaches, and waits until the owner has released all that this worker held."""
        if self.engine.in_child:
            return
        self.engine.detach()
        with suppress(OSError):
            self._connection.shutdown(socket.SHUT_WR)
        if not self._thread.is_alive():
            self._connection.close()
        elif self._thread is not threading.current_thread():
            self._thread.join(messages.STALL_S)

    # ---------------------------------------------------------------- the thread

    def _run(self) -> None:
        poll, due_s = select.poll(), 0.0
        poll.register(self._connection, select.POLLIN)
        try:
            with suppress(OSError):
                while True:
                    if time.monotonic() >= due_s:
                        due_s = time.monotonic() + messages.REPORT_S
                        self._do_rounds()
                    if poll.poll(max(0.0, due_s - time.monotonic()) * 1000):
                        self._receive()
        finally:
            self.engine.detach()
            self._connection.close()
            self.handlers.clear()

    def _do_rounds(self) -> None:
        with suppress(PhantomError):  # if it lasts, the owner ends the link
            while self._deferred:
                self._deferred.popleft()()
            self.report()
        if not self.engine.is_attached:  # the owner's answer to this ends the thread
            self._connection.shutdown(socket.SHUT_WR)

    def _receive(self) -> None:
        for descriptor in messages.receive_descriptors(self._connection):
            request = socket.socket(fileno=descriptor)
            threading.Thread(target=self._answer, args=(request,), name="phantomdb-asked", daemon=True).start()

    def _answer(self, request: socket.socket) -> None:
        self._answering.is_on = True
        with request, suppress(OSError):
            request.setblocking(True)
            messages.send_message(request, self.handlers.answer(messages.receive_message(request)))


_links: weakref.WeakSet[OwnerLink] = weakref.WeakSet()


def _close_inherited() -> None:
    """Or the owner would not notice the parent's death while the child lives."""
    for link in list(_links):
        link._connection.close()


os.register_at_fork(after_in_child=_close_inherited)
