"""READ COMMITTED: who waits for whom, what each statement sees, and that no conflict is left for the commit."""

from __future__ import annotations

import random
import threading
from collections.abc import Callable, Iterator
from typing import Any

import pyarrow as pa
import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.dbapi.errors import sqlstate_of
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query import errors as e
from phantomdb.query.loading import load as loading
from tests.support.blocks import outside
from tests.support.waiting import granting_table, lock_waiters, until

pytestmark = pytest.mark.variants("sharded")

SETUP = """
CREATE TABLE item (id integer PRIMARY KEY, n integer NOT NULL, grp integer, code integer UNIQUE);
CREATE INDEX ON item (grp);
CREATE TABLE part (id serial PRIMARY KEY, item integer REFERENCES item);
CREATE INDEX ON part (item);
INSERT INTO item SELECT i, 0, i % 2, i FROM generate_series(1, 6) AS g(i);
"""


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as made:
        made.sql(SETUP)
        yield made


@pytest.fixture
def one(db: phantomdb.Database) -> SqlSession:
    return begun(db)


@pytest.fixture
def two(db: phantomdb.Database) -> SqlSession:
    return begun(db)


def begun(db: phantomdb.Database) -> SqlSession:
    session = SqlSession(db.session())
    session.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
    return session


def value(session: Any, text: str, *parameters: Any) -> Any:
    return session.execute(text, parameters).scalar()


class Later:
    """A statement that has to wait for another transaction."""

    def __init__(self, session: SqlSession, text: str, parameters: Any = ()) -> None:
        self.result: Any = None
        self._run: Callable[[], Any] = lambda: session.execute(text, parameters)
        self._thread = threading.Thread(target=self._work)
        self._thread.start()
        until(lambda: lock_waiters(session.session.engine.store.term.locks) or not self._thread.is_alive())
        assert self._thread.is_alive(), self.result

    def _work(self) -> None:
        try:
            self.result = self._run()
        except Exception as error:
            self.result = error

    def end(self) -> Any:
        self._thread.join(120)
        assert not self._thread.is_alive()
        return self.result


# -------------------------------------------------------------------- what is seen


def test_each_statement_sees_what_is_committed_and_its_own_writes(db: phantomdb.Database, one: SqlSession) -> None:
    one.execute("UPDATE item SET n = 5 WHERE id = 1")
    for n in (1, 2):
        db.sql("UPDATE item SET n = $1 WHERE id = 2", [n])
        for executor in ("auto", "row", "vector"):
            one.execute(f"SET phantomdb.executor = '{executor}'")
            assert one.execute("SELECT n FROM item WHERE id <= 2 ORDER BY id").fetchall() == [(5,), (n,)]
    assert value(one, "SHOW transaction_isolation") == "read committed"


def test_a_transaction_sees_ddl_committed_between_its_statements(db: phantomdb.Database, one: SqlSession) -> None:
    one.execute("SELECT * FROM part")
    db.sql("ALTER TABLE item ADD COLUMN more integer DEFAULT 7")
    assert value(one, "SELECT more FROM item WHERE id = 1") == 7
    one.execute("SAVEPOINT s")
    db.sql("CREATE TABLE fresh (a int)")
    one.execute("INSERT INTO fresh VALUES (1)")
    one.execute("ROLLBACK TO s")
    assert one.execute("SELECT * FROM fresh").fetchall() == []
    one.execute("INSERT INTO fresh VALUES (2)")
    one.execute("COMMIT")
    assert value(db.frontend("sql"), "SELECT a FROM fresh") == 2


def test_definitions_wait_for_writers(db: phantomdb.Database, one: SqlSession) -> None:
    one.execute("INSERT INTO item VALUES (7, 0)")
    other = SqlSession(db.session())
    later = Later(other, "ALTER TABLE item ADD CHECK (id < 7)")
    one.execute("COMMIT")
    assert isinstance(later.end(), e.CheckViolation)


# -------------------------------------------------------------------- who waits


@pytest.mark.parametrize("executor", ["auto", "row", "vector"])
def test_a_waiting_update_is_rechecked_against_the_new_row(one: SqlSession, two: SqlSession, executor: str) -> None:
    two.execute(f"SET phantomdb.executor = '{executor}'")
    one.execute("UPDATE item SET n = n + 1, grp = 9 WHERE id IN (1, 2)")
    later = Later(two, "UPDATE item SET n = n + 10 WHERE grp <> 9 OR id = 2 RETURNING id, n")
    one.execute("COMMIT")
    assert sorted(later.end().fetchall()) == [(2, 11), (3, 10), (4, 10), (5, 10), (6, 10)]
    two.execute("COMMIT")


def test_a_waiting_update_finds_the_row_after_its_delete_is_rolled_back(one: SqlSession, two: SqlSession) -> None:
    one.execute("DELETE FROM item WHERE id = 1")
    later = Later(two, "UPDATE item SET n = n + 1 WHERE id = 1")
    one.execute("ROLLBACK")
    assert later.end().row_count == 1


def test_a_unique_key_waits_for_the_one_who_has_it(one: SqlSession, two: SqlSession) -> None:
    for ending, expected in (("ROLLBACK", None), ("COMMIT", e.UniqueViolation)):
        one.execute("INSERT INTO item VALUES (7, 0, 0, 77)")
        later = Later(two, "INSERT INTO item VALUES (8, 0, 0, 77)")
        one.execute(ending)
        assert isinstance(later.end(), expected) if expected else later.end().row_count == 1
        for session in (one, two):
            session.execute("ROLLBACK; BEGIN ISOLATION LEVEL READ COMMITTED")


def test_an_upsert_waits_and_updates(one: SqlSession, two: SqlSession) -> None:
    text = "INSERT INTO item VALUES (7, 1) ON CONFLICT (id) DO UPDATE SET n = item.n + 1"
    one.execute(text)
    later = Later(two, text)
    one.execute("COMMIT")
    assert later.end().row_count == 1
    assert value(two, "SELECT n FROM item WHERE id = 7") == 2


def test_a_referenced_row_allows_updates_not_deletes(db: phantomdb.Database, one: SqlSession, two: SqlSession) -> None:
    """Both sides of a foreign key, as PostgreSQL's FOR KEY SHARE has it."""
    one.execute("INSERT INTO part (item) VALUES (1)")
    two.execute("UPDATE item SET n = 1 WHERE id = 1; COMMIT")
    later = Later(SqlSession(db.session()), "DELETE FROM item WHERE id = 1")
    one.execute("COMMIT")
    assert isinstance(later.end(), e.ForeignKeyViolation)
    one.execute("BEGIN ISOLATION LEVEL READ COMMITTED; DELETE FROM item WHERE id = 2")
    two.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
    later = Later(two, "INSERT INTO part (item) VALUES (2)")
    one.execute("COMMIT")
    assert isinstance(later.end(), e.ForeignKeyViolation)


def test_other_levels_are_refused_a_row_that_read_committed_holds(db: phantomdb.Database, one: SqlSession) -> None:
    """A statement alone waits; a transaction at another level is refused at its commit, never the one that waits."""
    with db.transaction() as other:
        other.sql("UPDATE item SET n = 100 WHERE id = 1")
        one.execute("UPDATE item SET n = n + 1 WHERE id = 1")
        with pytest.raises(RetryableConflict, match="holds a row"):
            other.commit()
    later = Later(SqlSession(db.session()), "UPDATE item SET n = n * 2 WHERE id = 1")
    one.execute("COMMIT")
    assert later.end().row_count == 1
    assert db.sql("SELECT n FROM item WHERE id = 1").scalar() == 2


def test_for_update_locks_out_other_sessions(db: phantomdb.Database, one: SqlSession, two: SqlSession) -> None:
    assert value(one, "SELECT n FROM item WHERE id = 1 FOR UPDATE") == 0
    with pytest.raises(e.LockNotAvailable):
        SqlSession(db.session()).execute("SELECT * FROM item WHERE id = 1 FOR UPDATE NOWAIT")
    later = Later(two, "UPDATE item SET n = n + 1 WHERE id = 1")
    one.execute("UPDATE item SET n = 5 WHERE id = 1; COMMIT")
    later.end()
    assert value(two, "SELECT n FROM item WHERE id = 1") == 6
    one.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
    with pytest.raises(e.LockNotAvailable):  # of a row that was changed without FOR UPDATE
        one.execute("SELECT * FROM item WHERE id = 1 FOR UPDATE NOWAIT")


def test_workers_do_each_queued_job_once(db: phantomdb.Database) -> None:
    """Each job is done once, whatever the workers do beside it."""
    done: list[int] = []

    def work() -> None:
        session = SqlSession(db.session())
        while True:
            session.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
            found = session.execute("SELECT id FROM item WHERE n = 0 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED")
            jobs = [row[0] for row in found]
            if not jobs and not value(session, "SELECT count(*) FROM item WHERE n = 0"):
                session.execute("COMMIT")
                return
            if jobs:
                session.execute("UPDATE item SET n = 1 WHERE id = $1", jobs)
                done.extend(jobs)
            session.execute("COMMIT")

    db.sql("INSERT INTO item SELECT i, 0 FROM generate_series(7, 60) AS g(i)")
    together([work] * 6)
    assert sorted(done) == list(range(1, 61))


def test_deadlocks_and_long_waits_end(one: SqlSession, two: SqlSession) -> None:
    one.execute("UPDATE item SET n = 1 WHERE id = 1")
    two.execute("UPDATE item SET n = 2 WHERE id = 2")
    later = Later(one, "UPDATE item SET n = 1 WHERE id = 2")
    with pytest.raises(RetryableConflict, match="deadlock detected") as caught:
        two.execute("UPDATE item SET n = 2 WHERE id = 1")
    assert sqlstate_of(caught.value) == "40P01"
    two.execute("ROLLBACK")
    assert later.end().row_count == 1
    two.execute("SET lock_timeout = '20ms'; BEGIN ISOLATION LEVEL READ COMMITTED")
    with pytest.raises(RetryableConflict, match=r"lock timeout: waited 0.02 s") as caught:
        two.execute("DELETE FROM item WHERE id = 1")
    assert sqlstate_of(caught.value) == "55P03"


def test_writers_wait_for_lock_table_and_truncate(db: phantomdb.Database, one: SqlSession, two: SqlSession) -> None:
    for text in ("LOCK TABLE item IN EXCLUSIVE MODE", "DELETE FROM part; TRUNCATE part"):
        one.execute(text)
        later = Later(two, "INSERT INTO part (item) VALUES (1)" if "part" in text else "UPDATE item SET n = 3")
        one.execute("COMMIT; BEGIN ISOLATION LEVEL READ COMMITTED")
        assert later.end().row_count > 0
        two.execute("ROLLBACK; BEGIN ISOLATION LEVEL READ COMMITTED")


@pytest.mark.own_store("expects a load to be installed as tables")
def test_a_large_load_gives_way(db: phantomdb.Database, one: SqlSession, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(loading, "FEW_ROWS", 0)
    db.sql("CREATE TABLE wide (a int PRIMARY KEY)")
    one.execute("INSERT INTO wide VALUES (1)")
    db.sql("SET lock_timeout = 1")
    with pytest.raises(RetryableConflict, match="lock timeout"):
        db.load("wide", pa.table({"a": [1, 2]}))
    one.execute("COMMIT")
    assert db.sql("SELECT count(*) FROM wide").scalar() == 1


# -------------------------------------------------------------------- the end


def test_rollback_to_a_savepoint_after_an_error_keeps_earlier_writes(db: phantomdb.Database, one: SqlSession) -> None:
    one.execute("UPDATE item SET n = 1 WHERE id = 1; SAVEPOINT s; UPDATE item SET n = 2 WHERE id IN (1, 2)")
    with pytest.raises(e.UniqueViolation):
        one.execute("INSERT INTO item VALUES (3, 1)")
    one.execute("ROLLBACK TO s; UPDATE item SET n = n + 5 WHERE id = 3")
    one.execute("COMMIT")
    assert db.sql("SELECT n FROM item WHERE id <= 3 ORDER BY id").fetchall() == [(1,), (0,), (5,)]


@pytest.mark.parametrize(
    "taking, wanting",
    [
        ("UPDATE item SET n = 1 WHERE id = {}", "UPDATE item SET n = 2 WHERE id = {}"),
        ("DELETE FROM item WHERE id = {}", "SELECT * FROM item WHERE id = {} FOR UPDATE"),
        ("INSERT INTO item VALUES (10 + {}, 0)", "INSERT INTO item VALUES (10 + {}, 0)"),
        ("INSERT INTO part (item) VALUES ({})", "DELETE FROM item WHERE id = {}"),
        ("SELECT * FROM item WHERE id = {} FOR UPDATE", "UPDATE item SET n = 2 WHERE id = {}"),
        ("SELECT * FROM item WHERE id = {} FOR UPDATE", "SELECT * FROM item WHERE id = {} FOR UPDATE"),
    ],
)
def test_a_savepoint_releases_the_locks_since_then(one: SqlSession, two: SqlSession, taking: str, wanting: str) -> None:
    one.execute(f"{taking.format(1)}; SAVEPOINT s; {taking.format(2)}; SAVEPOINT t; {taking.format(3)}")
    waiting = Later(two, wanting.format(3))
    one.execute("ROLLBACK TO t")
    assert not isinstance(waiting.end(), Exception)
    waiting = Later(two, wanting.format(2))
    one.execute(f"{taking.format(4)}; ROLLBACK TO s")
    assert not isinstance(waiting.end(), Exception)
    one.execute(taking.format(5))
    two.execute(f"SET lock_timeout = 1; {wanting.format(4)}; SAVEPOINT s")
    for kept in (1, 5):
        with pytest.raises(RetryableConflict, match="lock timeout"):
            two.execute(wanting.format(kept))
        two.execute("ROLLBACK TO s")
    one.execute("COMMIT")
    two.execute("COMMIT")


@pytest.mark.parametrize(
    "later",
    [
        "UPDATE item SET n = 2 WHERE id <= 2",
        "LOCK TABLE item",
        "TRUNCATE item, part",
        "INSERT INTO item SELECT i, 0 FROM generate_series(7, 3000) AS g(i)",
    ],
)
def test_a_savepoint_keeps_a_lock_that_was_taken_again(one: SqlSession, two: SqlSession, later: str) -> None:
    one.execute(f"UPDATE item SET n = 1 WHERE id = 1; SAVEPOINT s; {later}; ROLLBACK TO s")
    two.execute("UPDATE item SET n = 2 WHERE id = 2; INSERT INTO item VALUES (7, 0)")
    waiting = Later(two, "UPDATE item SET n = n + 10 WHERE id = 1 RETURNING n")
    one.execute("COMMIT")
    assert waiting.end().scalar() == 11


def test_savepoint_blocks_and_exception_handlers_release_locks(db: phantomdb.Database, two: SqlSession) -> None:
    with db.transaction(isolation="read committed") as txn:
        with pytest.raises(KeyError), txn.savepoint():
            txn.sql("UPDATE item SET n = 1 WHERE id = 1")
            raise KeyError
        txn.sql("""DO $$ BEGIN UPDATE item SET n = 1 WHERE id = 2; RAISE EXCEPTION 'no';
                   EXCEPTION WHEN others THEN UPDATE item SET n = 1 WHERE id = 3; END $$""")
        two.execute("UPDATE item SET n = 2 WHERE id <= 2")
        waiting = Later(two, "UPDATE item SET n = n + 10 WHERE id = 3 RETURNING n")
    assert waiting.end().scalar() == 11


def test_a_savepoint_keeps_the_lock_of_an_earlier_key(db: phantomdb.Database) -> None:
    """The statement inside the savepoint is the first to claim it."""
    with db.transaction(isolation="read committed") as txn:
        txn.sql("SELECT 1")
        txn.kv.put(b"key", b"first")
        with pytest.raises(KeyError), txn.savepoint():
            txn.sql("UPDATE item SET n = 1 WHERE id = 1")
            raise KeyError
        with pytest.raises(RetryableConflict), db.transaction() as other:
            other.kv.put(b"key", b"second")


def test_deferred_constraints_are_checked_at_commit(db: phantomdb.Database, one: SqlSession) -> None:
    db.sql("CREATE TABLE late (a int REFERENCES item DEFERRABLE INITIALLY DEFERRED)")
    one.execute("INSERT INTO late VALUES (70)")
    db.sql("INSERT INTO item VALUES (70, 0)")
    one.execute("COMMIT")
    one.execute("BEGIN ISOLATION LEVEL READ COMMITTED; INSERT INTO late VALUES (71)")
    with pytest.raises(e.ForeignKeyViolation):
        one.execute("COMMIT")
    assert db.sql("SELECT count(*) FROM late").scalar() == 1


def test_read_committed_works_in_a_transaction_of_the_program(db: phantomdb.Database) -> None:
    with db.transaction(isolation="read committed") as txn:
        txn.sql("UPDATE item SET n = n + 1 WHERE id = 1")
        outside(db.sql, "UPDATE item SET n = 8 WHERE id = 2")
        txn.sql("UPDATE item SET n = n + 1 WHERE id = 2")
        txn.kv.put(b"k", b"v")
    assert db.sql("SELECT n FROM item WHERE id <= 2 ORDER BY id").fetchall() == [(1,), (9,)]
    assert db.kv.get(b"k") == b"v"
    with pytest.raises(RetryableConflict), db.transaction(isolation="read committed") as txn:
        txn.kv.put(b"k", txn.kv.get(b"k") or b"")
        outside(db.kv.put, b"k", b"w")


# -------------------------------------------------------------------- many at once


def together(works: list[Callable[[], None]]) -> None:
    """Runs all at once. An error of one is raised."""
    failures: list[Exception] = []

    def guarded(work: Callable[[], None]) -> None:
        try:
            work()
        except Exception as error:
            failures.append(error)

    threads = [threading.Thread(target=guarded, args=(work,)) for work in works]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(60)
    assert not failures, failures


CHANGES = (
    ("UPDATE item SET n = n + 1 WHERE id = $1", 1),
    ("UPDATE item SET n = n + 1 WHERE grp = $1 % 2", 3),
    ("INSERT INTO item VALUES ($1, 1) ON CONFLICT (id) DO UPDATE SET n = item.n + 1", 1),
    ("UPDATE item SET n = n + (SELECT count(*) FROM item WHERE id = $1) WHERE id = $1 AND n >= 0", 1),
    ("MERGE INTO item USING (VALUES ($1)) AS v (id) ON item.id = v.id WHEN MATCHED THEN UPDATE SET n = item.n + 1", 1),
)


@pytest.mark.parametrize("durability", ["none", "commit"])
def test_concurrent_increments_at_read_committed_all_commit_and_all_count(durability: Any) -> None:
    """Counters, by all kinds of changes, beside writers at the other levels, which have to run again at times."""
    counts: list[int] = []

    def count(db: phantomdb.Database, seed: int) -> None:
        dice, session = random.Random(seed), SqlSession(db.session())
        for _ in range(15):
            number = dice.randint(1, 6)
            session.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
            if dice.random() < 0.3:
                session.execute("INSERT INTO part (item) VALUES ($1)", [number])
            if dice.random() < 0.3:
                n = value(session, "SELECT n FROM item WHERE id = $1 FOR NO KEY UPDATE", number)
                session.execute("UPDATE item SET n = $1 WHERE id = $2", [n + 1, number])
                by = 1
            else:
                text, by = dice.choice(CHANGES)
                session.execute(text, [number])
            session.execute("COMMIT")
            counts.append(by)

    def count_otherwise(db: phantomdb.Database, seed: int) -> None:
        dice = random.Random(seed)
        for _ in range(15):
            number = dice.randint(1, 6)
            if dice.random() < 0.5:
                db.sql("UPDATE item SET n = n + 1 WHERE id = $1", [number])
            else:
                db.run(lambda txn, number=number: txn.sql("UPDATE item SET n = n + 1 WHERE id = $1", [number]))
            counts.append(1)

    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability=durability) as db:
        db.sql(SETUP)
        together(
            [lambda seed=seed: count(db, seed) for seed in range(8)]
            + [lambda seed=seed: count_otherwise(db, seed) for seed in range(2)]
        )
        assert db.sql("SELECT sum(n) FROM item").scalar() == sum(counts)
        assert not granting_table(db.store.term.locks)._locks and db.verify()


@pytest.mark.slow
@pytest.mark.heavy
def test_a_locked_row_is_not_changed_by_writers_without_locks() -> None:
    """FOR UPDATE and a later UPDATE, beside plain ones that may have written the row a moment before."""

    def lock(db: phantomdb.Database, seed: int) -> None:
        dice, session = random.Random(seed), SqlSession(db.session())
        for _ in range(15):
            number = dice.randint(1, 6)
            session.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
            if dice.random() < 0.5:
                n = value(session, "SELECT n FROM item WHERE id = $1 FOR UPDATE", number)
                session.execute("UPDATE item SET n = $1 WHERE id = $2", [n + 1, number])
            else:
                session.execute("UPDATE item SET n = n + 1 WHERE id = $1", [number])
            session.execute("COMMIT")

    lost = []
    for round_ in range(30):  # each finds it once in five times
        with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as db:
            db.sql(SETUP)
            before = db.sql("SELECT sum(n) FROM item").scalar()
            together([lambda seed=seed: lock(db, seed) for seed in range(round_ * 8, round_ * 8 + 8)])
            lost.append(before + 8 * 15 - db.sql("SELECT sum(n) FROM item").scalar())
    assert not any(lost), lost
