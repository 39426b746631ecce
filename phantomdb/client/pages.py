"""Results that come in pages. Dropping one before its end frees it on the server."""

from __future__ import annotations

import weakref
from collections import deque
from collections.abc import Awaitable, Callable, Iterator, Sequence
from typing import Any, Generic, Self, TypeVar

from phantomdb.client.connection import FORKED, Connection
from phantomdb.client.sources import Only
from phantomdb.client.states import BEGUN, BLOCK, FAILED_BLOCK
from phantomdb.core.errors import ForkedProcess, TransactionLost
from phantomdb.protocol.answers import Documents, Message, Page
from phantomdb.protocol.errors import AnswerLost, ConnectionLost

T = TypeVar("T")
Items = Sequence[Any] | bytes  # a page; bytes are an Arrow stream


class Rest:
    """The pages of a result that are still on the server. `has_written`: the call has changed data."""

    def __init__(self, connection: Connection, number: int, *, has_written: bool = False) -> None:
        self.connection: Connection | None = connection  # None after the last page
        self._number, self._has_written = number, has_written
        self._is_inside = connection.session.transaction in (BEGUN, BLOCK, FAILED_BLOCK)
        self._is_torn = False  # a page was asked for, and did not arrive
        self.fetch_all: weakref.WeakMethod[Callable[[Connection], Awaitable[None]]] | None = None
        connection.results[number] = self._reference = weakref.ref(self)

    async def page(self, connection: Connection) -> Items | None:
        """The next page; None at the end. After an error every call raises, so that no result seems to be complete."""
        if self.connection is None:
            return None
        if self._is_torn or connection.results.get(self._number) is not self._reference or not connection.is_open:
            raise self._lost(connection)
        self._is_torn = True
        try:
            page = Page.of(await connection.call("next", self._number))
        except (ConnectionLost, TransactionLost):
            raise self._lost(connection) from None
        self._is_torn = False
        if not page.has_more:
            del connection.results[self._number]
            self.connection = None
        return page.items or None

    def _lost(self, connection: Connection) -> Exception:
        if connection.state is FORKED:
            return ForkedProcess("the rest of this result belongs to the parent process: read it before the fork")
        if self._is_inside and connection.session.is_lost:
            return TransactionLost()
        cause = (
            "its connection was closed"
            if not connection.is_open
            else "reading it was interrupted"
            if self._number in connection.results
            else "the server was lost"
        )
        if self._has_written:
            return AnswerLost(f"the statement has run, but the rest of its result is gone: {cause}")
        return ConnectionLost(f"the rest of this result is gone, as {cause}: run the query again")

    def __del__(self) -> None:
        connection = self.connection
        if connection is not None and connection.results.get(self._number) is self._reference:
            del connection.results[self._number]
            connection.forget(self._number)


async def fetch_unread(connection: Connection) -> None:
    """Lets the results that are to outlive a connection fetch their rest, before the connection is closed."""
    for reference in list(connection.results.values()):
        if (rest := reference()) is not None and rest.fetch_all is not None and (fetch := rest.fetch_all()) is not None:
            await fetch(connection)


class Paged(Generic[T]):
    """The items of a first page and of its rest, for `for` or `async for`, as the connection's driver allows."""

    def __init__(self, first: Items, rest: Rest | None, read: Callable[[Any], Sequence[T]] = list) -> None:
        self._items, self._rest, self._read = deque(read(first)), rest, read

    @classmethod
    def of(cls, connection: Connection, answer: Message, read: Callable[[Any], Sequence[T]] = list) -> Self:
        """Returns the pages of a "documents" answer."""
        first = Documents.of(answer)
        return cls(first.documents, None if first.rest is None else Rest(connection, first.rest), read)

    async def _fetch(self, connection: Connection) -> None:
        if self._rest is not None and (page := await self._rest.page(connection)) is not None:
            self._items.extend(self._read(page))

    def _waiting(self) -> Connection | None:
        return None if self._rest is None else self._rest.connection

    async def listed(self, connection: Connection) -> list[T]:
        """All that is left, for a caller that has the connection's turn."""
        while self._waiting() is not None:
            await self._fetch(connection)
        return list(self._items)

    async def as_suits(self, connection: Connection, lazily: Callable[[Self], Iterator[T]] = iter) -> Any:
        """What a method gives the program: an iterator, or for asyncio, where iterating cannot wait, a list."""
        return await self.listed(connection) if connection.driver.gives_coroutines else lazily(self)

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> T:
        while not self._items:
            if (connection := self._waiting()) is None:
                raise StopIteration
            Only(connection).run(self._fetch)
        return self._items.popleft()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T:
        while not self._items:
            if (connection := self._waiting()) is None:
                raise StopAsyncIteration
            await Only(connection).run(self._fetch)
        return self._items.popleft()

    def close(self) -> None:
        self._items.clear()
        self._rest = None
