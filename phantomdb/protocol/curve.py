"""ZeroMQ's encryption, CURVE (RFC 26), for both sides of a connection.

    client                                              server, whose long-term public key S the client knows
    HELLO     C', box of zeros (C' -> S)           -->
                                                   <--  WELCOME   box of S' and a cookie (S -> C')
    INITIATE  the cookie, box of C, vouch (C' -> S') -->
                                                   <--  READY     box of its properties (S' -> C')
    MESSAGE   box of flags and the body            <->  MESSAGE

C' and S' are generated for each connection and discarded with it, so recorded traffic cannot be decrypted later, even
with the server's secret key. The client identifies itself inside the channel, by the API key in `hello`. All
cryptography is libsodium's.
"""

from __future__ import annotations

import base64
import binascii
import os
from typing import TYPE_CHECKING

from phantomdb.core.errors import CorruptionError, InvalidArgument, PhantomError
from phantomdb.protocol import frames

if TYPE_CHECKING:
    from collections.abc import Callable

MECHANISM = b"CURVE"
KEY_BYTES = 32
_HELLO, _WELCOME, _INITIATE = b"\x05HELLO\x01\x00", b"\x07WELCOME", b"\x08INITIATE"
_READY, _MESSAGE, _ERROR = b"\x05READY", b"\x07MESSAGE", b"\x05ERROR"
_HELLO_BYTES, _WELCOME_BYTES, _INITIATE_BYTES_MIN, _COOKIE_BYTES, _VOUCH_BYTES = 200, 168, 257, 96, 96
_MORE, _COMMAND = 1, 2  # of a message's flags inside the box


class WrongServerKey(PhantomError):
    """The server's key differs from the one in the URL."""

    code = "wrong_server_key"
    advice = (
        "the server's key differs from ?server= in the URL: phantomdb serve shows the right one; if that has "
        "not changed, a different server is answering"
    )


def new_key() -> bytes:
    """A new secret key."""
    return os.urandom(KEY_BYTES)


def public_key(secret: bytes) -> bytes:
    from nacl.bindings import crypto_scalarmult_base

    return crypto_scalarmult_base(secret)


def written(key: bytes) -> str:
    """The key as it is written in a URL."""
    return base64.urlsafe_b64encode(key).decode().rstrip("=")


def read(text: str) -> bytes:
    """Decode a key from a URL. Raises InvalidArgument."""
    try:
        key = base64.urlsafe_b64decode(text + "=")
    except (binascii.Error, ValueError):
        key = b""
    if len(key) != KEY_BYTES:
        raise InvalidArgument(f"{text!r} is not a server's key: phantomdb serve shows it, 43 letters and digits")
    return key


class Channel:
    """Encrypts and decrypts messages after the handshake. One thread at a time may seal, and one may open."""

    def __init__(self, secret: bytes, other: bytes, sent: bytes, received: bytes) -> None:
        from nacl.bindings import crypto_box_afternm, crypto_box_beforenm, crypto_box_open_afternm

        self._seal: Callable[..., bytes] = crypto_box_afternm
        self._open: Callable[..., bytes] = crypto_box_open_afternm
        self._shared = crypto_box_beforenm(other, secret)
        self._sent, self._received = sent, received  # prefixes of the nonces
        self._sent_count, self._received_count = 2, 1  # the highest nonces that the handshake uses

    def sealed(self, body: bytes, *, is_command: bool = False) -> bytes:
        """The frame of a message."""
        self._sent_count += 1
        nonce = self._sent_count.to_bytes(8, "big")
        return frames.message(
            _MESSAGE
            + nonce
            + self._seal(bytes((_COMMAND if is_command else 0,)) + body, self._sent + nonce, self._shared)
        )

    def opened(self, frame: bytes) -> tuple[bool, bytes]:
        """Decrypts a frame. Returns whether it is a command, and its body. Raises CorruptionError if the frame is
        forged or replayed."""
        nonce = frame[8:16]
        count = int.from_bytes(nonce, "big")
        if not frame.startswith(_MESSAGE) or len(nonce) < 8 or count <= self._received_count:
            raise CorruptionError("an encrypted message was expected")
        body = _opened(self._open, frame[16:], self._received + nonce, self._shared)
        self._received_count = count
        if not body or (body[0] & _MORE and len(body) > 1):
            raise CorruptionError("a message must have one part")
        return body[0] != 0, body[1:]  # an empty part before it is REQ's delimiter, as a command


def _opened(opening: Callable[..., bytes], *arguments: bytes) -> bytes:
    """Raises CorruptionError if the box cannot be opened."""
    from nacl.exceptions import CryptoError

    try:
        return opening(*arguments)
    except (CryptoError, ValueError, TypeError):
        raise CorruptionError("an encrypted message was changed in transit, or is for another recipient") from None


class Client:
    """The handshake of a client: hello(), initiate(WELCOME), channel(READY)."""

    def __init__(self, server: bytes) -> None:
        self._server = server
        self._secret = new_key()
        self._public = public_key(self._secret)
        self._channel: Channel | None = None

    def hello(self) -> bytes:
        from nacl.bindings import crypto_box

        nonce = (1).to_bytes(8, "big")
        return frames.command(
            _HELLO
            + bytes(72)
            + self._public
            + nonce
            + crypto_box(bytes(64), b"CurveZMQHELLO---" + nonce, self._server, self._secret)
        )

    def initiate(self, welcome: bytes) -> bytes:
        """Raises WrongServerKey or CorruptionError."""
        from nacl.bindings import crypto_box, crypto_box_open

        _refused(welcome)
        if not welcome.startswith(_WELCOME) or len(welcome) != _WELCOME_BYTES:
            raise CorruptionError("the server does not speak CURVE")
        opened = _opened(crypto_box_open, welcome[24:], b"WELCOME-" + welcome[8:24], self._server, self._secret)
        other, cookie = opened[:KEY_BYTES], opened[KEY_BYTES:]
        self._channel = Channel(self._secret, other, b"CurveZMQMESSAGEC", b"CurveZMQMESSAGES")
        own, nonce, vouch_nonce = new_key(), (2).to_bytes(8, "big"), os.urandom(16)
        vouch = vouch_nonce + crypto_box(self._public + self._server, b"VOUCH---" + vouch_nonce, other, own)
        return frames.command(
            _INITIATE
            + cookie
            + nonce
            + crypto_box(
                public_key(own) + vouch + frames.properties(b"DEALER"), b"CurveZMQINITIATE" + nonce, other, self._secret
            )
        )

    def channel(self, ready: bytes) -> Channel:
        """Raises CorruptionError if READY is not valid."""
        _refused(ready)
        channel = self._channel
        if not ready.startswith(_READY) or channel is None:
            raise CorruptionError("the server does not speak CURVE")
        _opened(channel._open, ready[14:], b"CurveZMQREADY---" + ready[6:14], channel._shared)
        return channel


def _refused(command: bytes) -> None:
    if command.startswith(_ERROR):
        raise WrongServerKey


class Server:
    """The handshake of a server with the secret key `secret`."""

    def __init__(self, secret: bytes) -> None:
        self._secret, self._own = secret, new_key()
        self._client = b""
        self._cookie = b""
        self.channel: Channel | None = None

    def answer(self, command: bytes) -> bytes:
        """Answer HELLO, then INITIATE, after which `channel` is set. Raises CorruptionError."""
        return self._initiated(command) if self._cookie else self._greeted(command)

    def refusal(self) -> bytes:
        """The answer to a client that has the wrong server key."""
        return frames.command(_ERROR + b"\x03400")

    def _greeted(self, hello: bytes) -> bytes:
        from nacl.bindings import crypto_box, crypto_box_open

        if not hello.startswith(_HELLO) or len(hello) != _HELLO_BYTES:
            raise CorruptionError("the client does not speak CURVE")
        self._client = hello[80:112]
        _opened(crypto_box_open, hello[120:], b"CurveZMQHELLO---" + hello[112:120], self._client, self._secret)
        # Other servers store their state for a client in the cookie until it answers. We hold the connection anyway, so
        # ours is just random.
        self._cookie, nonce = os.urandom(_COOKIE_BYTES), os.urandom(16)
        return frames.command(
            _WELCOME
            + nonce
            + crypto_box(public_key(self._own) + self._cookie, b"WELCOME-" + nonce, self._client, self._secret)
        )

    def _initiated(self, initiate: bytes) -> bytes:
        from nacl.bindings import crypto_box, crypto_box_open

        if not initiate.startswith(_INITIATE) or len(initiate) < _INITIATE_BYTES_MIN or initiate[9:105] != self._cookie:
            raise CorruptionError("the client does not speak CURVE")
        opened = _opened(
            crypto_box_open, initiate[113:], b"CurveZMQINITIATE" + initiate[105:113], self._client, self._own
        )
        long_term, vouch = opened[:KEY_BYTES], opened[KEY_BYTES : KEY_BYTES + _VOUCH_BYTES]
        vouched = _opened(crypto_box_open, vouch[16:], b"VOUCH---" + vouch[:16], long_term, self._own)
        if vouched != self._client + public_key(self._secret):
            raise CorruptionError("the client's keys do not belong together")
        self.channel = Channel(self._own, self._client, b"CurveZMQMESSAGES", b"CurveZMQMESSAGEC")
        nonce = (1).to_bytes(8, "big")
        return frames.command(
            _READY
            + nonce
            + crypto_box(frames.properties(b"ROUTER"), b"CurveZMQREADY---" + nonce, self._client, self._own)
        )
