"""Subscriptions as asynchronous iterators."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Generator
from typing import TYPE_CHECKING, Self, TypeVar

from phantomdb.client.awaited.driver import ASYNCIO
from phantomdb.client.pool import Pool
from phantomdb.client.streams import Feed

if TYPE_CHECKING:
    from phantomdb.core.values import Type

T = TypeVar("T")


class AsyncSubscription(AsyncGenerator[T, None]):
    """A subscription for `async for`. It begins once it is entered or awaited, so that a program can be sure of that
    before it goes on; otherwise at its first item. Without `pool` the feed is open already, as that of a blocking
    subscription."""

    def __init__(self, feed: Feed[T], pool: Pool | None = None) -> None:
        self._feed, self._pool, self._has_begun = feed, pool, pool is None
        if pool is None:
            feed.connection.use(ASYNCIO)

    async def __aenter__(self) -> Self:
        if self._pool is not None and not self._has_begun and not self.is_closed:
            await self._feed.open(self._pool)
            self._has_begun = True
            if self._feed.is_closed:  # meanwhile, by another task
                self.close()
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
        return await self._feed.next(self._feed.connection, timeout_s) if self._has_begun else None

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
        if self._has_begun:
            self._feed.close()
        self._feed.is_closed = True

    __del__ = close
