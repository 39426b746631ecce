"""Both sides of CURVE, field by field as RFC 26 has them, to meet ours in the process. A test may change any field
before it is sealed or sent, and so reach the checks behind a box."""

from __future__ import annotations

from collections.abc import Callable

from nacl.public import Box, PrivateKey, PublicKey

from phantomdb.protocol import curve, frames
from phantomdb.protocol._ext import Frames

Change = Callable[[str, bytes], bytes]  # takes the name and the right bytes of a field
CLIENT_FIELDS = (
    *("hello version", "hello padding", "hello nonce", "hello content", "hello"),
    *("cookie", "vouch content", "vouch", "long-term key", "metadata", "initiate nonce", "initiate"),
    *("message nonce", "payload", "message"),
)
SERVER_FIELDS = ("transient key", "welcome", "metadata", "ready nonce", "ready", "message nonce", "payload", "message")
SERVER, CLIENT, TRANSIENT = (PrivateKey(bytes([number]) * 32) for number in (9, 17, 25))
LONG_NONCE = bytes(range(16))


def body_of(frame: bytes) -> bytes:
    received = Frames(len(frame))
    received.feed(frame)
    ((_, body),) = received.bodies()
    return body


def _sealed(box: Box, prefix: bytes, nonce: bytes, content: bytes) -> bytes:
    """With its nonce, which is sent even if it has a wrong size."""
    return nonce + box.encrypt(content, (prefix + nonce).ljust(24)[:24]).ciphertext


def _message(change: Change, box: Box, prefix: bytes, count: int) -> bytes:
    sealed = _sealed(box, prefix, change("message nonce", count.to_bytes(8)), change("payload", b"\0text"))
    return change("message", b"\x07MESSAGE" + sealed)


def meet_our_server(change: Change) -> tuple[bool, bytes]:
    """Returns what the server makes of the first message, and raises its refusals."""
    server, box = curve.Server(bytes(SERVER)), Box(TRANSIENT, SERVER.public_key)
    hello = b"\x05HELLO" + change("hello version", b"\1\0") + change("hello padding", bytes(72))
    nonce, content = change("hello nonce", (1).to_bytes(8)), change("hello content", bytes(64))
    hello += bytes(TRANSIENT.public_key) + _sealed(box, b"CurveZMQHELLO---", nonce, content)
    welcome = body_of(server.answer(change("hello", hello)))
    assert welcome.startswith(b"\x07WELCOME") and len(welcome) == 168
    opened = box.decrypt(welcome[24:], b"WELCOME-" + welcome[8:24])
    other = PublicKey(opened[:32])
    box, content = (
        Box(TRANSIENT, other),
        change("vouch content", bytes(TRANSIENT.public_key) + bytes(SERVER.public_key)),
    )
    vouch = change("vouch", _sealed(Box(CLIENT, other), b"VOUCH---", LONG_NONCE, content))
    content = (
        change("long-term key", bytes(CLIENT.public_key)) + vouch + change("metadata", frames.properties(b"DEALER"))
    )
    sealed = _sealed(box, b"CurveZMQINITIATE", change("initiate nonce", (2).to_bytes(8)), content)
    ready = body_of(server.answer(change("initiate", b"\x08INITIATE" + change("cookie", opened[32:]) + sealed)))
    assert ready[:14] == b"\x05READY" + (1).to_bytes(8) and server.channel is not None
    assert box.decrypt(ready[14:], b"CurveZMQREADY---" + ready[6:14]) == frames.properties(b"ROUTER")
    assert body_of(server.channel.sealed(b"text")) == _message(lambda _, right: right, box, b"CurveZMQMESSAGES", 2)
    return server.channel.opened(_message(change, box, b"CurveZMQMESSAGEC", 3))


def meet_our_client(change: Change) -> tuple[bool, bytes]:
    """Returns what the client makes of the first message, and raises its refusals."""
    client = curve.Client(bytes(SERVER.public_key))
    hello = body_of(client.hello())
    assert hello[:80] == b"\x05HELLO\1\0" + bytes(72) and hello[112:120] == (1).to_bytes(8)
    other, cookie = PublicKey(hello[80:112]), bytes(range(96))
    assert Box(SERVER, other).decrypt(hello[120:], b"CurveZMQHELLO---" + hello[112:120]) == bytes(64)
    content = change("transient key", bytes(TRANSIENT.public_key)) + cookie
    welcome = b"\x07WELCOME" + _sealed(Box(SERVER, other), b"WELCOME-", LONG_NONCE, content)
    initiate, box = body_of(client.initiate(change("welcome", welcome))), Box(TRANSIENT, other)
    assert initiate[:113] == b"\x08INITIATE" + cookie + (2).to_bytes(8)
    nonce, content = change("ready nonce", (1).to_bytes(8)), change("metadata", frames.properties(b"ROUTER"))
    channel = client.channel(change("ready", b"\x05READY" + _sealed(box, b"CurveZMQREADY---", nonce, content)))
    assert body_of(channel.sealed(b"text")) == _message(lambda _, right: right, box, b"CurveZMQMESSAGEC", 3)
    return channel.opened(_message(change, box, b"CurveZMQMESSAGES", 2))
