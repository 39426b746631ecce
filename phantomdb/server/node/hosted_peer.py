"""One client of a plug-in that runs its requests through a Host (hosting.py), such as PostgreSQL's protocol.

The dispatcher decides where each request runs. The answer to a commit is held back until the commit has an outcome.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.core.errors import CommitUnknown, PhantomError
from phantomdb.query.errors import SessionTerminated
from phantomdb.query.frontends.moving import MovingConversation
from phantomdb.server.node.dispatcher import Dispatcher
from phantomdb.server.node.mongo.peer import Conversation, WirePeer

if TYPE_CHECKING:
    import socket

    from phantomdb.core.storage.term import Term
    from phantomdb.core.storage.transactions import KeyTransaction
    from phantomdb.query.frontends import interfaces
    from phantomdb.query.frontends.interfaces import HostedFrontend
    from phantomdb.server.admission.client import Origin
    from phantomdb.server.node.hosting import NodeHost
    from phantomdb.server.node.server_state import ServerState


class HostedConversation:
    """A Conversation of a WirePeer for a plug-in that knows its messages, and runs its requests through a Host."""

    def __init__(self, host: NodeHost, own: interfaces.Conversation) -> None:
        self._host, self._own, self.is_open = host, own, True
        self.refusal, self.interrupt = own.refusal, host.interrupt
        self.answer_at_once = own.answer_at_once  # the peer asks the host first

    @property
    def has_more(self) -> bool:
        return self._own.has_more or (self.is_open and (self._host.ending is not None or self._host.has_locks_to_drop))

    @property
    def pending_bytes(self) -> int:
        return self._own.pending_bytes

    def receive(self, data: bytes) -> bytes:
        host, own = self._host, self._own
        host.note_request(True)
        answer = own.receive(data) if host.ending is None else b""
        self.is_open = own.is_open
        if host.has_locks_to_drop:
            host.drop_lost_locks()
        host.note_request(own.pending_bytes > 0)
        host.after_call()
        if self.is_open and (ending := host.ending) is not None:
            self.is_open = False
            return answer + self.refusal(ending)
        return answer

    def close(self) -> None:
        try:
            self._own.close()
        finally:
            self._host.close()


class HostedPeer(WirePeer):
    """Methods are for the loop's thread unless they say otherwise."""

    def __init__(self, server: ServerState, connection: socket.socket, origin: Origin, plugin: HostedFrontend) -> None:
        super().__init__(server, connection, origin, plugin)
        self._hosted = plugin
        self._moving: MovingConversation | None = None  # the conversation, if it can do more in a cluster
        self._dispatcher = Dispatcher(server, self, self.client)

    def _begin(self) -> Conversation:
        from phantomdb.query.activity.messages import Tls
        from phantomdb.server.node.hosting import NodeHost

        cipher = self.connection.cipher() if hasattr(self.connection, "cipher") else None
        binding = getattr(self.connection, "binding", b"")
        self._host = NodeHost(self._server, self.client, self, self._dispatcher, Tls(*cipher or ()), binding)
        own = self._hosted.converse(self._host)
        if self._server.across_nodes is not None and isinstance(own, MovingConversation):
            self._moving = own
        return HostedConversation(self._host, own)

    def _wait_in_loop(self, data: bytes) -> bool:
        """Lets a request that has got no answer wait for a row or a grant. Returns False if it needs a thread. The
        caller holds the mutex."""
        self._host.note_request(True)  # a cancellation may come before a thread has taken the request
        self._is_busy = self._host.may_run_inline(after_waiting=True) and self._dispatcher.wait(data)
        return self._is_busy

    def _start_work(self, term: Term | None = None) -> None:
        super()._start_work(self._dispatcher.term)

    def announce_stop(self) -> None:
        """Tells an idle client why its connection ends. A busy one gets no error, which would deny a commit that may
        still take effect."""
        with self._mutex:
            is_idle = self._is_admitted and not (self._is_busy or self._is_ending)
            if is_idle and self._conversation is not None:
                self._put(self._conversation.refusal(SessionTerminated("the server is stopping; connect again")))

    def leave(self) -> None:
        if self._end_commit is not None:  # the commit goes on without its session
            self._dispatcher.end_open(CommitUnknown())
            self.answer_commit(CommitUnknown())
        self._dispatcher.take_thread()
        super().leave()

    def _end_request(self, answer: bytes) -> None:
        """Ends a request that has waited here. What has arrived meanwhile gets a thread."""
        assert self._conversation is not None
        with self._mutex:
            if answer:
                self._put(answer)
            has_more = self._is_busy = bool(self._received) or self._conversation.has_more
        if has_more:
            self._start_work()

    def stop_waiting(self) -> None:
        """Has the loop move the waiting request to a thread. Any thread may call this."""
        self._server.soon(self._dispatcher.take_thread)

    def await_commit(self, done: Callable[[], object]) -> None:
        """Called inside answer_at_once(): under the mutex, or while the connection is busy already. `done` is called
        before the answer is sent, unless the request runs again."""
        self._end_commit, self._is_busy = done, True

    def answer_commit(self, error: Exception | None) -> None:
        done, self._end_commit, answer, self._held = self._end_commit, None, self._held, b""
        if done is None:
            return
        if error is not None:
            answer = self._without_commit(answer, error)
            self.client.note("commit", error.code if isinstance(error, PhantomError) else CommitUnknown.code, 0.0)
        done()
        self._end_request(answer)

    def _without_commit(self, answer: bytes, error: Exception) -> bytes:
        """The connection outlives a commit of unknown outcome, if its conversation can say so."""
        if isinstance(error, CommitUnknown) and self._moving and (failure := self._moving.with_error(answer, error)):
            return failure
        self._host.ending = error if isinstance(error, PhantomError) else CommitUnknown()
        return b""

    # ---------------------------------------------------------------- the Line of dispatcher.py

    def is_brief(self, request: bytes) -> bool:
        return self._moving is not None and self._moving.is_brief(request)

    def run_inline(self, request: bytes) -> bool:
        if (answer := self._answer_at_once(request)) is None:
            return False
        self._host.note_request(False)
        if self._end_commit is None:
            self._end_request(answer)
        else:
            self._held, self._committing = answer, request
        return True

    def run_in_thread(self, request: bytes) -> None:
        with self._mutex:
            self._received[:0] = request
        self._start_work()

    def prepare_commit(self, transaction: KeyTransaction) -> bool:
        return True

    def note_outcome(self, error: Exception | None) -> None:
        self._server.soon(partial(self.answer_commit, error))

    def commit_again(self) -> None:
        if self._end_commit is not None:  # else the client has left
            self._end_commit, self._held = None, b""
            self.run_in_thread(self._committing)
