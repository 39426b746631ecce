"""asyncio: shared databases, and subscriptions of an embedded one.

async with phantomdb.aio.connect("shop") as db:                    # client/awaited/
    await db.sql("SELECT 1")

async for update in phantomdb.aio.each(db.live("SELECT * FROM item WHERE price > ?", (5,))):
    ...
"""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import TYPE_CHECKING, TypeVar

from phantomdb.aio_readers import Readers, items

if TYPE_CHECKING:
    import os

    from phantomdb.client.awaited import AsyncDatabase
    from phantomdb.core.tables.subscription import Subscription

__all__ = ["Readers", "connect", "each"]

T = TypeVar("T")


def connect(target: str | os.PathLike[str], *, key: str = "") -> AsyncDatabase:
    """phantomdb.connect(), awaited: async with phantomdb.aio.connect(...) as db"""
    from phantomdb.client.awaited import connect as connected

    return connected(target, key=key)


async def each(subscription: Subscription[T], readers: Readers | None = None) -> AsyncGenerator[T, None]:
    """Yields a subscription's items as they come, and closes it at the end."""
    if not hasattr(subscription, "_take"):  # it comes from phantomdb.connect()
        from phantomdb.client.awaited.streams import each as items_of

        source: AsyncGenerator[T, None] = items_of(subscription._feed)  # type: ignore[attr-defined]
    else:
        source = items(subscription, readers or Readers())
    async with aclosing(source) as updates:
        async for update in updates:
            yield update
