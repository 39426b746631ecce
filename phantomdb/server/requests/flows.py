"""Requests whose result comes in pieces: a generator that runs in a thread, for the event loop."""

from __future__ import annotations

import asyncio
import concurrent.futures.thread
import threading
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from phantomdb.core.errors.statements import StatementCancelled
from phantomdb.core.support.stopping import thread
from phantomdb.server.requests.execution import Execution
from phantomdb.server.service import Left, Service, never, nothing

if TYPE_CHECKING:
    from starlette.requests import Request

    from phantomdb.core.query.sessions.session import Session
    from phantomdb.server.admission.quotas import Place
    from phantomdb.server.admission.turns import Turn

T = TypeVar("T")
LOOK_S = 1.0  # between checks whether the event loop has ended


class Flow(Generic[T]):
    """Items that a thread produces one by one, on demand: pages of a result, pieces of a stream.

    Between two items the thread waits and keeps its statement open, but holds no turn.
    """

    def __init__(
        self,
        service: Service,
        request: Request,
        work: Callable[[Session, Callable[[T], None]], T],
        *,
        is_stream: bool = False,
    ) -> None:
        """`work(session, give)` passes each item to `give`, except the last, which it returns. Raises Unauthorized,
        Forbidden or Overloaded."""
        caller = service.caller(request)
        self._service, self._work = service, work
        self._loop = asyncio.get_running_loop()
        self.lease = service.leases.named(request, caller)
        self._caller = caller
        self._execution = Execution(service, caller, self.lease)
        self._cancellation = self._execution.cancellation
        self._is_stream = is_stream
        self._place: Place | None = None  # among the streams
        self._release: Callable[[], None] = nothing  # ... and among those of its user
        self._turn: Turn | None = None  # of the item that is being made
        self._asked = threading.Semaphore(0)
        self._awaited: asyncio.Future[T] | None = None  # the item that is being waited for
        self._is_begun = self.is_ended = False
        self._unheard: BaseException | None = None  # an error that came while no one was waiting
        self._forget = service.callers.watch(caller, self.close)

    async def next(self, left: Left = never) -> T:
        """The next item; afterwards `is_ended` says whether it was the last. Raises the errors of `work` and of
        Service.run."""
        turn, account = None, nothing
        try:
            if self._is_stream and not self._is_begun:
                self._release = self._service.hold(self._caller, "streams", self._service.options.user_threads)
                self._place = self._service.streams.take(self._caller.is_reader)
            limit_s = self._service.time_left_s(self._caller)
            turn, account = await self._service.turn_of(self._caller, self._cancellation, self.lease is not None)
            if self.is_ended:  # while it waited, so no thread would end this turn
                raise self._unheard or StatementCancelled()
        except BaseException:
            if turn is not None:
                turn.end()
            account()
            self.close()
            raise
        self._turn, self._loop = turn, asyncio.get_running_loop()  # a test client has a loop for each request
        future: asyncio.Future[T] = self._loop.create_future()
        future.add_done_callback(lambda _: account())
        self._awaited = future
        if self._is_begun:
            self._asked.release()
        else:
            self._is_begun = True
            self._service.flows.add(self.close)
            self._service.pool.submit(self._run)
        return await self._service.result_of(
            future, self._cancellation, left, limit_s, may_write=not self._caller.is_reader
        )

    def check(self) -> None:
        """Raise the error that ended the flow between two items, if any."""
        if self._unheard is not None:
            raise self._unheard

    def close(self) -> None:
        """End the flow early."""
        if self.is_ended:
            return
        self._cancellation.cancel()
        if not self._is_begun:
            self._is_begun = True
            self._end()
        else:
            self._service.flows.discard(self.close)
            self._asked.release()

    # ---- in the thread

    def _run(self) -> None:
        thread.on_wait = self._set_blocked
        try:
            last = self._execution.run(lambda session: self._work(session, self._give))
        except BaseException as error:  # noqa: BLE001 - next() raises it
            if self._loop.is_closed():
                self.is_ended = True
                return
            self._loop.call_soon_threadsafe(self._end, None, error)
        else:
            self._loop.call_soon_threadsafe(self._end, last)

    def _set_blocked(self, is_blocked: bool) -> None:
        if self._turn is not None:
            self._turn.set_blocked(is_blocked)

    def _give(self, item: T) -> None:
        self._loop.call_soon_threadsafe(self._deliver, item, None)
        while not self._asked.acquire(timeout=LOOK_S):
            # A host application may not run our lifespan, and under WSGI the loop never ends.
            if self._loop.is_closed() or getattr(concurrent.futures.thread, "_shutdown", False):
                self._cancellation.cancel()
                break
        self._cancellation.check()

    # ---- in the event loop

    def _deliver(self, item: Any, error: BaseException | None) -> None:
        future, self._awaited = self._awaited, None
        if future is None:
            self._unheard = error
            return
        if self._turn is not None:
            self._turn.end()
        if error is None:
            future.set_result(item)
        else:
            future.set_exception(error)

    def _end(self, last: T | None = None, error: BaseException | None = None) -> None:
        self.is_ended = True
        self._forget()
        self._release()
        if self._place is not None:
            self._place.release()
        self._service.flows.discard(self.close)
        self._execution.leave()
        self._deliver(last, error)
