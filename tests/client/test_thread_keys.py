"""`db.kv` follows the role, the mode and the transaction of its thread's session, in every way in."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from contextvars import Context

import pytest

import phantomdb
from phantomdb import errors
from phantomdb.core.support.blocks import KEYS_IN_SESSION
from phantomdb.embedded.database import KeyValue
from tests.support.ways import WAYS, deployed

pytestmark = pytest.mark.slow
everywhere = pytest.mark.parametrize("way", WAYS)
blocking = pytest.mark.parametrize("way", [way for way in WAYS if not way.startswith("aio")])
STORED = [(b"k", b"old")]
READS = lambda kv: kv.get(b"k"), lambda kv: kv.multi_get([b"k"]), lambda kv: list(kv.scan())
WRITES = (
    lambda kv: kv.put(b"k", b"new"),
    lambda kv: kv.delete(b"k"),
    lambda kv: kv.write({b"k": b"new"}),
    lambda kv: kv.delete_range(),
)


@pytest.fixture(scope="module")
def enter(tmp_path_factory):
    with deployed(tmp_path_factory.mktemp("ways")) as enter:
        yield enter


@pytest.fixture
def db(enter, way):
    with enter(way) as db:
        if "note" not in db.list_collection_names():
            db.sql("CREATE TABLE note (id int PRIMARY KEY); CREATE ROLE guest; CREATE ROLE clerk IN ROLE writer")
        db.kv.delete_range()
        db.kv.write(STORED)
        yield db


def committed(db):
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(lambda: list(db.kv.scan())).result()


def assert_refused(error, calls, *all_keys):
    for keys in all_keys:
        for call in calls:
            with pytest.raises(error):
                call(keys)


@everywhere
@pytest.mark.parametrize(
    ("setting", "error", "calls"),
    [
        ("ROLE guest", errors.InsufficientPrivilege, READS + WRITES),
        ("SESSION AUTHORIZATION guest", errors.InsufficientPrivilege, READS + WRITES),
        ("ROLE reader", errors.InsufficientPrivilege, WRITES),
        ("default_transaction_read_only = on", errors.ReadOnlyTransaction, WRITES),
    ],
)
def test_keys_have_the_role_and_mode_of_the_thread(db, setting, error, calls):
    db.sql(f"SET {setting}")
    assert_refused(error, calls, db.kv)
    with db.transaction() as txn, db.transaction() as second:
        assert_refused(error, calls, db.kv, txn.kv, second.kv)
    assert_refused(error, calls, db.kv)
    assert READS[0] in calls or db.kv.get(b"k") == b"old"
    assert committed(db) == STORED
    db.sql("DISCARD ALL")
    db.kv.delete(b"k")
    assert committed(db) == []


@everywhere
@pytest.mark.parametrize(
    ("setting", "error"),
    [("LOCAL ROLE reader", errors.InsufficientPrivilege), ("TRANSACTION READ ONLY", errors.ReadOnlyTransaction)],
)
def test_keys_follow_what_a_transaction_sets(db, setting, error):
    with db.transaction() as txn:
        kept = txn.kv
        txn.sql(f"SET {setting}")
        assert_refused(error, WRITES, db.kv, kept)
        assert kept.get(b"k") == b"old"
    db.sql(f"BEGIN; SET {setting}")
    assert_refused(error, WRITES, db.kv)
    db.sql("ROLLBACK")
    db.kv.put(b"l", b"")
    assert committed(db) == [*STORED, (b"l", b"")]


@everywhere
def test_a_member_of_writer_uses_keys(db):
    db.sql("SET ROLE clerk")
    db.kv.put(b"a", b"1")
    db.run(lambda txn: txn.kv.delete(b"k"))
    assert list(db.kv.scan()) == [(b"a", b"1")]


@everywhere
@pytest.mark.parametrize("level", ["SERIALIZABLE", "REPEATABLE READ", "READ COMMITTED"])
def test_keys_belong_to_the_transaction_of_begin(db, level):
    for end, left in ("ROLLBACK", STORED), ("COMMIT", [(b"a", b"1")]):
        db.sql(f"BEGIN ISOLATION LEVEL {level}")
        db.kv.write({b"a": b"1", b"k": None})
        db.sql("DELETE FROM note; SAVEPOINT part")
        db.kv.put(b"undone", b"")
        db.sql("ROLLBACK TO part")
        assert (list(db.kv.scan()), committed(db)) == ([(b"a", b"1")], STORED)
        db.sql(end)
        assert committed(db) == left
    db.sql(f"BEGIN ISOLATION LEVEL {level}")
    db.kv.delete(b"a")
    db.sql("COMMIT")
    assert committed(db) == []


@everywhere
def test_a_failed_transaction_refuses_keys(db):
    db.sql("BEGIN")
    with suppress(errors.DivisionByZero):
        db.sql("SELECT 1 / 0")
    assert_refused(errors.TransactionAborted, READS + WRITES, db.kv)
    db.sql("ROLLBACK")


@blocking
def test_snapshots_and_feeds_of_keys_need_a_reader(db):
    db.sql("SET ROLE guest")
    assert_refused(errors.InsufficientPrivilege, [lambda kv: kv.snapshot(), lambda _: db.watch(timeout_s=0)], db.kv)


@blocking
def test_a_call_beside_a_block_keeps_the_role_from_before_it(db):
    db.sql("SET ROLE guest")
    with db.transaction():
        db.sql("RESET ROLE")
        Context().run(assert_refused, errors.InsufficientPrivilege, READS, db.kv)


@blocking
def test_a_scan_ends_with_its_transaction(db):
    with db.transaction():
        of_block = db.kv.scan()
    db.sql("BEGIN")
    of_begin = db.kv.scan()
    db.sql("COMMIT")
    assert_refused(errors.TransactionClosed, [list], of_block, of_begin)


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("SET ROLE reader", errors.InsufficientPrivilege),
        ("SET default_transaction_read_only = on", errors.ReadOnlyTransaction),
        ("BEGIN", errors.InvalidTransactionState),
    ],
)
def test_ingest_follows_the_session(text, error):
    with phantomdb.open(":memory:") as db:
        db.sql(text)
        with pytest.raises(error):
            db.ingest(STORED)


def test_only_a_thread_that_needs_it_leaves_the_compiled_path(monkeypatch):
    marks = set(KEYS_IN_SESSION)
    with phantomdb.open(":memory:") as db, ThreadPoolExecutor(1) as other:
        db.sql("BEGIN; SET ROLE reader; COMMIT; RESET ROLE; SET timezone = 'Asia/Tokyo'")
        assert marks >= KEYS_IN_SESSION
        other.submit(db.sql, "SET ROLE reader").result()
        monkeypatch.delattr(KeyValue, "_keys_of_caller")
        db.kv.put(b"k", b"new")
        assert db.kv.get(b"k") == b"new"
