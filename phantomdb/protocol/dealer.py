"""The client's side of ZeroMQ's protocol, without a socket: bytes go in and come out.

for data in dealer.handshake(): send data if there is any, else receive into dealer.received
send dealer.encoded(call); receive into dealer.received until dealer.answer(number) is not None
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.protocol import frames
from phantomdb.protocol._ext import Frames, framed
from phantomdb.protocol.errors import Unauthorized
from phantomdb.protocol.values import codec, packed

if TYPE_CHECKING:
    from phantomdb.protocol.answers import Message
    from phantomdb.protocol.curve import Channel

ANSWER_BYTES_MAX = 1 << 32
FAR = (
    "a connection to another machine has to be encrypted: phantomdb://KEY@host:port?server=..., with the key "
    "that phantomdb serve shows"
)


class Dealer:
    """Without encryption. encoded() raises TypeError or ValueError if a message has a value that cannot be sent.
    answer() gives the answer to a call if it has been received, skips earlier ones, and raises CorruptionError."""

    def __init__(self) -> None:
        self.received = Frames(ANSWER_BYTES_MAX)
        self.encoded: Callable[[Message], bytes] = partial(framed, codec)
        self.answer: Callable[[int], Message | None] = partial(self.received.answer, codec)

    def handshake(self) -> Iterator[bytes]:
        """Yields bytes to send, or none when it has to receive more. Raises Unauthorized or CorruptionError."""
        if (yield from self._greeted(b"NULL")) != b"NULL":
            raise Unauthorized(FAR)
        yield frames.ready(b"DEALER")

    def _greeted(self, mechanism: bytes) -> Generator[bytes, None, bytes]:
        """Returns the mechanism that the server wants."""
        yield frames.greeting(mechanism)
        while (greeting := self.received.take(frames.GREETING_BYTES)) is None:
            yield b""
        return frames.mechanism_of(greeting)

    def ping(self) -> bytes:
        return frames.command(frames.PLAIN_PING)


class SealedDealer(Dealer):
    """Encrypts (curve.py) for the server with this public key. Send in the order of encoding."""

    def __init__(self, server_key: bytes) -> None:
        super().__init__()
        self._server_key = server_key

    def handshake(self) -> Iterator[bytes]:
        """Raises WrongServerKey, too."""
        from phantomdb.protocol import curve

        if (yield from self._greeted(b"CURVE")) != b"CURVE":
            raise Unauthorized("this server has no key, and does not encrypt: leave ?server= out")
        client = curve.Client(self._server_key)
        yield client.hello()
        yield client.initiate((yield from self._command()))
        self.channel = client.channel((yield from self._command()))
        self.encoded = partial(_sealed, self.channel)
        self.answer = partial(_opened_answer, self.channel, self.received, Frames(ANSWER_BYTES_MAX))

    def _command(self) -> Generator[bytes, None, bytes]:
        while True:
            for _, body in self.received.bodies():
                return body
            yield b""

    def ping(self) -> bytes:
        return self.channel.sealed(frames.PLAIN_PING, is_command=True)


def _sealed(channel: Channel, message: Message) -> bytes:
    return channel.sealed(packed(message))


def _opened_answer(channel: Channel, received: Frames, opened: Frames, number: int) -> Message | None:
    for _, body in received.bodies():
        is_command, message = channel.opened(body)
        if not is_command:
            opened.feed(frames.message(message))
            if (answer := opened.answer(codec, number)) is not None:
                return answer
    return None
