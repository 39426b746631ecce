"""The calls of the node protocol that run in turn, and commit in groups (requests/)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

from phantomdb.server.requests.jobs import Job

if TYPE_CHECKING:
    from phantomdb.protocol.answers import Message
    from phantomdb.server.node.calls import Calls
    from phantomdb.server.node.server_state import ServerState

_OF_LANGUAGES = frozenset(("sql", "run", "many", "graphql", "documents", "find"))  # only their transactions take effect


class Peer(Protocol):
    """What a job needs of its connection (peer.py)."""

    calls: Calls

    def answer(self, call: Message) -> Message: ...
    def go_on(self, answer: Message) -> None: ...


def job_for(server: ServerState, peer: Peer, call: Message) -> Job | None:
    """None: the call needs a thread of its own. So does one of a transaction, which others may be waiting for."""
    if call[1] in _OF_LANGUAGES and peer.calls.has_session and not peer.calls.in_transaction and server.is_in_loop:
        return job if (job := _CallJob(server, peer, call)).is_in_turn else None
    return None


class _CallJob(Job):
    """Its connection takes the admission slot, and keeps the time."""

    _answer: Message
    _is_delivered = False

    def __init__(self, server: ServerState, peer: Peer, call: Message) -> None:
        kind = hash(tuple(item for item in call[1:4] if type(item) in (str, int)))  # its text or collection
        Job.__init__(
            self, server.database.store, server.host, peer.calls.placement.bound_term, kind, holds_outcome=True
        )
        self._peer, self._call = peer, call

    def work(self) -> None:
        session = self._peer.calls.session
        session.pipeline = self
        try:
            self._answer = self._peer.answer(self._call)
        finally:
            session.pipeline = None

    def perform(self) -> None:
        """The answer need not wait for the end of the slice."""
        super().perform()
        if not self.needs_settling:
            self.deliver()

    def deliver(self) -> None:
        if not self._is_delivered:
            self._is_delivered, peer = True, self._peer
            peer.go_on(self._answer if self.error is None else [self._call[0], *peer.calls.failed(self.error)])
