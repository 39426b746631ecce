"""ZeroMQ's wire protocol (ZMTP 3.1, RFC 37) as bytes: a peer on a plain socket that any ZeroMQ library can talk to.

    greeting (64 bytes) ->  <- greeting      READY ->  <- READY      then messages, and PING now and then

A message has one frame: flags, length, body. libzmq passes each message through its own threads, which takes most of a
round trip; a plain socket avoids that. This module has the handshake; messages are in _ext/zmtp.pyx.
"""

from __future__ import annotations

import struct

from phantomdb.core.errors import CorruptionError

LONG, COMMAND = 2, 4
GREETING_BYTES = 64
VERSION_BYTES = 12  # the start of the greeting, the same for every mechanism
_SIGNATURE = b"\xff" + bytes(8) + b"\x7f"
_SHORT_BODY = 255
_PING, _PONG = b"\x04PING", b"\x04PONG"


def greeting(mechanism: bytes = b"NULL", *, is_server: bool = False) -> bytes:
    return _SIGNATURE + b"\x03\x01" + mechanism.ljust(20, b"\0") + bytes([is_server]) + bytes(31)


def is_greeting(data: bytes) -> bool:
    """Whether these bytes can begin a greeting."""
    return data[:1] == _SIGNATURE[:1] and data[9:10] in (b"", _SIGNATURE[9:])


def mechanism_of(data: bytes) -> bytes:
    """The mechanism in a greeting. Raises CorruptionError if it is not a greeting, or from an older protocol."""
    if data.startswith(b"HTTP/"):
        raise CorruptionError("this is a port of HTTP; clients need the one that `phantomdb serve --node-port` opens")
    if len(data) != GREETING_BYTES or data[0] != 0xFF or data[9] != 0x7F or data[10] < 3:
        raise CorruptionError("the other side does not speak ZeroMQ's protocol, ZMTP 3")
    return data[12:32].rstrip(b"\0")


def ready(socket_type: bytes) -> bytes:
    return command(b"\x05READY" + properties(socket_type))


def properties(socket_type: bytes) -> bytes:
    return b"\x0bSocket-Type" + struct.pack(">I", len(socket_type)) + socket_type


def command(body: bytes) -> bytes:
    return _frame(COMMAND, body)


def message(body: bytes) -> bytes:
    return _frame(0, body)


def _frame(flags: int, body: bytes) -> bytes:
    size = len(body)
    if size <= _SHORT_BODY:
        return bytes((flags, size)) + body
    return struct.pack(">BQ", flags | LONG, size) + body


def answer_to(body: bytes) -> bytes:
    """The answer to a command that arrived encrypted: PONG for a PING, otherwise nothing."""
    return _PONG + body[7:23] if body.startswith(_PING) else b""  # the context follows two bytes of TTL
