"""The protocol's test vectors hold for our server and our client; tests of other clients read the same file."""

from __future__ import annotations

import json
from typing import Any

import pytest

from phantomdb.protocol import frames
from phantomdb.protocol._ext import Frames
from phantomdb.protocol.values import packed, unpacked
from tests.support.server.protocol_vectors import FILE, HANDSHAKE, Varies, answer_to, greeted, line, read, written

VECTORS = json.loads(FILE.read_text("utf-8"))


@pytest.mark.parametrize("vector", VECTORS["frames"], ids=lambda vector: vector["name"])
def test_frames_equal_their_vectors(vector: dict[str, Any]) -> None:
    name, data = vector["name"], bytes.fromhex(vector["hex"])
    if name in HANDSHAKE:
        assert HANDSHAKE[name] == data
    elif name.startswith("PING"):
        received = Frames(1000)
        received.feed(data)
        ((is_command, body),) = received.bodies()
        pong = next(vector["hex"] for vector in VECTORS["frames"] if vector["name"].startswith("PONG"))
        ttl_s, answer = frames.read_ping(body)
        assert (is_command, ttl_s, frames.command(answer).hex()) == (True, 10, pong)
    elif "body" in vector:
        body = bytes.fromhex(vector["body"])
        received = Frames(1000)
        received.feed(data)
        assert frames.message(body) == data and list(received.bodies()) == [(False, body)]


@pytest.mark.parametrize("vector", VECTORS["values"], ids=lambda vector: vector["name"])
def test_values_equal_their_vectors(vector: dict[str, Any]) -> None:
    data = bytes.fromhex(vector["hex"])
    assert packed(read(vector["value"])) == data
    assert written(unpacked(data)) == vector["value"]


def fits(expected: Any, answer: Any) -> bool:
    """Whether it is what the vector has, but for what varies."""
    if isinstance(expected, Varies):
        return None in (answer, expected.value) or isinstance(answer, type(expected.value))
    if isinstance(expected, dict) and isinstance(answer, dict):
        return expected.keys() == answer.keys() and all(fits(expected[name], answer[name]) for name in expected)
    if isinstance(expected, list) and isinstance(answer, list):
        return len(expected) == len(answer) and all(map(fits, expected, answer))
    return written(expected) == written(answer)


@pytest.mark.slow
@pytest.mark.parametrize("session", VECTORS["sessions"], ids=lambda session: session["name"])
def test_the_server_answers_as_the_recorded_sessions_say(session: dict[str, Any]) -> None:
    """What the client says is sent byte by byte, and the server answers as it stands there."""
    steps = iter(session["steps"])
    with line() as connection:
        greeted(connection)
        for step in steps:
            assert packed(read(step["message"])).hex() == step["hex"]
            answer = answer_to(connection, bytes.fromhex(step["hex"]))
            if answer is None:
                continue
            expected = next(steps)
            assert fits(read(expected["message"]), unpacked(answer)), (expected["message"], unpacked(answer))
            assert "$varies" in str(expected["message"]) or answer.hex() == expected["hex"]
