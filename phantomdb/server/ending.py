"""The end of a server's process: it comes in time, whatever holds it up, and the log says why.

    SIGTERM --> a node hands over --.
    a failure ----------------------+--> requests end --> database closes --> "end" in the log --> leave_if_told()
       '------- shutdown_timeout_s and GRACE_S later: the process ends all the same

The exit status is 0 only if a signal or `cluster remove` asked for the end, and nothing has failed. A forced exit
loses nothing: every acknowledged commit is in the database's log.
"""

from __future__ import annotations

import asyncio
import atexit
import faulthandler
import logging
import os
import signal
import socket
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from types import FrameType

import uvicorn

from phantomdb.core.errors import InvalidArgument, PhantomError
from phantomdb.server.apps import NOT_STARTED
from phantomdb.server.cluster.served import RemovedWhileRunning
from phantomdb.server.connections import HttpServer
from phantomdb.server.node.shared import listening
from phantomdb.server.workers.siblings import Siblings

GRACE_S = 5.0  # for the database to close after the last request
LAST_REQUESTS_S = 1  # of the timeout, which a hand-over leaves to running requests
LOOK_S = 0.01
STDERR = 2
log = logging.getLogger("phantomdb.server")
_told = threading.Event()  # the process was told to end


class Terminated(SystemExit):
    """The exit that a signal causes, which code that runs a program's functions must not take for theirs."""


class Ending:
    """Why the server ends, and the timer of its shutdown. Any thread may call told() and fail()."""

    def __init__(self, duration_s: float, event: str = "end") -> None:
        self._event = event  # of its line in the log
        self._timer = threading.Timer(duration_s, self._force)
        self._timer.daemon = True
        self._begun = threading.Lock()  # taken by whoever starts the timer
        self._signal: int | None = None  # the first of each counts
        self._failure: BaseException | None = None
        self._removal: RemovedWhileRunning | None = None
        self.is_serving = False  # before that, an error is for whoever starts the server

    @property
    def has_begun(self) -> bool:
        return self._begun.locked()

    @property
    def is_planned(self) -> bool:
        return self._signal is not None and self._failure is None and self._removal is None

    def told(self, number: int) -> None:
        _told.set()
        self._signal = self._signal or number
        self._begin()

    def fail(self, error: BaseException) -> None:
        if isinstance(error, RemovedWhileRunning):
            _told.set()
            self._removal = error
        else:
            self._failure = self._failure or error
        self._begin()

    def _begin(self) -> None:
        if self._begun.acquire(blocking=False):
            self._timer.start()

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Wraps the server's whole life. A signal's handler raises SystemExit anywhere; the interrupted code may wrap
        it in another error, as Python 3.11 does while it creates a class, and it may replace a failure."""
        signal.signal(signal.SIGTERM, self._exit)
        if signal.getsignal(signal.SIGHUP) is signal.SIG_DFL:  # a closed terminal ends it, unless under nohup
            signal.signal(signal.SIGHUP, self._hang_up)
        if not faulthandler.is_enabled():
            faulthandler.enable(STDERR, all_threads=False)  # SIGSEGV and its like get a last word, too
        try:
            try:
                yield
            except RemovedWhileRunning as removal:
                self.fail(removal)
            if self._signal is None and self._failure is None and self._removal is None:
                raise PhantomError("the server has stopped without a signal or an error, which is a bug")
        except BaseException as error:
            cause = error.__cause__ if isinstance(error.__cause__, SystemExit) else error
            if isinstance(cause, KeyboardInterrupt):
                self._signal = self._signal or signal.SIGINT
            elif not isinstance(cause, SystemExit):
                self._failure = self._failure or cause
            elif cause.code or self._signal is None:
                self._failure = self._failure or PhantomError(f"a part of the server has called exit({cause.code})")
            if (self._failure or cause) is error:
                raise
            raise self._failure or cause from None
        else:
            if self._failure is not None:
                raise self._failure
        finally:
            self._timer.cancel()
            if self.is_serving or self._failure is None:
                self._log()

    def _exit(self, number: int, _frame: FrameType | None) -> None:
        """Runs before uvicorn installs its handlers, and when it re-raises the signal after its shutdown."""
        self.told(number)
        raise Terminated

    def _hang_up(self, number: int, _frame: FrameType | None) -> None:
        self.told(number)
        os.kill(os.getpid(), signal.SIGTERM)

    def _force(self) -> None:
        self._log(forced="the shutdown took too long, and work was still running")
        _leave(int(self._failure is not None))

    def _log(self, **more: str) -> None:
        """Whatever the level of the log. The message of an unexpected error may quote data, so it is left out."""
        failure, trace = self._failure, None
        if failure is None:
            reason = str(self._removal) if self._removal else signal.Signals(self._signal or signal.SIGTERM).name
        elif isinstance(failure, PhantomError | OSError):
            reason = str(failure) or type(failure).__name__
        else:
            reason, trace = "an internal error", (type(failure), failure, failure.__traceback__)
        level = logging.ERROR if failure is not None else logging.WARNING if more else logging.INFO
        log.handle(
            log.makeRecord(
                log.name,
                level,
                __file__,
                0,
                self._event,
                (),
                trace,
                extra={"facts": {"reason": reason, "status": int(failure is not None), **more}},
            )
        )


class Server(HttpServer):
    """uvicorn's server with a deadline for its shutdown. After a signal it first calls `leave` with a monotonic
    deadline, in a thread, and serves on until that returns. It calls `ready` once its `siblings` can reach it."""

    def __init__(
        self,
        config: uvicorn.Config,
        ending: Ending,
        leave: Callable[[float], object] = lambda _deadline: None,
        siblings: Siblings | None = None,
        ready: Callable[[], object] = lambda: None,
    ) -> None:
        super().__init__(config)
        self._ending, self._leave, self._siblings, self._ready = ending, leave, siblings, ready

    def stop(self) -> None:
        """Asks the server to end. Any thread may call this."""
        self.should_exit = True

    def handle_exit(self, sig: int, frame: FrameType | None) -> None:
        self._ending.told(sig)
        super().handle_exit(sig, frame)

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        try:
            await super().startup(sockets)
        finally:
            if self.lifespan.should_exit:  # only an App's part of the lifespan can fail
                self._ending.fail(InvalidArgument(NOT_STARTED))
        if self.started and self._siblings is not None:
            await self.accept_inner(listening(self._siblings.socket_of(self._siblings.own_number)))
            self._ready()

    async def main_loop(self) -> None:
        """A signal that came before uvicorn installed its handlers may have been lost: Python ignores what a handler
        raises inside a weak reference's callback, and imports run such callbacks."""
        if self._ending.has_begun:
            self.should_exit = True
        await super().main_loop()
        if self._ending.is_planned:
            await self._hand_over()

    async def _hand_over(self) -> None:
        """Lets the node leave before the server ends. This shares the timeout with the running requests, and a second
        Ctrl-C does not wait for it."""
        timeout_s = self.config.timeout_graceful_shutdown or 0
        began = time.monotonic()
        leaving = threading.Thread(
            target=self._leave, args=(began + timeout_s - LAST_REQUESTS_S,), name="phantomdb-leave", daemon=True
        )
        leaving.start()
        while leaving.is_alive() and self._ending.is_planned and not self.force_exit:
            await asyncio.sleep(LOOK_S)
        self.config.timeout_graceful_shutdown = max(
            min(timeout_s, LAST_REQUESTS_S), timeout_s - int(time.monotonic() - began)
        )


def leave_if_told() -> None:
    """Exit at once if the process was told to end; the database must be closed. A normal exit waits for threads and
    frees what a statement has left, which may take as long as the statement would have."""
    if _told.is_set():
        _leave(0)


def _leave(status: int) -> None:
    # pyarrow's handler waits for an S3 server that is silent, and only prepares for destructors that will not run.
    if (finalize_s3 := getattr(sys.modules.get("pyarrow.fs"), "ensure_s3_finalized", None)) is not None:
        atexit.unregister(finalize_s3)
    atexit._run_exitfuncs()  # the log's last lines, temporary files
    with suppress(AttributeError, OSError, ValueError):  # it was closed, or nobody reads it
        sys.stdout.flush()
    os._exit(status)
