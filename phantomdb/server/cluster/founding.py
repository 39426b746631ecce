"""Nodes that start at once with the same --join, which lists them all, form exactly one cluster.

    each new node        waits until one of the others is a server, and then joins it
    the first listed     becomes that server once all others have said that they are new, too

All must say so: a node that is silent may belong to a cluster, whose first node has only lost its disk. A new node has
no database to serve yet, so it answers just this question on its node port.
"""

from __future__ import annotations

import hmac
import logging
import os
import selectors
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from msgspec.structs import replace

from phantomdb.protocol.errors import ConnectionLost, NotLeader
from phantomdb.protocol.questions import ask_once
from phantomdb.protocol.servers import Servers, Target, host_of
from phantomdb.protocol.sockets import Address, shown

QUESTION = b"PhantomDB: are you new?\n"
NONCE_BYTES = 16
ANSWER_S = 1.0
PAUSE_S = 0.2
LOGGED_S = 10.0  # between the lines of a node that waits
log = logging.getLogger("phantomdb.server")


class Founding:
    """`listed` is what --join names, and `own` this node's host:port."""

    def __init__(self, listed: Target, own: str) -> None:
        self._key, self._own, self._addresses = listed.key, host_of(own), listed.servers.addresses
        self.is_listed, self.is_first = self._own in self._addresses, self._own == self._addresses[0]
        others = [server for server in listed.servers.in_order() if server.address != self._own]
        self.others = replace(listed, servers=Servers(others)) if others else None

    def wait(self) -> Target | None:
        """Returns the nodes to join, or None if this one is to be the first. Call it inside answering(). Raises
        Unauthorized and WrongServerKey."""
        logged_at = time.monotonic()
        while self.others is not None and not (self.is_first and all(map(self._is_new, self._addresses[1:]))):
            try:
                with suppress(NotLeader):
                    ask_once(self.others, "invite")
                return self.others
            except ConnectionLost:
                time.sleep(PAUSE_S)
            if time.monotonic() > logged_at + LOGGED_S:
                logged_at, names = time.monotonic(), ",".join(map(shown, self._addresses))
                log.warning("cluster", extra={"facts": {"is": f"waiting until all these have started: {names}"}})
        return None

    def _proof(self, address: Address, nonce: bytes) -> bytes:
        """Only a node with the same list and key can give it, so no two nodes take themselves for the first."""
        return hmac.digest(self._key.encode(), nonce + repr((address, self._addresses)).encode(), "sha256")

    def _is_new(self, address: Address) -> bool:
        nonce = os.urandom(NONCE_BYTES)
        proof = self._proof(address, nonce)
        try:
            with socket.create_connection(host_of(shown(address)), ANSWER_S) as link, link.makefile("rb") as answer:
                link.sendall(QUESTION + nonce)
                return hmac.compare_digest(answer.read(len(proof)), proof)
        except OSError:
            return False

    @contextmanager
    def answering(self, listener: socket.socket) -> Iterator[None]:
        """Answers on the node port meanwhile."""
        is_over = threading.Event()

        def answer_all() -> None:
            with selectors.DefaultSelector() as selector:
                selector.register(listener, selectors.EVENT_READ)
                while not is_over.is_set():
                    if selector.select(PAUSE_S):
                        with suppress(OSError), listener.accept()[0] as link:
                            self._answer(link)

        thread = threading.Thread(target=answer_all, name="phantomdb-founding", daemon=True)
        thread.start()
        try:
            yield
        finally:
            is_over.set()
            thread.join()

    def _answer(self, link: socket.socket) -> None:
        """Anybody else loses the connection at once, and tries another node."""
        link.settimeout(ANSWER_S)
        with link.makefile("rb") as question:
            if question.read(1) == QUESTION[:1] and question.read(len(QUESTION) - 1) == QUESTION[1:]:
                link.sendall(self._proof(self._own, question.read(NONCE_BYTES)))
