"""How a client waits. The client's logic is coroutines that await nothing but their driver.

The blocking driver waits inside its coroutines, so they never suspend, and one send() runs any of them to its end.
client/awaited/driver.py suspends them in asyncio's event loop.
"""

from __future__ import annotations

import select
import socket
import threading
import time
from collections.abc import Callable, Coroutine
from typing import Any, Protocol, TypeVar

from phantomdb.protocol._ext import finish, finish_in_turn

T = TypeVar("T")
Steps = Coroutine[object, None, T]  # a coroutine of the client, which awaits nothing but its driver
Arguments = tuple[object, ...]
Keywords = dict[str, object]


class Driver(Protocol):
    blocks: bool  # a system call may wait, as no other task needs this thread
    gives_coroutines: bool  # finish() leaves the waiting to the program

    async def wait(self, connection: socket.socket, timeout_s: float | None, *, to_write: bool) -> bool:
        """Waits until the socket can be read, or written. Returns False if the time is up."""

    async def sleep(self, seconds: float) -> None: ...

    async def slowly(self, function: Callable[..., T], *arguments: object) -> T:
        """The result of a function that cannot be told not to block: it reads a file, or resolves a name."""

    def new_turn(self) -> Any:
        """A lock for in_turn()."""

    async def in_turn(self, turn: Any, function: Callable[..., Steps[T]], /, *arguments: object, **named: object) -> T:
        """Awaits the function while it holds the lock."""

    def finish(self, coroutine: Steps[T]) -> Any:
        """What a method gives the program: the coroutine's result, or the coroutine."""

    def run(
        self,
        turn: Any,
        operation: Callable[..., Steps[T]],
        connection: Any,
        arguments: Arguments,
        named: Keywords,
    ) -> Any:
        """finish(in_turn(turn, operation, connection, ...))"""


class BlockingDriver:
    """The driver for threads, and for greenlets: it looks up all that gevent replaces only when it needs it."""

    blocks, gives_coroutines = True, False

    async def wait(self, connection: socket.socket, timeout_s: float | None, *, to_write: bool) -> bool:
        poll = select.poll()
        poll.register(connection.fileno(), select.POLLOUT if to_write else select.POLLIN)
        return bool(poll.poll(None if timeout_s is None else timeout_s * 1000))

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    async def slowly(self, function: Callable[..., T], *arguments: object) -> T:
        return function(*arguments)

    def new_turn(self) -> Any:
        return threading.RLock()  # a signal handler may make a call, and must not hang

    async def in_turn(self, turn: Any, function: Callable[..., Steps[T]], /, *arguments: object, **named: object) -> T:
        with turn:
            return await function(*arguments, **named)

    finish, run = staticmethod(finish), staticmethod(finish_in_turn)


BLOCKING = BlockingDriver()
