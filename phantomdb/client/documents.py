"""Collections of a database in another process, with PyMongo's methods, arguments, results and errors.

A method call is sent to the server unchanged. A cursor is built here, so that options can be added to it, and fetches
its documents when the first one is read.
"""
from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from bson import ObjectId
from pymongo import InsertOne
from pymongo.errors import BulkWriteError

from phantomdb.client.pages import items_of
from phantomdb.client.streams import RemoteChangeStream
from phantomdb.frontends.document.cursor import CommandCursor, Cursor
from phantomdb.frontends.document.errors import InvalidIdField
from phantomdb.frontends.document.names import check_name
from phantomdb.frontends.document.values import Document, InvalidDocument
from phantomdb.protocol.errors import NotSendable

if TYPE_CHECKING:
    from phantomdb.client.connection import Connections, ServerConnection


class RemoteDocuments:
    """The counterpart of PyMongo's Database. `connection` returns the thread's connection, or a transaction's."""

    name = "main"

    def __init__(self, connection: Callable[[], ServerConnection], connections: Connections) -> None:
        self._connection, self._take, self._tables = connection, connections.take, connections.tables

    def __eq__(self, other: object) -> bool:
        return isinstance(other, RemoteDocuments) and self._connection == other._connection

    def __hash__(self) -> int:
        return hash(self._connection)

    def _connection_of(self, session: Any) -> ServerConnection:
        """The connection that a call runs on; `session` is a transaction or None."""
        if session is None:
            return self._connection()
        if not hasattr(session, "_connection"):
            raise TypeError("session must be a transaction: with db.transaction() as txn: ...(..., session=txn)")
        connection: ServerConnection = session._connection()
        return connection

    def _call(self, collection: str | None, method: str, arguments: tuple[Any, ...], named: dict[str, Any]) -> Any:
        connection = self._connection_of(named.pop("session", None))
        if "collation" in named:                             # PyMongo's class, or a dict
            named["collation"] = getattr(named["collation"], "document", named["collation"])
        with refusing():
            answer = connection.call("documents", collection, method, arguments, named)
        return CommandCursor(items_of(connection, answer)) if answer[0] == "documents" else answer[1]

    def _insert(self, collection: str, method: str, documents: Iterable[Any], arguments: tuple[Any, ...],
                named: dict[str, Any]) -> Any:
        """A call that inserts documents. As in PyMongo they get their _id here, so that it is known even if the call
        fails. Rows of a table get none."""
        added = [] if collection in self._tables else [
            document for document in documents if isinstance(document, dict) and "_id" not in document]
        for document in added:
            document["_id"] = ObjectId()
        try:
            return self._call(collection, method, arguments, dict(named))
        except (InvalidIdField, BulkWriteError) as error:
            if not added or not (isinstance(error, InvalidIdField) or _is_refused_by_table(error)):
                raise
        for document in added:
            del document["_id"]
        self._tables.add(collection)
        return self._call(collection, method, arguments, named)

    def collection(self, name: str) -> RemoteCollection:
        return RemoteCollection(self, name)

    get_collection = __getitem__ = collection

    def create_collection(self, name: str, **options: Any) -> RemoteCollection:
        self._call(None, "create_collection", (name,), options)
        return self.collection(name)

    def list_collection_names(self, **named: Any) -> list[str]:
        names: list[str] = self._call(None, "list_collection_names", (), named)
        return names

    def list_collections(self, **named: Any) -> Iterator[dict[str, Any]]:
        collections: Iterator[dict[str, Any]] = self._call(None, "list_collections", (), named)
        return collections

    def drop_collection(self, name_or_collection: str | RemoteCollection, **named: Any) -> None:
        name = name_or_collection if isinstance(name_or_collection, str) else name_or_collection.name
        self._call(None, "drop_collection", (name,), named)

    def watch(self, pipeline: Sequence[Mapping[str, Any]] | None = None, full_document: str | None = None,
              **named: Any) -> RemoteChangeStream:
        """PyMongo's change events of all collections, from now on or after a resume token."""
        return RemoteChangeStream(self._take(), None, pipeline=pipeline, full_document=full_document, **named)

    def command(self, command: str | Mapping[str, Any], value: Any = 1, **more: Any) -> dict[str, Any]:
        result: dict[str, Any] = self._call(None, "command", (command, value), more)
        return result


@contextmanager
def refusing() -> Iterator[None]:
    """Turns a value that cannot be sent into InvalidDocument."""
    try:
        yield
    except NotSendable as error:
        raise InvalidDocument(str(error)) from None


def _method(name: str) -> Callable[..., Any]:
    def call(self: RemoteCollection, *arguments: Any, **named: Any) -> Any:
        return self.database._call(self.name, name, arguments, named)

    call.__name__ = name
    call.__doc__ = f"Like {name}() of a collection of phantomdb.open()."
    return call


class RemoteCollection:
    """Made by RemoteDatabase.collection()."""

    def __init__(self, database: RemoteDocuments, name: str) -> None:
        check_name(name)
        self.database, self.name = database, name

    def __repr__(self) -> str:
        return f"<phantomdb collection {self.name!r}>"

    def __eq__(self, other: object) -> bool:
        return isinstance(other, RemoteCollection) and (self.database, self.name) == (other.database, other.name)

    def __hash__(self) -> int:
        return hash(self.name)

    def __bool__(self) -> bool:
        raise NotImplementedError("a collection has no truth value; compare with None instead")

    @property
    def full_name(self) -> str:
        return f"main.{self.name}"

    def insert_one(self, document: Mapping[str, Any], *arguments: Any, **named: Any) -> Any:
        """Like insert_one() of phantomdb.open(): a document without _id gets one, also in the caller's object."""
        return self.database._insert(self.name, "insert_one", [document], (document, *arguments), named)

    def insert_many(self, documents: Iterable[Mapping[str, Any]], *arguments: Any, **named: Any) -> Any:
        items = documents if isinstance(documents, Mapping) else list(documents)
        return self.database._insert(self.name, "insert_many", items, (items, *arguments), named)

    def bulk_write(self, requests: Sequence[Any], *arguments: Any, **named: Any) -> Any:
        added = [request._doc for request in requests if isinstance(request, InsertOne)]
        return self.database._insert(self.name, "bulk_write", added, (requests, *arguments), named)

    def find(self, *arguments: Any, **named: Any) -> RemoteCursor:
        """A cursor; the arguments are PyMongo's: filter, projection, skip, limit, sort, hint, session, ..."""
        return RemoteCursor(self, *arguments, **named)                       # type: ignore[arg-type]

    def watch(self, pipeline: Sequence[Mapping[str, Any]] | None = None, full_document: str | None = None,
              **named: Any) -> RemoteChangeStream:
        """PyMongo's change events, from now on or after a resume token."""
        return RemoteChangeStream(self.database._take(), self.name, pipeline=pipeline, full_document=full_document,
                                  **named)

    def aggregate(self, pipeline: Sequence[Mapping[str, Any]], session: Any = None, **named: Any) -> CommandCursor:
        """A cursor, like aggregate() of phantomdb.open()."""
        connection, arguments = self.database._connection_of(session), {**named, "pipeline": pipeline}
        with refusing():
            answer = connection.call("documents", self.name, "aggregate", (), arguments)
        return CommandCursor(items_of(connection, answer), lambda: connection.call("explain", self.name, arguments)[1])

    def index_information(self, *arguments: Any, **named: Any) -> dict[str, Any]:
        """Like index_information() of phantomdb.open(): keys are pairs."""
        indexes = self.database._call(self.name, "index_information", arguments, named)
        return {name: {**index, "key": list(map(tuple, index["key"]))} for name, index in indexes.items()}

    for _name in ("find_one", "count_documents", "estimated_document_count", "distinct", "replace_one",
                  "update_one", "update_many", "find_one_and_update", "find_one_and_replace", "find_one_and_delete",
                  "delete_one", "delete_many", "create_index", "create_indexes", "drop_index",
                  "drop_indexes", "list_indexes", "options", "rename", "drop"):
        locals()[_name] = _method(_name)
    del _name


def _is_refused_by_table(error: BulkWriteError) -> bool:
    """Whether nothing was inserted because the target is a table, whose rows have no _id."""
    details: Any = error.details
    return not details["nInserted"] and all(
        failure["code"] == InvalidIdField.number for failure in details["writeErrors"])


class RemoteCursor(Cursor):
    """Like PyMongo's cursor: iterate over it once."""

    def _spec(self) -> dict[str, Any]:
        arguments = self._arguments
        return {**{name: arguments[name] for name in ("filter", "projection", "let")}, "skip": self._skip,
                "limit": self._limit, "sort": self._sort, "hint": self._hint, "max_time_ms": self._max_time_ms,
                "collation": self._collation and dict(self._collation.document)}

    def _few(self) -> None:
        """No shortcut here: the server picks its own."""

    def _run(self) -> Iterator[Document]:
        collection: Any = self.collection
        connection = collection.database._connection_of(self._session)
        with refusing():
            return items_of(connection, connection.call("find", collection.name, self._spec()))

    def explain(self) -> Document:
        collection: Any = self.collection
        connection = collection.database._connection_of(self._session)
        plan: Document = connection.call("explain", collection.name, self._spec())[1]
        return plan
