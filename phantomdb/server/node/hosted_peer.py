"""One client of a plug-in that runs its requests through a Host (hosting.py), such as PostgreSQL's protocol.

The loop's thread runs what the conversation can answer at once. Three kinds of such requests have to wait, and need no
thread for that: a commit, whose answer is held back until the disk has it (changes.py); a change of a locked row, which
runs again when the row is free (brief_waits.py); and in a cluster a transaction's statement that needs a timestamp
grant (across_nodes.py). The connection is busy meanwhile.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.core.errors import CommitUnknown
from phantomdb.core.errors.statements import SessionTerminated
from phantomdb.core.frontends.moving import MovingConversation
from phantomdb.core.storage.sharding.router import WouldBlock
from phantomdb.server.node.mongo.peer import Conversation, WirePeer

if TYPE_CHECKING:
    import socket

    from phantomdb.core.frontends import interfaces
    from phantomdb.core.frontends.interfaces import HostedFrontend
    from phantomdb.core.storage.locks.holder import Obstacle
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
        return self._own.has_more or (self.is_open and self._host.ending is not None)

    @property
    def pending_bytes(self) -> int:
        return self._own.pending_bytes

    def receive(self, data: bytes) -> bytes:
        host, own = self._host, self._own
        host.note_request(True)
        answer = own.receive(data) if (has_run := host.ending is None) else b""
        self.is_open = own.is_open
        if has_run and self.is_open and host.ending is not None:
            host.outlive_term()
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
        self._blocked: bytes | None = None  # the request that waits for a row or a grant
        self.has_grant = False  # the loop runs a request with a grant that was asked for after it came

    def _begin(self) -> Conversation:
        from phantomdb.core.activity.messages import Tls
        from phantomdb.server.node.hosting import NodeHost

        cipher = self.connection.cipher() if hasattr(self.connection, "cipher") else None
        self._host = NodeHost(self._server, self.client, self, Tls(*cipher or ()))
        own = self._hosted.converse(self._host)
        if self._server.across_nodes is not None and isinstance(own, MovingConversation):
            self._moving = own
        return HostedConversation(self._host, own)

    def _wait_in_loop(self, data: bytes) -> bool:
        """Lets a request that has got no answer wait for a row or a grant. Returns False if it needs a thread. The
        caller holds the mutex."""
        self._host.note_request(True)  # a cancellation may come before a thread has taken the request
        if (obstacle := self._host.take_obstacle()) is None:
            return self._await_grant(data)
        self._blocked, self._is_busy = data, True
        self._server.soon(partial(self._server.brief_waits.add, self, obstacle))
        return True

    @property
    def has_waited(self) -> bool:
        """Whether the request that the loop runs has waited for a row."""
        return self._blocked is not None and not self.has_grant

    def announce_stop(self) -> None:
        """Tells an idle client why its connection ends. A busy one gets no error, which would deny a commit that may
        still take effect."""
        with self._mutex:
            is_idle = self._is_admitted and not (self._is_busy or self._is_ending)
            if is_idle and self._conversation is not None:
                self._put(self._conversation.refusal(SessionTerminated("the server is stopping; connect again")))

    def leave(self) -> None:
        if self._end_commit is not None:  # the commit goes on without its session
            self._answer_commit(CommitUnknown())
        self.take_thread()
        super().leave()

    def _end_request(self, answer: bytes) -> None:
        """Ends a request that has waited here. What has arrived meanwhile gets a thread."""
        assert self._conversation is not None
        with self._mutex:
            if answer:
                self._put(answer)
            has_more = self._is_busy = bool(self._received) or self._conversation.has_more
        if has_more:
            self._server.submit(self._work)

    # ---------------------------------------------------------------- commits

    def await_commit(self, position: tuple[int, int], end: Callable[[Exception | None], None]) -> None:
        """Called inside answer_at_once(): under the mutex, or while the connection is busy already."""
        self._end_commit, self._is_busy = end, True
        self._server.changes.begun.append((position, self._note_outcome))

    def await_outcome(self, end: Callable[[Exception | None], None]) -> Callable[[Exception | None], None]:
        """Does what await_commit() does, for a commit in a group. Returns the function that takes its error, in any
        thread. After any error but CommitUnknown the request runs again in a thread, and `end` is not called."""
        self._end_commit, self._is_busy = end, True
        return self._note_outcome_in_group

    def _note_outcome_in_group(self, error: Exception | None) -> None:
        if error is None or isinstance(error, CommitUnknown):
            self._note_outcome(error)
        else:
            self._server.soon(self._commit_again)

    def _commit_again(self) -> None:
        if self._end_commit is not None:  # else the client has left
            self._end_commit, self._held, self._blocked = None, b"", self._committing
            self.take_thread()

    def _note_outcome(self, error: Exception | None) -> None:
        """Has the loop answer a commit that has ended. Any thread may call this."""
        self._server.soon(partial(self._answer_commit, error))

    def _answer_commit(self, error: Exception | None) -> None:
        end, self._end_commit, answer, self._held = self._end_commit, None, self._held, b""
        if end is None:
            return
        try:
            end(error)
        except Exception:  # a fault of ours; the client must not wait for ever
            self.hang_up()
            self._end_request(b"")
            raise
        self._end_request(answer if error is None else b"")

    # ---------------------------------------------------------------- timestamp grants

    def _await_grant(self, data: bytes) -> bool:
        """Lets a request wait for the node's next grant, if it lacks nothing else. Returns whether it waits."""
        across, moving = self._server.across_nodes, self._moving
        if across is None or moving is None or not (self._host.lacks_only_grant() and moving.is_brief(data)):
            return False
        self._blocked, self._is_busy = data, True
        across.await_tick(partial(self._run_with_grant, data))
        return True

    def _run_with_grant(self, data: bytes, has_grant: bool) -> None:
        if data is not self._blocked:  # it has taken a thread, and the grant is too old for a later request
            return
        if (obstacle := self.run_again(has_grant)) is not None:
            self._server.brief_waits.add(self, obstacle)

    # ---------------------------------------------------------------- a Waiter of brief_waits.py

    def run_again(self, has_grant: bool = False) -> Obstacle | None:
        if self._blocked is None:
            return None
        answer, self.has_grant = None, has_grant
        try:
            answer = self._answer_at_once(self._blocked, has_grant)
        except WouldBlock:  # it needs another node, and so a thread
            pass
        except Exception:  # noqa: BLE001 - as in NodeServer: keep serving the others
            self._blocked = b""
            self.hang_up()
        self.has_grant = False
        if answer is not None:
            data, self._blocked = self._blocked, None
            self._host.note_request(False)
            if self._end_commit is None:
                self._end_request(answer)
            else:
                self._held, self._committing = answer, data
        elif (obstacle := self._host.take_obstacle()) is not None:
            return obstacle
        else:
            self.take_thread()
        return None

    def stop_waiting(self) -> None:
        """Has the loop move the waiting request to a thread. Any thread may call this."""
        self._server.soon(self.take_thread)

    def take_thread(self) -> None:
        data, self._blocked = self._blocked, None
        if data is not None:
            with self._mutex:
                self._received[:0] = data
            self._server.submit(self._work)
