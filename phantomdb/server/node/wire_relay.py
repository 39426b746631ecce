"""Forwards a client of MongoDB's protocol from a follower to the leader.

Only between nodes of one machine, whose traffic is not encrypted.
"""
from __future__ import annotations

import select
import socket
from contextlib import suppress
from typing import TYPE_CHECKING

from phantomdb.protocol.link import CONNECT_TIMEOUT_S
from phantomdb.server.node.sending import RECEIVED_BYTES, Sender

if TYPE_CHECKING:
    from phantomdb.server.node.server_state import ServerState


class WireRelay(Sender):
    """`leader` is its host:port. A thread of the pool copies between the two connections until one of them ends."""

    def __init__(self, server: ServerState, connection: socket.socket, leader: str) -> None:
        super().__init__(server, connection)
        self._address = leader
        self._leader: socket.socket | None = None            # guarded by the mutex

    def receive(self, data: bytes) -> None:
        """Receives only the client's first bytes, by which its protocol was recognised."""
        self._set_paused(True)
        self._server.admit(self.connection)                  # the leader authenticates it
        self._server.pool.submit(self._copy, data)

    def read(self) -> bool:
        """The loop only gets an event after the thread has ended."""
        return False

    def _copy(self, data: bytes) -> None:
        client = self.connection
        try:
            host, _, port = self._address.rpartition(":")
            leader = socket.create_connection((host.strip("[]"), int(port)), CONNECT_TIMEOUT_S)
            with self._mutex:
                self._leader = leader
                if self._is_gone:
                    return
            for one in (client, leader):
                one.settimeout(None)                         # the loop does not touch the client's any more
            leader.sendall(data)
            poller = select.poll()
            ways = {client.fileno(): (client, leader), leader.fileno(): (leader, client)}
            for number in ways:
                poller.register(number, select.POLLIN)
            while True:
                for number, _ in poller.poll():
                    source, target = ways[number]
                    if not (data := source.recv(RECEIVED_BYTES)):
                        return
                    target.sendall(data)
        except (OSError, ValueError):                        # one of them has gone
            pass
        finally:
            self._end()

    def _end(self) -> None:
        """The loop notices the shutdown and calls leave()."""
        for one in (self.connection, self._leader):
            if one is not None:
                with suppress(OSError):
                    one.shutdown(socket.SHUT_RDWR)
        if self._leader is not None:
            self._leader.close()

    def leave(self) -> None:
        with self._mutex:
            self._is_gone = True
            with suppress(OSError):
                if self._leader is not None:
                    self._leader.shutdown(socket.SHUT_RDWR)
        self.connection.close()
