"""Linux's own calls and their portable twins do the same."""

from __future__ import annotations

import errno
import fcntl
import os
import select
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest

from phantomdb.core.support import events, system
from phantomdb.core.support.events import READABLE, WRITABLE, Poller, Waker

PATIENCE_S = 120


@pytest.fixture(params=[False, True], ids=["as it is", "twins"])
def _both_ways(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    for module in (events, system) if request.param else ():
        monkeypatch.setattr(module, "IS_PORTABLE", True)


@pytest.fixture
def poller(_both_ways: None) -> Iterator[Poller]:
    with closing(events.new_poller()) as made:
        yield made


def test_one_clear_takes_back_more_wakes_than_a_pipe_holds(poller: Poller) -> None:
    with closing(Waker()) as waker:
        poller.register(waker.read_fd, READABLE)
        assert poller.poll(0) == []
        for _ in range(10_000):
            waker.wake()
        assert poller.poll(0) == [(waker.read_fd, READABLE)]
        waker.clear()
        assert poller.poll(0) == []


def test_a_poller_reports_an_end_and_forgets_what_was_closed(poller: Poller) -> None:
    ours, theirs = socket.socketpair()
    poller.register(ours.fileno(), READABLE)
    theirs.close()
    ((_, event),) = poller.poll(PATIENCE_S)
    assert event & (select.POLLHUP | select.POLLERR)
    ours.close()
    assert poller.poll(0) == []


def test_a_waiting_poller_sees_a_change_by_another_thread(poller: Poller) -> None:
    def wait() -> list[tuple[int, int]]:
        while not (found := poller.poll(2 * PATIENCE_S)):
            pass
        return found

    ours, theirs = socket.socketpair()
    with ours, theirs, ThreadPoolExecutor(1) as pool:
        poller.register(ours.fileno(), READABLE)
        waiting = pool.submit(wait)
        select.select([], [], [], 0.05)  # mostly it waits by now; the test holds either way
        poller.modify(ours.fileno(), WRITABLE)
        assert waiting.result(PATIENCE_S) == [(ours.fileno(), WRITABLE)]


@pytest.mark.usefixtures("_both_ways")
def test_a_temporary_file_opens_by_its_path_and_leaves_nothing(tmp_path: Path) -> None:
    with system.temporary_file(str(tmp_path)) as file:
        file.write(b"data")
        file.flush()
        assert Path(system.path_of(file)).read_bytes() == b"data"
        assert system.is_temporary(system.path_of(file)) and not system.is_temporary(str(tmp_path / "shop.db"))
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize(("answer", "calls"), [(0, ["full"]), (errno.ENOTSUP, ["full", "plain"]), (errno.EIO, None)])
def test_a_failed_full_sync_is_not_covered_up_by_a_plain_one(
    monkeypatch: pytest.MonkeyPatch, answer: int, calls: list[str] | None
) -> None:
    made = []

    def full(_descriptor: int, _command: int) -> None:
        made.append("full")
        if answer:
            raise OSError(answer, "refused")

    with monkeypatch.context() as patch:
        patch.setattr(fcntl, "F_FULLFSYNC", 51, raising=False)
        patch.setattr(fcntl, "fcntl", full)
        patch.setattr(os, "fsync", lambda _descriptor: made.append("plain"))
        if calls is None:
            with pytest.raises(OSError, match="refused"):
                system.sync(0)
        else:
            system.sync(0)
    assert made == (calls or ["full"])
