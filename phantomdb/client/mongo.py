"""PyMongo's clients of a PhantomDB database: a program written for MongoDB runs by changing one line.

    client = phantomdb.MongoClient("shop")                     a folder, as connect() takes it; or phantomdb://...
    client.shop.item.insert_one({"name": "cup"})

They are PyMongo's own classes, since the folder's server also speaks MongoDB's protocol (frontends/document/wire). This
module works out the address, and starts a new server if the old one was killed. A cluster is a replica set to PyMongo.
"""

from __future__ import annotations

import asyncio
import os
import re
import threading
import weakref
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from typing import Any
from urllib.parse import parse_qsl, quote, unquote

import pymongo
from pymongo.errors import ConfigurationError, ConnectionFailure, OperationFailure
from pymongo.monitoring import (
    ServerHeartbeatFailedEvent,
    ServerHeartbeatListener,
    ServerHeartbeatStartedEvent,
    ServerHeartbeatSucceededEvent,
)

from phantomdb.client.folder import SharedFolder
from phantomdb.client.servers import mistaken
from phantomdb.core.errors import PhantomError
from phantomdb.protocol.servers import PORT, split_url
from phantomdb.protocol.sockets import short

Target = str | os.PathLike[str]
DATABASE = "main"  # the default, as in connect()
PROBE_S = 1.0
# PyMongo gives up the calls that wait for a node when its heartbeat times out. By default that takes 20 s.
FOLLOWING = {"heartbeatFrequencyMS": 500, "connectTimeoutMS": 1500}
_HAS_PORT = re.compile(r":\d+$")


class _FolderServer(ServerHeartbeatListener):
    """Starts a new server for a folder when PyMongo's heartbeat fails."""

    def __init__(self, folder: str) -> None:
        self._folder = SharedFolder(folder)
        self._has_left = False
        self._mutex = threading.Lock()  # held while a server starts
        name = ExitStack()
        self.address = name.enter_context(short(self._folder.server()))  # of its socket
        weakref.finalize(self, _release, name, os.getpid())

    def leave(self) -> None:
        with self._mutex:
            self._has_left = True
        self._folder.leave()

    def started(self, event: ServerHeartbeatStartedEvent) -> None:
        pass

    def succeeded(self, event: ServerHeartbeatSucceededEvent) -> None:
        pass

    def failed(self, event: ServerHeartbeatFailedEvent) -> None:
        threading.Thread(target=self._revive, name="phantomdb-revive", daemon=True).start()

    def _revive(self) -> None:
        if self._mutex.acquire(blocking=False):
            try:
                if not self._has_left:
                    self._folder.server()
            except PhantomError:  # it is tried again with the next heartbeat
                pass
            finally:
                self._mutex.release()


def _release(name: ExitStack, owner: int) -> None:
    if os.getpid() == owner:  # a forked child would remove its parent's link
        name.close()


def _arguments(target: Target | Sequence[Target] | None, port: int | None, options: dict[str, Any]) -> dict[str, Any]:
    """The arguments for PyMongo's client. ConfigurationError; for a folder, also DatabaseLocked and other open
    errors."""
    if isinstance(target, Sequence) and not isinstance(target, str) and len(target) == 1:
        (target,) = target  # object mappers pass a list
    if not isinstance(target, str | os.PathLike) or not os.fspath(target):
        raise ConfigurationError("the folder of a database is expected, or phantomdb://[KEY@]host[:port][/database]")
    text = os.fspath(target)
    if mistake := mistaken(text):
        raise ConfigurationError(mistake)
    if "://" not in text:
        server = _FolderServer(os.path.abspath(text))
        options["event_listeners"] = [*(options.get("event_listeners") or ()), server]
        return {"directConnection": True, **options, "host": f"mongodb://{quote(server.address, safe='')}/{DATABASE}"}
    parts = split_url(text)
    key, _, hosts = parts.netloc.rpartition("@")
    if parts.scheme != "phantomdb" or not hosts:
        raise ConfigurationError(
            f"{text} is not a PhantomDB address: phantomdb://[KEY@]host[:port][/database], or a "
            "folder; for a MongoDB server, use pymongo.MongoClient"
        )
    query = parse_qsl(parts.query)
    if "server" in dict(query):
        raise ConfigurationError(
            "PyMongo's clients encrypt by TLS: phantomdb serve --certificate, and "
            "tls=true&tlsCAFile=... here in place of server=..."
        )
    if key:
        options |= {"username": "key", "password": unquote(key), "authMechanism": "PLAIN"}
    nodes = [node if _HAS_PORT.search(node) else f"{node}:{port or PORT}" for node in hosts.split(",")]
    rest = (parts.path.strip("/") or DATABASE) + (f"?{parts.query}" if parts.query else "")
    options["host"] = f"mongodb://{','.join(nodes)}/{rest}"
    given = {name.lower(): str(value).lower() for name, value in (*query, *options.items())}
    if given.get("directconnection") == "true":
        return options
    if (
        len(nodes) == 1
        and not given.keys() & {"directconnection", "replicaset"}
        and (given.get("connect") == "false" or _stands_alone(options))
    ):
        return {**options, "directConnection": True}
    return {**{name: value for name, value in FOLLOWING.items() if name.lower() not in given}, **options}


def _stands_alone(options: dict[str, Any]) -> bool:
    """Whether the server answers, and is not a node of a cluster. Its client then stays with it if it becomes one;
    otherwise PyMongo would drop a server that changes its kind."""
    own = {name: value for name, value in options.items() if name == "host" or name.lower().startswith(("tls", "ssl"))}
    with (
        suppress(ConnectionFailure, OperationFailure),
        pymongo.timeout(PROBE_S),
        pymongo.MongoClient[Any](directConnection=True, **own) as client,
    ):
        return "setName" not in client.admin.command("hello")
    return False


def _leave(listeners: Sequence[object]) -> None:
    for listener in listeners:
        if isinstance(listener, _FolderServer):
            listener.leave()


class MongoClient(pymongo.MongoClient[dict[str, Any]]):
    """PyMongo's client of the database in a folder, which any number of programs share, or of a server. Other arguments
    are PyMongo's."""

    def __init__(
        self, host: Target | Sequence[Target] | None = None, port: int | None = None, **options: object
    ) -> None:
        super().__init__(**_arguments(host, port, options))

    def close(self) -> None:
        super().close()
        _leave(self.options.event_listeners)


class AsyncMongoClient(pymongo.AsyncMongoClient[dict[str, Any]]):
    """MongoClient, for asyncio."""

    def __init__(
        self, host: Target | Sequence[Target] | None = None, port: int | None = None, **options: object
    ) -> None:
        super().__init__(**_arguments(host, port, options))

    async def close(self) -> None:
        await super().close()
        await asyncio.to_thread(_leave, self.options.event_listeners)
