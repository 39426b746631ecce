"""Whoever wants a unique key that an open transaction is freeing waits for that transaction."""

from concurrent.futures import ThreadPoolExecutor

import pyarrow as pa
import pytest
from pymongo import InsertOne
from pymongo.errors import BulkWriteError, DuplicateKeyError

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.query.errors import ExclusionViolation, UniqueViolation
from tests.support.blocks import outside
from tests.support.shard_everything import shard_everything
from tests.support.waiting import lock_waiters, until

INSERT = "INSERT INTO t VALUES (1, 1, 9)"
REPEATABLE = "BEGIN ISOLATION LEVEL REPEATABLE READ"


@pytest.fixture(params=["plain", pytest.param("sharded", marks=pytest.mark.slow)])
def db(request, monkeypatch):
    if request.param == "sharded":
        if request.config.getoption("--spread") or request.config.getoption("--attached"):
            pytest.skip("the option decides where the rows are")
        shard_everything(monkeypatch)
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE t (id int PRIMARY KEY, code int UNIQUE, n int); INSERT INTO t VALUES (1, 1, 0), (2, 2, 0)")
        yield db


def script(db, *texts):
    with db.session() as session:
        for text in texts:
            session.sql(text)


def behind(db, free, write, *, commits=True):
    """The error of `write`, which has to wait for the transaction that calls `free`."""
    with ThreadPoolExecutor() as pool, db.transaction(isolation="read committed") as txn:
        txn.sql(free) if isinstance(free, str) else free(txn)
        writing = pool.submit(write, db)
        until(lambda: writing.done() or lock_waiters(db.store.term.locks))
        assert not writing.done(), writing.exception()
        if not commits:
            txn.rollback()
    return writing.exception()


WRITES = {
    "insert": lambda db: db.sql(INSERT),
    "unique": lambda db: db.sql("INSERT INTO t VALUES (3, 1, 9)"),
    "update": lambda db: db.sql("UPDATE t SET code = 1, n = 9 WHERE id = 2"),
    "update of the key": lambda db: db.sql("UPDATE t SET id = 1, n = 9 WHERE id = 2"),
    "executemany": lambda db: db.executemany("INSERT INTO t VALUES (?, ?, ?)", [(3, 3, 0), (1, 1, 9)]),
    "load": lambda db: db.load("t", pa.table({"id": [3, 1], "code": [3, 1], "n": [0, 9]})),
    "repeatable read": lambda db: script(db, REPEATABLE, INSERT, "COMMIT"),
}


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("commits", [True, False])
@pytest.mark.parametrize("free", ["DELETE FROM t WHERE id = 1", "UPDATE t SET id = 7, code = 7 WHERE id = 1"])
@pytest.mark.parametrize("write", WRITES)
def test_a_write_gets_the_key_if_the_other_commits(db, write, free, commits):
    error = behind(db, free, WRITES[write], commits=commits)
    assert error is None if commits else isinstance(error, UniqueViolation)
    assert db.sql("SELECT count(*) FROM t WHERE n = 9").scalar() == commits


@pytest.mark.parametrize("commits", [True, False])
@pytest.mark.parametrize("condition", ["unique_violation", "others"])
def test_a_handler_sees_only_a_duplicate_that_stays(db, condition, commits):
    text = f"DO $$ BEGIN {INSERT}; EXCEPTION WHEN {condition} THEN NULL; END $$"
    assert behind(db, "DELETE FROM t", lambda db: db.sql(text), commits=commits) is None
    assert db.sql("SELECT n FROM t WHERE id = 1").scalar() == 9 * commits


def test_do_nothing_inserts_the_row_that_the_other_has_deleted(db):
    if db.store.is_attached or db.store.engine.has_rules:
        pytest.skip("the intents are in another engine")
    for _ in range(3):
        assert behind(db, "DELETE FROM t", lambda db: db.sql(f"{INSERT} ON CONFLICT DO NOTHING")) is None
        assert db.sql("SELECT n FROM t").fetchall() == [(9,)]


def test_a_snapshot_that_shows_the_deleted_row_ends_in_a_conflict(db):
    error = behind(db, "DELETE FROM t", lambda db: script(db, REPEATABLE, "SELECT * FROM t", INSERT))
    assert isinstance(error, RetryableConflict)


def test_a_row_that_was_updated_since_the_snapshot_is_a_duplicate(db):
    with db.session() as session:
        session.sql(f"{REPEATABLE}; SELECT * FROM t")
        db.sql("UPDATE t SET n = 1")
        with pytest.raises(UniqueViolation):
            session.sql(INSERT)


@pytest.mark.parametrize("write", WRITES)
def test_a_row_that_is_only_locked_is_a_duplicate_at_once(db, write):
    with db.transaction(isolation="read committed") as txn:
        txn.sql("SELECT * FROM t WHERE id = 1 FOR UPDATE")
        with pytest.raises(UniqueViolation):
            outside(WRITES[write], db)


def test_lock_timeout_ends_the_wait(db):
    with db.transaction(isolation="read committed") as txn:
        txn.sql("DELETE FROM t")
        with pytest.raises(RetryableConflict) as caught:
            script(db, "SET lock_timeout = 5", INSERT)
    assert caught.value.sqlstate == "55P03"


@pytest.mark.parametrize("commits", [True, False])
def test_an_excluded_row_waits_too(db, commits):
    db.sql("CREATE TABLE stay (days int4range, EXCLUDE USING gist (days WITH &&)); INSERT INTO stay VALUES ('[1,5)')")
    error = behind(db, "DELETE FROM stay", lambda db: db.sql("INSERT INTO stay VALUES ('[2,9)')"), commits=commits)
    assert error is None if commits else isinstance(error, ExclusionViolation)


@pytest.mark.slow
@pytest.mark.parametrize("commits", [True, False])
@pytest.mark.parametrize("document", [{"_id": 1, "n": 9}, {"_id": 2, "code": 1, "n": 9}])
@pytest.mark.parametrize(
    "write",
    [
        lambda items, document: items.insert_one(document),
        lambda items, document: items.insert_many([{"code": 5}, document], ordered=False),
        lambda items, document: items.bulk_write([InsertOne({"code": 5}), InsertOne(document)]),
    ],
    ids=["insert_one", "insert_many", "bulk_write"],
)
def test_a_document_gets_the_key_if_the_other_commits(db, write, document, commits):
    items = db.collection("items")
    items.create_index("code", unique=True)
    items.insert_one({"_id": 1, "code": 1})
    error = behind(
        db, lambda txn: items.delete_many({}, session=txn), lambda _: write(items, document), commits=commits
    )
    assert error is None if commits else isinstance(error, (BulkWriteError, DuplicateKeyError))
    assert items.count_documents({"n": 9}) == commits


@pytest.mark.parametrize("restart", ["TRUNCATE s RESTART IDENTITY", "DELETE FROM s; ALTER SEQUENCE s_id_seq RESTART"])
@pytest.mark.parametrize("number", ["DEFAULT", "nextval('s_id_seq')"])
def test_a_number_that_comes_again_after_anothers_restart_is_a_conflict(db, restart, number):
    db.sql("CREATE TABLE s (id serial PRIMARY KEY)")
    insert = f"INSERT INTO s VALUES ({number})"
    with db.session() as session:
        for _ in range(5):
            session.sql(insert)
        session.sql("BEGIN; TABLE t")
        db.sql(restart)
        with pytest.raises(RetryableConflict):
            session.sql(insert)
        session.sql("ROLLBACK")
        session.sql(insert)


def test_a_number_that_comes_again_after_the_own_restart_is_a_duplicate(db):
    db.sql("CREATE TABLE s (id serial PRIMARY KEY); INSERT INTO s DEFAULT VALUES")
    with db.session() as session:
        for level in ("SERIALIZABLE", "REPEATABLE READ", "READ COMMITTED"):
            session.sql(f"BEGIN ISOLATION LEVEL {level}; ALTER SEQUENCE s_id_seq RESTART; SELECT 1")
            db.sql(f'CREATE TABLE "{level}" (a int)')  # the catalog has changed, but not the sequence
            with pytest.raises(UniqueViolation):
                session.sql("INSERT INTO s DEFAULT VALUES")
            session.sql("ROLLBACK")
