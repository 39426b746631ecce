"""One connection: its bytes become messages, first for the login and then for the backend."""

from __future__ import annotations

import math
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from phantomdb.core.errors import LimitExceeded, PhantomError
from phantomdb.frontends.postgres._ext import ConversationFields
from phantomdb.frontends.postgres.login import Login
from phantomdb.frontends.postgres.messages import ProtocolViolation, error_response
from phantomdb.frontends.postgres.moving import Counterpart, Departures
from phantomdb.frontends.postgres.output import Output
from phantomdb.frontends.postgres.recovery import in_place_of_completion, last_error, recover
from phantomdb.frontends.sql.statements import NotLearned
from phantomdb.query.errors import StatementCancelled
from phantomdb.query.prepared.fallbacks import AT_ONCE_ERRORS

if TYPE_CHECKING:
    from phantomdb.query.frontends.interfaces import Host
    from phantomdb.query.frontends.moving import Loss
    from phantomdb.query.sessions.session import Session


class PostgresConversation(ConversationFields):
    """A Conversation of query/frontends/interfaces.py, and a MovingConversation of moving.py there."""

    _fatal, _violation, _too_large = PhantomError, ProtocolViolation, LimitExceeded  # the errors of its base

    def __init__(self, host: Host) -> None:
        self._host, self._output = host, Output(host)
        self._login = Login(host, self._output)
        self._received = bytearray()
        self.is_open = True
        self.other_node: Callable[[int], int] = lambda _hash_slot: 0
        self.has_declined = False
        self._departures: Departures | None = None
        self._loss: Loss | None = None  # that the client has yet to hear of
        self._unhandled = b""  # of a session that has been handed over

    def refusal(self, error: PhantomError) -> bytes:
        if self._backend is not None and self._loss is not None:
            error = last_error(self._backend, self._loss, error)
        return error_response(error, "FATAL", self._output.encoding)

    def close(self) -> None:
        self._login.close()
        if self._backend is not None:
            self._backend.close()

    # ---------------------------------------------------------------- moving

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

    def with_error(self, answer: bytes, error: PhantomError) -> bytes | None:
        return in_place_of_completion(answer, error_response(error, "ERROR", self._output.encoding))

    def counterpart(self) -> Counterpart:
        assert self._backend is not None
        return Counterpart(self._backend, self._arrive, lambda: bool(self._received))

    def begin_as_remote_session(self, session: Session) -> None:
        self._backend = self._login.as_remote_session(session)
        self._backend.resume()
        self._backend.idle.since_s = math.inf

    def _arrive(self, counterpart: Counterpart, loss: Loss | None) -> None:
        assert self._backend is not None
        needs_host = loss is not None or counterpart.transaction or counterpart.has_other_settings
        self._arriving, self._loss = counterpart if needs_host else None, loss
        if self._arriving is None:
            self._backend.resume()

    def _arrives_at_once(self, arriving: Counterpart) -> bool:
        """Returns whether the request may be answered at once, too. The host has allowed that before the transaction
        was here. A snapshot that lasts needs more than it has checked: the commits of all groups."""
        assert self._backend is not None
        with suppress(PhantomError, *AT_ONCE_ERRORS):  # receive() tries again
            if self._loss is None and not arriving.has_other_settings:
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
        if self._loss is not None:
            self._received[:0] = recover(self._backend, self._loss, run)
            self._loss = None
            self._backend.rest()
