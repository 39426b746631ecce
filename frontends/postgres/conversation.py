"""One connection: its bytes become messages, first for the login and then for the backend."""

from __future__ import annotations

import math
from collections.abc import Callable
from contextlib import suppress
from time import monotonic
from typing import TYPE_CHECKING

from phantomdb.core.errors import LimitExceeded, PhantomError
from phantomdb.core.errors.statements import StatementCancelled
from phantomdb.core.query.fast.brevity import AT_ONCE_ERRORS
from phantomdb.frontends.postgres.login import Login
from phantomdb.frontends.postgres.messages import INT32, ProtocolViolation, error_response
from phantomdb.frontends.postgres.moving import Counterpart, Departures
from phantomdb.frontends.postgres.output import Output
from phantomdb.frontends.sql.statements import NotLearned

if TYPE_CHECKING:
    from phantomdb.core.frontends.interfaces import Host
    from phantomdb.core.frontends.moving import Offer
    from phantomdb.core.query.sessions.session import Session
    from phantomdb.frontends.postgres.backend import Backend

# PostgreSQL's own limits: of the messages that carry a statement or values, and of all others.
LARGE_BYTES_MAX, SMALL_BYTES_MAX = (1 << 30) - 1, 10_000
_EXECUTE, _FLUSH, _SYNC, _TERMINATE = b"EHSX"


class PostgresConversation:
    """A Conversation of core/frontends/interfaces.py, and a MovingConversation of moving.py there."""

    def __init__(self, host: Host) -> None:
        self._host, self._output = host, Output(host)
        self._login = Login(host, self._output)
        self._backend: Backend | None = None  # from the login on
        self._received = bytearray()
        self.is_open = True
        self.other_node: Callable[[int], int] = lambda _hash_slot: 0
        self.has_declined = False
        self.offer: Offer | None = None
        self._arriving: Counterpart | None = None  # it has been taken over, but needs the host to go on
        self._departures: Departures | None = None
        self._unhandled = b""  # of a session that has been handed over

    @property
    def has_more(self) -> bool:
        backend, arriving = self._backend, self._arriving
        if backend is None or not self.is_open:
            return False
        return backend.has_notifications or backend.idle.is_up or (arriving is not None and arriving.is_back)

    @property
    def pending_bytes(self) -> int:
        return len(self._received)

    def answer_at_once(self, data: bytes) -> bytes | None:
        """Returns the answer to these bytes, in the server's loop. After None the same bytes must come again, here or
        to receive(): a batch then goes on where it has stopped."""
        if self._received or (backend := self._backend) is None:
            return None
        if self._arriving is not None and not self._arrives_at_once(self._arriving):
            return None
        answer = backend.fast.answer(data)
        backend.idle.since_s = math.inf if answer is None else monotonic()
        return answer

    def receive(self, data: bytes) -> bytes:
        backend = self._backend
        try:
            if self._arriving is not None:
                self._finish_arrival(self._run_uncancelled)
            if backend is not None:
                if not data:
                    backend.idle.check()
                else:
                    backend.idle.since_s = math.inf
                    if backend.fast.done_bytes:
                        data = backend.after_loop(data)
            if backend is None or self._received or not (self._departs(data) or backend.handle_cached(data)):
                self._received += data
            while self.is_open and self._received and self._handle_next():
                self._output.send_if_large()
            if self._backend is not None and not self._unhandled:
                self._backend.rest()
        except PhantomError as error:
            self._output.error(error, "FATAL")
            self.is_open = False
        return self._output.take()

    def _handle_next(self) -> bool:
        """Handles the first message, and returns whether it was complete. An error ends the connection."""
        received, backend, length = self._received, self._backend, len(self._received)
        at = 1 if backend is not None or self._login.has_begun else 0  # the first message has no letter
        letter = received[0] if at else 0
        if letter in b"PBQ" and self._departs(received):
            received.clear()
            return False
        if backend is not None and letter in b"PB":
            backend.handle_steps(received)
            if len(received) < length:
                return True
        if length < at + 4:
            return False
        if at and letter not in b"QPBdFCDEHSXcfp":
            raise ProtocolViolation(f"invalid frontend message type {letter}")
        if (size := INT32.unpack_from(received, at)[0]) < 4:
            raise ProtocolViolation("invalid message length")
        if size > (limit := LARGE_BYTES_MAX if backend is not None and letter in b"QPBdF" else SMALL_BYTES_MAX):
            raise LimitExceeded(f"a message may have at most {limit:,} bytes here")
        # Execute waits for the next letter: before Sync it needs no transaction around it. Nobody can expect its answer
        # without sending Sync or Flush.
        if length < at + size + (letter == _EXECUTE):
            return False
        body = bytes(memoryview(received)[at + 4 : at + size])
        del received[: at + size]
        if letter == _TERMINATE:
            self.is_open = False
        elif backend is not None:
            backend.handle(letter, body, is_last=letter == _EXECUTE and received[0] == _SYNC)
            # The next request may run long, and Npgsql cancels it only when it has the answer to its pool's reset.
            if received and (backend.is_idle or letter == _FLUSH):
                self._output.send()
        else:
            self._backend = self._login.handle(letter, body)
            self.is_open = not self._login.is_over
        return True

    def refusal(self, error: PhantomError) -> bytes:
        return error_response(error, "FATAL", self._output.encoding)

    def close(self) -> None:
        self._login.close()
        if self._backend is not None:
            self._backend.close()

    # ---------------------------------------------------------------- moving

    def _departs(self, data: bytes | bytearray) -> bool:
        """Returns whether another node has taken the session, with the request in these bytes."""
        if self.offer is None or not data or not self._is_offered(data, may_wait=True):
            return False
        self._unhandled = bytes(data)
        return True

    def _is_offered(self, data: bytes | bytearray, *, may_wait: bool) -> bool:
        if self.offer is None or self._backend is None:
            return False
        if self._departures is None:
            self._departures = Departures(self._host, self._backend, self.other_node)
        return self._departures.offer(data, self.offer, may_wait=may_wait)

    def offer_at_once(self, data: bytes) -> bool | None:
        if self._received or self._arriving is not None:
            return None
        try:
            if self._departures is not None and self._departures.stays(data):
                return False
            return self._is_offered(data, may_wait=False)
        except (NotLearned, *AT_ONCE_ERRORS):
            return None

    def is_brief(self, data: bytes) -> bool:
        return not self._received and self._backend is not None and self._backend.fast.is_brief(data)

    def take_unhandled(self) -> bytes:
        data, self._unhandled = self._unhandled, b""
        return data

    def counterpart(self) -> Counterpart:
        assert self._backend is not None
        return Counterpart(self._backend, self._arrive, lambda: bool(self._received))

    def begin_as_shadow(self, session: Session) -> None:
        self._backend = self._login.as_shadow(session)
        self._backend.resume()
        self._backend.idle.since_s = math.inf

    def _arrive(self, counterpart: Counterpart) -> None:
        assert self._backend is not None
        self._arriving = counterpart if counterpart.transaction or counterpart.has_other_settings else None
        if self._arriving is None:
            self._backend.resume()

    def _arrives_at_once(self, arriving: Counterpart) -> bool:
        """Returns whether the request may be answered at once, too. The host has allowed that before the transaction
        was here. A snapshot that lasts needs more than it has checked: the commits of all groups."""
        assert self._backend is not None
        with suppress(PhantomError, *AT_ONCE_ERRORS):  # receive() tries again
            if not arriving.has_other_settings:
                self._finish_arrival(self._host.begin)
        return self._arriving is None and not self._backend.sql.session.transaction_state.takes_lasting_snapshot

    def _run_uncancelled(self, work: Callable[[], None]) -> None:
        try:
            self._host.run("move", work, "control")
        except StatementCancelled:  # it was meant for the request that follows
            self._host.run("move", work, "control")
            self._host.interrupt()

    def _finish_arrival(self, run: Callable[[Callable[[], None]], None]) -> None:
        assert self._arriving is not None and self._backend is not None
        self.has_declined = True  # if it raises
        run(self._arriving.finish)
        self._arriving, self.has_declined = None, False
        self._backend.resume()
