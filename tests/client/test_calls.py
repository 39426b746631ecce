"""A database by open() and by connect(): one suite for both, so that whoever adds to one alone sees it fail."""

from __future__ import annotations

import asyncio
import datetime
import io
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack
from decimal import Decimal
from pathlib import Path
from typing import Any

import pandas as pd
import pymongo
import pytest
from bson import ObjectId
from bson.errors import InvalidDocument
from pymongo import InsertOne, UpdateMany
from pymongo.errors import BulkWriteError, DuplicateKeyError

import phantomdb
import phantomdb.aio
from phantomdb.client.database import RemoteDatabase
from phantomdb.client.errors import Unauthorized
from phantomdb.core._ext.support import require_thread
from phantomdb.core.errors import RetryableConflict, SnapshotClosed
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.protocol import frames
from phantomdb.protocol.drivers import BLOCKING
from phantomdb.protocol.link import Link
from phantomdb.protocol.servers import Server, Servers, Target
from phantomdb.protocol.transport import Transport, within
from phantomdb.protocol.values import packed
from phantomdb.query.errors import (
    DatetimeOutOfRange,
    FeatureNotSupported,
    UndefinedColumn,
    UndefinedTable,
    UniqueViolation,
)
from phantomdb.server.node.loop import NodeServer
from phantomdb.server.node.session_calls import SessionCalls
from tests.support.server.served import shared_database
from tests.support.waiting import until


@pytest.fixture(params=["open", "connect"])
def db(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Any]:
    with ExitStack() as stack:
        database = stack.enter_context(phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none"))
        if request.param == "open":
            yield database
            return
        listener = stack.enter_context(socket.socket(socket.AF_UNIX))
        listener.bind(str(tmp_path / "socket"))
        listener.listen()
        server = NodeServer(database, [listener])
        server.start()
        stack.callback(server.close)
        yield stack.enter_context(RemoteDatabase(Target(Servers([Server(str(tmp_path / "socket"))]), "test")))


@pytest.mark.slow
def test_load_with_create_makes_a_missing_table_and_appends_to_an_existing_one(db: Any, tmp_path: Path) -> None:
    frame = pd.DataFrame({"Item": ["cup", "pen"], "price": [2.5, 1.0], "day": pd.to_datetime(["2024-05-01"] * 2)})
    (tmp_path / "sale.csv").write_text("item;price\ncup;2,5\n", "utf-8")
    for _ in range(2):  # the second time it is there
        assert db.load("sale", frame, create=True) == 2
        assert db.load("file", tmp_path / "sale.csv", create=True) == 1
    assert db.sql('SELECT "Item", price, day::date::text FROM sale ORDER BY price').fetchall() == [
        *[("pen", 1.0, "2024-05-01")] * 2,
        *[("cup", 2.5, "2024-05-01")] * 2,
    ]
    assert db.sql("SELECT sum(price) FROM file").scalar() == 5
    with pytest.raises(UndefinedTable, match="create=True"):
        db.load("other", frame)


def test_sql_gives_back_the_rows_that_it_wrote(db: Any) -> None:
    db.sql(
        "CREATE TABLE item (id integer PRIMARY KEY, price numeric(8, 2), day date, at timestamptz, tags text[], "
        "more jsonb, took interval)"
    )
    moment = datetime.datetime(2024, 1, 2, 3, 4, 5, 6, tzinfo=datetime.UTC)
    row = (
        1,
        Decimal("1.50"),
        datetime.date(2024, 1, 2),
        moment,
        ["a", None],
        {"a": [1, None]},
        datetime.timedelta(days=1, seconds=2),
    )
    assert db.sql("INSERT INTO item VALUES (?, ?, ?, ?, ?, ?, ?)", row).row_count == 1
    for _ in range(3):
        result = db.sql("SELECT * FROM item WHERE id = ?", [1])
        assert result.names == ("id", "price", "day", "at", "tags", "more", "took")
        assert list(map(str, result.types))[:3] == ["integer", "numeric(8,2)", "date"]
        assert result.fetchall()[0][:6] == row[:6]
    assert db.sql("SELECT price FROM item").arrow().column(0).to_pylist() == [Decimal("1.50")]
    assert db.sql("SELECT :a + 1", {"a": 1}).scalar() == 2


def test_a_notebook_shows_the_first_rows(db: Any) -> None:
    result = db.sql(
        "SELECT i, CASE WHEN i > 1 THEN '<b>' END AS \"a&b\", numeric '1.50' AS n, true AS yes "
        "FROM generate_series(1, 30) AS i"
    )
    shown = result._repr_html_()
    assert shown.startswith("<table><thead><tr><th>i</th><th>a&amp;b</th>") and shown.count("<tr>") == 21
    assert "<td align=right>2</td><td>&lt;b&gt;</td><td align=right>1.50</td><td>true</td>" in shown
    assert "<i>NULL</i>" in shown and shown.endswith("<p>and 10 more</p>") and len(result.fetchall()) == 30
    assert db.sql("CREATE TABLE item (id integer)")._repr_html_() is None


def test_a_result_shows_its_rows(db: Any) -> None:
    """Texts do not steer the terminal."""
    result = db.sql(
        "SELECT i, E'\\x1b]0;\\x07\\n' AS t, CASE WHEN i > 1 THEN repeat('y', 99) END AS u FROM generate_series(1, 2) i"
    )
    assert repr(result).splitlines() == [
        f"i | {'t':13} | u",
        f"--+-{13 * '-'}-+-{60 * '-'}",
        r"1 | \x1b]0;\x07\n | NULL",
        r"2 | \x1b]0;\x07\n | " + "y" * 59 + "…",
    ]
    assert len(result.fetchall()) == 2
    many = str(db.sql("SELECT i FROM generate_series(1, 50) i")).splitlines()
    assert len(many) == 23 and many[-1] == "(and 30 more)"
    assert repr(db.sql("CREATE TABLE other (id integer)")) == "<phantomdb.Result CREATE TABLE>"


def test_a_large_result_comes_in_pages(db: Any) -> None:
    result = db.sql("SELECT i FROM generate_series(1, 25000) AS i")
    assert [row[0] for row in result] == list(range(1, 25001))


@pytest.mark.slow
@pytest.mark.heavy
def test_large_results_have_the_same_values(db: Any) -> None:
    """Whatever way they come."""
    text = """
        SELECT i, i::smallint AS small, i / 4.0 AS price, (i / 8.0)::numeric(12, 2) AS fixed, i * 0.5::real AS real,
            'cup ' || i AS name, decode('00ff', 'hex') AS data, i % 2 = 1 AS is_odd, date '2024-01-02' + i::int AS day,
            timestamp '2024-01-02 03:04' + i * interval '1 s' AS at, timestamptz '2024-01-02 03:04+02' AS zoned,
            time '03:04:05.000006' AS clock, i * interval '1 month 2 days' AS took, ARRAY['a', NULL, i::text] AS tags,
            jsonb_build_object('a', i / 4.0) AS more, '01234567-89ab-cdef-0123-456789abcdef'::uuid AS id,
            nullif(i % 3, 0) AS rare
        FROM generate_series(1, ?) AS i"""
    few, many = db.sql(text, [9]), db.sql(text, [10_001])
    rows = few.fetchall()
    assert many.names == few.names and many.types == few.types
    assert list(map(repr, many.fetchmany(9))) == list(map(repr, rows))
    assert len(many.fetchall()) == 10_001 - 9
    table = db.sql(text, [10_001]).arrow()
    assert table.schema.equals(db.sql(text, [9]).arrow().schema) and table.num_rows == 10_001
    assert table.slice(0, 9).to_pylist() == db.sql(text, [9]).arrow().to_pylist()


@pytest.mark.parametrize("pair", [("s", b""), (b"k", "s"), (b"k", None), (5, b"")])
def test_what_is_not_bytes_is_refused_as_without_a_server(db: Any, pair: tuple[Any, Any]) -> None:
    with phantomdb.open(":memory:") as local, pytest.raises(TypeError) as expected:
        local.kv.put(*pair)
    with pytest.raises(TypeError) as raised:
        db.kv.put(*pair)
    assert str(raised.value) == str(expected.value)


def test_sql_and_document_errors_keep_their_class_and_fields(db: Any) -> None:
    db.sql("CREATE TABLE item (id integer PRIMARY KEY)")
    db.sql("INSERT INTO item VALUES (1)")
    with pytest.raises(UniqueViolation) as violation:
        db.sql("INSERT INTO item VALUES (1)")
    assert (violation.value.sqlstate, violation.value.table) == ("23505", "item")
    with pytest.raises(UndefinedColumn) as column:
        db.sql("SELECT nothing FROM item")
    assert column.value.position == 8
    with pytest.raises(TypeError):
        db.sql("SELECT ?", 5)
    db.collection("person").insert_one({"_id": 1})
    with pytest.raises(DuplicateKeyError) as duplicate:
        db.collection("person").insert_one({"_id": 1})
    assert duplicate.value.code == 11000 and duplicate.value.details is not None
    with pytest.raises(BulkWriteError) as bulk:
        db.collection("person").insert_many([{"_id": 2}, {"_id": 1}])
    assert bulk.value.details["nInserted"] == 1


def test_collections_store_documents_and_indexes(db: Any) -> None:
    people = db.collection("person")
    ada = {"name": "Ada", "born": datetime.datetime(1815, 12, 10), "tags": ["x"]}
    assert people.insert_one(ada).inserted_id == ada["_id"] and isinstance(ada["_id"], ObjectId)
    people.insert_many([{"name": f"p{i}", "n": i} for i in range(2500)])
    assert people.find_one({"name": "Ada"}) == ada
    found = people.find({"n": {"$gte": 10}}, {"_id": 0, "name": 0}).sort("n", -1).skip(1).limit(2000)
    assert [document["n"] for document in found] == list(range(2498, 498, -1))
    assert people.update_many({"n": {"$lt": 3}}, {"$set": {"small": True}}).modified_count == 3
    result = people.bulk_write([InsertOne({"_id": 7}), UpdateMany({"small": True}, {"$inc": {"n": 1}})])
    assert (result.inserted_count, result.modified_count) == (1, 3)
    people.create_index("n")
    assert "n_1" in people.index_information()
    assert list(people.aggregate([{"$match": {"small": True}}, {"$count": "n"}])) == [{"n": 3}]
    assert people.find({"n": 5}).explain()["queryPlanner"]["winningPlan"]
    assert people.find().sort("n", -1)[0]["n"] == 2499
    assert "person" in db.list_collection_names()


def test_keys_are_written_read_and_scanned(db: Any) -> None:
    db.kv.write([(b"%03d" % i, b"x" * i) for i in range(200)])
    db.kv.delete(b"001")
    assert db.kv.get(b"002") == b"xx" and db.kv.get(b"001") is None
    assert db.kv.multi_get([b"003", b"001"]) == [b"xxx", None]
    assert [key for key, _ in db.kv.scan(b"190", None, True, 3)] == [b"199", b"198", b"197"]


def test_run_repeats_a_function_after_conflicts(db: Any) -> None:
    def add(txn: Any) -> None:
        txn.kv.put(b"n", str(int(txn.kv.get(b"n") or b"0") + 1).encode())

    threads = [threading.Thread(target=lambda: [db.run(add) for _ in range(20)]) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert db.kv.get(b"n") == b"80"
    first, second = db.transaction(), db.transaction()
    for txn in (first, second):
        add(txn)
    first.commit()
    with pytest.raises(RetryableConflict):
        second.commit()


def test_an_open_transaction_is_invisible_to_other_threads(db: Any) -> None:
    db.sql("BEGIN")
    db.sql("CREATE TABLE item (id integer PRIMARY KEY)")
    seen: list[int] = []
    thread = threading.Thread(
        target=lambda: seen.append(
            db.sql("SELECT count(*) FROM information_schema.tables WHERE table_name = 'item'").scalar()
        )
    )
    thread.start()
    thread.join()
    db.sql("COMMIT")
    assert seen == [0] and db.sql("SELECT count(*) FROM item").scalar() == 0


def test_collections_are_watched(db: Any) -> None:
    people = db.collection("person")
    people.insert_one({"_id": 0})
    with people.watch([{"$match": {"operationType": {"$ne": "delete"}}}], "updateLookup") as events:
        first = events.resume_token
        assert events.alive and events.resume_token["_data"]
        people.insert_one({"_id": 1})
        people.update_one({"_id": 1}, {"$set": {"n": 2}})
        assert [next(events)["operationType"], events.next()["fullDocument"]] == ["insert", {"_id": 1, "n": 2}]
        last = events.resume_token
    assert not events.alive and events.try_next() is None
    with people.watch(resume_after=first, max_await_time_ms=10) as events:
        assert [event["operationType"] for event in (events.try_next(), events.try_next())] == ["insert", "update"]
        assert events.try_next() is None and events.resume_token == last
    with db.documents.watch(start_after=first) as events:
        assert next(events)["ns"] == {"db": "main", "coll": "person"}
        people.drop()
    with people.watch(resume_after=last) as events:
        assert [event["operationType"] for event in events] == ["drop", "invalidate"]
    with pytest.raises(pymongo.errors.OperationFailure, match="not permitted"):
        people.watch([{"$group": {"_id": 1}}])


def test_aio_each_iterates_over_a_subscription(db: Any) -> None:
    async def first() -> Any:
        return (await anext(phantomdb.aio.each(db.live("SELECT 1")))).rows

    assert asyncio.run(first()) == [(1,)]


def test_values_that_no_language_has_are_refused(db: Any) -> None:
    db.sql("CREATE TABLE item (id integer PRIMARY KEY)")
    for wrong, error in (
        ({1}, FeatureNotSupported),
        (object(), FeatureNotSupported),
        (datetime.datetime(1, 1, 1, tzinfo=datetime.timezone(datetime.timedelta(hours=5))), DatetimeOutOfRange),
    ):
        for _ in range(3):
            with pytest.raises(error):
                db.sql("SELECT ?::timestamptz", [wrong])
    with pytest.raises(InvalidDocument):
        db.collection("note").insert_one({"a": {1}})
    with pytest.raises(InvalidDocument):
        list(db.collection("note").find({"a": object()}))


def test_documents_get_an_id_and_rows_none(db: Any) -> None:
    db.sql("CREATE TABLE item (id integer PRIMARY KEY, name text)")
    items, notes = db.collection("item"), db.collection("note")
    row = {"id": 1, "name": "cup"}
    for _ in range(2):
        assert items.insert_one(row).inserted_id == 1 and row == {"id": 1, "name": "cup"}
        items.delete_one({"id": 1})
    rows = [{"id": number} for number in range(3)]
    assert items.insert_many(rows).inserted_ids == [0, 1, 2] and rows[0] == {"id": 0}
    items.bulk_write([InsertOne(row := {"id": 3})])
    assert row == {"id": 3} and items.count_documents({}) == 4
    notes.create_index("n", unique=True)
    documents = [{"n": 1}, {"n": 1}]
    with pytest.raises(BulkWriteError):
        notes.insert_many(documents)
    assert isinstance(documents[0]["_id"], ObjectId)
    notes.bulk_write([InsertOne(document := {"n": 2})])
    assert notes.find_one({"n": 2}) == document


def test_a_filter_of_the_wrong_type_raises_type_error_on_every_call(db: Any) -> None:
    notes = db.collection("note")
    calls = (
        notes.delete_one,
        notes.delete_many,
        notes.count_documents,
        lambda found: list(notes.find(found)),
        lambda found: notes.update_one(found, {"$set": {"n": 1}}),
    )
    for number in range(5):  # later ones go the ways that know the collection
        notes.insert_one({"_id": number})
        assert notes.find_one(number) == notes.find_one({"_id": number}) == {"_id": number}
        notes.update_one({"_id": number}, {"$set": {"n": 1}})
        for wrong in ("a", ["a"], 5):
            for call in calls:
                with pytest.raises(TypeError):
                    call(wrong)
        assert notes.delete_one({"_id": number}).deleted_count == 1


def test_cursors_that_are_dropped_hold_nothing(db: Any) -> None:
    db.kv.write([(b"%05d" % number, b"") for number in range(2500)])
    numbers = db.collection("number")
    numbers.insert_many([{"_id": number} for number in range(2500)])
    for cursor in (numbers.find(), numbers.aggregate([{"$match": {}}]), db.kv.scan()):
        next(iter(cursor))
    del cursor
    until(lambda: db.stats()["snapshots"] == 0)  # the first sweep may still have one


def test_a_locked_key_makes_others_time_out(db: Any) -> None:
    with db.transaction() as txn:
        assert txn.kv.get_for_update(b"a", timeout_s=1) is None
        with pytest.raises(RetryableConflict), db.transaction() as other:
            other.kv.get_for_update(b"a", timeout_s=0.01)


def test_close_wakes_a_waiting_call(db: Any) -> None:
    db.sql("CREATE TABLE item (id integer PRIMARY KEY)")
    live = db.live("SELECT * FROM item")
    live.next()
    events = db.collection("note").watch()
    seen: list[Any] = []
    threads = [
        threading.Thread(target=lambda: seen.append(live.next())),
        threading.Thread(target=lambda: seen.append(next(events, None))),
    ]
    for thread in threads:
        thread.start()
    time.sleep(0.1)
    live.close()
    events.close()
    for thread in threads:
        thread.join(120)
    assert seen == [None, None]


def test_a_snapshot_reads_the_keys_of_its_moment(db: Any) -> None:
    db.kv.write({b"a": b"1", b"b": b"2"})
    before = db.timestamp
    with db.kv.snapshot() as now:
        db.kv.delete(b"a")
        assert now.get(b"a") == b"1" and b"a" in now and list(now) == [(b"a", b"1"), (b"b", b"2")]
    with pytest.raises(SnapshotClosed):
        now.get(b"a")
    with db.kv.snapshot(before) as old:
        assert old.timestamp == before and old.multi_get([b"a", b"c"]) == [b"1", None]
    assert b"a" not in db.kv and db.kv.range_scan(b"", 5) == [(b"b", b"2")]
    for wrong in (5, "a", None):
        with pytest.raises(TypeError):
            db.kv.get(wrong)


def test_another_client_of_zeromq_is_understood(tmp_path: Path) -> None:
    import msgpack
    import zmq

    with (
        phantomdb.open("/db", file_system=MemoryFileSystem()) as database,
        socket.create_server(("127.0.0.1", 0)) as listener,
        zmq.Context() as context,
        context.socket(zmq.DEALER) as dealer,
    ):
        server = NodeServer(database, [listener])
        server.start()
        dealer.linger, dealer.rcvtimeo = 0, 10_000
        dealer.connect(f"tcp://127.0.0.1:{listener.getsockname()[1]}")
        for call in ([1, "hello", {"version": 3}], [2, "sql", "SELECT 1 + ?", [1]], [3, "sql", "SELECT nothing", []]):
            dealer.send(msgpack.packb(call))
        answers = [msgpack.unpackb(dealer.recv()) for _ in range(3)]
        assert [answer[:2] for answer in answers] == [[1, "done"], [2, "rows"], [3, "error"]]
        assert answers[1][4] == [[2]] and answers[2][2]["sqlstate"] == "42703"
        server.close()


def test_a_cached_statement_returns_columns_that_were_added_later(db: Any) -> None:
    db.sql("CREATE TABLE item (id integer PRIMARY KEY)")
    db.sql("INSERT INTO item VALUES (1)")
    for column in ("name", "price"):
        for _ in range(3):
            found = db.sql("SELECT * FROM item WHERE id = ?", [1])
        db.sql(f"ALTER TABLE item ADD COLUMN {column} text")
        for _ in range(3):
            found = db.sql("SELECT * FROM item WHERE id = ?", [1])
            assert found.names[-1] == column and len(found.types) == len(found.fetchone())


def test_a_queued_statement_can_be_cancelled_before_it_starts(tmp_path: Path) -> None:
    with phantomdb.open("/db", file_system=MemoryFileSystem()) as database, socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(tmp_path / "socket"))
        listener.listen()
        server = NodeServer(database, [listener])
        server.start()
        database.sql("SELECT pg_advisory_lock(1)")  # so others wait for ever
        link = Link(str(tmp_path / "socket"))
        text = "SELECT pg_advisory_lock(1)"
        calls = [
            [1, "hello", {"version": 3}],
            [2, "sql", text],
            [3, "sql", text],
            [0, "cancel", 3],
            [0, "cancel", 2],
            [4, "sql", "SELECT 1"],
        ]
        link.socket.sendall(b"".join(frames.message(packed(call)) for call in calls))
        answers = [link.answer(number) for number in (1, 2, 3, 4)]
        assert [answer[1] for answer in answers] == ["done", "error", "error", "rows"]
        assert answers[1][2]["code"] == answers[2][2]["code"] == "statement_cancelled"
        link.close()
        server.close()


@pytest.mark.slow
def test_adding_and_removing_api_keys_affects_open_connections(tmp_path: Path) -> None:
    from phantomdb.query.roles import Role
    from phantomdb.server import keys

    with (
        phantomdb.open("/db", file_system=MemoryFileSystem()) as database,
        socket.create_server(("127.0.0.1", 0)) as listener,
    ):
        server = NodeServer(database, [listener], keys.KeyRing(tmp_path / keys.FILE_NAME))
        server.start()
        port = listener.getsockname()[1]
        with phantomdb.connect(f"phantomdb://127.0.0.1:{port}") as db:
            db.sql("CREATE TABLE item (id integer)")
            key = keys.add(tmp_path, "reports", Role.READER)
            for _ in range(3):  # from now on nobody is let in without one
                with pytest.raises(Unauthorized):
                    db.sql("SELECT * FROM item")
            with pytest.raises(Unauthorized, match="a key is needed"):
                phantomdb.connect(f"phantomdb://127.0.0.1:{port}").sql("SELECT 1")
        with phantomdb.connect(f"phantomdb://{key}@127.0.0.1:{port}") as db:
            for _ in range(3):
                assert db.sql("SELECT * FROM item").fetchall() == []
            with pytest.raises(phantomdb.PhantomError, match="permission denied"):
                db.sql("INSERT INTO item VALUES (1)")
            keys.remove(tmp_path, "reports")
            keys.add(tmp_path, "other", Role.READER)
            with pytest.raises(Unauthorized):
                db.sql("SELECT * FROM item")
        server.close()


def test_run_retries_a_conflict_raised_by_begin(monkeypatch: pytest.MonkeyPatch) -> None:
    """A definition may change while it waits."""

    def begin_at_third(calls: SessionCalls, *arguments: Any) -> Any:
        require_thread()
        begun.append(arguments)
        if len(begun) % 3:
            raise RetryableConflict
        return begin(calls, *arguments)

    async def awaited() -> int:
        async with phantomdb.aio.connect(url) as client:
            return await client.run(lambda _: asyncio.sleep(0, 2))

    begun, begin = list[object](), SessionCalls.call_begin
    monkeypatch.setattr(SessionCalls, "call_begin", begin_at_third)
    with shared_database() as url, phantomdb.connect(url) as db:
        assert db.run(lambda _: 1) == 1
        assert asyncio.run(awaited()) == 2
    assert len(begun) == 6


@pytest.mark.slow
def test_contending_run_calls_rarely_retry(tmp_path: Path) -> None:
    tries = 0

    def take(txn: Any) -> None:
        nonlocal tries
        tries += 1
        number = txn.sql("SELECT min(id) FROM job").scalar()
        txn.sql("DELETE FROM job WHERE id = ?", [number])

    with (
        phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as database,
        socket.create_server(("127.0.0.1", 0)) as listener,
    ):
        server = NodeServer(database, [listener])
        server.start()
        with phantomdb.connect(f"phantomdb://127.0.0.1:{listener.getsockname()[1]}") as db:
            db.sql("CREATE TABLE job (id integer PRIMARY KEY)")
            db.sql("INSERT INTO job SELECT generate_series(1, 240)")
            threads = [threading.Thread(target=lambda: [db.run(take) for _ in range(60)]) for _ in range(4)]
            for thread in threads:
                thread.start()
            for thread in threads:
                thread.join()
            assert db.sql("SELECT count(*) FROM job").scalar() == 0
        server.close()
    assert tries < 240 * 1.05


def test_copy_takes_files_of_the_program(db: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    db.sql("CREATE TABLE item (id integer PRIMARY KEY, name text)")
    Path("it's.csv").write_text("id,name\n1,cup\n2,pot\n")
    assert db.sql("COPY item FROM 'it''s.csv' (FORMAT csv, HEADER)").row_count == 2
    copy = "-- all\ncopy (SELECT * FROM item WHERE id > ?) TO ? (FORMAT csv)"
    assert db.sql(copy, [1, tmp_path / "new.csv"]).row_count == 1
    assert Path("new.csv").read_text() == "2,pot\n"
    made = io.BytesIO()
    db.sql("COPY item TO $1", [made])
    assert made.getvalue() == b"1\tcup\n2\tpot\n"
    with db.transaction() as txn:
        txn.sql("DELETE FROM item")
        assert txn.sql("COPY item FROM :file", {"file": io.BytesIO(made.getvalue())}).row_count == 2
        assert txn.sql("COPY item (id) FROM STDIN", [io.BytesIO(b"3\n")]).row_count == 1
    with pytest.raises(UniqueViolation):
        db.sql("COPY item FROM 'new.csv' (FORMAT csv)")
    for wrong, error in (
        ("nothing.csv", "file_missing"),
        (io.StringIO("1"), "datatype_mismatch"),
        (7, "datatype_mismatch"),
    ):
        with pytest.raises(phantomdb.PhantomError) as raised:
            db.sql("COPY item FROM ?", [wrong])
        assert raised.value.code == error
    assert db.sql("SELECT * FROM item ORDER BY id").fetchall() == [(1, "cup"), (2, "pot"), (3, None)]


def test_a_transaction_gives_back_its_locks(db: Any) -> None:
    """Those taken for the session, too: nobody else could."""
    with db.transaction() as txn:
        txn.sql("SELECT pg_advisory_lock(5)")
    assert db.sql("SELECT pg_try_advisory_lock(5)").scalar()


@pytest.mark.slow
def test_another_thread_can_fetch_a_scan_while_its_connection_is_in_use(db: Any) -> None:
    """The rest of a result comes over the connection that its thread goes on to use."""
    db.kv.write([(b"%05d" % number, b"") for number in range(20_000)])
    for _ in range(5):
        pairs, found = db.kv.scan(), []
        reader = threading.Thread(target=lambda pairs=pairs, found=found: found.extend(pairs), daemon=True)
        reader.start()
        while reader.is_alive():
            assert db.sql("SELECT 1").fetchall() == [(1,)]
        assert len(found) == 20_000


# -------------------------------------------------------------------- Ctrl-C


@pytest.mark.parametrize("moment", ["before it is sent", "when it has come"])
@pytest.mark.parametrize("call", ["sql", "transaction", "commit"])
def test_ctrl_c_outside_the_wait_leaves_the_connection_usable(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, moment: str, call: str
) -> None:
    """There is no answer to wait for, and what the server has begun is nobody else's."""
    with shared_database("CREATE TABLE item (id integer PRIMARY KEY)") as url, phantomdb.connect(url) as db:
        transaction = db.transaction() if call == "commit" else None
        if transaction is not None:
            transaction.sql("INSERT INTO item VALUES (1)")

        def interrupted(transport: Transport, number: int, call: tuple[Any, ...]) -> None:
            monkeypatch.undo()
            if moment == "when it has come" and not transport.exchange(number, call):
                BLOCKING.finish(transport.answer(number, within(None)))
            raise KeyboardInterrupt

        monkeypatch.setattr(Transport, "exchange", interrupted)
        with pytest.raises(KeyboardInterrupt):
            if transaction is not None:
                transaction.commit()
            elif call == "transaction":
                db.transaction()
            else:
                db.sql("SELECT 1")
        assert db.sql("SELECT 1").fetchall() == [(1,)]
        with db.transaction() as txn:
            assert txn.sql("SELECT count(*) FROM item").scalar() == (call == "commit" and moment == "when it has come")
