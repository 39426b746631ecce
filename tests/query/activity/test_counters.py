"""The figures of pg_stat_database, pg_stat_user_tables and pg_stats."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import suppress
from operator import sub
from pathlib import Path

import psycopg
import pytest

import phantomdb
from phantomdb.core.errors import PhantomError
from phantomdb.query.tables import layout_cache
from tests.support.postgresql.wire import served

FIGURES = """
    SELECT xact_commit, xact_rollback, tup_inserted, tup_updated, tup_deleted FROM pg_stat_database
    WHERE datname = 'main'"""


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as opened:
        opened.sql("CREATE DATABASE watching; CREATE TABLE t (id int PRIMARY KEY, n int)")
        yield opened


def growth(db: phantomdb.Database, work: Callable[[], object]) -> tuple[int, ...]:
    watching = db.session("watching")
    [before] = watching.sql(FIGURES).fetchall()
    work()
    return tuple(map(sub, watching.sql(FIGURES).fetchall()[0], before))


@pytest.mark.slow
@pytest.mark.parametrize("way", ["embedded", "simple", "prepared"])
def test_transactions_and_rows_are_counted_once_on_every_path(db: phantomdb.Database, way: str) -> None:
    texts = [
        "INSERT INTO t VALUES (1, 0), (2, 0)",
        "SELECT n FROM t WHERE id = 1",
        *("BEGIN", "UPDATE t SET n = n + 1 WHERE id = 1", "SELECT 1", "COMMIT"),
        *("BEGIN", "DELETE FROM t WHERE id = 2", "ROLLBACK"),
        "SELECT 1 / (n - n) FROM t",
        "DELETE FROM t",
    ]
    with served(db) as port, psycopg.connect(f"postgresql://any@127.0.0.1:{port}/main", autocommit=True) as client:

        def work() -> None:
            for text in texts:
                with suppress(PhantomError, psycopg.Error):
                    db.sql(text) if way == "embedded" else client.execute(text, prepare=way == "prepared")

        grown = [growth(db, work) for _ in range(8)]  # the later runs take fast paths
        assert db.sql("SELECT numbackends FROM pg_stat_database WHERE datname = 'main'").scalar() == 2
    assert [one[1:] for one in grown] == [(2, 2, 1, 3)] * 8
    assert way == "prepared" or {one[0] for one in grown} == {4}  # psycopg adds DEALLOCATE ALL to a ROLLBACK


def test_all_languages_triggers_and_foreign_keys_count(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE child (id int REFERENCES t ON DELETE CASCADE); CREATE COLLECTION note")

    def work() -> None:
        with db.transaction() as transaction:
            transaction.sql("INSERT INTO t VALUES (1, 0); INSERT INTO child VALUES (1), (1)")
        db.sql("DELETE FROM t")
        db.collection("note").insert_one({"_id": 1})
        db.collection("note").update_one({"_id": 1}, {"$set": {"a": 1}})

    assert growth(db, work) == (4, 0, 4, 1, 3)
    tables = "SELECT relname, n_tup_ins, n_tup_upd, n_tup_del FROM pg_stat_user_tables ORDER BY 1"
    assert db.sql(tables).fetchall() == [("child", 2, 0, 2), ("note", 1, 1, 0), ("t", 1, 0, 1)]
    db.sql("CREATE ROLE app; GRANT SELECT ON t TO app")
    assert [row[1] for row in db.session(role="app").sql(tables).fetchall()] == [None, None, 1]


def test_pg_stats_shows_what_the_planner_knows_to_those_who_may_read_it(db: phantomdb.Database) -> None:
    db.sql("INSERT INTO t SELECT i, nullif(i % 4 / 2 * (i % 4), 3) FROM generate_series(1, 100) i; ANALYZE")
    text = """SELECT attname, null_frac, n_distinct, most_common_vals, most_common_freqs, histogram_bounds[1]
        FROM pg_stats WHERE tablename = 't'"""
    assert db.sql(text).fetchall() == [("id", 0, -1, None, None, "1"), ("n", 0.25, 2, ["0", "2"], [0.5, 0.25], None)]
    db.sql("CREATE ROLE app; GRANT SELECT ON t TO app; ALTER TABLE t ENABLE ROW LEVEL SECURITY")
    assert not db.session(role="app").sql(text).fetchall()
    assert db.session(role="app").sql("SHOW data_directory").scalar() == ""


def test_counters_belong_to_a_database_and_not_to_its_name(db: phantomdb.Database) -> None:
    commits = "SELECT xact_commit FROM pg_stat_database WHERE datname = 'shop'"
    for _ in range(2):
        db.sql("CREATE DATABASE shop")
        with db.session("shop") as shop:
            shop.sql("SELECT 1")
        assert db.sql(commits).scalar() == 1
        db.sql("DROP DATABASE shop")


def test_dropped_tables_are_forgotten_but_count_for_their_database(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(layout_cache, "SPARE_TABLES", 2)
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE TABLE kept (id int)")
        for _ in range(12):
            db.sql("CREATE TABLE brief (id int); INSERT INTO brief VALUES (1); INSERT INTO kept VALUES (1)")
            db.sql("DROP TABLE brief")
        assert db.sql(FIGURES).fetchall()[0][2] == 24
        assert db.sql("SELECT relname, n_tup_ins FROM pg_stat_user_tables").fetchall() == [("kept", 12)]
        assert len(db.queries.tables.layouts.counts) < 10


@pytest.mark.slow
def test_pg_stat_bgwriter_tells_flushes_from_bulk_loads(tmp_path: Path) -> None:
    text = "SELECT checkpoints_req, buffers_checkpoint > 0, buffers_backend > 0 FROM pg_stat_bgwriter"
    with phantomdb.open(tmp_path) as db:
        db.sql("CREATE TABLE t AS SELECT md5(i::text) FROM generate_series(1, 1000) i")
        assert db.sql(text).fetchall() == [(0, False, False)]
        db.sql("CHECKPOINT")
        assert db.sql(text).fetchall() == [(1, True, False)]
        db.ingest((b"%05d" % number, os.urandom(32)) for number in range(1000))
        assert db.sql(text).fetchall()[0][2]


def test_a_partition_has_no_figures_of_its_own(db: phantomdb.Database) -> None:
    db.sql("""
        CREATE TABLE whole (n int) PARTITION BY LIST (n); CREATE TABLE part PARTITION OF whole DEFAULT;
        INSERT INTO part VALUES (1)""")
    counted = db.sql("SELECT relname, n_tup_ins FROM pg_stat_user_tables WHERE relname <> 't' ORDER BY 1").fetchall()
    assert counted == [("part", None), ("whole", 1)]
    assert db.sql("SELECT tablename FROM pg_stats").fetchall() == [("whole",)]


def test_a_reset_zeroes_the_counts_of_its_database_alone(db: phantomdb.Database) -> None:
    watching, since = db.session("watching"), "SELECT stats_reset FROM pg_stat_database WHERE datname = 'main'"
    watching.sql("CREATE TABLE w (n int); INSERT INTO w VALUES (1)")
    db.sql("CREATE ROLE app; INSERT INTO t VALUES (1, 0), (2, 0); DELETE FROM t")
    with pytest.raises(PhantomError, match="reset the counters"):
        db.session(role="app").sql("SELECT pg_stat_reset()")
    before = watching.sql(since).scalar()
    db.sql("SELECT pg_stat_reset(), pg_stat_force_next_flush(), pg_stat_clear_snapshot()")
    db.sql("INSERT INTO t VALUES (3, 0)")
    assert watching.sql(FIGURES).fetchall() == [(2, 0, 1, 0, 0)]
    assert watching.sql(since).scalar() > before
    for session in (db, watching):
        assert session.sql("SELECT n_tup_ins, n_tup_del FROM pg_stat_user_tables").fetchall() == [(1, 0)]
