"""The conversation of a remote session (remote_session.py). It answers each command with the body of a frame."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.core.errors import CommitUnknown, NotLeader
from phantomdb.frontends.document.wire.connection import DocumentConnection
from phantomdb.server.node.mongo.node import WireNode
from phantomdb.server.node.remote_sessions.frames import DATA, DECLINED

if TYPE_CHECKING:
    from phantomdb.core.errors import PhantomError
    from phantomdb.frontends.document.values import Document
    from phantomdb.frontends.document.wire.command import Command
    from phantomdb.frontends.document.wire.messages import Request
    from phantomdb.server.admission.client import Client
    from phantomdb.server.node.server_state import ServerState


class RemoteConnection(DocumentConnection):
    """`client` has its caller already. A command that has to go to another node goes back to its gateway."""

    is_counted = False

    def __init__(self, server: ServerState, client: Client) -> None:
        node, self._has_declined = WireNode(server, client), False
        super().__init__(lambda _: node.new_session(), node)

    def answer_here(self, request: Request, command: Command, document: Document) -> bytes:
        try:
            return super().answer_here(request, command, document)
        except (NotLeader, CommitUnknown):
            if command.has_begun and command.number is None:
                raise
            self._has_declined = True
            return b""

    def receive(self, data: bytes) -> bytes:
        """A command that wants no answer gets an empty one, so that its client's next command comes after it."""
        answer = super().receive(data)
        if self.pending_bytes:
            return b""
        return DECLINED if self._has_declined else DATA + answer

    def refusal(self, error: PhantomError) -> bytes:
        """This node has a lower limit for messages than the gateway."""
        return DECLINED
