"""A request over HTTP as a job, for the task that awaits its result.

    event loop    next() ......... woken: the result     or, after PATIENCE_S, watches the time, the client and the key
    a thread          '--> a slot --> work --> give(piece) ... waits for next() ... a slot --> the last piece

Between two pieces the thread keeps its statement open, but holds no admission slot.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Coroutine, Hashable, Sequence
from contextlib import ExitStack, suppress
from time import monotonic
from typing import TYPE_CHECKING, Generic, TypeVar, cast

from phantomdb.core.errors import CommitUnknown
from phantomdb.core.support.stopping import step_aside
from phantomdb.protocol.errors import Overloaded
from phantomdb.query.errors import StatementCancelled, StatementTimeout
from phantomdb.server.admission.slots import AdmissionSlot
from phantomdb.server.requests.jobs import Job
from phantomdb.server.users.tickets import open_ticket

if TYPE_CHECKING:
    from starlette.requests import Request

    from phantomdb.server.requests.execution import Execution
    from phantomdb.server.users.tickets import Ticket

T = TypeVar("T")
Left = Callable[[], Coroutine[object, object, None]]  # returns when the client is gone
PATIENCE_S = 0.05  # most jobs end before anything has to watch them
GRACE_S = 1.0  # for a cancelled statement to stop; some calls cannot be interrupted
LOOK_S = 1.0  # between two looks whether the event loop has ended, or a job has got its slot


async def left(request: Request) -> None:
    """Returns when the client closes the connection."""
    while (await request.receive())["type"] != "http.disconnect":
        pass


async def never() -> None:
    """The `left` of a client whose leaving is noticed elsewhere."""
    await asyncio.Event().wait()


class Flow(Job, Generic[T]):
    """`run` does the work of the execution; it gets the job if that is pipelined. Methods are for the event loop unless
    they say otherwise."""

    needs_slot = True
    has_pieces = False  # its statements outlast the time limit, which is for one piece
    is_ended = False
    on_end: Callable[[], object] | None = None
    _is_begun = _is_delivered = False
    _ticket: Ticket | None = None  # of a user, while a piece is being made
    _slot: AdmissionSlot | None = None
    _deadline: float | None = None  # of the piece; None: it has no slot yet
    _worked_s = 0.0
    _asked: threading.Semaphore | None = None  # for the next piece
    _watches: ExitStack | None = None  # of a flow that has given a piece
    _delivered: asyncio.Future[None] | None = None  # for a task that has been woken before the delivery
    _result: T | None = None

    def __init__(self, execution: Execution, run: Callable[[Job | None], T], kind: Hashable = None) -> None:
        service = execution.service
        if execution.lease is not None or not service.has_rows:
            kind = None
        Job.__init__(self, service.database.store, service.host, execution.term, kind, holds_outcome=True)
        self.execution, self._run = execution, run
        self.is_reader = execution.caller.is_reader
        self.may_write = not self.is_reader

    async def next(self, left: Left = never, limit_s: float | None = None) -> T:
        """The result, or its next piece; afterwards `is_ended` says whether that was the last. `limit_s` overrides the
        request timeout. Raises the errors of the work and of Service.run."""
        execution, service = self.execution, self.execution.service
        try:
            self._limit_s = service.time_left_s(execution.caller) if limit_s is None else limit_s
            if execution.caller.user is not None and self.needs_slot:
                await self._hold_ticket()
            self._ask()
        except BaseException:
            self._release_ticket()
            self.close()
            raise
        try:
            await self._woken
        except BaseException:  # the server ends this task
            execution.cancellation.cancel()
            raise
        if not self._is_delivered:
            await self._await_late(left)
        result, self._result = self._result, None
        self.check()
        return cast("T", result)

    async def _hold_ticket(self) -> None:
        """A WebSocket's operation, and each further piece of a stream, gets one of its own. Raises RateLimited."""
        admitted = open_ticket()
        if (ticket := admitted or await self.execution.service.ticket(self.execution.caller)) is not None:
            self._ticket = ticket
            ticket.hold()
            if admitted is None:
                ticket.close()

    def _release_ticket(self) -> None:
        if (ticket := self._ticket) is not None:
            self._ticket = None
            ticket.release(self._worked_s)
            self._worked_s = 0.0

    def _ask(self) -> None:
        service, limits = self.execution.service, self.execution.service.admission.http
        service.require_open()
        if self.is_ended:
            raise self.error or StatementCancelled()
        self._loop = asyncio.get_running_loop()  # a test client has one for each request
        self._woken: asyncio.Future[None] = self._loop.create_future()
        if self._asked is not None:
            self._is_delivered, self._deadline = False, None
            self._asked.release()
            wake_later([self])
            return
        executor = service.executor()
        if self.is_in_turn and executor.refuses(limits.queue + limits.slots.limit, self.is_reader):
            raise Overloaded
        self._is_begun = True
        executor.submit(self)

    async def _await_late(self, left: Left) -> None:
        """Cancels the statement when the time is over, the client leaves or its key is removed. If it does not stop,
        work that may write raises CommitUnknown."""
        execution, cancellation = self.execution, self.execution.cancellation
        delivered = self._delivered = self._loop.create_future()
        forget = execution.service.admission.watchdog.on_removal(execution.caller, cancellation.cancel)
        leaving, is_over = asyncio.create_task(left()), False
        try:
            while not (delivered.done() or leaving.done() or is_over):
                left_s = self._limit_s if self._deadline is None else self._deadline - monotonic()
                await asyncio.wait((delivered, leaving), timeout=min(left_s, LOOK_S), return_when="FIRST_COMPLETED")
                is_over = not delivered.done() and self._deadline is not None and monotonic() >= self._deadline
        finally:  # also when the server ends this task
            leaving.cancel()
            forget()
            if not delivered.done():
                cancellation.cancel()
                await asyncio.wait((delivered,), timeout=GRACE_S)
        if not delivered.done():
            late = "the request took too long and could not be stopped"
            if self.may_write:
                raise CommitUnknown(f"{late}; what it changes may be committed")
            raise StatementTimeout(late)
        if is_over and type(self.error) is StatementCancelled:
            self.error = StatementTimeout(f"the request took longer than {round(self._limit_s, 1):g} s")

    def check(self) -> None:
        """Raises the error that has ended the flow, if any."""
        if (error := self.error) is not None and self.is_ended:
            self.error = None
            try:
                raise error
            finally:
                del error  # or its traceback would keep it, and the request's memory, for the garbage collector

    def close(self) -> None:
        """Ends the flow early. Once it has begun, any thread may call this."""
        if self._is_begun:
            self.execution.service.flows.discard(self.execution.cancellation)
            self.execution.cancellation.cancel()
        elif not self.is_ended:
            self.execution.leave()
            self._end()

    def _end(self) -> None:
        self.is_ended = True
        del self._run  # a timer keeps the job, and the garbage collector would visit all of this
        if self.on_end is not None:
            self.on_end()

    def deliver(self) -> None:
        self._end()
        self._hand_over()

    def _hand_over(self) -> None:
        self._is_delivered = True
        self._release_ticket()
        self.wake()
        if (delivered := self._delivered) is not None:
            self._delivered = None
            delivered.set_result(None)

    def wake(self) -> None:
        if not self._woken.done():
            self._woken.set_result(None)

    # ---------------------------------------------------------------- in the thread

    def call_in_loop(self, deliver: Callable[[], object]) -> None:
        with suppress(RuntimeError):  # the loop has ended
            self._loop.call_soon_threadsafe(deliver)

    def work(self) -> None:
        try:
            self._take_slot()
            self._result = self._run(self if self.is_pipelined else None)
        finally:
            self._end_slot()
            if self._watches is not None:
                self._watches.close()
            self.execution.leave()

    def _take_slot(self) -> None:
        execution = self.execution
        if self.needs_slot:
            limits, user = execution.service.admission.http, execution.caller.user
            self._slot = AdmissionSlot(limits.slots, self.is_reader, user and user.subject)
            self._slot.acquire(limits, execution.cancellation, self._may_hold_locks)
        self._deadline = monotonic() + self._limit_s
        if not self.has_pieces:
            execution.cancellation.deadline = self._deadline

    def _may_hold_locks(self) -> bool:
        return self.execution.lease is not None

    def _end_slot(self) -> None:
        if (slot := self._slot) is not None:
            self._slot = None
            slot.release()
            if self._ticket is not None and self._deadline is not None:
                self._worked_s = monotonic() - (self._deadline - self._limit_s)

    def give(self, piece: T) -> None:
        """Hands over a piece that is not the last, and returns when the next is asked for."""
        service, cancellation = self.execution.service, self.execution.cancellation
        step_aside()
        self.wait()
        if self._asked is None:
            self._asked, self._watches = threading.Semaphore(0), ExitStack()
            cancellation.add(self._asked.release)
            service.flows.add(cancellation)
            self._watches.callback(service.flows.discard, cancellation)
            self._watches.callback(service.admission.watchdog.on_removal(self.execution.caller, cancellation.cancel))
            service.require_open()  # only now, so that close() either sees this flow or stops it
        self._end_slot()
        self._result = piece
        self.call_in_loop(self._hand_over)
        while not self._asked.acquire(timeout=LOOK_S):
            if self._loop.is_closed():  # a host application may not run our lifespan
                self.is_ended = True
                cancellation.cancel()
        cancellation.check()
        self._take_slot()


def wake_later(jobs: Sequence[Job]) -> None:
    """Has the tasks of these flows begin to watch them after PATIENCE_S."""

    def wake() -> None:
        for job in cast("Sequence[Flow[object]]", jobs):
            job.wake()

    asyncio.get_running_loop().call_later(PATIENCE_S, wake)
