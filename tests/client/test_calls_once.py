"""Clients whose server is killed, or whose connection breaks: they go on, and what they do takes effect once."""

from __future__ import annotations

import os
import signal
import socket
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from operator import eq
from pathlib import Path
from typing import Any

import pyarrow as pa
import pytest
from pymongo import InsertOne
from pymongo.errors import BulkWriteError

import phantomdb
from phantomdb.client import connection as client
from phantomdb.client.database import RemoteDatabase
from phantomdb.client.errors import AnswerLost, CommitUnknown, ConnectionLost, TransactionLost
from phantomdb.core import errors
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.protocol.drivers import BLOCKING
from phantomdb.protocol.servers import Server, Servers, Target
from phantomdb.protocol.transport import within
from phantomdb.server.node import receipt_store
from phantomdb.server.node.loop import NodeServer
from tests.support.waiting import PATIENCE_S

KILLS = 4


# -------------------------------------------------------------------- the server is killed


def one_by_one(db: Any, count: int) -> None:
    """The answer tells how often it was done."""
    assert db.sql("UPDATE counter SET n = n + 1 WHERE id = 1 RETURNING n").fetchone() == (count,)


def plain(db: Any, count: int) -> None:
    """A second insert of the row would break its key."""
    assert db.sql("INSERT INTO entry VALUES (?)", [count]).row_count == 1


def in_transactions(db: Any, count: int) -> None:
    def step(txn: Any) -> None:
        (found,) = txn.sql("SELECT n FROM counter WHERE id = 2").fetchone()
        assert found == count - 1, "one that was acknowledged is missing, or was done twice"
        txn.sql("UPDATE counter SET n = ? WHERE id = 2", [count])

    db.run(step)


def documents(db: Any, count: int) -> None:
    found = db.collection("place").find_one_and_update(
        {"_id": 1}, {"$inc": {"n": 1}}, upsert=True, return_document=True
    )
    assert found == {"_id": 1, "n": count}


def keys(db: Any, count: int) -> None:
    db.kv.put(b"%d" % count, b"")


@pytest.mark.slow
def test_writers_go_on_while_the_server_is_killed(tmp_path: Path) -> None:
    steps = one_by_one, in_transactions, plain, documents, keys
    counts, stop = [0] * len(steps), threading.Event()

    def write(me: int) -> None:
        while not stop.is_set():
            steps[me](db, counts[me] + 1)
            counts[me] += 1

    with phantomdb.connect(tmp_path / "shop") as db, ThreadPoolExecutor() as pool:
        db.sql("CREATE TABLE counter (id integer PRIMARY KEY, n integer)")
        db.sql("CREATE TABLE entry (id integer PRIMARY KEY)")
        db.sql("INSERT INTO counter VALUES (1, 0), (2, 0)")
        writers = [pool.submit(write, me) for me in range(len(steps))]
        try:
            for _ in range(KILLS):
                before = list(counts)
                while not any(writer.done() for writer in writers) and any(map(eq, before, counts)):
                    time.sleep(0.01)  # each has done something since the last time
                os.kill(int((tmp_path / "shop" / "LOCK").read_text()), signal.SIGKILL)
                db.sql("SELECT 1")  # until there is another one
        finally:
            stop.set()
        for writer in writers:
            writer.result()
        assert db.sql("SELECT n FROM counter ORDER BY id").fetchall() == [(counts[0],), (counts[1],)]
        assert db.sql("SELECT count(*), max(id) FROM entry").fetchall() == [(counts[2], counts[2])]
        assert db.collection("place").find_one({}) == {"_id": 1, "n": counts[3]}
        assert len(list(db.kv.scan())) == counts[4]


@pytest.mark.slow
def test_pymongos_writers_go_on_while_the_server_is_killed(tmp_path: Path) -> None:
    """It sends a change a second time by itself."""
    count, stop = 0, threading.Event()
    with phantomdb.MongoClient(tmp_path / "shop") as client, ThreadPoolExecutor(1) as pool:
        item = client.main.item
        item.insert_one({"_id": 1, "n": 0})

        def write() -> None:
            nonlocal count
            while not stop.is_set():
                found = item.find_one_and_update({"_id": 1}, {"$inc": {"n": 1}}, return_document=True)
                assert item.update_one({"_id": 1}, {"$inc": {"n": 1}}).modified_count == 1
                count += 2
                assert found["n"] == count - 1

        writer = pool.submit(write)
        try:
            for _ in range(KILLS):
                before = count
                while not writer.done() and count <= before + 10:
                    time.sleep(0.001)
                os.kill(int((tmp_path / "shop" / "LOCK").read_text()), signal.SIGKILL)
        finally:
            stop.set()
        writer.result()
        assert item.find_one() == {"_id": 1, "n": count}


# -------------------------------------------------------------------- the connection breaks


class Node:
    """A server whose connections can be cut, before or after a call has run."""

    def __init__(self, folder: Path) -> None:
        self.database = phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none")
        self.path = str(folder / "socket")
        self.start()

    def start(self) -> None:
        listener = socket.socket(socket.AF_UNIX)
        listener.bind(self.path)
        listener.listen()
        self.node, self.listener = NodeServer(self.database, [listener]), listener
        self.node.start()

    def stop(self) -> None:
        self.node.close()
        self.listener.close()
        os.unlink(self.path)

    def connect(self) -> RemoteDatabase:
        return RemoteDatabase(Target(Servers([Server(self.path)]), "test"))


@pytest.fixture
def server(tmp_path: Path) -> Iterator[Node]:
    server = Node(tmp_path)
    yield server
    server.stop()
    server.database.close()


@pytest.fixture
def db(server: Node) -> Iterator[RemoteDatabase]:
    with server.connect() as db:
        db.sql("CREATE TABLE item (id integer PRIMARY KEY, n integer)")
        yield db


def losing(db: Any, monkeypatch: pytest.MonkeyPatch, *, is_sent: bool, then: Callable[[], None] = lambda: None) -> None:
    """The next answer does not arrive; `is_sent`: though the call does."""
    transport = db._connection().transport

    def lost(number: int, call: tuple[Any, ...]) -> Any:
        if is_sent:
            transport.send([number, *call])
            BLOCKING.finish(transport.answer(number, within(None)))
        else:
            transport.send([number, "timestamp"])  # as far as the client can tell, the call is on its way
        then()
        raise ConnectionLost

    monkeypatch.setattr(transport, "exchange", lost)


@pytest.mark.slow
def test_calls_take_effect_once_while_links_keep_breaking(server: Node, db: RemoteDatabase) -> None:
    """In the middle of calls, most of all: the earlier connection is ended before a call runs again."""
    with ThreadPoolExecutor() as pool:
        db.sql("CREATE TABLE counter (id integer PRIMARY KEY, n integer)")
        db.sql("CREATE TABLE entry (id integer PRIMARY KEY)")
        db.sql("INSERT INTO counter VALUES (1, 0), (2, 0)")
        steps = one_by_one, in_transactions, plain, documents, keys
        counts, stop = [0] * len(steps), threading.Event()

        def write(me: int) -> None:
            while not stop.is_set():
                steps[me](db, counts[me] + 1)
                counts[me] += 1

        writers = [pool.submit(write, me) for me in range(len(steps))]
        cuts = 0
        while 0 in counts and not any(writer.done() for writer in writers):
            time.sleep(0.01)  # until each has its connection
        while cuts < 200 and not any(writer.done() for writer in writers):
            time.sleep(0.005)
            for peer in list(server.node._peers.values())[cuts % 7 :: 7]:
                with suppress(OSError):
                    peer.connection.shutdown(socket.SHUT_RDWR)
            cuts += 1
        stop.set()
        for writer in writers:
            writer.result()
        assert db.sql("SELECT n FROM counter ORDER BY id").fetchall() == [(counts[0],), (counts[1],)]
        assert db.sql("SELECT count(*), max(id) FROM entry").fetchall() == [(counts[2], counts[2])]


CALLS: dict[str, tuple[Callable[[Any], Any], Any]] = {
    "insert": (lambda db: db.sql("INSERT INTO item VALUES (1, 1) RETURNING *").fetchall(), [(1, 1)]),
    "many": (lambda db: db.sql("INSERT INTO item SELECT i, i FROM generate_series(1, 300) AS i").row_count, 300),
    "define": (lambda db: db.sql("CREATE TABLE other (id integer)").tag, "CREATE TABLE"),
    "kv": (lambda db: db.kv.write({b"a": b"1"}), None),
    "document": (lambda db: db.collection("place").insert_one({"_id": 1}).inserted_id, 1),
    "documents": (lambda db: db.collection("place").insert_many([{"_id": 1}, {"_id": 2}]).inserted_ids, [1, 2]),
    "graphql": (lambda db: db.graphql("mutation { insertItem(rows: {id: 1}) { id } }").errors, None),
    "load": (lambda db: db.load("item", pa.table({"id": [1, 2], "n": [1, 2]})), 2),
    "read": (lambda db: db.sql("SELECT count(*) FROM item").fetchall(), [(0,)]),
}


@pytest.mark.slow
@pytest.mark.parametrize("is_sent", [True, False])
@pytest.mark.parametrize("name", CALLS)
def test_a_call_without_an_answer_is_done_once(
    db: RemoteDatabase, monkeypatch: pytest.MonkeyPatch, name: str, is_sent: bool
) -> None:
    call, answer = CALLS[name]
    losing(db, monkeypatch, is_sent=is_sent)
    assert call(db) == answer


@pytest.mark.parametrize("is_sent", [True, False])
def test_a_retried_bulk_write_reports_its_first_error(
    db: RemoteDatabase, monkeypatch: pytest.MonkeyPatch, is_sent: bool
) -> None:
    place = db.collection("place")
    place.insert_one({"_id": 2})
    losing(db, monkeypatch, is_sent=is_sent)
    with pytest.raises(BulkWriteError) as error:
        place.bulk_write([InsertOne({"_id": 1}), InsertOne({"_id": 2})])
    assert error.value.details["nInserted"] == 1 and place.count_documents({}) == 2


def test_fetching_resumes_after_a_lost_connection(db: RemoteDatabase, monkeypatch: pytest.MonkeyPatch) -> None:
    result = db.sql("SELECT i FROM generate_series(1, 25000) AS i")
    losing(db, monkeypatch, is_sent=True)
    assert result.fetchall() == [(i + 1,) for i in range(25000)]


def test_a_cached_insert_runs_once_across_a_reconnection(db: RemoteDatabase, monkeypatch: pytest.MonkeyPatch) -> None:
    for number in range(3):
        db.sql("INSERT INTO item VALUES (?, 0)", [number])
    losing(db, monkeypatch, is_sent=True)
    assert db.sql("INSERT INTO item VALUES (?, 0)", [3]).row_count == 1
    assert db.sql("INSERT INTO item VALUES (?, 0)", [4]).row_count == 1
    assert db.sql("SELECT count(*) FROM item").fetchall() == [(5,)]


@pytest.mark.parametrize("text", ["begin", "BEGIN; SELECT 1"])
def test_a_transaction_ends_with_its_connection(db: RemoteDatabase, monkeypatch: pytest.MonkeyPatch, text: str) -> None:
    if text == "begin":
        with pytest.raises(TransactionLost), db.transaction() as txn:
            txn.sql("INSERT INTO item VALUES (1, 1)")
            losing(txn, monkeypatch, is_sent=True)  # type: ignore[arg-type]
            txn.sql("INSERT INTO item VALUES (2, 2)")
    else:
        db.sql("BEGIN")
        db.sql("INSERT INTO item VALUES (1, 1)")
        losing(db, monkeypatch, is_sent=True)
        with pytest.raises(TransactionLost):
            db.sql("INSERT INTO item VALUES (2, 2)")
        db.sql("ROLLBACK")
    assert db.sql("SELECT * FROM item").fetchall() == []


def test_run_repeats_its_function_after_a_lost_connection(db: RemoteDatabase, monkeypatch: pytest.MonkeyPatch) -> None:
    def work(txn: Any) -> int:
        tries.append(1)
        txn.sql("INSERT INTO item VALUES (?, 1)", [len(tries)])
        if len(tries) == 1:
            losing(txn, monkeypatch, is_sent=True)
        return int(txn.sql("SELECT count(*) FROM item").fetchall()[0][0])

    tries: list[int] = []
    assert db.run(work) == 1
    assert db.sql("SELECT id FROM item").fetchall() == [(2,)]


@pytest.mark.parametrize("is_sent", [True, False])
@pytest.mark.parametrize("is_text", [True, False])
def test_a_commit_without_an_answer_is_confirmed_or_lost(
    db: RemoteDatabase, monkeypatch: pytest.MonkeyPatch, is_sent: bool, is_text: bool
) -> None:
    if is_text:
        txn: Any = db
        db.sql("BEGIN")
    else:
        txn = db.transaction()
    txn.sql("INSERT INTO item VALUES (1, 1)")
    losing(txn, monkeypatch, is_sent=is_sent)
    commit = (lambda: db.sql("COMMIT;").tag) if is_text else txn.commit
    if is_sent:
        assert commit() in ("COMMIT", db.timestamp)
    else:
        with pytest.raises(TransactionLost):
            commit()
    assert db.sql("SELECT count(*) FROM item").fetchall() == [(int(is_sent),)]


def test_a_write_to_a_server_that_stays_away_is_commit_unknown(
    server: Node, db: RemoteDatabase, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(client, "RETRY_TIMEOUT_S", 0.1)
    for number, is_sent in enumerate((True, False)):
        losing(db, monkeypatch, is_sent=is_sent, then=server.stop)
        with pytest.raises(CommitUnknown) as unknown:
            db.sql("INSERT INTO item VALUES (?, 1)", [number])
        assert isinstance(unknown.value, errors.CommitUnknown), "as of open()"
        with pytest.raises(ConnectionLost) as error:  # this one was never sent
            db.sql("INSERT INTO item VALUES (7, 1)")
        assert type(error.value) is ConnectionLost
        server.start()
        assert db.outcome(unknown.value.id) is is_sent
    assert db.sql("SELECT id FROM item").fetchall() == [(0,)]


def test_lost_session_state_raises_connection_lost_once(server: Node, db: RemoteDatabase) -> None:
    for text in ("CREATE TEMP TABLE mine (id integer)", "PREPARE one AS SELECT 1", "SELECT pg_advisory_lock(1)"):
        db.sql(text)
        server.stop()
        server.start()
        with pytest.raises(ConnectionLost, match="temporary tables"):
            db.sql("SELECT 1")
        assert db.sql("SELECT 1").fetchall() == [(1,)]  # in a new one


def test_settings_survive_a_reconnection(server: Node, db: RemoteDatabase) -> None:
    db.sql("SET timezone TO 'Asia/Tokyo'")
    db.sql("SELECT set_config('search_path', 'other, public', false)")
    db.sql("BEGIN")
    db.sql("SET timezone TO 'UTC'")
    for _ in range(2):
        server.stop()
        server.start()
        db.sql("ROLLBACK")
        assert db.sql("SHOW timezone").fetchall() == [("Asia/Tokyo",)]
        assert db.sql("SHOW search_path").fetchall() == [("other, public",)]


def test_a_call_of_several_transactions_is_not_repeated(db: RemoteDatabase, monkeypatch: pytest.MonkeyPatch) -> None:
    text = "CREATE TABLE one (id integer); INSERT INTO one VALUES (1); INSERT INTO one SELECT id + 1 FROM one"
    db.sql(text)
    assert db.sql("SELECT count(*) FROM one").fetchall() == [(2,)]
    db.sql("DROP TABLE one")
    losing(db, monkeypatch, is_sent=True)
    with pytest.raises(AnswerLost):  # only what is done in one is known with its answer
        db.sql(text)
    assert db.sql("SELECT count(*) FROM one").fetchall() == [(2,)]


@pytest.mark.slow
def test_a_mutation_in_python_runs_once_and_its_lost_answer_comes_again(
    server: Node, db: RemoteDatabase, monkeypatch: pytest.MonkeyPatch
) -> None:
    app, sent = phantomdb.App(), []

    @app.mutation
    def add(context: phantomdb.Context) -> int:
        context.after_commit(sent.append, "mail")
        return context.sql("INSERT INTO item SELECT count(*) + 7 FROM item RETURNING id").scalar()

    app.start(server.database)
    losing(db, monkeypatch, is_sent=True)
    assert db.graphql("mutation { add }").data == {"add": 7}
    assert (db.sql("SELECT id FROM item").fetchall(), sent) == ([(7,)], ["mail"])


def test_subscriptions_resume_after_a_lost_connection(server: Node, db: RemoteDatabase) -> None:
    def restart(number: int) -> None:
        """And something happens while nobody listens."""
        server.stop()
        server.database.sql("INSERT INTO item VALUES (?, 0)", [number])
        server.database.kv.put(b"%d" % number, b"")
        server.start()

    with db.live("SELECT id FROM item ORDER BY id") as live, db.changes(["item"]) as changes, db.watch() as watch:
        first = live.next(PATIENCE_S)
        assert first is not None and first.rows == []
        for number in (1, 2):
            restart(number)
            update, batch, pairs = live.next(PATIENCE_S), changes.next(PATIENCE_S), watch.next(PATIENCE_S)
            assert update is not None and update.rows == [(i + 1,) for i in range(number)]
            assert batch is not None and [change.new for change in batch.changes] == [(number, 0)]
            assert pairs is not None and pairs.changes[0].key == b"%d" % number
        assert changes.next(0) is None


def test_a_session_keeps_only_the_receipt_that_it_may_ask_for_again(server: Node, db: RemoteDatabase) -> None:
    db.sql("INSERT INTO item VALUES (1, 1)")
    db.sql("INSERT INTO item VALUES (2, 1)")
    assert len(list(receipt_store.KeySpace(server.database.store.engine, receipt_store.PREFIX).scan())) == 1
