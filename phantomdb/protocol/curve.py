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

from phantomdb.core.errors import CorruptionError, InvalidArgument, PhantomError
from phantomdb.protocol import frames

MECHANISM = b"CURVE"
KEY_BYTES = 32
_HELLO = b"\x05HELLO\x01\x00" + bytes(72)  # with the version, and padding that makes it larger than WELCOME
_WELCOME, _INITIATE, _MESSAGE, _ERROR = b"\x07WELCOME", b"\x08INITIATE", b"\x07MESSAGE", b"\x05ERROR"
_HELLO_BYTES, _WELCOME_BYTES, _INITIATE_BYTES_MIN, _COOKIE_BYTES, _VOUCH_BYTES = 200, 168, 257, 96, 96
_SIGNED = bytes(64)  # the content of HELLO's box
_SHORT_NONCE_BYTES, _LONG_NONCE_BYTES = 8, 16
_MORE, _COMMAND = 1, 2  # of a message's flags inside the box. The second is libzmq's, for PING and PONG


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


class _Boxes:
    """The boxes between two key pairs, each preceded by its nonce. The shared key is computed once, since that is most
    of a handshake's work. Methods raise CorruptionError.

    A short nonce counts a side's boxes, which protects against replay. A long one is random."""

    def __init__(self, secret: bytes, public: bytes | None = None) -> None:
        """Without `public`, `secret` is the shared key itself."""
        from nacl.bindings import crypto_box_afternm, crypto_box_beforenm, crypto_box_open_afternm
        from nacl.exceptions import CryptoError

        self._seal, self._open, self._failure = crypto_box_afternm, crypto_box_open_afternm, CryptoError
        try:
            self._shared = secret if public is None else crypto_box_beforenm(public, secret)
        except CryptoError:  # a point of low order
            raise CorruptionError("the other side's key is not valid") from None
        self.sent_count, self.received_count = 0, -1  # the last short nonces

    def seal_short(self, prefix: bytes, content: bytes) -> bytes:
        self.sent_count += 1
        nonce = self.sent_count.to_bytes(_SHORT_NONCE_BYTES)
        return nonce + self._seal(content, prefix + nonce, self._shared)

    def seal_long(self, prefix: bytes, content: bytes) -> bytes:
        nonce = os.urandom(_LONG_NONCE_BYTES)
        return nonce + self._seal(content, prefix + nonce, self._shared)

    def open_short(self, prefix: bytes, data: bytes, start: int) -> bytes:
        """Opens the box whose nonce is at `start`."""
        nonce = data[start : start + _SHORT_NONCE_BYTES]
        if (count := int.from_bytes(nonce)) <= self.received_count:
            raise CorruptionError("an encrypted message was repeated, or is out of order")
        content = self._opened(prefix + nonce, data[start + _SHORT_NONCE_BYTES :])
        self.received_count = count
        return content

    def open_long(self, prefix: bytes, data: bytes) -> bytes:
        return self._opened(prefix + data[:_LONG_NONCE_BYTES], data[_LONG_NONCE_BYTES:])

    def _opened(self, nonce: bytes, box: bytes) -> bytes:
        try:
            return self._open(box, nonce, self._shared)
        except self._failure:
            raise CorruptionError("an encrypted message was changed in transit, or is for another recipient") from None


class Channel:
    """Encrypts and decrypts messages after the handshake. One thread at a time may seal, and one may open."""

    def __init__(self, boxes: _Boxes, sent: bytes, received: bytes) -> None:
        self._boxes = boxes
        self._sent, self._received = sent, received  # prefixes of the nonces

    def sealed(self, body: bytes, *, is_command: bool = False) -> bytes:
        """The frame of a message."""
        flags = bytes((_COMMAND if is_command else 0,))
        return frames.message(_MESSAGE + self._boxes.seal_short(self._sent, flags + body))

    def opened(self, frame: bytes) -> tuple[bool, bytes]:
        """Decrypts a frame. Returns whether it is a command, and its body. Raises CorruptionError if the frame is
        malformed, forged or replayed."""
        if not frame.startswith(_MESSAGE):
            raise CorruptionError("an encrypted message was expected")
        body = self._boxes.open_short(self._received, frame, len(_MESSAGE))
        if not body or body[0] not in (0, _MORE, _COMMAND):
            raise CorruptionError("the flags of an encrypted message are not valid")
        if body[0] == _MORE and len(body) > 1:
            raise CorruptionError("a message must have one part")
        return body[0] != 0, body[1:]  # an empty part before it is REQ's delimiter, as a command


class Client:
    """The handshake of a client: hello(), initiate(WELCOME), channel(READY). Each raises CorruptionError, and the last
    two WrongServerKey."""

    def __init__(self, server: bytes) -> None:
        self._server = server
        self._secret = new_key()
        self._public = public_key(self._secret)
        self._boxes = _Boxes(self._secret, server)

    def hello(self) -> bytes:
        return frames.command(_HELLO + self._public + self._boxes.seal_short(b"CurveZMQHELLO---", _SIGNED))

    def initiate(self, welcome: bytes) -> bytes:
        _require_answer(welcome, _WELCOME)
        if len(welcome) != _WELCOME_BYTES:
            raise CorruptionError("the server does not speak CURVE")
        opened = self._boxes.open_long(b"WELCOME-", welcome[len(_WELCOME) :])
        transient, cookie, own = opened[:KEY_BYTES], opened[KEY_BYTES:], new_key()
        boxes = _Boxes(self._secret, transient)
        boxes.sent_count, self._boxes = self._boxes.sent_count, boxes
        vouch = _Boxes(own, transient).seal_long(b"VOUCH---", self._public + self._server)
        content = public_key(own) + vouch + frames.properties(b"DEALER")
        return frames.command(_INITIATE + cookie + boxes.seal_short(b"CurveZMQINITIATE", content))

    def channel(self, ready: bytes) -> Channel:
        _require_answer(ready, frames.READY)
        frames.check_properties(self._boxes.open_short(b"CurveZMQREADY---", ready, len(frames.READY)), b"DEALER")
        return Channel(self._boxes, b"CurveZMQMESSAGEC", b"CurveZMQMESSAGES")


def _require_answer(command: bytes, name: bytes) -> None:
    if command.startswith(_ERROR):
        raise WrongServerKey
    if not command.startswith(name):
        raise CorruptionError("the server does not speak CURVE")


class Server:
    """The handshake of a server with the secret key `secret`. Between HELLO and INITIATE the transient keys are only in
    the cookie, whose key serves once."""

    def __init__(self, secret: bytes) -> None:
        self._secret = secret
        self._cookies: _Boxes | None = None
        self._hello_count = -1  # the nonce of HELLO, once that has come
        self.channel: Channel | None = None

    def answer(self, command: bytes) -> bytes:
        """Answer HELLO, then INITIATE, after which `channel` is set. Raises CorruptionError."""
        return self._greeted(command) if self._hello_count < 0 else self._initiated(command)

    def refusal(self) -> bytes:
        """The answer to a client that has the wrong server key."""
        return frames.command(_ERROR + b"\x03400")

    def _greeted(self, hello: bytes) -> bytes:
        if not hello.startswith(_HELLO) or len(hello) != _HELLO_BYTES:
            raise CorruptionError("the client does not speak CURVE")
        nonce_at = len(_HELLO) + KEY_BYTES
        client = hello[len(_HELLO) : nonce_at]
        boxes = _Boxes(self._secret, client)
        if boxes.open_short(b"CurveZMQHELLO---", hello, nonce_at) != _SIGNED:
            raise CorruptionError("the client does not speak CURVE")
        own, self._cookies, self._hello_count = new_key(), _Boxes(new_key()), boxes.received_count
        cookie = self._cookies.seal_long(b"COOKIE--", client + own)
        return frames.command(_WELCOME + boxes.seal_long(b"WELCOME-", public_key(own) + cookie))

    def _initiated(self, initiate: bytes) -> bytes:
        cookies, self._cookies = self._cookies, None
        if cookies is None or not initiate.startswith(_INITIATE) or len(initiate) < _INITIATE_BYTES_MIN:
            raise CorruptionError("the client does not speak CURVE")
        nonce_at, metadata_at = len(_INITIATE) + _COOKIE_BYTES, KEY_BYTES + _VOUCH_BYTES
        keys = cookies.open_long(b"COOKIE--", initiate[len(_INITIATE) : nonce_at])
        client, own = keys[:KEY_BYTES], keys[KEY_BYTES:]
        boxes = _Boxes(own, client)
        boxes.received_count = self._hello_count
        content = boxes.open_short(b"CurveZMQINITIATE", initiate, nonce_at)
        vouched = _Boxes(own, content[:KEY_BYTES]).open_long(b"VOUCH---", content[KEY_BYTES:metadata_at])
        if vouched != client + public_key(self._secret):
            raise CorruptionError("the client's keys do not belong together")
        frames.check_properties(content[metadata_at:], b"ROUTER")
        ready = frames.READY + boxes.seal_short(b"CurveZMQREADY---", frames.properties(b"ROUTER"))
        self.channel = Channel(boxes, b"CurveZMQMESSAGES", b"CurveZMQMESSAGEC")
        return frames.command(ready)
