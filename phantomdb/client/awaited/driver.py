"""The driver that waits in asyncio's event loop."""

from __future__ import annotations

import asyncio
import socket
from collections import deque
from collections.abc import Callable, Coroutine
from contextvars import ContextVar
from typing import Any, TypeVar

from phantomdb.protocol.drivers import BLOCKING, Arguments, Keywords, Steps

T = TypeVar("T")
_EARLIER: ContextVar[tuple[asyncio.Task[None], ...]] = ContextVar("earlier", default=())  # see start_first()


def start_first(work: Coroutine[object, None, None]) -> asyncio.Task[None]:
    """Runs `work` in a task, for whose end the caller's later calls wait. So they keep the order of the program."""
    task = asyncio.create_task(work)
    task.add_done_callback(lambda done: done.cancelled() or done.exception())  # nobody may ask for its error
    _EARLIER.set((*(earlier for earlier in _EARLIER.get() if not earlier.done()), task))
    return task


async def _wait_for_earlier() -> None:
    loop = asyncio.get_running_loop()
    if running := [task for task in _EARLIER.get() if not task.done() and task.get_loop() is loop]:
        await asyncio.wait(running)
    _EARLIER.set(())


def wake(future: asyncio.Future[bool], value: bool = True) -> None:
    if not future.done():
        future.set_result(value)


class Turn:
    """A fair lock. Unlike asyncio's, it belongs to no event loop."""

    def __init__(self) -> None:
        self.is_taken = False
        self._waiting: deque[asyncio.Future[bool]] = deque()

    async def wait(self) -> None:
        self._waiting.append(future := asyncio.get_running_loop().create_future())
        try:
            await future
        except BaseException:
            if not future.cancel() and not future.cancelled():  # it was this task's turn already
                self.release()
            raise

    def release(self) -> None:
        while self._waiting:
            if not (future := self._waiting.popleft()).done():
                future.set_result(True)
                return
        self.is_taken = False


class Tickets:
    """Keeps calls in the order in which they were made. A call that create_task() has got starts only in the loop's
    next round, so the next call of its maker would overtake it, and might take its role away."""

    _last_made = _last_started = 0

    def take(self) -> int:
        self._last_made += 1
        return self._last_made

    async def wait(self, ticket: int) -> None:
        """Lets earlier calls start. They get one round and no more, since a coroutine may never be awaited."""
        if ticket > self._last_started + 1:
            await asyncio.sleep(0)
        self._last_started = max(ticket, self._last_started)


class AsyncioDriver:
    """Uses whichever loop runs."""

    blocks, gives_coroutines = False, True

    async def wait(self, connection: socket.socket, timeout_s: float | None, *, to_write: bool) -> bool:
        if timeout_s == 0:
            return await BLOCKING.wait(connection, 0, to_write=to_write)
        loop, handle = asyncio.get_running_loop(), connection.fileno()
        ready: asyncio.Future[bool] = loop.create_future()
        (loop.add_writer if to_write else loop.add_reader)(handle, wake, ready)
        timer = None if timeout_s is None else loop.call_later(timeout_s, wake, ready, False)
        try:
            if await ready:
                return True
        finally:
            (loop.remove_writer if to_write else loop.remove_reader)(handle)
            if timer is not None:
                timer.cancel()
        return await BLOCKING.wait(connection, 0, to_write=to_write)  # the loop may only have been busy

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def slowly(self, function: Callable[..., T], *arguments: object) -> T:
        return await asyncio.to_thread(function, *arguments)

    def new_turn(self) -> Turn:
        return Turn()

    async def wait_for(self, turn: Turn) -> None:
        await turn.wait()

    async def in_turn(self, turn: Turn, function: Callable[..., Steps[T]], /, *arguments: object, **named: object) -> T:
        if _EARLIER.get():
            await _wait_for_earlier()
        if turn.is_taken:
            await self.wait_for(turn)
        turn.is_taken = True
        try:
            return await function(*arguments, **named)
        finally:
            turn.release()

    def finish(self, coroutine: Steps[T]) -> Any:
        return coroutine

    def run(
        self,
        turn: Turn,
        operation: Callable[..., Steps[T]],
        connection: Any,
        arguments: Arguments,
        named: Keywords,
    ) -> Any:
        return self.finish(self.in_turn(turn, operation, connection, *arguments, **named))


ASYNCIO = AsyncioDriver()
