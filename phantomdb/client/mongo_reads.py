"""find_one() without what PyMongo prepares for each call: a session, the choice of a server, a cursor, retries.

    client.shop.item.find_one({"_id": 5})  ->  one command on a connection of the client's pool  ->  the document
                                           '->  anything unusual, errors included: PyMongo's own find_one()

Pool, messages and codec options are PyMongo's, so both ways give the same documents.
"""
from __future__ import annotations

import itertools
import logging
import struct
from typing import TYPE_CHECKING, Any

import bson
from pymongo import _csot
from pymongo.collection import Collection as PymongoCollection
from pymongo.database import Database as PymongoDatabase
from pymongo.monitoring import CommandListener

if TYPE_CHECKING:
    from pymongo import MongoClient

_HEAD = struct.Struct("<4iiB")           # length, number, request number, kind; flags; section
_MESSAGE = 2013                          # the kind OP_MSG
_DOCUMENTS = {"cursor": {"firstBatch": 1}}                   # the part of an answer that codec options apply to
_commands = logging.getLogger("pymongo.command")


class Reads:
    """The fast path of find_one() for one client."""

    def __init__(self, client: MongoClient[Any]) -> None:
        options = client.options
        self._client, self._numbers = client, itertools.count(1)
        self._address, = client.topology_description.server_descriptions()
        # Clients with listeners, encryption, timeouts or without retries need PyMongo's own path.
        self._are_plain = (
            options.retry_reads and options.timeout is None and options.auto_encryption_opts is None
            and options.pool_options.socket_timeout is None
            and not any(isinstance(listener, CommandListener) for listener in options.event_listeners))
        self._bound_session = getattr(client, "_get_bound_session", lambda: None)        # newer versions have it

    def first(self, collection: Collection, filter_: dict[str, Any], projection: dict[str, Any] | None
              ) -> list[Any] | None:
        """A list with the first document, or an empty one; None: use PyMongo's own path."""
        if not self._are_plain or collection.read_concern.level or collection.read_preference.mode or (
                _csot.get_timeout() is not None or _commands.isEnabledFor(logging.DEBUG)):
            return None
        options, number = collection.codec_options, next(self._numbers) & 0x7FFFFFFF
        command = {"find": collection.name, "filter": filter_, "limit": 1, "singleBatch": True,
                   "$db": collection.database.name}
        if projection is not None:
            command["projection"] = projection
        try:
            if self._bound_session() is not None:
                return None
            body = bson.encode(command, codec_options=options)
            server: Any = self._client._topology.get_server_by_address(self._address)
            with server.pool.checkout() as connection:
                connection.send_message(_HEAD.pack(_HEAD.size + len(body), number, 0, _MESSAGE, 0, 0) + body, len(body))
                reply = connection.receive_message(number)
            answer, = reply.unpack_response(None, options, _DOCUMENTS)
            documents: list[Any] = answer["cursor"]["firstBatch"]
        except Exception:                                    # noqa: BLE001 - PyMongo's own path raises it again
            return None
        return documents


class Collection(PymongoCollection[Any]):
    """PyMongo's collection, with the fast find_one()."""

    def find_one(self, filter: Any = None, projection: Any = None, *args: Any, **kwargs: Any) -> Any:    # noqa: A002
        if type(filter) is dict and not args and not kwargs and (
                projection is None or (type(projection) is dict and projection)):
            client: Any = self.database.client
            documents = client._reads.first(self, filter, projection)
            if documents is not None:
                return documents[0] if documents else None
        return super().find_one(filter, projection, *args, **kwargs)

    def with_options(self, *args: Any, **kwargs: Any) -> Collection:
        return _quick(super().with_options(*args, **kwargs))

    def __getitem__(self, name: str) -> Collection:
        return _quick(super().__getitem__(name))


class Database(PymongoDatabase[Any]):
    """PyMongo's database, whose collections have the fast find_one()."""

    def with_options(self, *args: Any, **kwargs: Any) -> Database:
        return quick_database(super().with_options(*args, **kwargs))

    def get_collection(self, *args: Any, **kwargs: Any) -> Collection:
        return _quick(super().get_collection(*args, **kwargs))

    def __getitem__(self, name: str) -> Collection:
        return _quick(super().__getitem__(name))


def _quick(collection: PymongoCollection[Any]) -> Collection:
    collection.__class__ = Collection
    return collection                                        # type: ignore[return-value]


def quick_database(database: PymongoDatabase[Any]) -> Database:
    database.__class__ = Database
    return database                                          # type: ignore[return-value]
