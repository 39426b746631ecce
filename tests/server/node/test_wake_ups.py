"""Work that other threads hand to the server's loop."""

from __future__ import annotations

import threading
from contextlib import closing
from functools import partial
from queue import SimpleQueue

import pytest

from tests.support.server.relays import GUARD_S, Served


def test_tasks_share_a_wake_up_until_the_loop_has_seen_it(monkeypatch: pytest.MonkeyPatch) -> None:
    with closing(Served()) as served:
        server, wakes, done, may_go_on = served.server, list[None](), SimpleQueue[int](), threading.Event()
        server.soon(lambda: (done.put(-1), may_go_on.wait(GUARD_S)))
        done.get(timeout=GUARD_S)
        monkeypatch.setattr(server, "_wake", lambda wake=server._wake: wakes.append(wake()))
        for number in range(10):
            server.soon(partial(done.put, number))
        may_go_on.set()
        assert [done.get(timeout=GUARD_S) for _ in range(10)] == list(range(10))
        assert len(wakes) <= 1
        for number in range(100):
            server.soon(partial(done.put, number))
            assert done.get(timeout=GUARD_S) == number
