"""A load that has to wait for another transaction runs again, with all its rows."""

from __future__ import annotations

import io
import os
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

import pyarrow as pa
import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.query.loading import load, replay
from phantomdb.query.sessions.session import Session
from phantomdb.server.node.files import FILES_MAX
from tests.support.postgresql.wire import served
from tests.support.waiting import PATIENCE_S, lock_waiters, until

ROWS = 50
LINES = "".join(f"{n},1\n" for n in range(ROWS)).encode()
LOCK_PARENT = "SELECT FROM parent FOR UPDATE; UPDATE parent SET n = 1"
Load = Callable[[Session], int]


def copying(options: str, data: bytes = LINES) -> Load:
    return lambda session: session.sql(f"COPY child FROM ? {options}", [io.BytesIO(data)]).row_count


def streaming(session: Session) -> int:
    return load.load(session, "child", pa.table({"id": range(ROWS), "parent": [1] * ROWS}).to_reader(7))


LOADS = {
    "csv": copying("(FORMAT csv)"),
    "where": copying("(DELIMITER ',') WHERE id >= 0", b"-5,1\n" + LINES),
    "detected": copying("(FORMAT auto)", b"id,parent\n" + LINES),
    "stream": streaming,
}


@pytest.fixture
def db(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[phantomdb.Database]:
    monkeypatch.setattr(load, "FEW_ROWS", 10)
    with phantomdb.open(tmp_path / "db", durability="none") as made:
        made.sql("""CREATE TABLE parent (id int PRIMARY KEY, n int); INSERT INTO parent VALUES (1);
                    CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES parent);
                    INSERT INTO child VALUES (-1)""")
        yield made


def behind(db: phantomdb.Database, blocker: str, begin: str, work: Load) -> Future[int]:
    """Runs the load while another transaction has run `blocker`, which commits as soon as the load waits."""
    with db.session() as other, db.session() as session, ThreadPoolExecutor(1) as threads:
        other.sql(f"BEGIN ISOLATION LEVEL READ COMMITTED; {blocker}")
        session.sql("SET default_transaction_isolation = 'read committed'")
        session.sql(begin)
        loaded = threads.submit(work, session)
        until(lambda: loaded.done() or lock_waiters(db.store.term.locks))
        assert not loaded.done(), loaded.result()
        other.sql("COMMIT")
        loaded.exception(PATIENCE_S)
        session.sql("COMMIT")
        return loaded


def stored(db: phantomdb.Database) -> int:
    return db.sql("SELECT count(*) FROM child WHERE id >= 0").fetchone()[0]


@pytest.mark.slow
@pytest.mark.parametrize("blocker", [LOCK_PARENT, "CREATE INDEX ON child (parent)"])
@pytest.mark.parametrize("begin", ["SELECT", "BEGIN", "BEGIN ISOLATION LEVEL REPEATABLE READ"])
@pytest.mark.parametrize("way", LOADS)
def test_no_row_is_lost(db: phantomdb.Database, way: str, begin: str, blocker: str) -> None:
    assert (behind(db, blocker, begin, LOADS[way]).result(), stored(db)) == (ROWS, ROWS)


@pytest.mark.parametrize("begin", ["SELECT", "BEGIN"])
def test_a_long_file_is_read_again_and_a_long_stream_fails(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, begin: str
) -> None:
    monkeypatch.setattr(replay, "KEPT_BYTES", 100)
    assert isinstance(behind(db, LOCK_PARENT, begin, streaming).exception(), RetryableConflict)
    assert stored(db) == 0
    assert (behind(db, LOCK_PARENT, begin, LOADS["csv"]).result(), stored(db)) == (ROWS, ROWS)


@pytest.mark.parametrize("change", ["ALTER id TYPE numeric", "DROP parent"])
def test_a_load_fails_if_its_columns_have_changed(db: phantomdb.Database, change: str) -> None:
    assert isinstance(behind(db, f"ALTER TABLE child {change}", "BEGIN", streaming).exception(), RetryableConflict)
    assert stored(db) == 0


@pytest.mark.parametrize("blocker", ["SELECT FROM parent FOR UPDATE", "LOCK child IN SHARE MODE"])
def test_a_large_load_into_an_empty_table_waits_too(db: phantomdb.Database, blocker: str) -> None:
    db.sql("TRUNCATE child")
    assert (behind(db, blocker, "SELECT", LOADS["csv"]).result(), stored(db)) == (ROWS, ROWS)


@pytest.mark.parametrize("begin", ["SELECT", "BEGIN"])
def test_copy_to_writes_only_the_last_attempt(db: phantomdb.Database, begin: str) -> None:
    db.sql("CREATE FUNCTION marked() RETURNS int LANGUAGE sql AS 'UPDATE parent SET n = n + 1 RETURNING n'")
    file = io.BytesIO()
    behind(db, LOCK_PARENT, begin, lambda session: session.sql("COPY (SELECT marked()) TO ?", [file]).row_count)
    assert file.getvalue() == b"2\n"


def test_a_repeated_copy_to_leaves_no_file_at_the_server(db: phantomdb.Database) -> None:
    with served(db) as port, phantomdb.connect(f"phantomdb://127.0.0.1:{port}") as remote:
        text = "COPY (UPDATE parent SET n = 2 RETURNING n) TO ?"
        for _ in range(FILES_MAX + 1):
            assert behind(db, LOCK_PARENT, "SELECT", lambda _: remote.sql(text, [io.BytesIO()]).row_count).result() == 1


@pytest.mark.parametrize("options", ["FORMAT csv", "FORMAT auto, HEADER false"])
def test_the_path_of_a_pipe_gives_all_rows(db: phantomdb.Database, options: str) -> None:
    reading, writing = os.pipe()
    with open(writing, "wb") as file:
        file.write(LINES)
    with open(reading, "rb"):
        assert db.sql(f"COPY child FROM '/dev/fd/{reading}' ({options})").row_count == ROWS


@pytest.mark.own_store("expects a load to be installed as tables")
@pytest.mark.parametrize(("step", "count", "left"), [("begin", 1, 0), ("commit", ROWS, ROWS)])
def test_a_conflict_outside_of_the_load_does_not_repeat_it(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, step: str, count: int, left: int
) -> None:
    """begin() commits what a server has deferred, and commit() follows tables that are installed already."""

    def conflict(*_arguments: object, **_named: object) -> None:
        monkeypatch.undo()
        raise RetryableConflict

    db.sql("CREATE TABLE log (n int)")
    monkeypatch.setattr(Session, step, conflict)
    with pytest.raises(RetryableConflict):
        db.load("log", pa.table({"n": range(count)}))
    assert db.sql("SELECT count(*) FROM log").fetchall() == [(left,)]


def test_two_jobs_of_a_restore_each_empty_and_fill_a_partition(db: phantomdb.Database) -> None:
    db.sql("""CREATE TABLE whole (n int) PARTITION BY LIST (n);
        CREATE TABLE one PARTITION OF whole FOR VALUES IN (1); CREATE TABLE two PARTITION OF whole DEFAULT""")
    begin = "BEGIN ISOLATION LEVEL READ COMMITTED"
    with db.session() as first, db.session() as second, ThreadPoolExecutor(1) as threads:
        first.sql(f"{begin}; TRUNCATE ONLY one")
        job = threads.submit(second.sql, f"{begin}; TRUNCATE ONLY two; INSERT INTO two VALUES (2); COMMIT")
        until(lambda: job.done() or lock_waiters(db.store.term.locks))
        first.sql("INSERT INTO one VALUES (1); COMMIT")
        job.result(PATIENCE_S)
    assert db.sql("SELECT n FROM whole ORDER BY n").fetchall() == [(1,), (2,)]


def test_a_load_gives_only_the_notices_of_its_last_attempt(db: phantomdb.Database) -> None:
    db.sql("""CREATE FUNCTION tell() RETURNS trigger LANGUAGE plpgsql
                  AS $$BEGIN RAISE NOTICE 'loading'; RETURN NULL; END$$;
              CREATE TRIGGER tell BEFORE INSERT ON child EXECUTE FUNCTION tell()""")
    notices: list[str] = []

    def work(session: Session) -> int:
        count = LOADS["csv"](session)
        notices.extend(session.notices)
        return count

    assert (behind(db, LOCK_PARENT, "SELECT", work).result(), notices) == (ROWS, ["loading"])
