"""A remote session, whose client is connected to another node. To this node it is a client like any other, except
that its bytes come in frames, and that it has the session only between MOVE and BACK."""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from phantomdb.core.errors import CorruptionError
from phantomdb.protocol import curve
from phantomdb.protocol.errors import Unauthorized
from phantomdb.query.errors import SessionTerminated
from phantomdb.query.frontends.moving import Counterpart, MovingConversation
from phantomdb.query.plugins import frontend
from phantomdb.query.roles import role_named
from phantomdb.server._ext import Framing, RemoteEnd, Sender
from phantomdb.server.admission.authentication import Caller
from phantomdb.server.node.hosted_peer import HostedPeer
from phantomdb.server.node.mongo.peer import Conversation
from phantomdb.server.node.remote_sessions import frames
from phantomdb.server.node.remote_sessions.frames import DATA

if TYPE_CHECKING:
    import socket

    from phantomdb.server.admission.client import Origin
    from phantomdb.server.node.remote_sessions.links import Links

PROTOCOL = "postgres"  # the only one whose sessions move


class RemoteSessionPeer(RemoteEnd, HostedPeer):
    """Methods are for the loop's thread unless they say otherwise. Raises Unauthorized if the link would not be
    encrypted though it has to be."""

    _moving: MovingConversation  # these two are set with the conversation
    _counterpart: Counterpart

    def __init__(self, links: Links, connection: socket.socket, origin: Origin) -> None:
        super().__init__(links.server, connection, origin, frontend(PROTOCOL))
        self._links, self._framing, self.node = links, Framing(), 0
        self._handshake: curve.Server | None = None
        if links.is_encrypted and links.server.secret is not None:
            self._handshake = curve.Server(links.server.secret)
        elif origin.is_remote:
            raise Unauthorized
        self._hello: frames.Hello | None = None
        self._is_vacant = True  # the session is elsewhere
        self._has_told_progress = False  # with the last answer
        self._kind = DATA  # of the frame for the next answer

    # ---------------------------------------------------------------- frames from the gateway

    def _take_body(self, body: bytes) -> None:
        """Raises CorruptionError and Unauthorized."""
        if self._handshake is not None and self._framing.channel is None:
            with self._mutex:
                Sender._put(self, self._handshake.answer(body))
            self._framing.channel = self._handshake.channel
        elif not self._is_admitted:
            self._greet(body)
        elif not self._is_ending:
            self._take_frame(body)

    def _greet(self, body: bytes) -> None:
        if self._hello is not None or body[:1] != frames.HELLO:
            raise CorruptionError("a link between nodes begins with one hello")
        try:
            hello = msgspec.msgpack.decode(body[1:], type=frames.Hello)
        except msgspec.DecodeError as error:
            raise CorruptionError(f"the hello of a link cannot be read: {error}") from None
        if not self._links.member.identity.accepts(hello.password) or hello.protocol != self.client.protocol:
            raise Unauthorized
        self._hello, self.node = hello, hello.node
        self._framing.received.limit = frames.FRAME_BYTES_MAX
        self._links.watch(self)
        self.wake()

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
        hello, keys = self._hello, self._server.admission.keys
        assert hello is not None
        key = next((key for key in keys.all() if key.id == hello.key_id), None)
        caller = Caller(hello.name, role_named(hello.role), key, has_password=hello.has_password)
        if (key is None) != (not hello.key_id) or not keys.knows(caller):
            raise Unauthorized
        self.client.stand_in(caller, hello.address)
        conversation = self._conversation = super()._begin()
        self._host.is_remote_session = True
        session = self._host.begin_session(self.client.open_session(self._server.database, hello.database))
        session.backend.become_remote_session(hello.pid, hello.started_s)
        self._moving.begin_as_remote_session(session)
        self._counterpart, self._passes_data = self._moving.counterpart(), True
        self._note_login(b"")
        with self._mutex:
            self._put_frame(frames.HELLO)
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

    def _put_frame(self, body: bytes) -> None:
        """For any thread that holds the mutex."""
        Sender._put(self, self._framing.framed(body))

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

    def close_if_unused(self, since_s: float) -> None:
        """The gateway sees to that."""

    def leave(self) -> None:
        self._links.forget(self)
        super().leave()
