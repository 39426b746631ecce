"""Collections for asyncio: their cursors and change streams. All other methods are those of client/documents.py."""

from __future__ import annotations

from collections.abc import Awaitable
from typing import Any, ParamSpec, Self, cast

from phantomdb.client.awaited.streams import AsyncSubscription
from phantomdb.client.documents import CollectionMethods, Documents, RemoteCursor
from phantomdb.client.pages import Paged
from phantomdb.client.sources import Awaited
from phantomdb.frontends.document.collection import Collection
from phantomdb.frontends.document.cursor import Cursor
from phantomdb.frontends.document.database import DocumentDatabase
from phantomdb.frontends.document.tailing import Tail
from phantomdb.frontends.document.values import Document
from phantomdb.protocol.drivers import Steps
from phantomdb.query.support.signatures import Unbound, like

P = ParamSpec("P")


def _option(definition: Unbound[P, Cursor]) -> Unbound[P, AsyncCursor]:
    @like(definition)
    def set_option(self: AsyncCursor, /, *arguments: P.args, **named: P.kwargs) -> AsyncCursor:
        definition(self._cursor, *arguments, **named)
        return self

    return set_option


class AsyncCursor:
    """async for document in cursor; or await cursor.to_list(). Options, explain() and distinct() are RemoteCursor's."""

    def __init__(self, cursor: RemoteCursor) -> None:
        self._cursor = cursor
        self._documents: Paged[Document] | Tail | None = None

    sort, skip, limit = _option(Cursor.sort), _option(Cursor.skip), _option(Cursor.limit)
    hint, collation, comment = _option(Cursor.hint), _option(Cursor.collation), _option(Cursor.comment)
    max_time_ms, max_await_time_ms = _option(Cursor.max_time_ms), _option(Cursor.max_await_time_ms)
    batch_size, allow_disk_use = _option(Cursor.batch_size), _option(Cursor.allow_disk_use)

    @property
    def alive(self) -> bool:
        return self._cursor.alive

    @property
    def collection(self) -> AsyncCollection:
        return cast("AsyncCollection", self._cursor.collection)

    def explain(self) -> Steps[Document]:
        return cast("Steps[Document]", self._cursor.explain())

    def distinct(self, key: str) -> Steps[list[Any]]:
        return cast("Steps[list[Any]]", self._cursor.distinct(key))

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Document:
        if self._documents is None:
            if not self._cursor.alive:
                raise StopAsyncIteration
            running: Any = self._cursor._tail() if self._cursor._type else self._cursor._run()
            documents = running if isinstance(running, Tail) else await running
            self._cursor._documents = self._documents = documents  # from now on it refuses options
        return await anext(self._documents)

    def next(self) -> Awaitable[Document]:
        return anext(self)

    async def to_list(self, length: int | None = None) -> list[Document]:
        documents: list[Document] = []
        while len(documents) != (length or None) and (document := await anext(self, None)) is not None:
            documents.append(document)
        return documents

    def close(self) -> Self:
        """Frees the unread documents. It needs no await."""
        self._cursor.close()
        return self

    def rewind(self) -> Self:
        self._cursor.rewind()
        self._documents = None
        return self

    def clone(self) -> AsyncCursor:
        clone: Any = self._cursor.clone()
        return AsyncCursor(clone)


class AsyncCollection(CollectionMethods, Awaited):
    @like(Collection.find)
    def find(self, /, *arguments: Any, **named: Any) -> AsyncCursor:
        return AsyncCursor(RemoteCursor(cast("Collection", self), *arguments, **named))

    @like(Collection.watch)
    def watch(self, /, *arguments: object, **named: object) -> AsyncSubscription[Document]:
        """async for event in collection.watch(); the `_id` of an event is for `resume_after`"""
        return AsyncSubscription(self._events(Collection.watch, arguments, named), self._pool)


class AsyncDocuments(Documents[AsyncCollection], Awaited):
    _collection = AsyncCollection

    @like(DocumentDatabase.watch)
    def watch(self, /, *arguments: object, **named: object) -> AsyncSubscription[Document]:
        return AsyncSubscription(self._events(DocumentDatabase.watch, arguments, named), self._pool)
