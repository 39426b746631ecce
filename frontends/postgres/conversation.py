"""One connection: its bytes become messages, first for the login and then for the backend."""

from __future__ import annotations

import math
from time import monotonic
from typing import TYPE_CHECKING

from phantomdb.core.errors import LimitExceeded, PhantomError
from phantomdb.frontends.postgres.login import Login
from phantomdb.frontends.postgres.messages import INT32, ProtocolViolation, error_response
from phantomdb.frontends.postgres.output import Output

if TYPE_CHECKING:
    from phantomdb.core.frontends.interfaces import Host
    from phantomdb.frontends.postgres.backend import Backend

# PostgreSQL's own limits: of the messages that carry a statement or values, and of all others.
LARGE_BYTES_MAX, SMALL_BYTES_MAX = (1 << 30) - 1, 10_000
_LARGE, _SMALL = b"QPBdF", b"CDEHSXcfp"
_OF_STEPS = b"PB"  # the messages with which a step of a batch may begin
_EXECUTE, _SYNC, _TERMINATE = b"ESX"


class PostgresConversation:
    """A Conversation of core/frontends/interfaces.py."""

    def __init__(self, host: Host) -> None:
        self._host, self._output = host, Output(host)
        self._login = Login(host, self._output)
        self._backend: Backend | None = None
        self._received = bytearray()
        self.is_open = True

    @property
    def has_more(self) -> bool:
        backend = self._backend
        return self.is_open and backend is not None and (backend.has_notifications or backend.idle.is_up)

    @property
    def pending_bytes(self) -> int:
        return len(self._received)

    def receive(self, data: bytes) -> bytes:
        try:
            if self._backend is not None:
                if data:
                    self._backend.idle.since_s = math.inf
                self._backend.idle.check()
            if self._received or self._backend is None or not self._backend.handle_cached(data):
                self._received += data
            while self.is_open and self._next():
                self._output.send_if_large()
            if self._backend is not None:
                self._backend.rest()
        except PhantomError as error:
            self._output.error(error, "FATAL")
            self.is_open = False
        return self._output.take()

    def _next(self) -> bool:
        """Handles the first message, if it is complete. An error ends the connection."""
        received, backend = self._received, self._backend
        if backend is not None and (size := len(received)) and received[0] in _OF_STEPS:
            backend.handle_steps(received)
            if len(received) < size:
                return True
        at = int(self._login.has_begun)  # the first message has no letter
        if len(received) < at + 4:
            return False
        letter, (size,) = received[0] if at else 0, INT32.unpack_from(received, at)
        if at and letter not in _LARGE and letter not in _SMALL:
            raise ProtocolViolation(f"invalid frontend message type {letter}")
        if size < 4:
            raise ProtocolViolation("invalid message length")
        if size > (limit := LARGE_BYTES_MAX if backend is not None and letter in _LARGE else SMALL_BYTES_MAX):
            raise LimitExceeded(f"a message may have at most {limit:,} bytes here")
        end = at + size
        # Execute waits for the next letter: before Sync it needs no transaction around it. Nobody can expect its answer
        # without sending Sync or Flush.
        if len(received) < end + (letter == _EXECUTE):
            return False
        with memoryview(received) as view:
            body = bytes(view[at + 4 : end])
        del received[:end]
        if letter == _TERMINATE:
            self.is_open = False
        elif backend is not None:
            backend.handle(letter, body, is_last=letter == _EXECUTE and received[0] == _SYNC)
        else:
            self._backend = self._login.handle(letter, body)
            self.is_open = not self._login.is_over
        return True

    def refusal(self, error: PhantomError) -> bytes:
        return error_response(error, "FATAL", self._output.encoding)

    def answer_at_once(self, data: bytes) -> bytes | None:
        if self._received or (backend := self._backend) is None:
            return None
        answer = backend.fast.answer(data)
        backend.idle.since_s = math.inf if answer is None else monotonic()
        return answer

    def close(self) -> None:
        self._login.close()
        if self._backend is not None:
            self._backend.close()
