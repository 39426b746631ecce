"""Messages as bytes: the same as the library of MessagePack writes them, and nothing that is damaged is believed."""

from __future__ import annotations

import random
import socket
import threading
from types import SimpleNamespace
from typing import Any

import msgpack
import pytest

import phantomdb
from phantomdb.core._ext.support import GiveUp
from phantomdb.core.errors import CorruptionError, LimitExceeded
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.protocol import frames
from phantomdb.protocol._ext import Codec, Extension, Frames, Mutex
from phantomdb.protocol.answers import Rows
from phantomdb.protocol.values import codec, packed, unpacked
from phantomdb.query.arrow.results import ReceivedRows
from phantomdb.server._ext import FastAnswers

EDGES = [
    sign * (1 << bits) + offset
    for bits in (0, 5, 7, 8, 15, 16, 31, 32, 63, 64)
    for sign in (1, -1)
    for offset in (-1, 0, 1)
]
PLAIN = [
    None,
    True,
    False,
    1.5,
    -0.0,
    float("inf"),
    "",
    "ü" * 15,
    "x" * 31,
    "x" * 32,
    "x" * 255,
    "x" * 256,
    "x" * 65536,
    b"",
    b"x" * 255,
    b"x" * 256,
    b"x" * 65536,
    [],
    [1] * 15,
    [1] * 16,
    [None] * 65536,
    (1, (2,)),
    {},
    {"a": {1: [b"b"]}},
    {number: str(number) for number in range(16)},
    *(value for value in EDGES if -1 << 63 <= value < 1 << 64),
]


@pytest.mark.parametrize("value", PLAIN, ids=lambda value: str(value)[:20])
def test_plain_values_are_packed_as_msgpack_packs_them(value: Any) -> None:
    data = msgpack.packb(value)
    assert packed(value) == data
    assert unpacked(data) == msgpack.unpackb(data, strict_map_key=False)


@pytest.mark.parametrize("value", EDGES)
def test_integers_of_any_size_are_read_back(value: int) -> None:
    assert unpacked(packed([value])) == [value]


@pytest.mark.parametrize("size", [0, 1, 2, 3, 4, 8, 15, 16, 17, 255, 256, 65536])
def test_extensions_of_each_size_equal_msgpacks(size: int) -> None:
    own = Codec(lambda value: Extension(5, bytes(value)), lambda code, data: (code, data))
    assert own.pack(bytearray(size)) == msgpack.packb(msgpack.ExtType(5, bytes(size)))
    assert own.unpack(msgpack.packb(msgpack.ExtType(5, bytes(size)))) == (5, bytes(size))


def test_short_floats_and_padded_numbers_are_read() -> None:
    assert unpacked(msgpack.packb(1.5, use_single_float=True)) == 1.5
    assert unpacked(b"\xcf" + bytes(7) + b"\x05") == unpacked(b"\xd3" + bytes(7) + b"\x05") == 5


@pytest.mark.parametrize("data", [b"", b"\xff" * 8, bytes(5), b"\xff" * 12], ids=repr)
def test_a_damaged_standard_timestamp_is_refused(data: bytes) -> None:
    with pytest.raises(CorruptionError):
        unpacked(b"\xc7%c\xff%b" % (len(data), data))


def test_the_head_of_a_list_is_read_without_the_rest() -> None:
    codec = Codec(repr, lambda _code, data: data)
    assert codec.head(msgpack.packb([7, 1.5, *range(100)])[:20], 2) == [7, 1.5]
    for data in (b"", b"\x07\x07\x07", b"\x91\x07\x07", b"\x92\x07\xcd\x01"):
        with pytest.raises(CorruptionError):
            codec.head(data, 2)


def test_damaged_arrow_results_are_corruption() -> None:
    with phantomdb.open("/db", file_system=MemoryFileSystem()) as database:
        result = database.sql("SELECT i, 'cup ' || i AS name FROM generate_series(1, 20000) AS i")
        found = result.streams(10_000, 100_000)
    assert found is not None
    count, streams = found[0], list(found[1])
    assert count == 20_000 and len(streams) > 2
    assert len(ReceivedRows(result.names, result.types, streams).fetchall()) == count
    for data in ([b""], [streams[0][:1000]], [streams[0], b"x" * 1000], [streams[0][: len(streams[0]) // 2]]):
        with pytest.raises(CorruptionError):
            ReceivedRows(result.names, result.types, data)
    with pytest.raises(CorruptionError):
        ReceivedRows(result.names[:1], result.types[:1], streams)


def test_unsupported_values_are_refused() -> None:
    deep: list[Any] = []
    for _ in range(1000):
        deep = [deep]
    for value, error in ((object(), TypeError), ("\ud800", ValueError), (deep, ValueError)):
        with pytest.raises(error):
            packed(value)


@pytest.mark.parametrize(
    "data",
    [
        b"",
        b"\xc1",
        b"\x01\x01",
        b"\xa1\xff",
        b"\xdd\xff\xff\xff\xff",
        b"\xdf\xff\xff\xff\xff",
        b"\xc6\xff\xff\xff\xff",
        b"\x91" * 100_000,
        b"\x81\x90\x01",
        b"\x81\x80\x01",
        b"\xd4\x63\x00",
        b"\xd6\x02\x7f\xff\xff\xfe",
    ],
)
def test_damaged_values_raise_corruption(data: bytes) -> None:
    with pytest.raises(CorruptionError):
        unpacked(data)


def test_a_list_that_claims_too_many_items_is_corruption() -> None:
    data = b"\xdd\x00\x0f\x00\x00" * 400 + bytes(1 << 20)  # 400 in each other, of a million items each
    with pytest.raises(CorruptionError):
        unpacked(data)


def some_value(chance: random.Random, depth: int = 0) -> Any:
    kind = chance.randrange(6 if depth > 3 else 8)
    if kind < 2:
        return chance.choice(EDGES)
    if kind < 6:
        return [None, chance.random(), "ü" * chance.randrange(40), chance.randbytes(chance.randrange(40))][kind - 2]
    items = [some_value(chance, depth + 1) for _ in range(chance.randrange(20))]
    return items if kind == 6 else {str(place): item for place, item in enumerate(items)}


@pytest.mark.slow
def test_random_values_are_read_back_and_damage_is_harmless() -> None:
    chance = random.Random(1)
    for _ in range(1000):
        value = some_value(chance)
        data = packed(value)
        assert unpacked(data) == value
        damaged = bytearray(data)
        for _ in range(chance.randrange(1, 4)):
            damaged[chance.randrange(len(damaged))] = chance.randrange(256)
        del damaged[chance.randrange(len(damaged), len(damaged) + 20) :]
        try:
            unpacked(damaged[: chance.randrange(len(damaged) + 1)])
        except CorruptionError:
            pass


# -------------------------------------------------------------------- frames


def test_frames_are_read_from_pieces_of_any_size() -> None:
    chance = random.Random(1)
    bodies = [chance.randbytes(chance.choice((0, 1, 255, 256, 5000))) for _ in range(200)]
    data, received, found = b"".join(map(frames.message, bodies)), Frames(5000), []
    while data:
        size = chance.choice((1, 2, 9, 300, 20_000))
        received.feed(data[:size])
        data = data[size:]
        found += received.bodies()
    assert found == [(False, body) for body in bodies]
    assert len(received) == 0


def test_malformed_frames_are_refused() -> None:
    for data, error in (
        (b"\x80\x00", CorruptionError),
        (b"\x02" + b"\xff" * 8, LimitExceeded),
        (b"\x00\x65", LimitExceeded),
    ):
        received = Frames(100)
        received.feed(data)
        with pytest.raises(error):
            list(received.bodies())


# -------------------------------------------------------------------- from frame to frame


class Server:
    """Knows one statement: 3, which gives its parameters as a row."""

    def __init__(self) -> None:
        self.client, self.connection = socket.socketpair()
        self.frames, self.calls = Frames(1 << 20), 0
        self.unsent = bytearray()
        self.quick = FastAnswers(
            self.frames,
            codec,
            self.connection.fileno(),
            Mutex(),
            self.unsent,
            (),
            self.unsent.extend,
            SimpleNamespace(generation=0),
            (GiveUp,),
            lambda error: ("error", type(error).__name__),
            lambda _transaction: False,
        )
        self.quick.calls["run"] = self.run, [(2, [None, None])]
        self.quick.is_ready, self.quick.session = True, SimpleNamespace()

    def __enter__(self) -> Server:
        return self

    def __exit__(self, *_: object) -> None:
        self.client.close()
        self.connection.close()

    def run(self, statement: object, parameters: Any) -> Any:
        self.calls += 1
        if parameters == ["fail"]:
            raise GiveUp
        if parameters == ["typo"]:
            raise TypeError("a fault")
        if statement != 3 or type(parameters) is not list or parameters == ["other"]:
            raise GiveUp
        return Rows(None, None, [(object(),) if parameters == ["odd"] else tuple(parameters)], "SELECT", 1)

    def serve(self, data: bytes) -> Any:
        self.client.sendall(data)
        return self.quick.serve()


def answer_of(received: Frames, connection: socket.socket, number: int) -> list[Any]:
    while (answer := received.answer(codec, number)) is None:
        received.feed(connection.recv(1 << 16))
    return answer


def test_a_fault_within_a_transaction_is_raised_since_nothing_has_undone_the_call() -> None:
    with Server() as server:
        server.quick.is_inside = True
        with pytest.raises(TypeError, match="a fault"):
            server.serve(frames.message(packed([1, "run", 3, ["typo"]])))


def test_a_call_whose_answer_cannot_be_sent_gets_an_error_and_does_not_run_again() -> None:
    with Server() as server:
        assert server.serve(frames.message(packed([1, "run", 3, ["odd"]]))) is None
        assert (answer_of(Frames(100), server.client, 1), server.calls) == ([1, "error", "NotSendable"], 1)


def test_known_statements_are_answered_in_their_order() -> None:
    with Server() as server:
        calls = [[number, "run", 3, [number, "ü" * number]] for number in range(300)]
        assert server.serve(b"".join(frames.message(packed(call)) for call in calls[:20])) is None
        client = Frames(1 << 20)
        for number, _, _, row in calls[:20]:
            assert answer_of(client, server.client, number) == [
                number,
                "rows",
                None,
                None,
                [tuple(row)],
                "SELECT",
                1,
                None,
                [],
                0,
                None,
            ]


@pytest.mark.parametrize(
    "call",
    [
        [1, "run", 4, [1]],
        [1, "run", 3, {"a": 1}],
        [1, "run", [3], [1]],
        [1, "run", 3],
        [1, "run", 3, [1], 2],
        [1, "sql", "x", []],
        [1, "run", 3, ["fail"]],
        [1, "run", 3, ["other"]],
        [1, "run", 3, ["typo"]],
        {"a": 1},
        5,
        [1, "runs", 3, [1]],
    ],
    ids=str,
)
def test_calls_that_the_fast_path_cannot_answer_are_left_to_the_general_path(call: Any) -> None:
    first, message = frames.message(packed([0, "run", 3, []])), frames.message(packed(call))
    with Server() as server:
        assert server.serve(first + message + first) == 2 * len(first) + len(message)
        assert [body for _, body in server.frames.bodies()] == [packed(call), first[2:]]
        assert answer_of(Frames(100), server.client, 0)[4] == [()]


@pytest.mark.slow
def test_damaged_calls_are_answered_or_left_to_the_general_path() -> None:
    """Each ends in an answer, or is left for the general path, which reports the damage."""
    chance, left = random.Random(1), 0
    for _ in range(2000):
        data = bytearray(frames.message(packed([1, "run", 3, [some_value(chance, 3)]])))
        for _ in range(chance.randrange(1, 4)):
            data[chance.randrange(len(data))] = chance.randrange(256)
        with Server() as server:
            left += server.serve(bytes(data[: chance.randrange(1, len(data) + 1)])) is not None
    assert 0 < left < 2000


def test_answers_are_kept_for_a_client_that_does_not_read() -> None:
    """What it has not taken is kept for it."""
    with Server() as server:
        server.connection.setblocking(False)
        call, calls = frames.message(packed([1, "run", 3, ["x" * 4000]])), 0
        while not server.unsent:
            assert server.serve(call) is None
            calls += 1
        unsent, client = bytes(server.unsent), Frames(1 << 20)
        server.connection.setblocking(True)
        threading.Thread(target=server.connection.sendall, args=(unsent,)).start()
        for _ in range(calls):
            assert answer_of(client, server.client, 1)[4] == [("x" * 4000,)]
