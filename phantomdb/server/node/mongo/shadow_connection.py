"""The conversation of a shadow (shadow.py). It answers each command with the body of a frame."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.frontends.document.wire.connection import DocumentConnection
from phantomdb.server.node.mongo.node import WireNode
from phantomdb.server.node.shadows.frames import DATA, DECLINED

if TYPE_CHECKING:
    from phantomdb.core.errors import PhantomError
    from phantomdb.core.support.cancellation import Cancellation
    from phantomdb.frontends.document.wire.messages import Request
    from phantomdb.server.admission.client import Client
    from phantomdb.server.node.server_state import ServerState


class _ShadowNode(WireNode):
    """A command that has to go to another node goes back to its home."""

    has_declined = False

    def forward(self, request: Request, login: Request | None, running: Cancellation) -> bytes:
        self.has_declined = True
        return b""


class ShadowConnection(DocumentConnection):
    """`client` has its caller already."""

    is_counted = False

    def __init__(self, server: ServerState, client: Client) -> None:
        node = self._shadow_node = _ShadowNode(server, client, is_encrypted=False)
        super().__init__(lambda _: node.new_session(), node)

    def receive(self, data: bytes) -> bytes:
        """A command that wants no answer gets an empty one, so that its client's next command comes after it."""
        answer = super().receive(data)
        if self.pending_bytes:
            return b""
        return DECLINED if self._shadow_node.has_declined else DATA + answer

    def refusal(self, error: PhantomError) -> bytes:
        """This node has a lower limit for messages than the home."""
        return DECLINED
