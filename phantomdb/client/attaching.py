"""connect(folder, attach=True): the program becomes a worker of the folder's server (phantomdb/attached/)."""

from __future__ import annotations

import os
import socket
from contextlib import suppress
from weakref import WeakValueDictionary

from phantomdb.attached.database import AttachedDatabase
from phantomdb.client.folder import SharedFolder
from phantomdb.client.servers import target_of
from phantomdb.core.errors import InvalidArgument
from phantomdb.protocol.errors import ConnectionLost
from phantomdb.protocol.sockets import ATTACH_GREETING, NO_SIGNAL, short

TRIES = 3  # since a server that has just lost its last client ends
_shared: WeakValueDictionary[str, AttachedDatabase] = WeakValueDictionary()


def attached(target: str | os.PathLike[str], key: str = "", name: str = "main") -> AttachedDatabase:
    """Raises the errors of connect(), and FeatureNotSupported if no process can attach to the folder's server."""
    if key or "://" in os.fsdecode(target):
        raise InvalidArgument("attach=True takes a folder and no key: the program reads the database's files itself")
    target_of(target)  # it raises if the text is a mistaken address
    folder = SharedFolder(os.path.abspath(target))
    for _ in range(TRIES - 1):
        with suppress(ConnectionLost):
            return _attach(folder, name)
    return _attach(folder, name)


def attached_once(folder: str) -> AttachedDatabase:
    """attached() for connections of DB-API, which share one attachment as they share an open folder. It ends when
    nothing refers to it. One that is lost is replaced, so a pool recovers from the end of the server."""
    name = os.path.realpath(folder)
    database = _shared.get(name)
    if database is None or database.store.is_closed or database.store.engine.in_child or database.store.is_lost:
        database = _shared[name] = attached(folder)
    return database


def _attach(folder: SharedFolder, database_name: str) -> AttachedDatabase:
    path, connection = folder.server(), socket.socket(socket.AF_UNIX)
    try:
        with short(path) as name:
            connection.connect(name)
        connection.sendall(ATTACH_GREETING, NO_SIGNAL)
    except OSError as error:
        connection.close()
        raise ConnectionLost(f"the server of the folder does not answer: {error}") from None
    database = AttachedDatabase(connection, name=database_name)
    database.on_close = folder.leave
    return database
