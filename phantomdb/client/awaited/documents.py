"""Collections for asyncio: their cursors and change streams. All other methods are those of client/documents.py."""

from __future__ import annotations

from collections.abc import Awaitable
from typing import TYPE_CHECKING, Any, Self, Unpack

from phantomdb.client.awaited.streams import AsyncSubscription
from phantomdb.client.documents import Collection, Documents, Pipeline, RemoteCursor
from phantomdb.client.pages import Paged
from phantomdb.client.streams import EventFeed
from phantomdb.frontends.document.tailing import Tail
from phantomdb.frontends.document.values import Document

if TYPE_CHECKING:
    from phantomdb.client.awaited.signatures import Signatures
    from phantomdb.core.frontends.documents import FindOptions
else:

    class Signatures:
        pass


_OPTIONS = frozenset(
    (
        "sort",
        "skip",
        "limit",
        "hint",
        "collation",
        "max_time_ms",
        "batch_size",
        "comment",
        "allow_disk_use",
        "max_await_time_ms",
    )
)


class AsyncCursor:
    """async for document in cursor; or await cursor.to_list(). Options, explain() and distinct() are RemoteCursor's."""

    def __init__(self, cursor: RemoteCursor) -> None:
        self._cursor = cursor
        self._documents: Paged[Document] | Tail | None = None

    if TYPE_CHECKING:  # a type checker that saw __getattr__ would accept any name

        def _set(self, *arguments: object, **named: object) -> Self: ...

        sort = skip = limit = hint = collation = max_time_ms = batch_size = comment = allow_disk_use = _set
        max_await_time_ms = _set

        async def explain(self) -> Document: ...
        async def distinct(self, key: str) -> list[Any]: ...

        alive: bool
        collection: AsyncCollection
    else:

        def __getattr__(self, name: str) -> Any:
            if name in ("explain", "distinct", "alive", "collection"):
                return getattr(self._cursor, name)
            if name not in _OPTIONS:
                raise AttributeError(f"a cursor has no attribute {name!r}", name=name, obj=self)

            def set_option(*arguments: object, **named: object) -> AsyncCursor:
                getattr(self._cursor, name)(*arguments, **named)
                return self

            return set_option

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


class AsyncCollection(Signatures, Collection):  # type: ignore[misc]
    def find(self, *arguments: object, **named: Unpack[FindOptions]) -> AsyncCursor:
        """Like find() of a collection of phantomdb.connect()."""
        return AsyncCursor(RemoteCursor(self, *arguments, **named))  # type: ignore[arg-type]

    def watch(
        self, pipeline: Pipeline | None = None, full_document: str | None = None, **named: Any
    ) -> AsyncSubscription[Document]:
        """async for event in collection.watch(); the `_id` of an event is for `resume_after`"""
        return AsyncSubscription(
            EventFeed(self.name, pipeline=pipeline, full_document=full_document, **named).of(self.database._source),
            self.database._pool,
        )


class AsyncDocuments(Documents[AsyncCollection]):
    _collection = AsyncCollection

    def watch(
        self, pipeline: Pipeline | None = None, full_document: str | None = None, **named: Any
    ) -> AsyncSubscription[Document]:
        """The change events of all collections."""
        return AsyncSubscription(
            EventFeed(None, pipeline=pipeline, full_document=full_document, **named).of(self._source), self._pool
        )
