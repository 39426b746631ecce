"""Changes by statements that a server knows: their commits share the waiting for the disk, and nothing else is new."""

from __future__ import annotations

import itertools
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb.core.errors import CommitUnknown, WritesStopped
from phantomdb.core.storage.filesystems import FaultyFileSystem, MemoryFileSystem
from phantomdb.core.storage.locks import LockTable
from phantomdb.protocol import frames
from phantomdb.protocol.link import Link
from phantomdb.protocol.values import packed
from phantomdb.query.errors import CheckViolation, ForeignKeyViolation, InsufficientPrivilege, UniqueViolation
from phantomdb.server.admission.authentication import Caller
from phantomdb.server.admission.client import Client
from phantomdb.server.node.calls import Calls
from phantomdb.server.node.changes import Changes
from phantomdb.server.node.loop import NodeServer
from tests.support.spies import calls_of
from tests.support.waiting import until

CLIENTS = 8


@pytest.fixture
def server(tmp_path: Path) -> Iterator[NodeServer]:
    with phantomdb.open(tmp_path / "shop") as database, socket.create_server(("127.0.0.1", 0)) as listener:
        database.sql("CREATE TABLE item (id integer PRIMARY KEY, n integer CHECK (n < 1000))")
        database.sql("INSERT INTO item VALUES (0, 0)")
        node = NodeServer(database, [listener])
        node.start()
        yield node
        node.close()


@pytest.fixture
def db(server: NodeServer) -> Iterator[Any]:
    port = next(iter(server._listeners.values())).getsockname()[1]
    with phantomdb.connect(f"phantomdb://127.0.0.1:{port}") as db:
        yield db


@pytest.fixture
def shared(monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """How many commits the loop has begun in each round."""
    counts: list[int] = []
    hand_over = Changes.hand_over

    def counted(changes: Changes, is_alone: bool) -> None:
        counts.append(len(changes.begun))
        hand_over(changes, is_alone)

    monkeypatch.setattr(Changes, "hand_over", counted)
    return counts


@pytest.mark.slow
def test_commits_of_many_clients_share_their_waits(db: Any, shared: list[int]) -> None:
    def work(me: int) -> None:
        for number in range(50):
            assert db.sql("INSERT INTO item VALUES (?, ?)", [1 + me * 100 + number, number]).row_count == 1
            assert db.sql("SELECT n FROM item WHERE id = ?", [1 + me * 100 + number]).fetchall() == [(number,)]

    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(work, range(CLIENTS)))
    assert db.sql("SELECT count(*) FROM item").scalar() == 1 + 50 * CLIENTS
    assert sum(shared) > 40 * CLIENTS, "most are known"


@pytest.mark.slow
def test_concurrent_increments_of_one_row_all_count(db: Any) -> None:
    """Those that meet another one are tried again."""

    def work(_: int) -> list[Any]:
        return [db.sql("UPDATE item SET n = n + 1 WHERE id = ? RETURNING n", [0]).scalar() for _ in range(20)]

    with ThreadPoolExecutor(CLIENTS) as pool:
        found = sorted(number for numbers in pool.map(work, range(CLIENTS)) for number in numbers)
    assert found == list(range(1, 20 * CLIENTS + 1))


@pytest.mark.slow
def test_transactions_that_hold_what_they_read_keep_nobody_waiting_but_each_other(
    db: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    """run() holds from its second try on."""

    def step(txn: Any) -> None:
        found = txn.sql("SELECT n FROM item WHERE id = ?", [0]).scalar()
        txn.sql("UPDATE item SET n = ? WHERE id = ?", [found + 1, 0])

    def work(_: int) -> None:
        for _ in range(10):
            db.run(step)
            assert db.sql("SELECT id FROM item WHERE id = ?", [0]).scalar() == 0

    # No time limit ends a wait: one for a transaction that cannot go on outlasts run(), which then raises.
    wait = LockTable._wait
    monkeypatch.setattr(LockTable, "_wait", lambda table, waiter, timeout_s: wait(table, waiter, timeout_s and 120))
    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(work, range(CLIENTS)))
    assert db.sql("SELECT n FROM item WHERE id = ?", [0]).scalar() == 10 * CLIENTS


def test_concurrent_puts_and_deletes_are_batched_and_all_stored(server: NodeServer, db: Any, shared: list[int]) -> None:
    def work(me: int) -> None:
        for number in range(20):
            db.kv.put(b"%d" % me, b"%d" % number)
            assert db.kv.get(b"%d" % me) == b"%d" % number
        db.kv.put(b"large %d" % me, bytes(100_000))
        db.kv.put(b"gone %d" % me, b"")
        db.kv.delete(b"gone %d" % me)

    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(work, range(CLIENTS)))
    assert sum(shared) >= 22 * CLIENTS
    assert dict(db.kv.scan()) == {b"%d" % me: b"19" for me in range(CLIENTS)} | {
        b"large %d" % me: bytes(100_000) for me in range(CLIENTS)
    }


def test_errors_and_empty_changes_leave_the_rows_right(db: Any, shared: list[int]) -> None:
    db.sql("CREATE TABLE part (id integer PRIMARY KEY, item integer REFERENCES item)")
    for number in range(1, 4):
        db.sql("INSERT INTO item VALUES (?, ?)", [number, 1])
        db.sql("INSERT INTO part VALUES (?, ?)", [number, number])
    assert shared
    for _ in range(2):
        with pytest.raises(UniqueViolation):
            db.sql("INSERT INTO item VALUES (?, ?)", [1, 1])
        with pytest.raises(CheckViolation):
            db.sql("INSERT INTO item VALUES (?, ?)", [9, 1000])
        with pytest.raises(ForeignKeyViolation):
            db.sql("INSERT INTO part VALUES (?, ?)", [9, 99])
        assert db.sql("UPDATE item SET n = 5 WHERE id = ?", [99]).row_count == 0
    assert db.sql("SELECT count(*) FROM item").scalar() == 4


def test_cached_changes_obey_transactions_read_only_and_search_path(db: Any) -> None:
    insert = "INSERT INTO item VALUES (?, ?)"
    for number in range(1, 4):
        db.sql(insert, [number, 1])
    db.sql("BEGIN")
    db.sql(insert, [4, 1])
    db.sql("ROLLBACK")
    with db.transaction() as txn:
        txn.sql(insert, [5, 1])
        txn.rollback()
    db.sql("SET default_transaction_read_only = on")
    with pytest.raises(phantomdb.PhantomError, match="only read"):
        db.sql(insert, [6, 1])
    db.sql("SET default_transaction_read_only = off")
    db.sql("CREATE SCHEMA other")
    db.sql("CREATE TABLE other.item (id integer, n integer)")
    db.sql("SET search_path = other")
    db.sql(insert, [7, 1])
    assert db.sql("SELECT id FROM item").fetchall() == [(7,)]
    assert db.sql("SELECT max(id) FROM public.item").scalar() == 3


def test_calls_that_are_sent_ahead_are_answered_in_their_order(server: NodeServer, db: Any) -> None:
    address = next(iter(server._listeners.values())).getsockname()
    with closing(Link(address)) as link:
        link.send([0, "hello", {"version": 3}])
        link.send([1, "sql", "INSERT INTO item VALUES (?, ?)", [1, 0]])
        link.send([2, "sql", "SELECT n FROM item WHERE id = ?", [1]])
        insert, select = (link.answer(number)[10] for number in (1, 2))
        for start in range(3, 300, 30):
            calls = [
                [number, "run", insert, [number, number]] if number % 3 else [number, "run", select, [number - 1]]
                for number in range(start, start + 30)
            ]
            link.socket.sendall(b"".join(frames.message(packed(call)) for call in calls))
            for number, *_ in calls:
                answer = link.answer(number)
                assert answer[4] == (None if number % 3 else [(number - 1,)] if number > 3 else []), number


def test_a_known_change_that_is_sent_again_gets_its_first_answer_though_it_writes_nothing(
    server: NodeServer, db: Any
) -> None:
    address = next(iter(server._listeners.values())).getsockname()
    for _ in range(2):
        with closing(Link(address)) as link:
            link.send([0, "hello", {"version": 3, "session": b"s" * 16, "window": 4}])
            link.answer(0)  # else the server forgets the next statement, when it first looks at the session
            link.send([1, "sql", "INSERT INTO item VALUES (?, 0) ON CONFLICT DO NOTHING", [0]])
            insert = link.answer(1)[10]
            link.send([2, "run", insert, [7]])
            assert link.answer(2)[6] == 1, "the count of rows"


def test_a_reader_may_not_run_a_known_change(server: NodeServer, db: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Client, "identify", lambda *_: Caller("guest", phantomdb.query.roles.Role.READER))
    with phantomdb.connect(db.path) as reader:
        for _ in range(3):
            with pytest.raises(InsufficientPrivilege):
                reader.sql("INSERT INTO item VALUES (?, ?)", [1, 1])


@pytest.mark.parametrize("is_alone", [True, False])
def test_a_commit_is_answered_after_its_sync_or_with_its_error(monkeypatch: pytest.MonkeyPatch, is_alone: bool) -> None:
    hand_over, insert = Changes.hand_over, "INSERT INTO item VALUES (?)"
    monkeypatch.setattr(Changes, "hand_over", lambda changes, _: hand_over(changes, is_alone))
    rounds, faulty = calls_of(monkeypatch, Changes, "hand_over"), FaultyFileSystem(disk := MemoryFileSystem())
    with ExitStack() as stack:
        database = stack.enter_context(phantomdb.open("/shop", file_system=faulty))
        database.sql("CREATE TABLE item (id integer PRIMARY KEY)")
        listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        stack.enter_context(closing(NodeServer(database, [listener]))).start()
        db = stack.enter_context(phantomdb.connect(f"phantomdb://127.0.0.1:{listener.getsockname()[1]}"))
        numbers = itertools.count()
        until(lambda: db.sql(insert, [next(numbers)]).row_count and len(rounds) > 3)
        image = disk.crash_image("lost")
        faulty.fail("sync")
        with pytest.raises(CommitUnknown) as caught:
            db.sql(insert, [-1])
        with pytest.raises(WritesStopped):
            db.outcome(caught.value.id)
        with suppress(WritesStopped):
            stack.close()
    with phantomdb.open("/shop", file_system=image) as recovered:
        assert recovered.sql("SELECT count(*) FROM item").scalar() == next(numbers)


def test_small_reads_take_no_thread(server: NodeServer, db: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """And those that take one have the same answers."""
    db.sql("INSERT INTO item SELECT i, i FROM generate_series(1, 500) AS i")
    db.collection("part").insert_many([{"_id": number, "n": number} for number in range(9)])
    db.kv.put(b"cup", b"1")

    def read() -> list[Any]:
        return [
            db.sql("SELECT n FROM item WHERE id BETWEEN ? AND ? ORDER BY id", [3, last]).fetchall()[-1]
            for last in (50, 102, 103, 500)
        ] + [
            db.sql("SELECT n FROM item WHERE id >= ? ORDER BY id LIMIT ?", [5, 7]).fetchall()[-1],
            db.collection("part").find_one({"_id": 5}),
            db.collection("part").find_one({"_id": 55}),
            db.collection("part").find_one({"n": 6}),
            db.kv.get(b"cup"),
            db.kv.get(b"none"),
        ]

    found = read()
    assert found == [(50,), (102,), (103,), (500,), (11,), {"_id": 5, "n": 5}, None, {"_id": 6, "n": 6}, b"1", None]
    calls: list[str] = []
    run = Calls.run
    monkeypatch.setattr(Calls, "run", lambda self, name, *more: calls.append(name) or run(self, name, *more))
    for _ in range(3):
        assert read() == found
    assert len(calls) <= 3 * 3 + 1, "two are long, and one is by no _id"


def test_what_is_on_the_disk_is_read_by_threads(monkeypatch: pytest.MonkeyPatch) -> None:
    """Others would wait with the thread that serves all. This disk has no page cache, which that thread may read."""
    calls: list[str] = []
    run = Calls.run
    monkeypatch.setattr(Calls, "run", lambda self, name, *more: calls.append(name) or run(self, name, *more))
    with (
        phantomdb.open("/db", file_system=MemoryFileSystem(), block_cache_bytes=0) as database,
        socket.create_server(("127.0.0.1", 0)) as listener,
    ):
        database.sql("CREATE TABLE item (id integer PRIMARY KEY, n integer)")
        database.sql("INSERT INTO item SELECT i, i FROM generate_series(1, 1000) AS i")
        database.collection("part").insert_many([{"_id": number} for number in range(1000)])
        database.kv.put(b"cup", b"1")
        node = NodeServer(database, [listener])
        node.start()
        with phantomdb.connect(f"phantomdb://127.0.0.1:{listener.getsockname()[1]}") as db:

            def read() -> None:
                assert db.sql("SELECT n FROM item WHERE id = ?", [500]).fetchall() == [(500,)]
                assert db.sql("SELECT n FROM item WHERE id BETWEEN ? AND ?", [5, 6]).fetchall() == [(5,), (6,)]
                assert db.collection("part").find_one({"_id": 500}) == {"_id": 500}
                assert db.kv.get(b"cup") == b"1"

            for _ in range(3):
                read()
            calls.clear()
            read()
            assert calls == []
            database.flush()
            read()
            assert calls == ["run", "run", "documents", "kv"]
            db.sql("UPDATE item SET n = n + 1 WHERE id = ?", [500])
            assert db.sql("SELECT n FROM item WHERE id = ?", [500]).fetchall() == [(501,)]
        node.close()


def test_short_transactions_take_no_thread(db: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    def read() -> Any:
        with db.transaction() as txn:
            return txn.sql("SELECT n FROM item WHERE id = ?", [0]).fetchall()

    def change() -> Any:
        with db.transaction() as txn:
            txn.sql("UPDATE item SET n = n + 1 WHERE id = ?", [0])
            return txn.sql("SELECT n FROM item WHERE id = ?", [0]).fetchall()

    def by_text() -> Any:
        db.sql("BEGIN")
        found = db.sql("SELECT n FROM item WHERE id = ?", [0]).fetchall()
        assert db._connection().session.reported == 1
        db.sql("COMMIT")
        assert db._connection().session.reported == 0
        return found

    calls: list[str] = []
    run = Calls.run
    monkeypatch.setattr(Calls, "run", lambda self, name, *more: calls.append(name) or run(self, name, *more))
    for work, expected in ((read, 0), (change, None), (by_text, 5)):
        for _ in range(2):
            work()
        calls.clear()
        for number in range(3, 6):
            assert work() == [(number if expected is None else expected,)]
        assert calls == []


def test_a_failed_transaction_undoes_its_fast_and_threaded_writes(db: Any) -> None:
    """Whether threads or the loop's have done it."""
    for _ in range(3):
        with pytest.raises(UniqueViolation), db.transaction() as txn:
            txn.sql("INSERT INTO item VALUES (?, ?)", [1, 1])
            with txn.savepoint():
                txn.sql("UPDATE item SET n = ? WHERE id = ?", [7, 1])
            assert txn.sql("SELECT n FROM item WHERE id = ?", [1]).scalar() == 7
            txn.sql("INSERT INTO item VALUES (?, ?)", [1, 1])
        db.sql("BEGIN")
        db.sql("INSERT INTO item VALUES (?, ?)", [1, 1])
        with pytest.raises(UniqueViolation):
            db.sql("INSERT INTO item VALUES (?, ?)", [1, 1])
        assert db._connection().session.reported == 2
        with pytest.raises(phantomdb.PhantomError, match="aborted"):
            db.sql("SELECT n FROM item WHERE id = ?", [1])
        db.sql("ROLLBACK")
        assert db.sql("SELECT n FROM item WHERE id = ?", [1]).fetchall() == []
