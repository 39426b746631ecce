"""Subscriptions of an open database in an event loop, for phantomdb.aio and the server.

A subscription wakes the event loop when it has an item. A worker thread reads it, so the loop never waits for the
database.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable
from concurrent.futures import Executor
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar

if TYPE_CHECKING:
    from phantomdb.query.tables.subscription import Subscription

T = TypeVar("T")


class Readers:
    """Threads that read for many subscriptions of one event loop. A change may concern thousands, whose query runs only
    once, so a thread serves them one after the other and wakes the loop once for many. `workers` None means the loop's
    default executor; `count` of its threads are used."""

    def __init__(self, workers: Executor | None = None, count: int = 1) -> None:
        self._workers, self._count = workers, count
        self._working = 0
        self._waiting: deque[tuple[Subscription[Any], asyncio.Future[Any]]] = deque()
        self._callbacks: deque[Callable[[], object]] = deque()
        self._is_called = False  # the loop has been woken, and has not run them yet

    def take(self, subscription: Subscription[T]) -> asyncio.Future[T | None]:
        """Called in the event loop: a future for the subscription's next item, which a thread fetches."""
        loop = asyncio.get_running_loop()
        future: asyncio.Future[T | None] = loop.create_future()
        self._waiting.append((subscription, future))
        self._start(loop)
        return future

    def tell(self, loop: asyncio.AbstractEventLoop, call: Callable[[], object]) -> None:
        """Have the loop run the callback soon. Any thread may call this."""
        self._callbacks.append(call)
        if not self._is_called:
            self._is_called = True
            with contextlib.suppress(RuntimeError):  # the loop has ended
                loop.call_soon_threadsafe(self._listen)

    def _listen(self) -> None:
        self._is_called = False  # first, so that a later tell() wakes the loop again
        while self._callbacks:
            self._callbacks.popleft()()

    def _start(self, loop: asyncio.AbstractEventLoop) -> None:
        if self._waiting and self._working < self._count:
            self._working += 1
            loop.run_in_executor(self._workers, self._work, loop)

    def _work(self, loop: asyncio.AbstractEventLoop) -> None:
        """Runs in a thread until no subscription is waiting."""
        while True:
            try:
                subscription, future = self._waiting.popleft()
            except IndexError:
                self.tell(loop, partial(self._rest, loop))
                return
            try:
                self.tell(loop, partial(_complete, future, subscription._take()))
            except Exception as error:  # noqa: BLE001 - the waiting task gets it
                self.tell(loop, partial(_complete, future, error=error))

    def _rest(self, loop: asyncio.AbstractEventLoop) -> None:
        self._working -= 1
        self._start(loop)  # more may have been queued meanwhile


def _complete(waiting: asyncio.Future[Any], result: object = None, error: Exception | None = None) -> None:
    if waiting.done():  # cancelled
        return
    if error is None:
        waiting.set_result(result)
    else:
        waiting.set_exception(error)


async def items(
    subscription: Subscription[T], readers: Readers, take: Callable[[], Awaitable[T | None]] | None = None
) -> AsyncGenerator[T, None]:
    """Yields a subscription's items as they come, and closes it at the end. `take` stands in for Readers.take."""
    loop = asyncio.get_running_loop()
    ready = asyncio.Event()
    ready.set()  # the first item may be ready already
    subscription._on_ready = partial(readers.tell, loop, ready.set)
    try:
        while not subscription.is_closed:
            await ready.wait()
            ready.clear()
            if (update := await (readers.take(subscription) if take is None else take())) is not None:
                yield update
    finally:
        subscription.close()
