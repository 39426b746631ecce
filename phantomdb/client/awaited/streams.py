"""Subscriptions as asynchronous iterators."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Generator
from contextlib import suppress
from typing import TYPE_CHECKING, Self, TypeVar

from phantomdb.client.awaited.driver import ASYNCIO, start_first
from phantomdb.client.pool import Pool
from phantomdb.client.streams import Feed

if TYPE_CHECKING:
    from phantomdb.query.values import Type

T = TypeVar("T")


async def _open(feed: Feed[T], pool: Pool) -> None:
    """A subscription that is closed before or during its beginning just ends."""
    if not feed.is_closed:
        opened = await feed.open(pool)
        if opened.is_closed:
            feed.close()


class AsyncSubscription(AsyncGenerator[T, None]):
    """A subscription for `async for`. It begins at once, before any later call of the task that has made it. Entering
    or awaiting it waits for that beginning. Without `pool` the feed is open already, as that of a blocking
    subscription."""

    def __init__(self, feed: Feed[T], pool: Pool | None = None) -> None:
        self._feed, self._pool = feed, pool
        self._opening: asyncio.Task[None] | None = None
        if pool is None:
            feed.connection.use(ASYNCIO)
        else:
            with suppress(RuntimeError):  # no loop runs yet
                asyncio.get_running_loop()
                self._opening = start_first(_open(feed, pool))

    async def __aenter__(self) -> Self:
        if self._pool is not None and (self._opening is not None or not self.is_closed):
            opening = self._opening = self._opening or start_first(_open(self._feed, self._pool))
            await asyncio.wait([opening])  # it goes on if this wait is cancelled
            if not opening.cancelled():
                opening.result()
            self._pool = self._opening = None
        return self

    def __await__(self) -> Generator[object, None, Self]:
        return self.__aenter__().__await__()

    async def __aexit__(self, *_error: object) -> None:
        self.close()

    @property
    def names(self) -> tuple[str, ...]:
        """The names of a live query's columns, once it has begun."""
        return self._feed.names

    @property
    def types(self) -> tuple[Type, ...]:
        return self._feed.types

    @property
    def is_closed(self) -> bool:
        return self._feed.is_closed

    async def next(self, timeout_s: float | None = None) -> T | None:
        """Waits for the next item. None: the time is up, or the subscription was closed."""
        await self
        return await self._feed.next(self._feed.connection, timeout_s) if not self.is_closed else None

    async def asend(self, _value: None, /) -> T:
        if (item := await self.next(self._feed.timeout_s)) is None:
            raise StopAsyncIteration
        return item

    async def athrow(self, error: type[BaseException] | BaseException, /, *_: object) -> T:
        """With asend(), this gives it anext() and aclose(), like a generator."""
        self.close()
        raise error

    def close(self) -> None:
        """Ends the subscription. It needs no await."""
        self._feed.is_closed = True
        if hasattr(self._feed, "connection") and (self._opening is None or self._opening.done()):  # else _open() does
            self._feed.close()

    __del__ = close
