"""A server in this process, and a relay in front of it that cuts, holds or slows connections."""

from __future__ import annotations

import os
import socket
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.server.node.loop import NodeServer

GUARD_S = 60.0  # against a hang


def until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + GUARD_S
    while not condition():
        assert time.monotonic() < deadline, "it does not happen"
        time.sleep(0.005)


class Trap:
    """Catches the connection of the request that `matches`, at any relay that has the trap. No further answer passes
    on it. If it `holds` the request, the server gets that only by release()."""

    def __init__(self, matches: Callable[[bytes], bool], *, holds: bool) -> None:
        self._matches, self._holds = matches, holds
        self.client: socket.socket | None = None
        self._is_released, self._has_reacted = threading.Event(), threading.Event()

    def takes_request(self, client: socket.socket, server: socket.socket, data: bytes) -> bool:
        if self.client is not None or not self._matches(data):
            return False
        self.client = client
        if self._holds:
            self._is_released.wait()
            server.sendall(data)
            self._has_reacted.wait(GUARD_S)
        return self._holds

    def takes_answer(self, client: socket.socket, data: bytes) -> bool:
        """`data` is empty when the server has closed."""
        if client is self.client and (self._is_released.is_set() or not data):
            self._has_reacted.set()
        return client is self.client

    def cut(self) -> None:
        assert self.client is not None
        _shut(self.client)

    def release(self) -> None:
        """Returns when the server has answered a held request, or has closed its connection."""
        self._is_released.set()
        assert not self._holds or self.client is None or self._has_reacted.wait(GUARD_S)


class Relay:
    """Passes bytes between clients and the server at `port`. With the path of a Unix socket, it takes its place."""

    def __init__(self, port: int | str) -> None:
        self._server: str | tuple[str, int]
        if isinstance(port, str):
            self._server, self.port = f"{port}.behind", 0
            os.rename(port, self._server)
            self._listener = socket.create_server(port, family=socket.AF_UNIX)
        else:
            self._server, self._listener = ("127.0.0.1", port), socket.create_server(("127.0.0.1", 0))
            self.port = self._listener.getsockname()[1]
        self.address = f"127.0.0.1:{self.port}"
        self.url = f"phantomdb://{self.address}"
        self.accepted = self.answered_bytes = 0
        self.flows = threading.Event()  # cleared: nothing passes, as with a frozen server
        self.flows.set()
        self.loses_answer = False  # the next answer ends its connection instead
        self.trap: Trap | None = None
        self._sockets: list[socket.socket] = []
        self._threads = [threading.Thread(target=self._accept)]
        self._threads[0].start()

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                client, _ = self._listener.accept()
                self._sockets.append(client)
                self._sockets.append(server := socket.socket(client.family))
                server.connect(self._server)
                self.accepted += 1
                for ends in ((client, server, False), (server, client, True)):
                    if self.port:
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
                if (trap := self.trap) is not None and (
                    trap.takes_answer(target, data) if is_answer else trap.takes_request(source, target, data)
                ):
                    continue
                self.answered_bytes += is_answer * len(data)
                target.sendall(data)
        if is_answer and (trap := self.trap) is not None:
            trap.takes_answer(target, b"")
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
