"""Subscriptions as asynchronous iterators."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Generator
from typing import TYPE_CHECKING, Any, Self, TypeVar

from phantomdb.client.awaited.driver import ASYNCIO
from phantomdb.client.pool import Pool
from phantomdb.client.streams import Feed

if TYPE_CHECKING:
    from phantomdb.core.notifications.messages import Notification

T = TypeVar("T")


async def each(feed: Feed[T], pool: Pool | None = None) -> AsyncGenerator[T, None]:
    """Yields a feed's items as they come, and closes it at the end. Without `pool` it is open already, as that of a
    blocking subscription."""
    if pool is None:
        feed.connection.use(ASYNCIO)
    else:
        await feed.open(pool)
    try:
        while (item := await feed.next(feed.connection, feed.timeout_s)) is not None:
            yield item
    finally:
        feed.close()


class AsyncListener:
    """Receives notifications. It listens once it is awaited or entered, so that a program can be sure of that before it
    waits for work. Iterating alone begins it, too."""

    def __init__(self, feed: Feed[Notification], pool: Pool) -> None:
        self._feed, self._pool, self._has_begun = feed, pool, False

    async def __aenter__(self) -> Self:
        if not self._has_begun and not self._feed.is_closed:
            await self._feed.open(self._pool)
            self._has_begun = True
        return self

    def __await__(self) -> Generator[Any, None, Self]:
        return self.__aenter__().__await__()

    async def __aexit__(self, *_error: object) -> None:
        self.close()

    async def next(self, timeout_s: float | None = None) -> Notification | None:
        """Waits for the next notification. None: the time is up, or the listener was closed."""
        await self
        return await self._feed.next(self._feed.connection, timeout_s) if self._has_begun else None

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Notification:
        if (notification := await self.next(self._feed.timeout_s)) is None:
            raise StopAsyncIteration
        return notification

    def close(self) -> None:
        if self._has_begun:
            self._feed.close()
        self._feed.is_closed = True
