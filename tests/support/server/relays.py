"""A server in this process, and a relay in front of it that cuts, holds or slows connections."""

from __future__ import annotations

import socket
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import phantomdb
from phantomdb.core.filesystems import MemoryFileSystem
from phantomdb.server.node.loop import NodeServer

GUARD_S = 60.0  # against a hang


def until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + GUARD_S
    while not condition():
        assert time.monotonic() < deadline, "it does not happen"
        time.sleep(0.005)


class Relay:
    """Passes bytes between clients and the server at `port`."""

    def __init__(self, port: int) -> None:
        self._port, self._listener = port, socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self._listener.getsockname()[1]}"
        self.url = f"phantomdb://{self.address}"
        self.accepted = self.answered_bytes = 0
        self.flows = threading.Event()  # cleared: nothing passes, as with a frozen server
        self.flows.set()
        self.loses_answer = False  # the next answer ends its connection instead
        self._sockets: list[socket.socket] = []
        self._threads = [threading.Thread(target=self._accept)]
        self._threads[0].start()

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                self._sockets.append(client)
                self._sockets.append(server := socket.create_connection(("127.0.0.1", self._port)))
                self.accepted += 1
                for ends in ((client, server, False), (server, client, True)):
                    ends[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    self._threads.append(threading.Thread(target=self._pass, args=ends))
                    self._threads[-1].start()

    def _pass(self, source: socket.socket, target: socket.socket, is_answer: bool) -> None:
        with suppress(OSError):
            while data := source.recv(1 << 16):
                self.flows.wait()
                if is_answer and self.loses_answer and b"PONG" not in data[:8]:
                    self.loses_answer = False
                    break
                self.answered_bytes += is_answer * len(data)
                target.sendall(data)
        self.flows.wait()
        _shut(source, target)

    def cut(self) -> None:
        """Ends the connections that there are."""
        _shut(*self._sockets)

    def close(self) -> None:
        _shut(self._listener)
        self._threads[0].join()
        self.cut()
        self.flows.set()
        for thread in self._threads:
            thread.join()
        for one in (self._listener, *self._sockets):
            one.close()


def _shut(*sockets: socket.socket) -> None:
    for one in sockets:
        with suppress(OSError):
            one.shutdown(socket.SHUT_RDWR)


class Served:
    """A database in memory, with the table item (id, n). `url` leads to it directly."""

    def __init__(self, **options: Any) -> None:
        self.database = phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none", **options)
        self.database.sql("CREATE TABLE item (id integer PRIMARY KEY, n integer)")
        self._listener = socket.create_server(("127.0.0.1", 0), backlog=2048)
        self.port = self._listener.getsockname()[1]
        self.url = f"phantomdb://127.0.0.1:{self.port}"
        self.server = NodeServer(self.database, [self._listener])
        self.server.start()

    def ids(self) -> list[int]:
        return [number for (number,) in self.database.sql("SELECT id FROM item ORDER BY id")]

    def close(self) -> None:
        self.server.close()
        self._listener.close()
        self.database.close()
