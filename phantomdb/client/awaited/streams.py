"""Subscriptions as asynchronous generators."""
from __future__ import annotations

from collections.abc import AsyncGenerator
from typing import TypeVar

from phantomdb.client.awaited.driver import ASYNCIO
from phantomdb.client.pool import Pool
from phantomdb.client.streams import Feed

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
