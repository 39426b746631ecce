"""The shadow of a session whose client is connected to another node. To this node it is a client like any other, except
that its bytes come in frames, and that it has the session only between MOVE and BACK."""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from phantomdb.core.errors import CorruptionError
from phantomdb.core.errors.statements import SessionTerminated
from phantomdb.core.frontends import frontend
from phantomdb.core.frontends.moving import Counterpart, MovingConversation
from phantomdb.core.roles import role_named
from phantomdb.protocol import curve
from phantomdb.protocol.errors import Unauthorized
from phantomdb.server.admission.authentication import Caller
from phantomdb.server.node.hosted_peer import HostedPeer
from phantomdb.server.node.mongo.peer import Conversation
from phantomdb.server.node.sending import RECEIVED_BYTES
from phantomdb.server.node.shadows import frames
from phantomdb.server.node.shadows.frames import DATA

if TYPE_CHECKING:
    import socket

    from phantomdb.server.admission.client import Origin
    from phantomdb.server.node.shadows.links import Links

PROTOCOL = "postgres"  # the only one whose sessions move


class ShadowPeer(HostedPeer):
    """Methods are for the loop's thread unless they say otherwise. Raises Unauthorized if the link would not be
    encrypted though it has to be."""

    _moving: MovingConversation  # these two are set with the conversation
    _counterpart: Counterpart

    def __init__(self, links: Links, connection: socket.socket, origin: Origin) -> None:
        super().__init__(links.server, connection, origin, frontend(PROTOCOL))
        self._links, self._framing, self.node = links, frames.Framing(), 0
        self._handshake: curve.Server | None = None
        if links.is_encrypted and links.server.secret is not None:
            self._handshake = curve.Server(links.server.secret)
        elif origin.is_remote:
            raise Unauthorized
        self._hello: frames.Hello | None = None
        self._image: bytes | None = None  # that has come, and that the conversation has not seen yet
        self._handled_bytes = 0  # of the client, since the last move
        self._is_vacant = True  # the session is elsewhere
        self._kind = DATA  # of the frame for the next answer

    # ---------------------------------------------------------------- frames from the home node

    def read(self) -> bool:
        if data := self._recv(RECEIVED_BYTES):
            self.take_frames(data)
        return bool(data)

    def take_frames(self, data: bytes) -> None:
        """Raises CorruptionError, LimitExceeded and Unauthorized."""
        framing = self._framing
        framing.received.feed(data)
        for _, frame in framing.received.bodies():
            if self._handshake is not None and framing.channel is None:
                with self._mutex:
                    super()._put(self._handshake.answer(frame))
                framing.channel = self._handshake.channel
            elif not self._is_admitted:
                self._greet(framing.opened(frame))
            elif not self._is_ending:
                self._take_frame(framing.opened(frame))

    def _greet(self, body: bytes) -> None:
        if self._hello is not None or body[:1] != frames.HELLO:
            raise CorruptionError("a link between nodes begins with one hello")
        try:
            hello = msgspec.msgpack.decode(body[1:], type=frames.Hello)
        except msgspec.DecodeError as error:
            raise CorruptionError(f"the hello of a link cannot be read: {error}") from None
        if not self._links.member.identity.accepts(hello.password) or hello.protocol != PROTOCOL:
            raise Unauthorized
        self._hello, self.node = hello, hello.node
        self._framing.trust()
        self._links.watch(self)
        self.wake()

    def _take_frame(self, body: bytes) -> None:
        kind = body[:1]
        if kind == DATA:
            self.take(body[1:])
        elif kind == frames.MOVE:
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
            raise CorruptionError("a home node has sent a frame that makes no sense here")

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
        session = self._host.begin_session(self._server.database.session(hello.database, caller.name, caller.role))
        session.backend.become_shadow(hello.pid, hello.started_s)
        self._moving.begin_as_shadow(session)
        self._counterpart, self._own_answer = self._moving.counterpart(), self._answer_own
        self._note_login(b"")
        with self._mutex:
            super()._put(self._framing.framed(frames.HELLO))
        return conversation

    def _take_over(self) -> None:
        """Called where the conversation may run, before the bytes that came with a move."""
        image, self._image, self._handled_bytes = self._image, None, 0
        self._host.session.backend.is_away = False
        self._counterpart.take_over(image)

    def _answer_at_once(self, conversation: Conversation, data: bytes) -> bool:
        if self._image is not None:
            self._take_over()
        return super()._answer_at_once(conversation, data)

    def _answer_own(self, data: bytes) -> bytes | None:
        if (answer := self._own.answer_at_once(data)) is not None:
            self._handled_bytes += len(data)
        return answer

    def _commit_again(self) -> None:
        if self._end_commit is not None:  # its request is handled once more
            self._handled_bytes -= len(self._committing)
        super()._commit_again()

    def _next(self, conversation: Conversation, answer: bytes, limit: int | None) -> bytes | None:
        if data := super()._next(conversation, answer, limit):
            if self._image is not None:
                self._take_over()
            self._handled_bytes += len(data)
        return data

    # ---------------------------------------------------------------- frames to the home node

    def send_bytes(self, data: bytes) -> None:
        """Sends a part of an answer, while its request still runs."""
        with self._mutex:
            super()._put(self._framing.framed(DATA + data))

    def _put(self, data: bytes) -> None:
        """Sends an answer, and with it the session if that can go."""
        if self._kind is not DATA:
            body = self._kind + data
        elif (image := self._counterpart.hand_back()) is None:
            body, self._is_vacant = DATA + data, False
        else:
            body, self._is_vacant = frames.with_image(frames.BACK, self._handled_bytes, image, data), True
        if self._is_admitted:
            self._host.session.backend.is_away = self._is_vacant
        super()._put(self._framing.framed(body))

    def _finish(self, answer: bytes) -> None:
        if not self._is_admitted or self._moving.has_declined:
            self._kind = frames.DECLINED
        else:
            self._kind = frames.END
            if isinstance(self._host.ending, SessionTerminated):  # the session may be on its way back
                with self._mutex:
                    super()._put(self._framing.framed(frames.TERMINATE))
        super()._finish(answer)

    def announce_stop(self) -> None:
        if self._is_admitted and not self._is_busy:
            self._kind = frames.DECLINED if self._is_vacant else frames.END
            super().announce_stop()

    def close_if_unused(self, since_s: float) -> None:
        """The home node sees to that."""

    def leave(self) -> None:
        self._links.forget(self)
        super().leave()
