"""Requests between nodes: what arrives, in which order, and what the asker learns when something is lost."""

from __future__ import annotations

from math import inf

import pytest

from phantomdb.cluster.tasks import Future, Tasks
from phantomdb.cluster.transactions.requests import (
    FRAME_BYTES,
    Elsewhere,
    Method,
    NoAnswer,
    Requests,
    Unreachable,
)
from phantomdb.core.errors import DiskFull, InvalidArgument, OutOfMemory, PhantomError, RetryableConflict

ECHO = Method("echo", bytes, bytes, timeout_s=1.0)
WAIT = Method("wait", int, int, timeout_s=inf)


class Pair:
    """Nodes 1 and 2; node 2 echoes."""

    def __init__(self) -> None:
        self.now = 0.0
        self.tasks = Tasks(lambda: self.now)
        self.frames: list[tuple[int, bytes]] = []
        self.carried: list[tuple[int, int]] = []  # (to, bytes)
        self.closed: set[int] = set()  # nothing can be sent to these
        self.seen: list[bytes] = []
        self.one, self.two = (Requests(node, self.tasks, self._send, 1000 * node) for node in (1, 2))
        self.two.serve(ECHO, self._echo)
        self.tick()

    def _send(self, node: int, frame: bytes) -> bool:
        if node not in self.closed:
            self.frames.append((node, frame))
        return node not in self.closed

    async def _echo(self, node: int, data: bytes) -> bytes:
        assert node == 1
        self.seen.append(data)
        return data

    def tick(self, seconds: float = 0) -> None:
        self.now += seconds
        self.one.tick({2})
        self.two.tick({1})

    def run(self) -> None:
        for _ in range(3):
            self.tasks.run()
            self.one.flush()
            self.two.flush()
            frames, self.frames = self.frames, []
            for node, frame in frames:
                self.carried.append((node, len(frame)))
                (self.one if node == 1 else self.two).receive(3 - node, frame)


def test_the_requests_of_a_turn_share_a_frame_and_keep_their_order() -> None:
    pair, data = Pair(), [b"%d" % number for number in range(300)]
    answers = [pair.one.ask(2, ECHO, one) for one in data]
    pair.run()
    assert [answer.result() for answer in answers] == pair.seen == data
    assert [node for node, _ in pair.carried] == [2, 1]


def test_small_requests_never_travel_in_a_large_frame() -> None:
    pair, sizes = Pair(), [1000] * 200 + [1 << 20, 5]
    answers = [pair.one.ask(2, ECHO, bytes(size)) for size in sizes]
    pair.run()
    assert [len(answer.result()) for answer in answers] == sizes
    [large] = [size for node, size in pair.carried if node == 2 and size > FRAME_BYTES]
    assert large < (1 << 20) + 50


def test_an_unsent_request_fails_as_unreachable() -> None:
    pair = Pair()
    pair.closed.add(2)
    dropped, unconnected = pair.one.ask(2, ECHO, b""), pair.one.ask(3, ECHO, b"")
    pair.run()
    assert type(dropped.error) is type(unconnected.error) is Unreachable
    assert not pair.seen


def test_a_request_that_was_sent_is_never_reported_as_unsent() -> None:
    pair, lost = Pair(), []
    pair.one.on_lost.append(lost.append)
    late, endless = pair.one.ask(2, ECHO, b""), pair.one.ask(2, WAIT, 0)
    pair.one.flush()
    pair.tick(1000)
    assert type(late.error) is NoAnswer
    assert not endless.is_done
    pair.one.tick(set())
    assert type(endless.error) is NoAnswer
    assert lost == [2]


def test_an_answer_is_delivered_once_the_return_connection_is_back() -> None:
    pair = Pair()
    pair.closed.add(1)
    answer = pair.one.ask(2, ECHO, b"x")
    pair.run()
    assert not answer.is_done
    pair.closed.clear()
    pair.tick(0.3)
    pair.run()
    assert answer.result() == b"x"


def test_a_slow_handler_does_not_delay_other_answers() -> None:
    pair, later = Pair(), Future[int]()

    async def wait(_node: int, _request: int) -> int:
        return await later

    pair.two.serve(WAIT, wait)
    slow, quick = pair.one.ask(2, WAIT, 0), pair.one.ask(2, ECHO, b"x")
    pair.run()
    assert (slow.is_done, quick.is_done) == (False, True)
    later.set(7)
    pair.run()
    assert slow.result() == 7


def deadlock() -> RetryableConflict:
    error = RetryableConflict("a deadlock", offset=17)
    error.sqlstate = "40P01"
    return error


@pytest.mark.parametrize("error", [deadlock(), DiskFull("full"), OutOfMemory(), Elsewhere(3), NoAnswer()], ids=repr)
def test_an_error_arrives_with_its_class_and_fields(error: PhantomError) -> None:
    async def fail(_node: int, _request: int) -> int:
        raise error

    pair = Pair()
    pair.two.serve(WAIT, fail)
    answer = pair.one.ask(2, WAIT, 0)
    pair.run()
    assert (type(answer.error), str(answer.error), vars(answer.error)) == (type(error), str(error), vars(error))


def test_unknown_mistyped_and_malformed_requests_are_refused() -> None:
    pair = Pair()
    unknown, mistyped = pair.one.ask(2, WAIT, 0), pair.one.ask(2, Method("echo", str, str), "text")
    pair.run()
    assert type(unknown.error) is type(mistyped.error) is InvalidArgument
    with pytest.raises(ValueError, match="Expected"):
        pair.two.receive(1, b"\x91\x07")
