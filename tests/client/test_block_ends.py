"""Nothing that is meant for the transaction of a block or of run() takes effect outside of it, or by halves."""

from contextlib import suppress

import pytest

from phantomdb import errors
from tests.support.ways import WAYS, deployed

pytestmark = pytest.mark.slow
everywhere = pytest.mark.parametrize("way", WAYS)
blocking = pytest.mark.parametrize("way", [way for way in WAYS if not way.startswith("aio")])
ADD = "INSERT INTO entry VALUES (?)"


@pytest.fixture(scope="module")
def enter(tmp_path_factory):
    with deployed(tmp_path_factory.mktemp("ways")) as enter:
        yield enter


@pytest.fixture
def db(enter, way):
    with enter(way) as db:
        db.sql("CREATE TABLE IF NOT EXISTS entry (id int PRIMARY KEY, amount int); DELETE FROM entry")
        yield db


def ids(where):
    return [row[0] for row in where.sql("SELECT id FROM entry ORDER BY id")]


def generator(txn):
    yield txn


async def coroutine(txn):
    return txn


async def awaited_generator(txn):
    yield txn


@blocking
def test_run_refuses_a_function_whose_body_would_run_later(db):
    def wrapper(txn):
        txn.sql(ADD, [1])
        return generator(txn)

    with db.session() as session:
        for function in generator, coroutine, awaited_generator, wrapper:
            for where in db, session:
                with pytest.raises(errors.InvalidArgument, match="plain function"):
                    where.run(function)
    assert ids(db) == []
    assert list(db.run(lambda txn: (row[0] for row in txn.sql("SELECT 1")))) == [1]
    assert list(db.run(lambda txn: iter(txn.sql("SELECT 1")))) == [(1,)]


@everywhere
def test_the_rest_of_a_block_that_was_rolled_back_writes_nothing(db):
    with db.transaction() as txn:
        db.sql(ADD, [1])
        txn.rollback()
        for call in lambda: db.sql(ADD, [2]), lambda: db.kv.put(b"k", b""), lambda: db["entry"].insert_one({"id": 3}):
            with pytest.raises(errors.TransactionClosed):
                call()
    db.sql(ADD, [4])
    assert (ids(db), db.kv.get(b"k")) == ([4], None)


@everywhere
def test_the_rest_of_a_block_whose_commit_has_failed_writes_nothing(db):
    with db.transaction() as txn:
        db.sql(ADD, [1])
        with db.session() as other:
            other.sql(ADD, [1])
        with pytest.raises(errors.RetryableConflict):
            txn.commit()
        with pytest.raises(errors.TransactionClosed):
            db.sql(ADD, [2])
    assert ids(db) == [1]


@everywhere
def test_a_transaction_that_begins_after_the_rollback_of_a_block_has_the_role(db):
    db.sql("SET ROLE reader")
    with db.transaction() as txn:
        txn.rollback()
        with db.transaction():
            assert db.sql("SELECT current_user").scalar() == "reader"


@blocking
def test_a_session_goes_on_after_the_rollback_of_a_transaction_without_a_block(db):
    with db.session() as session:
        txn = session.transaction()
        session.sql(ADD, [1])
        txn.rollback()
        assert ids(session) == []


@everywhere
@pytest.mark.parametrize("isolation", ["serializable", "snapshot", "read committed"])
def test_a_text_that_fails_in_a_block_is_undone_whole(db, isolation):
    with db.transaction(isolation=isolation):
        db.sql("INSERT INTO entry VALUES (1); INSERT INTO entry VALUES (2)")
        with pytest.raises(errors.DivisionByZero):
            db.sql("DELETE FROM entry; CREATE TABLE half (a int); SET app.half = 'yes'; SELECT 1 / 0")
        assert db.sql("SELECT to_regclass('half'), current_setting('app.half', true)").fetchall() == [(None, None)]
        db.sql(ADD, [3])
    assert ids(db) == [1, 2, 3]


@everywhere
def test_a_text_that_fails_keeps_its_own_savepoints(db):
    with db.transaction():
        with suppress(errors.DivisionByZero):
            db.sql("INSERT INTO entry VALUES (1); SAVEPOINT part; INSERT INTO entry VALUES (2); SELECT 1 / 0")
        assert ids(db) == [1]
        with suppress(errors.DivisionByZero):
            db.sql("INSERT INTO entry VALUES (3); ROLLBACK TO part; INSERT INTO entry VALUES (4); SELECT 1 / 0")
    assert ids(db) == [1]


@pytest.mark.parametrize("way", ["connect", "aio.connect", "cluster"])
def test_a_later_attempt_of_run_waits_for_locks_no_longer_than_the_time_that_is_left(db):
    patience, seen = "SELECT extract(epoch FROM current_setting('lock_timeout')::interval)", []

    def work(txn):
        seen.append(txn.sql(patience).scalar())
        if len(seen) == 1:
            raise errors.RetryableConflict

    db.run(work, timeout_s=9)
    assert 0 < seen[1] <= 9 < seen[0] == db.sql(patience).scalar()
