"""The protocol of a plug-in (docs/internals/adding-a-frontend.md), with the admission added to it."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from phantomdb.query import context
from phantomdb.query.support.cancellation import Cancellation
from phantomdb.server.cluster.request_term import needs

if TYPE_CHECKING:
    from collections.abc import Callable

    from phantomdb.core.errors import PhantomError
    from phantomdb.core.storage.term import Term
    from phantomdb.query.frontends.interfaces import Connection, WireFrontend
    from phantomdb.query.sessions.session import Session
    from phantomdb.server.admission.client import Client
    from phantomdb.server.node.server_state import ServerState


class PluginConversation:
    """A Conversation of mongo/peer.py. Where its messages begin and end is not known here, so each piece that arrives
    counts as a request, and all bytes since the last answer count as one message. A request that the admission refuses
    ends the connection."""

    has_more = False

    def __init__(self, server: ServerState, client: Client, plugin: WireFrontend) -> None:
        self._server, self._client, self._plugin = server, client, plugin
        self._connection: Connection | None = None
        self._sessions: list[Session] = []
        self._running = Cancellation()  # of the request that runs
        self._term: Term | None = None
        self._forget_term: Callable[[], object] = lambda: None
        self.is_open, self.pending_bytes = True, 0

    def receive(self, data: bytes) -> bytes:
        self._running = Cancellation()
        if self._client.is_closed:  # interrupt() may have met the earlier cancellation
            self._running.cancel()
        answer = self._client.run(
            "request", lambda: self._answer(data), self._running, may_hold_locks=self._may_hold_locks
        )
        self.pending_bytes = 0 if answer else self.pending_bytes + len(data)
        return answer

    def _may_hold_locks(self) -> bool:
        return any(session.in_transaction or session.holds_state for session in self._sessions)

    def _answer(self, data: bytes) -> bytes:
        if self._server.host is not None:
            in_transaction = any(session.in_transaction for session in self._sessions)
            self._join(self._server.host.require(in_transaction=in_transaction))
        for session in self._sessions:
            session.within = self._running
        # for reads outside a statement, such as a document cursor's
        with context.use(context.StatementContext(cancellation=self._running)):
            self._connection = self._connection or self._plugin.connect(self._log_in)
            answer = self._connection.receive(data)
        self.is_open = self._connection.is_open
        self._client.set_in_transaction(any(session.in_transaction for session in self._sessions))
        return answer

    def _join(self, term: Term | None) -> None:
        """A connection's sessions end with a leader's term, and outlive a follower's. Raises NotLeader."""
        host = self._server.host
        if term is None or host is None or host.member is None:
            return
        if self._term is None or (self._term.is_remote and self._term is not term):
            for session in self._sessions:
                host.member.carry_over(session)
            self._term, self._forget_term = term, term.watch(partial(self._note_end_of, term))
        if not self._term.is_remote:
            self._term.require()

    def _note_end_of(self, term: Term) -> None:
        if any(needs(term, session) for session in self._sessions) or not term.is_remote:
            self.interrupt()

    def _log_in(self, key: str | None) -> Session:
        self._client.log_in(key)
        session = self._client.open_session(self._server.database)
        session.backend.is_connected = True
        session.within, session.advisory_holder.on_loss = self._running, self.interrupt
        self._sessions.append(session)
        return session

    def refusal(self, error: PhantomError) -> bytes:
        self._client.note("request", error.code, 0.0)
        return b""

    def answer_at_once(self, data: bytes) -> bytes | None:
        return None

    def interrupt(self) -> None:
        self._running.cancel()

    def close(self) -> None:
        self._forget_term()
        for session in self._sessions:
            session.close()
        self._client.set_in_transaction(False)
