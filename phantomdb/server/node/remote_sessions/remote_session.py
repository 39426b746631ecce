"""A remote session, whose client is connected to another node. To this node it is a client like any other, except
that its bytes come in frames, and that it has the session only between MOVE and BACK."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.core.errors import CorruptionError
from phantomdb.query.errors import SessionTerminated
from phantomdb.query.frontends.moving import Counterpart, MovingConversation
from phantomdb.query.plugins import frontend
from phantomdb.server.node.hosted_peer import HostedPeer
from phantomdb.server.node.mongo.peer import Conversation
from phantomdb.server.node.remote_sessions import frames
from phantomdb.server.node.remote_sessions.accepting import LinkedPeer
from phantomdb.server.node.remote_sessions.frames import DATA

if TYPE_CHECKING:
    import socket

    from phantomdb.server.admission.client import Origin
    from phantomdb.server.node.remote_sessions.links import Links

PROTOCOL = "postgres"  # the only one whose sessions move


class RemoteSessionPeer(LinkedPeer, HostedPeer):
    """Methods are for the loop's thread unless they say otherwise."""

    _moving: MovingConversation  # these two are set with the conversation
    _counterpart: Counterpart

    def __init__(self, links: Links, connection: socket.socket, origin: Origin) -> None:
        super().__init__(links, connection, origin, frontend(PROTOCOL))
        self._is_vacant = True  # the session is elsewhere
        self._has_told_progress = False  # with the last answer
        self._kind = DATA  # of the frame for the next answer

    # ---------------------------------------------------------------- frames from the gateway

    def _take_frame(self, body: bytes) -> None:
        kind = body[:1]
        if kind == frames.MOVE:
            if not self._links.member.takes_sessions:
                self._moving.has_declined = True
                self._host.end(SessionTerminated("this node takes no sessions now"))
                return
            _, self._image, request = frames.image_in(body)
            self._is_vacant = False
            self.take(request)
        elif kind == frames.CANCEL:
            self._host.interrupt()
        elif kind == frames.TERMINATE:
            self._host.end(SessionTerminated())
        else:
            raise CorruptionError("a gateway has sent a frame that makes no sense here")

    def receive(self, data: bytes) -> None:
        if data and not self._is_busy:  # a cancellation may follow at once
            self._host.note_request(True)
        super().receive(data)

    # ---------------------------------------------------------------- the conversation

    def _begin(self) -> Conversation:
        """In a thread of the pool. Raises Unauthorized if this node does not know the client's key."""
        hello = self._stand_in()
        conversation = self._conversation = super()._begin()
        self._host.is_remote_session = True
        session = self._host.begin_session(self.client.open_session(self._server.database, hello.database))
        session.backend.become_remote_session(hello.pid, hello.started_s)
        self._moving.begin_as_remote_session(session)
        self._counterpart, self._passes_data = self._moving.counterpart(), True
        self._answer_hello()
        return conversation

    def _take_over(self) -> None:
        """Called where the conversation may run, before the bytes that came with a move."""
        image, self._image, self._handled_bytes = self._image, None, 0
        self._host.session.backend.is_away = False
        self._counterpart.take_over(image)

    def commit_again(self) -> None:
        if self._end_commit is not None:  # its request is handled once more
            self._handled_bytes -= len(self._committing)
        super().commit_again()

    def _next(self, conversation: Conversation, answer: bytes, limit: int | None) -> bytes | None:
        if data := super()._next(conversation, answer, limit):
            if self._image is not None:
                self._take_over()
            self._handled_bytes += len(data)
        return data

    # ---------------------------------------------------------------- frames to the gateway

    def send_bytes(self, data: bytes) -> None:
        """Sends a part of an answer, while its request still runs."""
        with self._mutex:
            self._put_frame(self._with_progress(data, is_last=False))

    def _with_progress(self, answer: bytes, *, is_last: bool) -> bytes:
        progress = self._counterpart.progress(answer, is_last)
        if progress is None or self._conversation is None:
            self._has_told_progress = False
            return DATA + answer
        (reached, image), self._has_told_progress = progress, True
        answered_bytes = self._handled_bytes - self._conversation.pending_bytes
        return frames.with_image(frames.PROGRESS, answered_bytes, image, bytes((reached,)) + answer)

    def _put(self, data: bytes) -> None:
        """Sends an answer, and with it the session if that can go."""
        if self._kind is not DATA:
            body = self._kind + data
        elif (image := self._counterpart.hand_back()) is None:
            body, self._is_vacant = self._with_progress(data, is_last=True), False
        else:
            body, self._is_vacant = frames.with_image(frames.BACK, self._handled_bytes, image, data), True
        if self._is_admitted:
            self._host.session.backend.is_away = self._is_vacant
        self._put_frame(body)

    def _finish(self, answer: bytes) -> None:
        if not self._is_admitted or self._moving.has_declined:
            self._kind = frames.DECLINED
        else:
            self._kind = frames.END
            if isinstance(self._host.ending, SessionTerminated):  # the session may be on its way back
                with self._mutex:
                    self._put_frame(frames.TERMINATE)
        super()._finish(answer)

    def announce_stop(self) -> None:
        """A gateway that can go on without this node needs only the end of the link."""
        if self._is_admitted and not self._is_busy and (self._is_vacant or not self._has_told_progress):
            self._kind = frames.DECLINED if self._is_vacant else frames.END
            super().announce_stop()
