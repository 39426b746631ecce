"""Who opens a folder that this process has open shares it; it is closed with the last one who has it."""

from __future__ import annotations

import copy
import gc
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
import weakref
from multiprocessing.reduction import ForkingPickler
from pathlib import Path

import pytest

import phantomdb
from phantomdb.core.errors import DatabaseClosed, InvalidArgument
from phantomdb.query.tables.rows import RowTransaction

OTHER_PROGRAM = "import sys, phantomdb; phantomdb.open(sys.argv[1]).close()"


def is_free(folder: Path) -> bool:
    """Whether another process can open it."""
    done = subprocess.run([sys.executable, "-c", OTHER_PROGRAM, folder], stderr=subprocess.PIPE, check=False)
    assert done.returncode == 0 or b"DatabaseLocked" in done.stderr
    return done.returncode == 0


def test_opening_again_shares_the_database(tmp_path: Path) -> None:
    first = phantomdb.open(tmp_path / "db")
    second = phantomdb.open(str(tmp_path) + "/./db")
    first.sql("CREATE TABLE item (id integer)")
    second.sql("INSERT INTO item VALUES (1)")
    keys = first.kv
    first.close()
    first.close()
    for call in (
        lambda: first.sql("SELECT 1"),
        lambda: first.kv.get(b"a"),
        first.transaction,
        first.stats,
        lambda: first.run(lambda _: None),
        lambda: first.collection("item").find_one(),
        first.session,
    ):
        with pytest.raises(DatabaseClosed):
            call()
    assert "closed" in repr(first) and "closed" not in repr(second)
    assert second.sql("SELECT * FROM item").fetchall() == [(1,)] and keys.get(b"a") is None
    second.close()
    with pytest.raises(DatabaseClosed):
        keys.get(b"a")
    assert is_free(tmp_path / "db")


def test_a_second_open_with_different_options_is_refused(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path, durability="none"):
        phantomdb.open(tmp_path).close()
        phantomdb.open(tmp_path, durability="none", create=False).close()
        with pytest.raises(InvalidArgument, match="other options; close it first"):
            phantomdb.open(tmp_path, durability="commit")
    phantomdb.open(tmp_path, durability="commit").close()


def test_a_database_is_closed_when_nothing_refers_to_it(tmp_path: Path) -> None:
    db = phantomdb.open(tmp_path)
    db.sql("CREATE TABLE item (id integer)")
    db.collection("thing").insert_one({"a": 1})
    transaction = db.transaction()
    del db
    transaction.sql("INSERT INTO item VALUES (1)")
    transaction.commit()
    del transaction
    assert is_free(tmp_path)
    assert phantomdb.open(tmp_path).sql("SELECT * FROM item").fetchall() == [(1,)]
    assert phantomdb.open(tmp_path).collection("thing").find_one({}, {"_id": 0}) == {"a": 1}


def test_in_memory_databases_are_shared_only_by_name() -> None:
    with phantomdb.open(":memory:") as one, phantomdb.open(":memory:") as other:
        one.kv.put(b"a", b"1")
        assert other.kv.get(b"a") is None
    with phantomdb.open(":memory:both") as one, phantomdb.open(":memory:both") as other:
        one.kv.put(b"a", b"1")
        assert other.kv.get(b"a") == b"1"
    with phantomdb.open(":memory:both") as db:
        assert db.kv.get(b"a") is None


def test_handles_are_neither_copied_nor_pickled(tmp_path: Path) -> None:
    with (
        phantomdb.open(tmp_path) as db,
        db.transaction() as transaction,
        db.kv.snapshot() as snapshot,
        phantomdb.dbapi.connect(tmp_path) as connection,
    ):
        live = db.live("SELECT 1")
        for thing in (db, db.kv, transaction, transaction.kv, snapshot, connection, live):
            for function in (copy.copy, ForkingPickler.dumps):
                with pytest.raises(TypeError, match="cannot pickle or copy a phantomdb."):
                    function(thing)
        transaction.kv.put(b"a", b"1")
        transaction.commit()
        assert db.kv.get(b"a") == b"1"


def test_a_removed_or_replaced_folder_is_opened_anew(tmp_path: Path) -> None:
    """Somebody removes the folder, to begin anew, and runs the notebook's cells again."""
    with phantomdb.open(tmp_path / "data") as db:
        db.kv.put(b"a", b"1")
        db.checkpoint(tmp_path / "copy")
        db.kv.put(b"a", b"2")
        shutil.rmtree(tmp_path / "data")
        with phantomdb.open(tmp_path / "data") as again:
            assert again.kv.get(b"a") is None
            again.kv.put(b"a", b"3")
            with pytest.raises(DatabaseClosed):
                db.kv.put(b"a", b"4")  # it would be lost
            (tmp_path / "data").rename(tmp_path / "old")
            (tmp_path / "copy").rename(tmp_path / "data")
            with phantomdb.open(tmp_path / "data") as restored:
                assert restored.kv.get(b"a") == b"1"
    with phantomdb.open(tmp_path / "old") as old:
        assert old.kv.get(b"a") == b"3"


@pytest.mark.slow
def test_a_child_forked_during_a_duckdb_query_exits_without_errors(tmp_path: Path) -> None:
    """As a worker of a web server does that loaded the application before it forked."""
    program = """
import os, sys
import phantomdb
db = phantomdb.open(sys.argv[1])
assert db.sql("SELECT count(DISTINCT g % 7) FROM generate_series(1, 10000) g").fetchall() == [(7,)]     # by DuckDB
rows = iter(db.sql("SELECT g % 7, count(*) FROM generate_series(1, 10000) g GROUP BY 1"))
next(rows)
if not (child := os.fork()):
    del rows
    sys.exit(3)
sys.exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
"""
    python = [sys.executable, "-W", "ignore:This process:DeprecationWarning"]  # from 3.12 on, of a fork beside threads
    ended = subprocess.run([*python, "-c", program, tmp_path], check=False, capture_output=True, text=True, timeout=60)
    assert (ended.returncode, ended.stderr) == (3, "")


def test_errors_come_whole_out_of_a_process_pool(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path) as db:
        notes = db.collection("note")
        notes.insert_one({"_id": 1})
        calls = [
            lambda: db.sql("SELEC 1"),
            lambda: db.sql("SELECT 1 / 0").fetchall(),
            lambda: notes.insert_one({"_id": 1}),
            lambda: notes.update_one({}, {"$no": 1}),
            lambda: phantomdb.open(tmp_path / "no", create=False),
        ]
        for call in calls:
            with pytest.raises(phantomdb.PhantomError) as caught:
                call()
            error = ForkingPickler.loads(ForkingPickler.dumps(caught.value))
            assert type(error) is type(caught.value) and str(error) == str(caught.value)
            assert (error.code, error.args) == (caught.value.code, caught.value.args)
            assert getattr(error, "details", None) == getattr(caught.value, "details", None)


def test_a_thread_that_ends_lets_go_of_its_locks(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path) as db:
        db.sql("CREATE TABLE job (id integer PRIMARY KEY, state text)")
        db.sql("INSERT INTO job VALUES (1, 'new')")

        def work() -> None:
            db.sql("BEGIN")
            db.sql("UPDATE job SET state = 'half'")
            db.sql("SELECT * FROM job WHERE id = 1 FOR UPDATE")

        thread = threading.Thread(target=work)
        thread.start()
        thread.join()
        db.sql("SET lock_timeout = 1000")
        assert db.sql("SELECT state FROM job WHERE id = 1 FOR UPDATE").fetchall() == [("new",)]


def test_a_forgotten_transaction_lets_go_of_its_locks(tmp_path: Path) -> None:
    """At once, and not when the garbage collector comes by."""
    with phantomdb.open(tmp_path) as db:
        db.sql("CREATE TABLE job (id integer PRIMARY KEY, state text)")
        db.sql("INSERT INTO job VALUES (1, 'new')")

        def work() -> None:
            transaction = db.transaction()
            transaction.sql("UPDATE job SET state = 'half'")
            transaction.collection("job").find_one({"_id": 1})
            transaction.graphql("{ job { id } }")
            transaction.sql("SELECT * FROM job WHERE id = 1 FOR UPDATE")

        gc.disable()
        try:
            work()
            db.sql("SET lock_timeout = 1000")
            assert db.sql("SELECT state FROM job WHERE id = 1 FOR UPDATE").fetchall() == [("new",)]
        finally:
            gc.enable()


@pytest.mark.slow
@pytest.mark.parametrize(
    "text",
    [
        "CREATE TABLE other (id integer)",
        "SELECT state, count(*) FROM job GROUP BY state",
        "UPDATE job SET state = now()::text",
    ],
)
def test_a_statement_leaves_no_transaction_to_the_garbage_collector(text: str) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE job (id integer PRIMARY KEY, state text)")
        gc.collect()
        gc.disable()
        try:
            before = sum(type(item) is RowTransaction for item in gc.get_objects())
            db.sql(text)
            assert sum(type(item) is RowTransaction for item in gc.get_objects()) <= before
        finally:
            gc.enable()


@pytest.mark.slow
@pytest.mark.usefixtures("ctrl_c")
@pytest.mark.skipif(sys.version_info[:2] == (3, 14), reason="there a signal can leave the lock of a `with` held")
@pytest.mark.parametrize("delay_s", [0.0, 0.02, 0.1])
def test_closing_goes_on_after_ctrl_c(tmp_path: Path, delay_s: float) -> None:
    db = phantomdb.open(tmp_path, durability="none", memtable_bytes=64 << 20)
    db.kv.write([(b"%06d" % number, os.urandom(100)) for number in range(100_000)])
    thread = threading.Thread(target=lambda: (time.sleep(delay_s), os.kill(os.getpid(), signal.SIGINT)))
    try:
        thread.start()
        db.close()
        time.sleep(120)  # until the signal comes
    except KeyboardInterrupt:
        pass
    thread.join()
    db.close()
    with phantomdb.open(tmp_path) as again:
        assert sum(1 for _ in again.kv.scan()) == 100_000


def test_closing_goes_on_after_ctrl_c_at_its_very_end(tmp_path: Path) -> None:
    db = phantomdb.open(tmp_path)
    db.kv.put(b"a", b"b")
    db.store.close()
    db.store._is_released = False  # as a signal leaves it that comes while the folder's lock is released
    db.close()
    with phantomdb.open(tmp_path) as again:
        assert again.kv.get(b"a") == b"b"


@pytest.mark.slow
def test_a_closed_database_leaves_nothing_in_memory(tmp_path: Path) -> None:
    """Whatever languages have kept for it: a process may open thousands, one after the other."""
    db = phantomdb.open(tmp_path / "db")
    db.sql("CREATE TABLE item (id integer PRIMARY KEY)")
    db.sql("SELECT id FROM item WHERE id = 1")
    db.graphql("{ itemById(id: 1) { id } }")
    db.collection("note").insert_one({"a": 1})
    queries = weakref.ref(db._instance.queries)
    db.close()
    del db
    gc.collect()
    assert queries() is None
