"""Functions of run() that were refused once: others wait for them then, so that they are not refused again."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from math import inf
from typing import Any

import pytest

import phantomdb
from phantomdb.client import turns
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage import transactions
from tests.support.blocks import outside
from tests.support.server.served import shared_database

pytestmark = pytest.mark.slow


def set_hold_max(monkeypatch: pytest.MonkeyPatch, seconds: float) -> None:
    monkeypatch.setattr(transactions, "HOLD_MAX_S", seconds)
    monkeypatch.setattr(turns, "HOLD_MAX_S", seconds)


@pytest.fixture(params=["open", "connect"])
def db(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[Any]:
    set_hold_max(monkeypatch, inf)  # a pause of the machine makes no function slow
    setup = "CREATE TABLE item (id integer PRIMARY KEY, n integer); INSERT INTO item VALUES (1, 0), (2, 0)"
    if request.param == "open":
        with phantomdb.open(":memory:") as database:
            database.sql(setup)
            yield database
    else:
        with shared_database(setup) as url, phantomdb.connect(url) as database:
            yield database


def rows(db: Any) -> list[Any]:
    found: list[Any] = db.sql("SELECT id, n FROM item ORDER BY id").fetchall()
    return found


READS: dict[str, Callable[[Any], object]] = {
    "a row": lambda txn: txn.sql("SELECT n FROM item WHERE id = 1").fetchall(),
    "all rows": lambda txn: txn.sql("SELECT sum(n) FROM item").fetchall(),
    "a change": lambda txn: txn.sql("UPDATE item SET n = n + 1 WHERE id = 1"),
    "a range": lambda txn: txn.sql("SELECT count(*) FROM item WHERE id < 10 AND n >= 0").fetchall(),
}


@pytest.mark.parametrize("name", READS)
def test_from_its_second_attempt_run_blocks_writers_of_what_it_read(db: Any, name: str) -> None:
    """As often as it is tried, somebody changes what it has read before it goes on."""
    tries = []
    with ThreadPoolExecutor(1) as pool:

        def work(txn: Any) -> None:
            tries.append(1)
            READS[name](txn)
            other = pool.submit(db.sql, "UPDATE item SET n = n + 10 WHERE id = 1")
            if len(tries) == 1:
                other.result()
            else:
                time.sleep(0.1)
                assert not other.done(), "it waits"
            txn.sql("UPDATE item SET n = n + 100 WHERE id = 2")

        db.run(work)
        assert len(tries) == 2
    assert rows(db) == [(1, 20 + (name == "a change")), (2, 100)]


def test_from_its_second_attempt_run_blocks_inserts_into_what_it_scanned(db: Any) -> None:
    tries = []
    with ThreadPoolExecutor(1) as pool:

        def work(txn: Any) -> None:
            tries.append(1)
            count = txn.sql("SELECT count(*) FROM item").fetchone()[0]
            other = pool.submit(db.sql, "INSERT INTO item VALUES (?, 0)", [10 + len(tries)])
            if len(tries) == 1:
                other.result()
            else:
                time.sleep(0.05)
            assert txn.sql("SELECT count(*) FROM item").fetchone()[0] == count
            txn.sql("UPDATE item SET n = ?", [count])

        db.run(work)
    assert rows(db) == [(1, 3), (2, 3), (11, 3), (12, 0)]


def test_run_past_its_hold_limit_does_not_block_writers(db: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    set_hold_max(monkeypatch, 0.0)
    tries = []

    def work(txn: Any) -> None:
        tries.append(1)
        txn.sql("SELECT n FROM item WHERE id = 1").fetchall()
        if len(tries) < 4:
            outside(db.sql, "UPDATE item SET n = n + 10 WHERE id = 1")
        txn.sql("UPDATE item SET n = n + 1 WHERE id = 2")

    db.run(work)
    assert len(tries) == 4 and rows(db) == [(1, 30), (2, 1)]


@pytest.mark.parametrize("in_session", [False, True])
def test_a_slow_run_with_a_definition_blocks_writers(
    db: Any, monkeypatch: pytest.MonkeyPatch, in_session: bool
) -> None:
    set_hold_max(monkeypatch, 0.0)
    tries = []
    with ThreadPoolExecutor(1) as pool, db.session() as session:

        def migrate(txn: Any) -> None:
            tries.append(1)
            assert len(tries) < 3
            txn.sql("ALTER TABLE item ADD twice integer")
            txn.sql("UPDATE item SET twice = 2 * id")
            other = pool.submit(db.sql, "INSERT INTO item (id, n) VALUES (?, 0)", [10 + len(tries)])
            assert bool(wait([other], None if len(tries) == 1 else 0.1).done) == (len(tries) == 1)

        (session if in_session else db).run(migrate)
    assert db.sql("SELECT id, twice FROM item ORDER BY 1").fetchall() == [(1, 2), (2, 4), (11, 22), (12, None)]


def test_a_function_that_was_slow_once_holds_its_reads_when_it_is_fast_again(
    db: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    tries = []
    with ThreadPoolExecutor(1) as pool:

        def work(txn: Any) -> None:
            tries.append(1)
            set_hold_max(monkeypatch, 0.0 if len(tries) == 1 else inf)
            txn.sql("SELECT n FROM item WHERE id = 1").fetchall()
            other = pool.submit(db.sql, "UPDATE item SET n = n + 10 WHERE id = 1")
            assert bool(wait([other], None if len(tries) < 3 else 0.1).done) == (len(tries) < 3)
            txn.sql("UPDATE item SET n = n + 1 WHERE id = 2")

        db.run(work)
    assert len(tries) == 3 and rows(db) == [(1, 30), (2, 1)]


def test_run_and_lone_statements_lose_no_increment(db: Any) -> None:
    """Each kind gets on, and nothing is lost."""
    stop, counts = threading.Event(), [0] * 4

    def alone(me: int) -> None:
        db.sql("UPDATE item SET n = n + 1 WHERE id = 1")

    def together(me: int) -> None:
        def work(txn: Any) -> None:
            (found,) = txn.sql("SELECT n FROM item WHERE id = 1").fetchone()
            txn.sql("UPDATE item SET n = ? WHERE id = 1", [found + 1])

        db.run(work)

    def go(me: int) -> None:
        while not stop.is_set() or not counts[me]:
            (alone, together)[me % 2](me)
            counts[me] += 1

    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(go, me) for me in range(4)]
        time.sleep(1)
        stop.set()
        for writer in writers:
            writer.result()
    assert rows(db)[0] == (1, sum(counts))


def test_held_reads_prevent_write_skew(db: Any) -> None:
    """Write skew: of two rows one may be 0, and never both."""
    db.sql("UPDATE item SET n = 1")

    def leave(me: int) -> None:
        def work(txn: Any) -> None:
            if txn.sql("SELECT sum(n) FROM item").fetchone()[0] > 1:
                txn.sql("UPDATE item SET n = 0 WHERE id = ?", [me])

        def come(txn: Any) -> None:
            txn.sql("UPDATE item SET n = 1 WHERE id = ?", [me])

        for _ in range(60):
            db.run(work)
            assert db.sql("SELECT sum(n) FROM item").fetchone()[0] > 0
            db.run(come)

    with ThreadPoolExecutor(2) as pool:
        list(pool.map(leave, (1, 2)))


def test_one_of_two_deadlocked_functions_runs_again(db: Any) -> None:
    """One of them begins anew."""

    def swap(first: int) -> None:
        def work(txn: Any) -> None:
            for place in (first, 3 - first):
                (found,) = txn.sql("SELECT n FROM item WHERE id = ?", [place]).fetchone()
                txn.sql("UPDATE item SET n = ? WHERE id = ?", [found + 1, place])

        for _ in range(50):
            db.run(work)

    with ThreadPoolExecutor(2) as pool:
        list(pool.map(swap, (1, 2)))
    assert rows(db) == [(1, 100), (2, 100)]


def test_concurrent_runs_lose_no_increment_of_keys_or_documents(db: Any) -> None:
    """They are looked at again before the next statement, and at the commit."""
    db.kv.put(b"a", b"0")
    place = db.collection("place")
    place.insert_one({"_id": 1, "n": 0})

    def count(me: int) -> None:
        def work(txn: Any) -> None:
            value = int(txn.kv.get(b"a") or 0)
            found = txn.collection("place").find_one({"_id": 1})
            assert found is not None
            txn.kv.put(b"a", b"%d" % (value + 1))
            txn.collection("place").replace_one({"_id": 1}, {"n": found["n"] + 1})

        for _ in range(20):
            db.run(work)

    with ThreadPoolExecutor(3) as pool:
        list(pool.map(count, range(3)))
    assert db.kv.get(b"a") == b"60" and place.find_one({}) == {"_id": 1, "n": 60}


def test_run_keeps_its_isolation_level_after_a_conflict(db: Any) -> None:
    tries = []

    def work(txn: Any) -> Any:
        tries.append(1)
        if len(tries) == 1:
            raise RetryableConflict
        return txn.sql("SHOW transaction_isolation").fetchone()[0]

    assert db.run(work) == "serializable"


@pytest.mark.own_store("it calls the transaction's core")
@pytest.mark.parametrize("reverse", [False, True])
def test_a_scan_goes_on_after_the_reads_of_its_transaction_were_locked(reverse: bool) -> None:
    with phantomdb.open(":memory:") as db:
        for key in (b"a", b"b", b"c"):
            db.kv.put(key, b"")
        with db.transaction() as txn:
            txn.core.make_pessimistic(7)
            rows = txn.kv.scan(reverse=reverse)
            next(rows)
            assert txn.core.validate_and_lock() == 0
            outside(db.kv.put, b"ab" if reverse else b"bc", b"")  # ahead of the scan, which does not see it
            assert len(list(rows)) == 2
            assert txn.core.validate_and_lock() == -1
            txn.rollback()
