"""ZeroMQ's wire protocol (ZMTP 3.1, RFC 37) as bytes: a peer on a plain socket that any ZeroMQ library can talk to.

    greeting (64 bytes) ->  <- greeting      READY ->  <- READY      then messages, and PING now and then

A message has one frame: flags, length, body. libzmq passes each message through its own threads, which takes most of a
round trip; a plain socket avoids that. This module has the handshake; messages are in _ext/zmtp.pyx.
"""

from __future__ import annotations

import re
import struct

from phantomdb.core.errors import CorruptionError

LONG, COMMAND = 2, 4
GREETING_BYTES = 64
VERSION_BYTES = 12  # the start of the greeting, the same for every mechanism
_SIGNATURE = b"\xff" + bytes(8) + b"\x7f"
_SHORT_BODY = 255
READY, PING, PONG = b"\x05READY", b"\x04PING", b"\x04PONG"  # how the bodies of these commands begin
PLAIN_PING = PING + bytes(2)  # without a time to live
_PROPERTY_NAME = re.compile(rb"[A-Za-z0-9_.+-]+")
_PEER_TYPES = {b"DEALER": (b"REP", b"DEALER", b"ROUTER"), b"ROUTER": (b"REQ", b"DEALER", b"ROUTER")}


def greeting(mechanism: bytes = b"NULL", *, is_server: bool = False) -> bytes:
    as_server = is_server and mechanism != b"NULL"  # which has no roles
    return _SIGNATURE + b"\x03\x01" + mechanism.ljust(20, b"\0") + bytes([as_server]) + bytes(31)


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


def knows_heartbeats(greeting: bytes) -> bool:
    """Whether a greeting is of ZMTP 3.1 or later, which has PING and PONG."""
    return greeting[10:12] >= b"\x03\x01"


def ready(socket_type: bytes) -> bytes:
    return command(READY + properties(socket_type))


def properties(socket_type: bytes) -> bytes:
    return b"\x0bSocket-Type" + struct.pack(">I", len(socket_type)) + socket_type


def check_properties(metadata: bytes, own_type: bytes) -> None:
    """Raises CorruptionError if a peer's metadata is malformed, or names a socket type that does not go with ours."""
    at = 0
    while at < len(metadata):
        size_at = at + 1 + metadata[at]
        name, value_at = metadata[at + 1 : size_at], size_at + 4
        at = value_at + int.from_bytes(metadata[size_at:value_at])
        if at > len(metadata) or not _PROPERTY_NAME.fullmatch(name):
            raise CorruptionError("the properties in the other side's handshake are malformed")
        if name.lower() == b"socket-type" and metadata[value_at:at] not in _PEER_TYPES[own_type]:
            raise CorruptionError(f"the type of the other side's socket does not go with {own_type.decode()}")


def command(body: bytes) -> bytes:
    return _frame(COMMAND, body)


def message(body: bytes) -> bytes:
    return _frame(0, body)


def _frame(flags: int, body: bytes) -> bytes:
    size = len(body)
    if size <= _SHORT_BODY:
        return bytes((flags, size)) + body
    return struct.pack(">BQ", flags | LONG, size) + body


def read_ping(body: bytes) -> tuple[float, bytes]:
    """The time to live of a PING, in seconds, and the PONG that answers it, which echoes up to 16 bytes of context."""
    return int.from_bytes(body[5:7]) / 10, PONG + body[7:23]
