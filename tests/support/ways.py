"""The ways into a database, each behind the blocking interface, for tests that must pass in all of them."""

from __future__ import annotations

import asyncio
import inspect
import threading
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import Future
from contextlib import ExitStack, closing, contextmanager
from functools import cache, partial
from pathlib import Path
from typing import Any

import phantomdb
import phantomdb.aio
from tests.support.cluster.servers import spread
from tests.support.cluster.sharded_nodes import Cluster

WAYS = "open", "attach", "connect", "aio.open", "aio.connect", "cluster"
_AWAITED = "phantomdb.client.awaited.", "phantomdb.query.consumers.batches", "contextlib"  # they have awaited methods


class Loop:
    """An event loop in a thread. Each calling thread has one task there, and so one session."""

    def __init__(self) -> None:
        self.loop, self._local = asyncio.new_event_loop(), threading.local()
        self._tasks: list[asyncio.Task[None]] = []
        self._thread = threading.Thread(target=self.loop.run_forever)
        self._thread.start()

    async def _serve(self, queue: asyncio.Queue[Any]) -> None:
        while True:
            function, answer = await queue.get()
            try:
                result = function()
                answer.set_result(await result if inspect.isawaitable(result) else result)
            except Exception as error:
                answer.set_exception(error)

    def call(self, function: Callable[[], object]) -> Any:
        if (queue := getattr(self._local, "queue", None)) is None:
            queue = self._local.queue = asyncio.Queue()
            self.loop.call_soon_threadsafe(lambda: self._tasks.append(self.loop.create_task(self._serve(queue))))
        answer: Future[object] = Future()
        self.loop.call_soon_threadsafe(queue.put_nowait, (function, answer))
        return self.blocking(answer.result(120))

    def blocking(self, value: Any) -> Any:
        return Blocking(value, self) if type(value).__module__.startswith(_AWAITED) else value

    def close(self) -> None:
        async def end() -> None:
            for task in self._tasks:
                task.cancel()
            await asyncio.gather(*self._tasks, return_exceptions=True)
            await self.loop.shutdown_default_executor()

        asyncio.run_coroutine_threadsafe(end(), self.loop).result()
        self.loop.call_soon_threadsafe(self.loop.stop)
        self._thread.join()
        self.loop.close()


class Blocking:
    """An object of phantomdb.aio, whose calls wait for their results."""

    def __init__(self, awaited: Any, loop: Loop) -> None:
        self._awaited, self._loop = awaited, loop

    def __getattr__(self, name: str) -> Any:
        member = self._loop.call(partial(getattr, self._awaited, name))
        if not inspect.isroutine(member):
            return member
        return lambda *given, **named: self._loop.call(partial(member, *map(_unwrapped, given), **named))

    def run(self, function: Callable[[Blocking], object], **named: object) -> Any:
        def in_thread(transaction: object) -> Awaitable[object]:
            return asyncio.to_thread(function, Blocking(transaction, self._loop))

        return self._loop.call(partial(self._awaited.run, in_thread, **named))

    def __getitem__(self, name: str) -> Any:
        return self.collection(name)

    def __enter__(self) -> Any:
        return self.__getattr__("__aenter__")()

    def __exit__(self, *error: object) -> Any:
        return self.__getattr__("__aexit__")(*error)

    def __next__(self) -> Any:
        return self.__getattr__("__anext__")()


def _unwrapped(value: object) -> object:
    return value._awaited if isinstance(value, Blocking) else value


@contextmanager
def deployed(folder: Path) -> Iterator[Callable[..., Any]]:
    """Yields a function from a way, and further arguments of open() or connect(), to a database for a `with` block.
    The ways of one folder's server share it, and a cluster is started when it is first asked for."""
    with ExitStack() as ends:
        loop = ends.enter_context(closing(Loop()))

        @cache
        def address() -> str:
            cluster = ends.enter_context(closing(Cluster(folder / "nodes"))).begin(3)
            spread(cluster.any)
            return f"phantomdb://{cluster.any.address}"

        def enter(way: str, **named: Any) -> Any:
            match way:
                case "open":
                    return phantomdb.open(folder / "own", **named)
                case "attach" | "connect":
                    return phantomdb.connect(folder / "shared", attach=way == "attach", **named)
                case "aio.open":
                    return Blocking(phantomdb.aio.open(folder / "own", **named), loop)
                case "aio.connect":
                    return Blocking(phantomdb.aio.connect(folder / "shared", **named), loop)
            return phantomdb.connect(address(), **named)

        ends.enter_context(enter("connect"))  # keeps the folder's server
        yield enter
