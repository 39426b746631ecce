"""One client that speaks MongoDB's protocol: bytes to frontends/document/wire, answers back."""
from __future__ import annotations

import contextlib
from typing import TYPE_CHECKING

from phantomdb.core.errors import LimitExceeded
from phantomdb.core.roles import Role
from phantomdb.protocol.errors import Unauthorized
from phantomdb.server.node.sending import RECEIVED_BYTES, UNREAD_BYTES, Sender

if TYPE_CHECKING:
    import socket

    from phantomdb.core.query.session import Session
    from phantomdb.frontends.document.wire.connection import DocumentConnection
    from phantomdb.server.node.server_state import ServerState

WAITING_BYTES = 1 << 20                  # buffered from a client while its call runs
STRANGER_BYTES_MAX = 1 << 16             # of a message before the client has logged in


class WirePeer(Sender):
    """Methods are for the loop's thread unless they say otherwise."""

    def __init__(self, server: ServerState, connection: socket.socket, *, is_trusted: bool,
                 is_far: bool = False) -> None:
        super().__init__(server, connection)
        self._is_trusted, self._is_far = is_trusted, is_far
        self._key: str | None = None                         # the client's API key
        self._sessions: list[Session] = []
        # The mutex guards what is below, too.
        self._received = bytearray()
        self._is_busy = False
        self._is_stalled = False                             # waiting for the client to read its answers
        self._unanswered = 0                                 # bytes that have come since the last answer
        self._protocol: DocumentConnection | None = None     # created with the first message

    def _login(self, key: str | None) -> Session:
        """Runs in a thread of the pool. Raises Unauthorized."""
        name, role = "local", Role.ADMIN
        if not self._is_trusted:
            name, role, by_key = self._server.gate.let_in(key or "", is_far=self._is_far)
            self._key = key if by_key else None
        session = self._server.database.session(user=name, role=role)
        self._sessions.append(session)
        return session

    def read(self) -> bool:
        """Also answers heartbeats."""
        data = self.connection.recv(RECEIVED_BYTES)
        with self._mutex:
            may_answer = not self._is_busy and not self._unsent
            answer = self._protocol.answer_at_once(data) if may_answer and self._protocol else None
            if answer is not None:
                self._put(answer)
        if data and answer is None:
            self.receive(data)
        return bool(data)

    @property
    def _is_welcome(self) -> bool:
        return self._is_trusted or self._server.gate.knows(self._key)

    def receive(self, data: bytes) -> None:
        with self._mutex:
            self._received += data
            self._unanswered += len(data)
            if self._unanswered > STRANGER_BYTES_MAX and not (
                    self._is_trusted or self._sessions or self._server.gate.knows(None)):
                raise LimitExceeded(f"a first message may have at most {STRANGER_BYTES_MAX} bytes")
            if self._is_busy:
                if len(self._received) > WAITING_BYTES and not self.is_paused:
                    self._set_paused(True)
                return
            self._is_busy = True
        self._server.pool.submit(self._work)

    def _work(self) -> None:
        """In a thread of the pool: answer the received messages until none is left or the client has to read first."""
        protocol = self._protocol
        if protocol is None:                                 # here, as PyMongo takes long to load the first time
            from phantomdb.frontends.document.wire.connection import DocumentConnection
            from phantomdb.server.node.wire_node import WireNode
            protocol = self._protocol = DocumentConnection(
                self._login, WireNode(self._server, is_encrypted=hasattr(self.connection, "cipher")))
        answer = b""
        while (data := self._next(protocol, answer)) is not None:
            answer = b""
            try:
                if self._sessions and not self._is_welcome:
                    raise Unauthorized
                if answer := protocol.receive(data):
                    self._unanswered = 0
                    self._server.admit(self.connection)
            except Exception:                # noqa: BLE001 - nothing more can be read, or the key was removed
                self._hang_up()
                return

    def _next(self, protocol: DocumentConnection, answer: bytes) -> bytes | None:
        """Send an answer, and return the bytes received meanwhile. None means there is nothing to do; the next message
        may then arrive before this returns."""
        with self._mutex:
            if answer:
                self._put(answer)
            is_gone = self._is_gone
            self._is_busy = not is_gone and (bool(self._received) or protocol.has_more)
            self._is_stalled = self._is_busy and len(self._unsent) > UNREAD_BYTES
            data = bytes(self._received) if self._is_busy and not self._is_stalled else None
            if data is not None:
                self._received.clear()
                if self.is_paused:
                    self._set_paused(False)
        if is_gone:
            self._end()
        return data

    def flush(self) -> None:
        super().flush()
        with self._mutex:
            goes_on = self._is_stalled and len(self._unsent) <= UNREAD_BYTES // 2
            self._is_stalled = self._is_stalled and not goes_on
        if goes_on:
            self._server.pool.submit(self._work)

    def _hang_up(self) -> None:
        with self._mutex:
            self._is_busy, is_gone = False, self._is_gone
            if not is_gone:
                with contextlib.suppress(OSError):           # the client has already closed
                    self.connection.shutdown(2)              # the loop notices
        if is_gone:
            self._end()

    def _end(self) -> None:
        if self._protocol is not None:
            self._protocol.close()
        for session in self._sessions:
            session.close()

    def leave(self) -> None:
        """The client is gone."""
        with self._mutex:
            self._is_gone = True
            is_busy = self._is_busy and not self._is_stalled
        if is_busy and self._protocol is not None:
            self._protocol.interrupt()
        self.connection.close()
        if not is_busy:
            self._server.pool.submit(self._end)
