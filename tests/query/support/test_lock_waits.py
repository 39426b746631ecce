"""A statement that is cancelled, or runs out of time, while it waits for a lock."""

from __future__ import annotations

import threading

import pytest

from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.locks import LockTable, Mode, Owner
from phantomdb.core.storage.locks import table as table_module
from phantomdb.core.support import stopping
from phantomdb.query.errors import StatementCancelled, StatementTimeout
from phantomdb.query.support.cancellation import Cancellation
from tests.support.waiting import until

pytestmark = pytest.mark.variants("workers")

LONG_S = 120.0  # never reached unless something is broken


def take(table: LockTable, owner: Owner, key: bytes, timeout_s: float, mode: Mode = Mode.EXCLUSIVE) -> None:
    table.acquire(owner, ("row", key), mode, timeout_s)


class Attempt(threading.Thread):
    """acquire() in a thread; `result` is None or the exception."""

    def __init__(
        self, table: LockTable, owner: Owner, key: bytes, timeout_s: float = LONG_S, mode: Mode = Mode.EXCLUSIVE
    ) -> None:
        super().__init__(daemon=True)
        self.mode = mode
        self.table, self.owner, self.key, self.timeout_s = table, owner, key, timeout_s
        self.result: PhantomError | None = None
        self.start()

    def run(self) -> None:
        try:
            take(self.table, self.owner, self.key, self.timeout_s, self.mode)
        except PhantomError as error:
            self.result = error

    def finish(self) -> PhantomError | None:
        self.join(LONG_S)
        assert not self.is_alive()
        return self.result


def waiting(table: LockTable, key: bytes, count: int = 1) -> None:
    until(lambda: table.waiter_count(("row", key)) == count)


@pytest.mark.parametrize("timeout_s", [None, 0.01])
def test_a_waiter_stops_without_polling(monkeypatch: pytest.MonkeyPatch, timeout_s: float | None) -> None:
    monkeypatch.setattr(table_module, "CHECK_S", 10 * LONG_S)
    monkeypatch.setattr(table_module, "LONGEST_CHECK_S", 10 * LONG_S)
    table, running = LockTable(), Cancellation(timeout_s)
    take(table, Owner(1), b"k", 0)

    class Stoppable(Attempt):
        def run(self) -> None:
            stopping.thread.check = running.check
            super().run()

    attempt = Stoppable(table, Owner(2), b"k", 10 * LONG_S)
    if timeout_s is None:
        waiting(table, b"k")
        running.cancel()
    assert type(attempt.finish()) is (StatementCancelled if timeout_s is None else StatementTimeout)
    assert not table.waiter_count(("row", b"k"))
