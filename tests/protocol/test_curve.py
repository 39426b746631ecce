"""Each side of CURVE takes what RFC 26 allows, and refuses every field that is malformed."""

from __future__ import annotations

import random
from collections.abc import Callable

import pytest

from phantomdb.core.errors import CorruptionError
from phantomdb.protocol import curve, frames
from tests.support.server.curve_peers import SERVER, Change, body_of, meet_our_client, meet_our_server

Meet = Callable[[Change], tuple[bool, bytes]]
BOTH = pytest.mark.parametrize("meet", [meet_our_server, meet_our_client])


def having(field: str, value: bytes) -> Change:
    return lambda name, right: value if name == field else right


@BOTH
@pytest.mark.parametrize(
    ("field", "value", "message"),
    [
        ("", b"", (False, b"text")),
        ("metadata", b"", (False, b"text")),
        ("metadata", b"\x08Identity\0\0\0\0\x0bSOCKET-TYPE\0\0\0\6DEALER\x05X-a.+\0\0\0\1\xff", (False, b"text")),
        ("message nonce", b"\xff" * 8, (False, b"text")),
        ("payload", b"\0", (False, b"")),
        ("payload", b"\2\4PING\0\0", (True, b"\4PING\0\0")),
    ],
)
def test_what_the_specification_allows_is_taken(meet: Meet, field: str, value: bytes, message: object) -> None:
    assert meet(having(field, value)) == message


@BOTH
@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("metadata", b"\0\0\0\0\0"),
        ("metadata", b"\1 \0\0\0\0"),
        ("metadata", b"\1a\0\0\0"),
        ("metadata", b"\1a\0\0\0\2b"),
        ("metadata", b"\x0bsocket-type\0\0\0\3PUB"),
        ("message nonce", (1).to_bytes(8)),
        ("payload", b""),
        ("payload", b"\1text"),
        *[("payload", bytes([1 << bit]) + b"text") for bit in range(2, 8)],
        ("message", b"\4PING\0\0"),
    ],
)
def test_both_sides_refuse_a_malformed_field(meet: Meet, field: str, value: bytes) -> None:
    with pytest.raises(CorruptionError):
        meet(having(field, value))


@pytest.mark.parametrize(
    ("meet", "field", "value"),
    [
        (meet_our_server, "hello version", b"\1\1"),
        (meet_our_server, "hello padding", bytes(71) + b"\1"),
        (meet_our_server, "hello content", b"\1" * 64),
        (meet_our_server, "hello nonce", (2).to_bytes(8)),
        (meet_our_server, "hello", b"\5HELLO\1\0" + bytes(192)),
        (meet_our_server, "cookie", bytes(96)),
        (meet_our_server, "vouch content", bytes(64)),
        (meet_our_server, "long-term key", bytes(32)),
        (meet_our_server, "initiate nonce", (1).to_bytes(8)),
        (meet_our_server, "message nonce", (2).to_bytes(8)),
        (meet_our_client, "transient key", bytes(32)),
        (meet_our_client, "ready nonce", (2).to_bytes(8)),
    ],
)
def test_a_wrong_key_or_a_reused_nonce_is_refused(meet: Meet, field: str, value: bytes) -> None:
    with pytest.raises(CorruptionError):
        meet(having(field, value))


@pytest.mark.parametrize(
    ("meet", "command"),
    [
        *[(meet_our_server, command) for command in ("hello", "initiate", "message")],
        *[(meet_our_client, command) for command in ("welcome", "ready", "message")],
    ],
)
def test_a_command_that_is_changed_cut_or_lengthened_is_refused(meet: Meet, command: str) -> None:
    chance = random.Random(command)

    def damaged(name: str, right: bytes) -> bytes:
        if name != command:
            return right
        at = chance.randrange(len(right))
        return chance.choice([right[:at] + bytes([right[at] ^ 1]) + right[at + 1 :], right[:at], right + bytes(1 + at)])

    for _ in range(25):
        with pytest.raises(CorruptionError):
            meet(damaged)


def test_a_cookie_serves_once_and_only_at_its_connection() -> None:
    client, servers = curve.Client(bytes(SERVER.public_key)), [curve.Server(bytes(SERVER)) for _ in range(2)]
    hello = body_of(client.hello())
    welcomes = [body_of(server.answer(hello)) for server in servers]
    initiate = body_of(client.initiate(welcomes[0]))
    client.channel(body_of(servers[0].answer(initiate)))
    for server in servers:
        for command in (initiate, hello):
            with pytest.raises(CorruptionError):
                server.answer(command)


def test_only_a_server_of_curve_greets_as_server() -> None:
    assert [frames.greeting(mechanism, is_server=True)[32] for mechanism in (b"NULL", b"CURVE")] == [0, 1]
