"""The end of a link that a gateway has opened: its encryption, its hello, and the client that it stands for."""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from phantomdb.core.errors import CorruptionError
from phantomdb.protocol import curve
from phantomdb.protocol.errors import Unauthorized
from phantomdb.query.roles import role_named
from phantomdb.server._ext import Framing, RemoteEnd, Sender
from phantomdb.server.admission.authentication import Caller
from phantomdb.server.node.mongo.peer import WirePeer
from phantomdb.server.node.remote_sessions import frames

if TYPE_CHECKING:
    import socket

    from phantomdb.query.frontends.interfaces import HostedFrontend
    from phantomdb.server.admission.client import Origin
    from phantomdb.server.node.remote_sessions.links import Links


class LinkedPeer(RemoteEnd, WirePeer):
    """The base of the remote sessions of all protocols. Methods are for the loop's thread unless they say otherwise.
    Raises Unauthorized if the link would not be encrypted though it has to be."""

    def __init__(
        self, links: Links, connection: socket.socket, origin: Origin, plugin: HostedFrontend | None = None
    ) -> None:
        super().__init__(links.server, connection, origin, plugin)
        self._links, self._framing, self.node = links, Framing(), 0
        self._handshake: curve.Server | None = None
        if links.is_encrypted and links.server.secret is not None:
            self._handshake = curve.Server(links.server.secret)
        elif origin.is_remote:
            raise Unauthorized
        self._hello: frames.Hello | None = None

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
        raise NotImplementedError

    def _put_frame(self, body: bytes) -> None:
        """For any thread that holds the mutex."""
        Sender._put(self, self._framing.framed(body))

    def _stand_in(self) -> frames.Hello:
        """Begins _begin(). Raises Unauthorized if this node does not know the client's key."""
        hello, keys = self._hello, self._server.admission.keys
        assert hello is not None
        key = next((key for key in keys.all() if key.id == hello.key_id), None)
        caller = Caller(hello.name, role_named(hello.role), key, has_password=hello.has_password)
        if (key is None) != (not hello.key_id) or not keys.knows(caller):
            raise Unauthorized
        self.client.stand_in(caller, hello.address)
        return hello

    def _answer_hello(self) -> None:
        """Ends _begin()."""
        self._note_login(b"")
        with self._mutex:
            self._put_frame(frames.HELLO)

    def close_if_unused(self, since_s: float) -> None:
        """The gateway sees to that."""

    def leave(self) -> None:
        self._links.forget(self)
        super().leave()
