"""Collections of a database in another process, with PyMongo's methods, arguments, results and errors.

A method call is sent to the server unchanged. A cursor is built here, so that options can be added to it, and fetches
its documents when the first one is read. Documents and Collection serve both APIs: their Source decides whether a
method waits. awaited/documents.py has what differs for asyncio.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from bson import ObjectId
from pymongo import InsertOne
from pymongo.errors import BulkWriteError

from phantomdb.client.connection import Connection
from phantomdb.client.files import call_in_bulk
from phantomdb.client.pages import Paged
from phantomdb.client.pool import Pool
from phantomdb.client.sources import Api, Source
from phantomdb.client.streams import EventFeed, RemoteChangeStream
from phantomdb.client.upkeep import value_of
from phantomdb.frontends.document.cursor import CommandCursor, Cursor
from phantomdb.frontends.document.errors import InvalidIdField
from phantomdb.frontends.document.storage.names import check_name
from phantomdb.frontends.document.values import Document, InvalidDocument
from phantomdb.protocol import answers
from phantomdb.protocol.errors import NotSendable

if TYPE_CHECKING:
    from phantomdb.protocol.answers import Message
    from phantomdb.protocol.drivers import Arguments, Keywords

C = TypeVar("C", bound="Collection")
Pipeline = Sequence[Mapping[str, Any]]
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


async def _create(connection: Connection, collection: C, options: Keywords) -> C:
    await _call(connection, None, "create_collection", (collection.name,), options)
    return collection


async def _index_information(
    connection: Connection, collection: str, arguments: Arguments, named: Keywords
) -> Document:
    indexes = await _call(connection, collection, "index_information", arguments, named)
    return {name: {**index, "key": list(map(tuple, index["key"]))} for name, index in indexes.items()}


async def _find(connection: Connection, collection: str, specification: Keywords) -> Paged[Document]:
    return Paged.of(connection, await _sent(connection, "find", collection, specification))


# -------------------------------------------------------------------- both APIs


class Documents(Api, Generic[C]):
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

    def _source_of(self, session: object) -> Source:
        """Where a call runs; `session` is a transaction or None."""
        if session is None:
            return self._source
        if not isinstance(session, Api):
            raise TypeError("session must be a transaction: with db.transaction() as txn: ...(..., session=txn)")
        return session._source

    def _call(self, collection: str | None, method: str, arguments: Arguments, named: Keywords) -> Any:
        source = self._source_of(named.pop("session")) if "session" in named else self._source
        return source.apply(_call, (collection, method, arguments, named), {})

    def collection(self, name: str) -> C:
        return self._collection(self, name)

    get_collection = __getitem__ = collection

    def create_collection(self, name: str, **options: object) -> Any:
        return self._source_of(options.pop("session", None)).run(_create, self.collection(name), options)

    def list_collection_names(self, **named: object) -> Any:
        return self._call(None, "list_collection_names", (), named)

    def list_collections(self, **named: object) -> Any:
        return self._call(None, "list_collections", (), named)

    def drop_collection(self, name_or_collection: str | Collection, **named: object) -> Any:
        name = name_or_collection if isinstance(name_or_collection, str) else name_or_collection.name
        return self._call(None, "drop_collection", (name,), named)

    def command(self, command: str | Mapping[str, object], value: object = 1, **more: object) -> Any:
        return self._call(None, "command", (command, value), more)


def _method(name: str) -> Callable[..., Any]:
    def call(self: Collection, *arguments: object, **named: object) -> Any:
        return self.database._call(self.name, name, arguments, named)

    call.__name__ = name
    call.__doc__ = f"Like {name}() of a collection of phantomdb.open()."
    return call


class Collection:
    """Made by Documents.collection()."""

    def __init__(self, database: Documents[Any], name: str) -> None:
        check_name(name)
        self.database, self.name = database, name

    def __repr__(self) -> str:
        return f"<phantomdb collection {self.name!r}>"

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Collection) and (self.database, self.name) == (other.database, other.name)

    def __hash__(self) -> int:
        return hash(self.name)

    def __bool__(self) -> bool:
        raise NotImplementedError("a collection has no truth value; compare with None instead")

    @property
    def full_name(self) -> str:
        return f"{self.database.name}.{self.name}"

    def _insert(self, method: str, documents: Iterable[object], arguments: Arguments, named: Keywords) -> Any:
        source = self.database._source_of(named.pop("session", None))
        return source.run(_insert, self.database._pool.tables, documents, self.name, method, arguments, named)

    def insert_one(self, document: Mapping[str, object], *arguments: object, **named: object) -> Any:
        """Like insert_one() of phantomdb.open(): a document without _id gets one, also in the caller's object."""
        return self._insert("insert_one", [document], (document, *arguments), named)

    def insert_many(self, documents: Iterable[Mapping[str, object]], *arguments: object, **named: object) -> Any:
        items = documents if isinstance(documents, Mapping) else list(documents)
        return self._insert("insert_many", items, (items, *arguments), named)

    def bulk_write(self, requests: Sequence[object], *arguments: object, **named: object) -> Any:
        added = [request._doc for request in requests if isinstance(request, InsertOne)]
        return self._insert("bulk_write", added, (requests, *arguments), named)

    def aggregate(self, pipeline: Pipeline, session: object = None, **named: object) -> Any:
        """A cursor, like aggregate() of phantomdb.open(); a list if it is awaited."""
        source, arguments = self.database._source_of(session), {**named, "pipeline": pipeline}
        explain = partial(source.run, value_of, "explain", self.name, arguments)
        return source.run(_call, self.name, "aggregate", (), arguments, explain)

    def index_information(self, *arguments: object, **named: object) -> Any:
        """Like index_information() of phantomdb.open(): keys are pairs."""
        return self.database._source_of(named.pop("session", None)).run(_index_information, self.name, arguments, named)

    _read_on = _method("_read_on")
    find_one = _method("find_one")
    count_documents = _method("count_documents")
    estimated_document_count = _method("estimated_document_count")
    distinct = _method("distinct")
    replace_one = _method("replace_one")
    update_one = _method("update_one")
    update_many = _method("update_many")
    find_one_and_update = _method("find_one_and_update")
    find_one_and_replace = _method("find_one_and_replace")
    find_one_and_delete = _method("find_one_and_delete")
    delete_one = _method("delete_one")
    delete_many = _method("delete_many")
    create_index = _method("create_index")
    create_indexes = _method("create_indexes")
    drop_index = _method("drop_index")
    drop_indexes = _method("drop_indexes")
    list_indexes = _method("list_indexes")
    create_search_index = _method("create_search_index")
    create_search_indexes = _method("create_search_indexes")
    update_search_index = _method("update_search_index")
    drop_search_index = _method("drop_search_index")
    list_search_indexes = _method("list_search_indexes")
    options = _method("options")
    rename = _method("rename")
    drop = _method("drop")


class RemoteCursor(Cursor):
    """Like PyMongo's cursor: iterate over it once."""

    def _ask(self, operation: Callable[..., object], *call: str) -> Any:
        collection: Any = self.collection
        return collection.database._source_of(self._session).run(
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


class RemoteCollection(Collection):
    def find(self, *arguments: object, **named: object) -> RemoteCursor:
        """A cursor; the arguments are PyMongo's: filter, projection, skip, limit, sort, hint, session, ..."""
        return RemoteCursor(self, *arguments, **named)  # type: ignore[arg-type]

    def watch(
        self, pipeline: Pipeline | None = None, full_document: str | None = None, **named: Any
    ) -> RemoteChangeStream:
        """PyMongo's change events, from now on or after a resume token."""
        return RemoteChangeStream(
            self.database._pool,
            EventFeed(self.name, pipeline=pipeline, full_document=full_document, **named).of(self.database._source),
        )


class RemoteDocuments(Documents[RemoteCollection]):
    _collection = RemoteCollection

    def watch(
        self, pipeline: Pipeline | None = None, full_document: str | None = None, **named: Any
    ) -> RemoteChangeStream:
        """PyMongo's change events of all collections, from now on or after a resume token."""
        return RemoteChangeStream(
            self._pool, EventFeed(None, pipeline=pipeline, full_document=full_document, **named).of(self._source)
        )
