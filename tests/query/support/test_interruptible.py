"""Ctrl-C, an alarm, and the end of the program reach a statement that DuckDB runs."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb.query.support import interruptible
from tests.support.waiting import until

ENDLESS = (
    "SELECT count(*) FROM generate_series(1, 100000) a (n), generate_series(1, 100000) b (n), "
    "generate_series(1, 100000) c (n)"
)


class AlarmError(Exception):
    pass


@pytest.fixture
def alarm() -> Iterator[None]:
    def ring(_number: int, _frame: Any) -> None:
        raise AlarmError

    before = signal.signal(signal.SIGALRM, ring)
    yield
    signal.setitimer(signal.ITIMER_REAL, 0)
    signal.signal(signal.SIGALRM, before)


@pytest.mark.slow
@pytest.mark.parametrize("sent", [signal.SIGINT, signal.SIGALRM])
@pytest.mark.usefixtures("alarm", "ctrl_c")
def test_a_signal_ends_a_long_query(sent: signal.Signals) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("SELECT sum(n) FROM generate_series(1, 100000) a (n)")  # DuckDB is loaded
        with pytest.raises(KeyboardInterrupt if sent == signal.SIGINT else AlarmError):
            threading.Timer(0.3, os.kill, (os.getpid(), sent)).start()
            db.sql(ENDLESS).fetchall()
        assert db.sql("SELECT count(*) FROM generate_series(1, 100000) a (n)").fetchall() == [(100000,)]


@pytest.mark.usefixtures("ctrl_c")
def test_ctrl_c_ends_a_function_over_few_rows() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE item (id int PRIMARY KEY, kind int)")
        db.sql("INSERT INTO item SELECT n, n % 3 FROM generate_series(1, 3000) a (n)")
        query = "SELECT kind, count({}) FROM item GROUP BY kind"
        db.sql(query.format("id")).fetchall()
        with pytest.raises(KeyboardInterrupt):
            threading.Timer(0.3, os.kill, (os.getpid(), signal.SIGINT)).start()
            db.sql(query.format("pg_sleep(0.05)")).fetchall()


def test_duckdb_never_calls_back_on_the_main_thread(monkeypatch: pytest.MonkeyPatch) -> None:
    """There it would swallow the error of a signal handler."""
    from phantomdb.query.executors.vector.connections import _Slot

    threads = set()

    def watched(method: Any) -> Any:
        return lambda *arguments: threads.add(threading.current_thread()) or method(*arguments)

    for name in ("__arrow_c_schema__", "__arrow_c_stream__"):
        monkeypatch.setattr(_Slot, name, watched(getattr(_Slot, name)))
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE item AS SELECT generate_series(1, 50) AS n; SET phantomdb.executor = vector")
        assert db.sql("SELECT sum(n) FROM item").scalar() == 1275
    assert threads and threading.main_thread() not in threads


def test_a_signal_handler_may_make_a_call_of_its_own(alarm: None) -> None:
    """The handler of a signal may make such a call while another one waits, and a failure is the call's own."""
    del alarm
    seen = []
    signal.signal(signal.SIGALRM, lambda _number, _frame: seen.append(interruptible.call(lambda: 5, lambda: None)))

    def wait_for_the_handler() -> int:
        signal.setitimer(signal.ITIMER_REAL, 0.05)
        until(lambda: seen)
        return 6

    assert interruptible.call(wait_for_the_handler, lambda: None) == 6
    assert seen == [5]
    with pytest.raises(ZeroDivisionError):
        interruptible.call(lambda: 1 // 0, lambda: None)


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("delay_s", [0.0, 0.1, 0.4, 0.8])
def test_a_program_may_end_while_a_thread_queries(tmp_path: Path, delay_s: float) -> None:
    program = f"""
import sys, threading, time, phantomdb
db = phantomdb.open(sys.argv[1])
threading.Thread(target=lambda: db.sql({ENDLESS!r}), daemon=True).start()
time.sleep({delay_s})
sys.exit(3)
"""
    done = subprocess.run([sys.executable, "-c", program, tmp_path], capture_output=True, check=False)
    assert (done.returncode, done.stderr) == (3, b"")


def test_a_signal_at_the_end_of_a_call_does_not_hang_it(monkeypatch: pytest.MonkeyPatch) -> None:
    """The lock was taken, and nobody gives it back: it is not to be waited for again."""
    stops: list[None] = []

    is_awaited = threading.Event()

    class Task(interruptible._Task):
        def __init__(self, function: Any) -> None:
            super().__init__(function)
            self.lock, self.has_ended = self.has_ended, self  # type: ignore[assignment]

        def release(self) -> None:
            self.lock.release()

        def acquire(self, timeout: float = -1) -> bool:
            is_awaited.set()
            if len(stops) < 3 and self.lock.acquire(timeout=timeout):
                raise KeyboardInterrupt
            return len(stops) >= 3

    monkeypatch.setattr(interruptible, "_Task", Task)
    with pytest.raises(KeyboardInterrupt):
        interruptible.call(is_awaited.wait, lambda: stops.append(None))
    assert not stops
