"""One client of MongoDB's protocol or of a plug-in's: bytes go to the protocol's object, and its answers come back."""

from __future__ import annotations

import logging
import threading
from typing import TYPE_CHECKING, Protocol, cast

from phantomdb.core.errors import LimitExceeded, PhantomError
from phantomdb.core.storage.sharding.router import WouldBlock
from phantomdb.core.support.stopping import waiting
from phantomdb.query.errors import StatementCancelled
from phantomdb.server._ext import STRANGER_BYTES_MAX, STREAMED_BYTES, UNREAD_BYTES, Answering
from phantomdb.server.admission.client import Client

if TYPE_CHECKING:
    import socket
    from collections.abc import Callable

    from phantomdb.core.storage.term import Term
    from phantomdb.query.frontends.interfaces import HostedFrontend, WireFrontend
    from phantomdb.query.support.cancellation import Cancellation
    from phantomdb.server.admission.client import Origin
    from phantomdb.server.node.server_state import ServerState

LOOK_S = 0.1  # between two looks whether a request that waits for its client to read has been cancelled
log = logging.getLogger("phantomdb.server")


class Conversation(Protocol):
    """A protocol's side of one connection. It passes each request through its Client."""

    is_open: bool  # False: the connection ends when the answers have been sent

    @property
    def has_more(self) -> bool:
        """Whether receive(b"") has another request to answer."""

    @property
    def pending_bytes(self) -> int:
        """How much it has of a request that is not complete."""

    def receive(self, data: bytes) -> bytes:
        """The bytes to send. An error ends the connection."""

    def refusal(self, error: PhantomError) -> bytes:
        """The answer to the request that is not complete, if the protocol has one."""

    def answer_at_once(self, data: bytes) -> bytes | None:
        """Called in the loop's thread between requests. None: the bytes are for receive()."""

    def interrupt(self) -> None:
        """Interrupts the running request. Any thread may call this."""

    def close(self) -> None: ...


class WirePeer(Answering):
    """One client that speaks the protocol of `plugin`, or else MongoDB's. Methods are for the loop's thread unless they
    say otherwise."""

    def __init__(
        self,
        server: ServerState,
        connection: socket.socket,
        origin: Origin,
        plugin: WireFrontend | HostedFrontend | None = None,
    ) -> None:
        super().__init__(server, connection, WouldBlock)
        admission, self._plugin = server.admission, plugin
        self._is_hosted = hasattr(plugin, "converse")
        limits = admission.programs if plugin is None or self._is_hosted else admission.plugins
        self.client = Client(admission, limits, "mongodb" if plugin is None else plugin.name, origin, self.hang_up)
        self._counted = 0  # of the answers without a thread, how many the counters have
        # The mutex guards what is below, too.
        self._was_read = threading.Condition(self._mutex)  # type: ignore[arg-type]
        self._end_input: Callable[[], None] | None = None  # of a conversation that goes on after its client has closed
        self._has_closed = False  # the client has

    @property
    def _is_running(self) -> bool:
        return self._is_busy and not self._is_stalled

    @property
    def is_answering(self) -> bool:
        return self._is_running and not self._is_ending

    def _awaits_answer(self) -> bool:
        """Called at the end of the input. Returns whether the connection stays until the client has its answer."""
        with self._mutex:
            self._has_closed = True
            # A plug-in's client may close its output and then read, as netcat does. If it is gone altogether, the loop
            # calls again in spite of the pause. A session of a hosted one ends at once, and its statement too.
            awaits_answer = (
                self._plugin is not None
                and not (self._is_hosted and self._is_admitted)
                and (not self.is_paused)
                and (self.is_answering or self.has_unsent)
            )
            if awaits_answer:
                self._set_paused(True)
            return awaits_answer

    def _start_work(self, term: Term | None = None) -> None:
        """Any thread may call this. A login takes long, and so runs aside."""
        self._server.run_in_turn(self._work, term, id(self) if self._is_admitted else None)

    def wake(self) -> None:
        """Lets the conversation send what it has. Any thread may call this."""
        self.receive(b"")

    def count_fast_calls(self) -> None:
        """Reports the calls that were answered without a thread to the client's counters. Any thread may call this."""
        with self._mutex:
            count, self._counted = self._fast_count - self._counted, self._fast_count
        if count:
            self.client.note_fast_calls(count)

    def flush(self) -> None:
        super().flush()
        with self._mutex:
            self._was_read.notify()
            goes_on = self._is_stalled and len(self._unsent) <= UNREAD_BYTES // 2
            self._is_stalled = self._is_stalled and not goes_on
            if self._is_ending and not self._unsent:
                self.end_output()
            self._resume()
        if goes_on:
            self._server.submit(self._work)

    def announce_stop(self) -> None:
        """Called before a server that stops ends the connection."""

    def leave(self) -> None:
        """The client is gone."""
        with self._mutex:
            self._is_gone = True
            is_running = self._is_running
            self._is_draining = self._has_closed and self._end_input is not None and self.is_answering
        if self._is_draining and self._end_input is not None:
            self._end_input()
        elif is_running and self._conversation is not None:
            self._conversation.interrupt()
        self.connection.close()
        self.count_fast_calls()
        if not self._is_draining:
            self.client.close()
        if not is_running:
            self._server.submit(self._close)

    # ---------------------------------------------------------------- in a thread of the pool

    @staticmethod
    def _too_large(limit: int) -> LimitExceeded:
        return LimitExceeded(f"a message may have at most {limit:,} bytes here")

    def _fail(self, error: BaseException) -> None:
        if not isinstance(error, PhantomError):
            log.error("connection", exc_info=error, extra={"facts": {"protocol": self.client.protocol}})
        conversation = self._conversation
        self._finish(conversation.refusal(error) if conversation and isinstance(error, LimitExceeded) else b"")

    def send_when_read(self, data: bytes, running: Cancellation | None) -> None:
        """Sends a part of an answer, and waits until the client has read most of it. Raises StatementCancelled."""
        self.send_bytes(data)
        while True:
            if running is not None:
                running.check()
            if self._is_gone:
                raise StatementCancelled("the client is gone")
            if len(self._unsent) <= STREAMED_BYTES:
                return
            with waiting(), self._was_read:
                self._was_read.wait_for(lambda: len(self._unsent) <= STREAMED_BYTES, LOOK_S)

    def _begin(self) -> Conversation:
        """Makes the conversation. This is not for the loop's thread: PyMongo takes long to load, and a plug-in may log
        in at once."""
        if self._plugin is not None:
            from phantomdb.server.node.plugins import PluginConversation

            return PluginConversation(self._server, self.client, cast("WireFrontend", self._plugin))
        from phantomdb.frontends.document.wire.connection import DocumentConnection
        from phantomdb.server.node.mongo.node import WireNode

        node = WireNode(self._server, self.client)
        conversation = DocumentConnection(node.log_in, node)
        self._end_input = conversation.end_input
        return conversation

    def _limit(self) -> int | None:
        """Returns the most bytes that a message may have."""
        limit = self.client.limits.message_bytes
        return min(limit or STRANGER_BYTES_MAX, STRANGER_BYTES_MAX) if self.client.needs_key else limit

    def _note_login(self, answer: bytes) -> None:
        if self.client.caller is not None:
            self._is_admitted = True
            self._server.admit(self.connection)
        elif answer and not self._is_hosted:
            self._server.tolerate(self.connection)

    def _finish(self, answer: bytes) -> None:
        """Ends the connection after this answer. Input is read and dropped until the client closes, because the system
        resets a connection that is closed with unread input, and the answer would be lost."""
        with self._mutex:
            self._put(answer)
            self._is_ending = True
            self._received.clear()
            if not self._is_gone:
                self._resume()
                if not self._unsent:
                    self.end_output()
                self._server.expect_hello(self.connection)  # which limits how long that takes
        self._close()  # it stays busy, so leave() does not close it again

    def _close(self) -> None:
        if self._is_draining:
            self.client.close()
        if self._conversation is not None:
            self._conversation.close()
