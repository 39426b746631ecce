"""Checkpoints in pieces: lost answers, damage, a sender that has moved on, a receiver that starts anew."""

from __future__ import annotations

from random import Random
from typing import Any

import msgspec
import pytest

from phantomdb.cluster import checkpoints, copying
from phantomdb.cluster.checkpoints import Checkpoint, Description, Fetch, File, Piece, Request, answer
from phantomdb.cluster.log import Section
from phantomdb.cluster.members import Members


class Source:
    def __init__(self, **files: bytes) -> None:
        self.files = list(files.values())
        section = Section(1, 1, Members((1,), newest_id=1), 9)
        self.current = Checkpoint("one", section, tuple(File(name, len(data)) for name, data in files.items()))

    def checkpoint(self) -> Checkpoint:
        return self.current

    def read(self, key: str, file: int, offset: int, size: int) -> bytes | None:
        return self.files[file][offset : offset + size] if key == self.current.key else None


class Target:
    def __init__(self) -> None:
        self.key = ""
        self.files: list[bytearray] = []

    def begin(self, checkpoint: Checkpoint) -> list[int]:
        if checkpoint.key != self.key:
            self.key, self.files = checkpoint.key, [bytearray() for _ in checkpoint.files]
        return [len(file) for file in self.files]

    def write(self, file: int, data: bytes) -> None:
        self.files[file] += data


def fetch_all(fetch: Fetch, source: Source, random: Random, loss: float) -> int:
    """Answer requests until all is there; return how many pieces travelled."""
    now, pieces, waiting = 0.0, 0, fetch.tick(0.0)
    while not fetch.is_done:
        if not waiting:
            now += fetch.retry_s
            waiting = fetch.tick(now)
            assert waiting or fetch.is_done
            continue
        request = waiting.pop(0)
        reply = answer(checkpoints.decode(checkpoints.encode(request)), source)
        assert reply
        if random.random() < loss:
            continue
        pieces += isinstance(reply, Piece)
        if random.random() < loss and isinstance(reply, Piece) and reply.data:
            reply = msgspec.structs.replace(reply, data=b"?" + reply.data[1:])
        for _ in range(2 if random.random() < loss else 1):
            waiting += fetch.step(checkpoints.decode(checkpoints.encode(reply)), now)
    return pieces


@pytest.mark.parametrize("loss", [0.0, 0.2])
@pytest.mark.parametrize("sizes", [(), (0,), (10,), (0, 1, 1000, 0), (7, 700, 70)])
def test_a_checkpoint_arrives_whole_despite_lost_answers(sizes: tuple[int, ...], loss: float) -> None:
    for seed in range(20):
        random = Random(seed)
        source, target = Source(**{f"f{number}": random.randbytes(size) for number, size in enumerate(sizes)}), Target()
        pieces = fetch_all(Fetch(1, 2, target, piece_bytes=50), source, random, loss)
        assert target.files == source.files
        if not loss:
            assert pieces == sum(-(-size // 50) for size in sizes)


def test_a_new_fetch_goes_on_where_the_last_one_stopped() -> None:
    source, target = Source(a=bytes(range(250)), b=b"x" * 250), Target()
    first = Fetch(1, 2, target, piece_bytes=50)
    requests = first.tick(0.0)
    for _ in range(8):
        requests += first.step(answer(requests.pop(0), source), 0.0)
    assert sum(map(len, target.files)) == 350
    assert fetch_all(Fetch(1, 2, target, piece_bytes=50), source, Random(1), 0.0) == 3
    assert target.files == source.files


def test_a_fetch_restarts_when_the_sender_has_a_newer_checkpoint() -> None:
    source, target = Source(a=b"x" * 500), Target()
    fetch = Fetch(1, 2, target, piece_bytes=50)
    requests = fetch.tick(0.0)
    requests = fetch.step(answer(requests[0], source), 0.0)
    source.current = Checkpoint("two", source.current.section, (File("a", 3),))
    source.files = [b"new"]
    assert fetch.step(answer(requests[0], source), 0.0) == [Request(1, 2)]
    fetch_all(fetch, source, Random(1), 0.0)
    assert target.files == [b"new"]


def test_pieces_leave_at_a_limited_rate(monkeypatch: pytest.MonkeyPatch) -> None:
    """So that who follows closely is not slowed by one who was away."""
    waited: list[float] = []
    monkeypatch.setattr(copying, "sleep", waited.append)
    sent: list[Any] = []
    node = copying.CheckpointTransfer(1, Source(a=b"x" * 1000), Target(), sent.append, lambda _checkpoint: None, 500)
    node._work(Request(2, 1))
    node._work(Request(2, 1, sent[0].checkpoint.key, 0, 0, 1000))
    assert len(sent[1].data) == 1000 and waited == [2.0]


def test_a_fetch_limits_its_outstanding_requests() -> None:
    source, fetch = Source(a=b"x" * 5000), Fetch(1, 2, Target(), piece_bytes=50)
    requests = fetch.step(answer(fetch.tick(0.0)[0], source), 0.0)
    assert len(requests) == checkpoints.PIECES_ASKED
    assert len(fetch.step(answer(requests[0], source), 0.0)) == 1


def test_a_fetch_ignores_a_description_that_it_did_not_ask_for() -> None:
    source, fetch = Source(a=b"x"), Fetch(1, 2, Target())
    description = answer(Request(1, 3), source)
    assert isinstance(description, Description) and fetch.step(description, 0.0) == []


@pytest.mark.parametrize("name", ["", "../up", "a/b", ".hidden", "a\\b", "x" * 300])
def test_file_names_that_are_paths_are_refused(name: str) -> None:
    members = Section(1, 1, Members((1,), newest_id=1), 9)
    with pytest.raises(msgspec.ValidationError):
        checkpoints.decode(checkpoints.encode(Description(1, 2, Checkpoint("k", members, (File(name, 1),)))))


@pytest.mark.parametrize("piece_s", [0.1, 1.5, 6.0])
def test_a_slow_link_carries_few_pieces_twice(piece_s: float) -> None:
    """Each piece takes so long, one after the other."""
    source, target = Source(a=b"x" * 50 * 400), Target()
    fetch = Fetch(1, 2, target, piece_bytes=50)
    now, carried, waiting = 0.0, 0, fetch.step(answer(fetch.tick(0.0)[0], source), 0.0)
    while not fetch.is_done:
        for _ in range(round(piece_s * 10)):
            now += 0.1
            waiting += fetch.tick(now)
        waiting += fetch.step(answer(waiting.pop(0), source), now)
        carried += 1
        assert carried < 450
    assert target.files == source.files
