"""pytest -p tests.support.by_connect: phantomdb.open() gives a client of the database that it has opened, so that
tests written for the one run with the other."""

from __future__ import annotations

import itertools
import socket
import tempfile
from typing import Any

import phantomdb
import phantomdb.frontends.document.collection
import phantomdb.frontends.document.frontend  # has the real class before it is replaced
from phantomdb.client.database import RemoteDatabase
from phantomdb.client.documents import RemoteCollection
from phantomdb.protocol.servers import Server, Servers, Target
from phantomdb.server.node.loop import NodeServer

_open, _numbers, _folder = phantomdb.open, itertools.count(), tempfile.TemporaryDirectory()


class Client(RemoteDatabase):
    """Closes the server with itself."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        self._database = _open(*arguments, **options)
        path = f"{_folder.name}/{next(_numbers)}"
        self._listener = socket.socket(socket.AF_UNIX)
        self._listener.bind(path)
        self._listener.listen()
        self._server: NodeServer | None = NodeServer(self._database, [self._listener])
        self._server.start()
        super().__init__(Target(Servers([Server(path)]), path))

    def close(self) -> None:
        super().close()
        server, self._server = self._server, None
        if server is not None:
            server.close()
            self._listener.close()
            self._database.close()


phantomdb.open = Client  # type: ignore[misc, assignment]
phantomdb.frontends.document.collection.Collection = RemoteCollection  # type: ignore[misc, assignment]
