"""A blocking connection without a session, for single questions: calls out, answers in."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.protocol.drivers import BLOCKING
from phantomdb.protocol.sockets import Address
from phantomdb.protocol.transport import Transport, within

if TYPE_CHECKING:
    from phantomdb.protocol.answers import Message

CONNECT_TIMEOUT_S = 10.0


class Link:
    """`server_key` is the server's public key, for an encrypted connection. Raises Unauthorized and WrongServerKey.
    All methods raise ConnectionLost when the other side is gone, or silent for CONNECT_TIMEOUT_S."""

    def __init__(self, address: Address, server_key: bytes | None = None) -> None:
        self.address, self.transport = address, Transport(address, server_key, BLOCKING)
        self._patience = within(CONNECT_TIMEOUT_S)
        BLOCKING.finish(self.transport.open(self._patience))
        self.socket = self.transport.socket

    def send(self, message: Message) -> None:
        """Raises TypeError or ValueError if the message has a value that cannot be sent."""
        self.transport.send(message)

    def answer(self, number: int) -> Message:
        """The answer to the call with this number."""
        return self.transport.poll(number) or BLOCKING.finish(self.transport.answer(number, self._patience))

    def clear_timeout(self) -> None:
        """Wait for answers without a timeout from now on."""
        self._patience = within(None)

    def close(self) -> None:
        self.transport.close()
