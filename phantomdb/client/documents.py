"""Collections of a database in another process, with PyMongo's methods, arguments, results and errors.

Each method has the signature and the docstring of its definition in frontends/document/, and sends its arguments to the
server unchanged. A cursor is built here, so that options can be added to it, and fetches its documents when the first
one is read. Documents and CollectionMethods serve both APIs: their Source decides whether a method waits.
awaited/documents.py has what differs for asyncio.
"""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import cache, partial
from typing import TYPE_CHECKING, Any, Generic, ParamSpec, TypeVar, cast

from bson import ObjectId
from pymongo import InsertOne
from pymongo.errors import BulkWriteError

from phantomdb.client.connection import Connection
from phantomdb.client.files import call_in_bulk
from phantomdb.client.maintenance import value_of
from phantomdb.client.pages import Paged
from phantomdb.client.pool import Pool
from phantomdb.client.sources import Api, Method, Operation, Source
from phantomdb.client.streams import EventFeed, RemoteChangeStream
from phantomdb.frontends.document.arguments import CollectionHandle
from phantomdb.frontends.document.collection import Collection
from phantomdb.frontends.document.cursor import CommandCursor, Cursor
from phantomdb.frontends.document.database import DocumentDatabase
from phantomdb.frontends.document.errors import InvalidIdField
from phantomdb.frontends.document.storage.names import check_name
from phantomdb.frontends.document.values import Document, InvalidDocument
from phantomdb.protocol import answers
from phantomdb.protocol.errors import NotSendable
from phantomdb.query.support.signatures import Unbound, like

if TYPE_CHECKING:
    from phantomdb.protocol.answers import Message
    from phantomdb.protocol.drivers import Arguments, Keywords, Steps

C = TypeVar("C", bound="CollectionMethods")
P = ParamSpec("P")
T = TypeVar("T")
_BULK = ("insert_many", "bulk_write")
# The methods whose first argument, a document or a filter, may have the fields by which the collection is sharded.
_ROUTED = frozenset(
    (
        "insert_one",
        "find_one",
        "update_one",
        "replace_one",
        "delete_one",
        "update_many",
        "delete_many",
        "count_documents",
        "find_one_and_update",
        "find_one_and_replace",
        "find_one_and_delete",
    )
)


# -------------------------------------------------------------------- operations


async def _sent(connection: Connection, *call: object, is_bulk: bool = False) -> Message:
    try:
        return await (call_in_bulk(connection, *call) if is_bulk else connection.call(*call))
    except NotSendable as error:
        raise InvalidDocument(str(error)) from None


async def _call(
    connection: Connection,
    collection: str | None,
    method: str,
    arguments: Arguments,
    named: Keywords,
    explain: Callable[[], Document] | None = None,
) -> Any:
    if "collation" in named:  # PyMongo's class, or a dict
        named["collation"] = getattr(named["collation"], "document", named["collation"])
    call = "documents", collection, method, arguments, named
    if (
        (routes := connection.routes) is not None
        and routes.are_used
        and collection is not None
        and (method in _ROUTED and arguments and isinstance(arguments[0], dict))
    ):
        answer = await routes.run(_sent, connection, (collection,), arguments[0], *call)
    else:
        answer = await _sent(connection, *call, is_bulk=method in _BULK)
    if answer[1] != answers.Documents.status:
        return answers.Done.value_of(answer)
    documents: Paged[Document] = Paged.of(connection, answer)
    return await documents.as_suits(connection, partial(CommandCursor, explain=explain))


async def _insert(
    connection: Connection, tables: set[str], documents: Iterable[object], collection: str, *call: Any
) -> Any:
    """A call that inserts documents. As in PyMongo they get their _id here, so that it is known even if the call fails.
    Rows of a table get none."""
    added = (
        []
        if collection in tables
        else [document for document in documents if isinstance(document, dict) and "_id" not in document]
    )
    for document in added:
        document["_id"] = ObjectId()
    try:
        return await _call(connection, collection, *call)
    except (InvalidIdField, BulkWriteError) as error:
        if not added or not (isinstance(error, InvalidIdField) or _is_refused_by_table(error)):
            raise
    for document in added:
        del document["_id"]
    tables.add(collection)
    return await _call(connection, collection, *call)


def _is_refused_by_table(error: BulkWriteError) -> bool:
    """Whether nothing was inserted because the target is a table, whose rows have no _id."""
    details: Any = error.details
    return not details["nInserted"] and all(
        failure["code"] == InvalidIdField.number for failure in details["writeErrors"]
    )


async def _create(connection: Connection, collection: C, *call: Any) -> C:
    await _call(connection, *call)
    return collection


async def _index_information(connection: Connection, *call: Any) -> Document:
    indexes = await _call(connection, *call)
    return {name: {**index, "key": list(map(tuple, index["key"]))} for name, index in indexes.items()}


async def _find(connection: Connection, collection: str, specification: Keywords) -> Paged[Document]:
    return Paged.of(connection, await _sent(connection, "find", collection, specification))


# -------------------------------------------------------------------- both APIs


@cache
def _client_side(definition: Callable[..., object]) -> tuple[int, list[str]]:
    """The first position of an argument that the client reads, and the names of the parameters from there on."""
    _, *parameters = inspect.signature(definition).parameters.values()
    names = [parameter.name for parameter in parameters if parameter.kind is parameter.POSITIONAL_OR_KEYWORD]
    start = min((names.index(name) for name in ("session", "collation") if name in names), default=sys.maxsize)
    return start, names[start:]


class _Proxy(Api):
    """A remote proxy of a collection, or of the database of documents."""

    _pool: Pool
    _target: str | None = None  # the collection's name

    def _source_of(self, session: object) -> Source:
        """Where a call runs; `session` is a transaction or None."""
        if session is None:
            return self._source
        if not isinstance(session, Api):
            raise TypeError("session must be a transaction: with db.transaction() as txn: ...(..., session=txn)")
        return session._source

    def _located(
        self, definition: Callable[..., object], arguments: Arguments, named: Keywords
    ) -> tuple[Source, Arguments]:
        """The Source of a call, and the positional arguments to send. Updates `named` to the others."""
        start, names = _client_side(definition)
        if len(arguments) > start:
            inspect.signature(definition).bind(self, *arguments, **named)  # for its TypeError
            named.update(zip(names, arguments[start:], strict=False))
        return self._source_of(named.pop("session", None)), arguments[:start]

    def _send(
        self,
        definition: Callable[..., object],
        arguments: Arguments,
        named: Keywords,
        operation: Operation,
        *first: object,
    ) -> object:
        source, arguments = self._located(definition, arguments, named)
        return source.apply(operation, (*first, self._target, definition.__name__, arguments, named), {})

    def _events(self, definition: Callable[..., object], arguments: Arguments, named: Keywords) -> EventFeed:
        _, *given = inspect.signature(definition).bind(self, *arguments, **named).arguments.items()
        return EventFeed(self._target, **dict(given)).of(self)


def _shared(definition: Unbound[P, T]) -> Callable[[Callable[..., object]], Method[P, T, Steps[T]]]:
    """like(), for a method of both APIs whose result is that of its definition."""
    return cast("Callable[[Callable[..., object]], Method[P, T, Steps[T]]]", like(definition))


def _forwarded(definition: Unbound[P, T], operation: Operation = _call) -> Method[P, T, Steps[T]]:
    """A method that the server runs with the caller's arguments."""

    @_shared(definition)
    def call(self: _Proxy, /, *arguments: object, **named: object) -> object:
        return self._send(definition, arguments, named, operation)

    return call


def _listed(method: Method[P, T, object]) -> Method[P, T, Steps[list[Document]]]:
    """A method whose cursor is a list if it is awaited."""
    return cast("Method[P, T, Steps[list[Document]]]", method)


class CollectionMethods(CollectionHandle, _Proxy):
    """Made by Documents.collection()."""

    def __init__(self, database: _Proxy, name: str) -> None:
        check_name(name)
        self.database, self.name, self._target = database, name, name
        self._source, self._pool = database._source, database._pool

    @_shared(Collection.insert_one)
    def insert_one(self, /, document: object, *arguments: object, **named: object) -> object:
        return self._send(Collection.insert_one, (document, *arguments), named, _insert, self._pool.tables, [document])

    @_shared(Collection.insert_many)
    def insert_many(self, /, documents: Iterable[object], *arguments: object, **named: object) -> object:
        items = documents if isinstance(documents, Mapping) else list(documents)
        return self._send(Collection.insert_many, (items, *arguments), named, _insert, self._pool.tables, items)

    @_shared(Collection.bulk_write)
    def bulk_write(self, /, requests: Sequence[object], *arguments: object, **named: object) -> object:
        added = [request._doc for request in requests if isinstance(request, InsertOne)]
        return self._send(Collection.bulk_write, (requests, *arguments), named, _insert, self._pool.tables, added)

    @_listed
    @_shared(Collection.aggregate)
    def aggregate(self, /, pipeline: object, *arguments: object, **named: object) -> object:
        source, _ = self._located(Collection.aggregate, (pipeline, *arguments), named)
        named["pipeline"] = pipeline
        explain = partial(source.run, value_of, "explain", self.name, named)
        return source.run(_call, self.name, "aggregate", (), named, explain)

    list_indexes = _listed(_forwarded(Collection.list_indexes))
    list_search_indexes = _listed(_forwarded(Collection.list_search_indexes))
    index_information = _forwarded(Collection.index_information, _index_information)
    _read_on = _forwarded(Collection._read_on)
    find_one = _forwarded(Collection.find_one)
    count_documents = _forwarded(Collection.count_documents)
    estimated_document_count = _forwarded(Collection.estimated_document_count)
    distinct = _forwarded(Collection.distinct)
    replace_one = _forwarded(Collection.replace_one)
    update_one = _forwarded(Collection.update_one)
    update_many = _forwarded(Collection.update_many)
    find_one_and_update = _forwarded(Collection.find_one_and_update)
    find_one_and_replace = _forwarded(Collection.find_one_and_replace)
    find_one_and_delete = _forwarded(Collection.find_one_and_delete)
    delete_one = _forwarded(Collection.delete_one)
    delete_many = _forwarded(Collection.delete_many)
    create_index = _forwarded(Collection.create_index)
    create_indexes = _forwarded(Collection.create_indexes)
    drop_index = _forwarded(Collection.drop_index)
    drop_indexes = _forwarded(Collection.drop_indexes)
    create_search_index = _forwarded(Collection.create_search_index)
    create_search_indexes = _forwarded(Collection.create_search_indexes)
    update_search_index = _forwarded(Collection.update_search_index)
    drop_search_index = _forwarded(Collection.drop_search_index)
    options = _forwarded(Collection.options)
    rename = _forwarded(Collection.rename)
    drop = _forwarded(Collection.drop)


class Documents(_Proxy, Generic[C]):
    """The counterpart of PyMongo's Database."""

    _collection: type[C]

    def __init__(self, source: Source, pool: Pool) -> None:
        self._source, self._pool = source, pool

    @property
    def name(self) -> str:
        return self._pool.target.database

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Documents) and self._source is other._source

    def __hash__(self) -> int:
        return hash(self._source)

    def collection(self, name: str) -> C:
        return self._collection(self, name)

    get_collection = __getitem__ = collection

    @like(DocumentDatabase.create_collection)
    def create_collection(self, /, name: str, **named: object) -> Any:
        return self._send(DocumentDatabase.create_collection, (name,), named, _create, self.collection(name))

    @_shared(DocumentDatabase.command)
    def command(self, /, command: object, value: object, *arguments: object, **named: object) -> object:
        return self._send(DocumentDatabase.command, (command, value, *arguments), named, _call)

    @_shared(DocumentDatabase.drop_collection)
    def drop_collection(
        self, name_or_collection: str | CollectionHandle, *arguments: object, **named: object
    ) -> object:
        name = name_or_collection if isinstance(name_or_collection, str) else name_or_collection.name
        return self._send(DocumentDatabase.drop_collection, (name, *arguments), named, _call)

    list_collection_names = _forwarded(DocumentDatabase.list_collection_names)
    list_collections = _listed(_forwarded(DocumentDatabase.list_collections))


class RemoteCursor(Cursor):
    """Like PyMongo's cursor: iterate over it once."""

    def _ask(self, operation: Callable[..., object], *call: str) -> Any:
        collection: Any = self.collection
        return collection._source_of(self._session).run(
            operation,
            *call,
            collection.name,
            {
                **{name: self._arguments[name] for name in ("filter", "projection", "let")},
                "skip": self._skip,
                "limit": self._limit,
                "sort": self._sort,
                "hint": self._hint,
                "max_time_ms": self._max_time_ms,
                "collation": self._collation,
            },
        )

    def _few(self, limit: int = 0) -> None:
        """No shortcut here: the server picks its own."""

    def _run(self) -> Iterator[Document]:
        documents: Iterator[Document] = self._ask(_find)
        return documents

    def explain(self) -> Document:
        plan: Document = self._ask(value_of, "explain")
        return plan


# -------------------------------------------------------------------- the blocking API


class RemoteCollection(CollectionMethods):
    @like(Collection.find)
    def find(self, /, *arguments: Any, **named: Any) -> RemoteCursor:
        return RemoteCursor(cast("Collection", self), *arguments, **named)

    @like(Collection.watch)
    def watch(self, /, *arguments: object, **named: object) -> RemoteChangeStream:
        return RemoteChangeStream(self._pool, self._events(Collection.watch, arguments, named))


class RemoteDocuments(Documents[RemoteCollection]):
    _collection = RemoteCollection

    @like(DocumentDatabase.watch)
    def watch(self, /, *arguments: object, **named: object) -> RemoteChangeStream:
        return RemoteChangeStream(self._pool, self._events(DocumentDatabase.watch, arguments, named))
