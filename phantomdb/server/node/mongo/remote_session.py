"""Runs the writes that another node passes on (gateway.py), as those of a client like any other."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.core.errors import CorruptionError
from phantomdb.server.node.remote_sessions.accepting import LinkedPeer
from phantomdb.server.node.remote_sessions.frames import CANCEL, DATA, DECLINED

if TYPE_CHECKING:
    from phantomdb.server.node.mongo.peer import Conversation


class RemoteWirePeer(LinkedPeer):
    """Methods are for the loop's thread unless they say otherwise."""

    def _begin(self) -> Conversation:
        """In a thread of the pool, since PyMongo takes long to load. Raises Unauthorized."""
        from phantomdb.server.node.mongo.remote_connection import RemoteConnection

        self._stand_in()
        conversation = self._conversation = RemoteConnection(self._server, self.client)
        self._answer_hello()
        return conversation

    def _take_frame(self, body: bytes) -> None:
        assert self._conversation is not None
        if body == CANCEL:
            self._conversation.interrupt()
        elif body[:1] != DATA:
            raise CorruptionError("a gateway has sent a frame that makes no sense here")
        elif self._links.member.takes_sessions:
            self.receive(body[1:])
        else:
            self.send_bytes(DECLINED)

    def _put(self, data: bytes) -> None:
        if data:
            self._put_frame(data)

    def announce_stop(self) -> None:
        """A command may be on its way."""
        if self._is_admitted and not self._is_busy:
            self.send_bytes(DECLINED)
