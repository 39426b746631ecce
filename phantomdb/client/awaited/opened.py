"""phantomdb.aio.open(): a database of this process, which a thread serves to the awaited client.

So the event loop never waits for the engine, and sessions, cancellation and feeds are those of aio.connect().
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any, NoReturn, Self

from msgspec.structs import replace

from phantomdb.client.awaited.database import AsyncDatabase
from phantomdb.client.servers import target_of
from phantomdb.embedded.database import Database
from phantomdb.query.support.signatures import like


class OpenedDatabase(AsyncDatabase):
    """Opens the database when it is entered, and closes it with itself. `serve` returns the URL of an open one."""

    embedded: Database  # the same as phantomdb.open() gives it, for create_function() and the like; its calls block

    def __init__(self, open_database: Callable[[], Database], serve: Callable[[Database], str]) -> None:
        self._open_database, self._serve = open_database, serve
        self._awaited = lambda database: OpenedDatabase(lambda: database, serve)

    def _open(self) -> None:
        database = self._open_database()
        try:
            self._start(replace(target_of(self._serve(database)), name=database.path))
        except BaseException:
            database.close()
            raise
        self.embedded = database

    async def __aenter__(self) -> Self:
        """Raises the errors of phantomdb.open()."""
        if "embedded" not in vars(self) or self._pool.is_closed:
            opening = asyncio.ensure_future(asyncio.to_thread(self._open))
            try:
                await asyncio.shield(opening)
            except asyncio.CancelledError:  # the thread goes on, and must not leave the folder locked
                opening.add_done_callback(self._close_unused)
                raise
        return self

    def _close_unused(self, opening: asyncio.Future[None]) -> None:
        if not opening.cancelled() and opening.exception() is None:
            self.embedded.close()

    async def close(self) -> None:
        """Ends the connections, and closes the database."""
        if "embedded" in vars(self):
            self._pool.hang_up()
            await asyncio.to_thread(self.embedded.close)

    @like(Database.copy)
    async def copy(self, /, *arguments: Any, **named: Any) -> AsyncDatabase:
        """async with await db.copy() as copy: ..."""
        return await OpenedDatabase(partial(self.embedded.copy, *arguments, **named), self._serve).__aenter__()

    if not TYPE_CHECKING:  # else a type checker would accept any name

        def __getattr__(self, name: str) -> NoReturn:
            if "embedded" not in vars(self):
                raise AttributeError("the database must be entered first: async with phantomdb.aio.open(...) as db")
            super().__getattr__(name)

    def __repr__(self) -> str:
        return f"<phantomdb.aio.open(): {vars(self).get('embedded', 'not entered')}>"
