"""asyncio: databases whose calls are awaited, and the subscriptions of a blocking one.

async with phantomdb.aio.connect("shop") as db:                    # or open(); client/awaited/
    await db.sql("SELECT 1")

async for update in phantomdb.aio.each(db.live("SELECT * FROM item WHERE price > ?", (5,))):
    ...
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from functools import partial
from typing import TYPE_CHECKING, TypeVar, Unpack

from phantomdb.aio_readers import Readers, items

if TYPE_CHECKING:
    import os

    from phantomdb.app.app import App
    from phantomdb.client.awaited import AsyncDatabase
    from phantomdb.client.awaited.opened import OpenedDatabase
    from phantomdb.core.storage.options.arguments import OptionArguments
    from phantomdb.embedded.database import Database
    from phantomdb.query.tables.subscription import Subscription

__all__ = ["Readers", "connect", "each", "open"]

T = TypeVar("T")


def connect(target: str | os.PathLike[str], *, key: str = "", database: str | None = None) -> AsyncDatabase:
    """phantomdb.connect(), awaited: async with phantomdb.aio.connect(...) as db"""
    from phantomdb.client.awaited import AsyncDatabase
    from phantomdb.client.servers import target_of

    return AsyncDatabase(target_of(target, key=key).on(database), lambda copy: _opened(lambda: copy))


def open(
    path: str | os.PathLike[str], *, database: str = "main", app: App | None = None, **options: Unpack[OptionArguments]
) -> OpenedDatabase:
    """phantomdb.open(), awaited: async with phantomdb.aio.open(...) as db. It has the methods of aio.connect(), and
    runs the statements in threads of this process. `db.embedded` is the blocking Database."""
    from phantomdb.core.storage.options import Options
    from phantomdb.embedded.database import Database

    open_database = partial(Database, path, Options.named(options) if options else None, database)
    if app is None:
        return _opened(open_database)
    from phantomdb.app.app import opened_with

    return _opened(partial(opened_with, app, open_database))


def _opened(open_database: Callable[[], Database]) -> OpenedDatabase:
    from phantomdb.client.awaited.opened import OpenedDatabase
    from phantomdb.urls import url

    return OpenedDatabase(open_database, lambda database: url(database, "phantomdb", None))


async def each(subscription: Subscription[T], readers: Readers | None = None) -> AsyncGenerator[T, None]:
    """Yields a subscription's items as they come, and closes it at the end."""
    if not hasattr(subscription, "_take"):  # it comes from phantomdb.connect()
        from phantomdb.client.awaited.streams import AsyncSubscription

        source: AsyncGenerator[T, None] = AsyncSubscription(subscription._feed)  # type: ignore[attr-defined]
    else:
        source = items(subscription, readers or Readers())
    async with aclosing(source) as updates:
        async for update in updates:
            yield update
