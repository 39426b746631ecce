"""The GraphQL mutations of the node protocol run in turn, and commit in groups, as those over HTTP do (requests/)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

from phantomdb.server.requests.jobs import Job, may_run_in_turn

if TYPE_CHECKING:
    from phantomdb.protocol.answers import Message
    from phantomdb.server.admission.client import Client
    from phantomdb.server.node.calls import Calls
    from phantomdb.server.node.server_state import ServerState


class Peer(Protocol):
    """What a job needs of its connection (peer.py)."""

    client: Client
    calls: Calls

    def answer(self, call: Message) -> Message: ...
    def go_on(self, answer: Message | None, call: Message) -> None: ...


def job_for(server: ServerState, peer: Peer, call: Message) -> Job | None:
    """None: the call needs a thread of its own. So does one of a transaction, which others may be waiting for."""
    match call:
        case [_, "graphql", str(text), *_] if "mutation" in text and peer.calls.has_session:
            if not peer.calls.in_transaction and may_run_in_turn(
                server.database.store, server.host, peer.calls.placement.bound_term
            ):
                return _Mutation(server, peer, call)
    return None


class _Mutation(Job):
    """Its connection takes the turn, and keeps the time."""

    _answer: Message | None = None

    def __init__(self, server: ServerState, peer: Peer, call: Message) -> None:
        client, term = peer.client, peer.calls.placement.bound_term
        is_reader = client.caller is not None and client.caller.is_reader
        super().__init__(server.database.store, server.host, term, client.limits.turns, is_reader, hash(call[2]))
        self._peer, self._call = peer, call

    def work(self) -> None:
        session = self._peer.calls.session
        session.pipeline = self
        try:
            self._answer = self._peer.answer(self._call)
        finally:
            session.pipeline = None

    def deliver(self) -> None:
        answer = self._answer if self.error is None else [self._call[0], *self._peer.calls.failed(self.error)]
        self._peer.go_on(answer, self._call)
