"""Changes in WITH. tests/postgresql/scripts/changes_in_with.sql compares many more with PostgreSQL."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

import phantomdb
from phantomdb import dbapi
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import CardinalityViolation, FeatureNotSupported
from tests.support.sql.database import sql_database

SETUP = """
CREATE TABLE item (id integer PRIMARY KEY, n integer, tags text[]);
CREATE TABLE archive (id integer PRIMARY KEY, n integer, tags text[]);
INSERT INTO item SELECT i, i % 3, ARRAY['t' || i] FROM generate_series(1, 9) AS i;
"""


@pytest.fixture
def sql() -> Iterator[SqlSession]:
    with sql_database(SETUP) as session:
        yield session


def rows(sql: SqlSession, text: str, *parameters: object) -> list[tuple[object, ...]]:
    return sql.execute(text, parameters).fetchall()


def test_a_delete_in_with_feeds_an_insert(sql: SqlSession) -> None:
    moved = rows(
        sql,
        "WITH moved AS (DELETE FROM item WHERE n = 0 RETURNING *) "
        "INSERT INTO archive SELECT * FROM moved RETURNING id, tags",
    )
    assert moved == [(3, ["t3"]), (6, ["t6"]), (9, ["t9"])]
    assert rows(sql, "SELECT count(*) FROM item") == [(6,)] and rows(sql, "SELECT sum(id) FROM archive") == [(18,)]


def test_all_parts_see_the_tables_as_they_were(sql: SqlSession) -> None:
    assert rows(
        sql,
        "WITH gone AS (DELETE FROM item RETURNING id), new AS (INSERT INTO archive SELECT id, 0 FROM item "
        "WHERE id < 3 RETURNING id) SELECT (SELECT count(*) FROM item), (SELECT count(*) FROM archive), "
        "(SELECT count(*) FROM gone), (SELECT sum(id) FROM new)",
    ) == [(9, 0, 9, 3)]
    assert rows(sql, "SELECT count(*) FROM item") == [(0,)]


def test_a_change_that_nobody_reads_runs(sql: SqlSession) -> None:
    assert rows(sql, "WITH more AS (INSERT INTO item VALUES (50)) SELECT 1") == [(1,)]
    assert rows(sql, "SELECT id FROM item WHERE id = 50") == [(50,)]


def test_an_error_undoes_all_changes(sql: SqlSession) -> None:
    with pytest.raises(CardinalityViolation):
        sql.execute("WITH gone AS (DELETE FROM item) SELECT (SELECT id FROM archive UNION ALL VALUES (1), (2))")
    assert rows(sql, "SELECT count(*) FROM item") == [(9,)]


@pytest.mark.parametrize(
    "take",
    [
        (
            "UPDATE item SET n = ? WHERE id = (SELECT id FROM item WHERE n < 5 "
            "ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED) "
            "RETURNING id"
        ),
        (
            "UPDATE item SET n = ? WHERE id IN (SELECT id FROM item WHERE n < 5 "
            "ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED) "
            "RETURNING id"
        ),
        (
            "WITH job AS (SELECT id FROM item WHERE n < 5 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED) "
            "UPDATE item SET n = ? FROM job WHERE item.id = job.id RETURNING item.id"
        ),
    ],
)
def test_update_with_skip_locked_takes_the_jobs_of_a_queue_in_order(sql: SqlSession, take: str) -> None:
    assert [rows(sql, take, 10 + i) for i in range(10)] == [[(i,)] for i in range(1, 10)] + [[]]


GONE = "(WITH gone AS (DELETE FROM item WHERE id < 3 RETURNING id) SELECT id FROM gone)"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (f"SELECT id FROM {GONE} AS q", [(1,), (2,)]),
        (f"WITH unread AS {GONE} SELECT 5", [(5,)]),
        (f"{GONE} UNION ALL SELECT 5", [(1,), (2,), (5,)]),
        (f"SELECT (SELECT count(*) FROM {GONE} AS q WHERE q.id <= item.id) FROM item WHERE id < 3", [(1,), (2,)]),
        (f"INSERT INTO archive SELECT id FROM {GONE} AS q RETURNING id", [(1,), (2,)]),
        (f"UPDATE archive SET n = (SELECT max(id) FROM {GONE} AS q) RETURNING n", []),
        (f"SELECT count(DISTINCT id % 1) OVER (), array_agg(id ORDER BY -id) OVER () FROM {GONE} q", [(1, [2, 1])] * 2),
    ],
)
def test_a_change_in_a_nested_with_runs_once_as_it_did_in_the_releases(
    sql: SqlSession, text: str, expected: list[tuple[object, ...]]
) -> None:
    assert rows(sql, text) == expected
    assert rows(sql, "SELECT min(id) FROM item") == [(3,)]


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("SELECT id, n FROM gone FULL JOIN drawn ON n = id + 1 ORDER BY n", [(None, 1), (1, 2), (2, 3)]),
        ("SELECT n % 2, sum(n) FROM drawn GROUP BY ROLLUP (n % 2) ORDER BY 1", [(0, 2), (1, 4), (None, 6)]),
    ],
)
def test_volatile_rows_may_be_read_twice_beside_a_change(
    sql: SqlSession, query: str, expected: list[tuple[object, ...]]
) -> None:
    query = query.replace("drawn", "(SELECT n FROM generate_series(1, 3) AS n WHERE random() < 2) AS drawn")
    assert rows(sql, f"WITH gone AS (DELETE FROM item WHERE id < 3 RETURNING id) {query}") == expected


def test_a_cursor_makes_its_change_when_it_is_declared(sql: SqlSession) -> None:
    sql.execute(f"BEGIN; DECLARE c CURSOR FOR {GONE[1:-1]}")
    assert rows(sql, "SELECT min(id) FROM item") == [(3,)]
    assert rows(sql, "FETCH ALL FROM c") == [(1,), (2,)]


def test_a_view_may_not_change_or_lock_rows(sql: SqlSession) -> None:
    for text in (
        "CREATE VIEW v AS WITH gone AS (DELETE FROM item RETURNING *) SELECT * FROM gone",
        "CREATE VIEW v AS SELECT * FROM (SELECT id FROM item FOR UPDATE) AS q",
    ):
        with pytest.raises(FeatureNotSupported):
            sql.execute(text)


def test_an_insert_finds_the_keys_free_that_an_unread_delete_frees(sql: SqlSession) -> None:
    sql.execute("WITH gone AS (DELETE FROM item) INSERT INTO item VALUES (1, 7)")
    assert rows(sql, "SELECT id, n FROM item") == [(1, 7)]


def test_scans_do_not_see_a_change_among_writes_that_have_spilled(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path, durability="none", memtable_bytes=1 << 20) as db, db.transaction() as txn:
        txn.sql("CREATE TABLE wide (id integer PRIMARY KEY, n integer, filler text); CREATE INDEX ON wide (n)")
        txn.sql("INSERT INTO wide SELECT i, i, repeat('x', 500) FROM generate_series(1, 2000) i")
        assert txn.sql(
            "WITH up AS (UPDATE wide SET n = -n RETURNING id) SELECT count(*), min(wide.n), "
            "(SELECT count(*) FROM wide WHERE n < 0) FROM up, LATERAL (SELECT n FROM wide WHERE n = up.id) wide"
        ).fetchall() == [(2000, 1, 0)]
        assert txn.sql("SELECT count(*) FROM wide WHERE n < 0").scalar() == 2000


def test_a_large_report_and_the_past_are_read_before_the_first_change(sql: SqlSession) -> None:
    sql.execute("INSERT INTO item SELECT i, 1 FROM generate_series(10, 30000) i")
    sql.execute("ANALYZE item")
    text = "WITH gone AS (DELETE FROM item WHERE id <= 5 RETURNING id) SELECT id, (SELECT count(*) FROM item) FROM gone"
    assert any("Separate Query" in line for (line,) in rows(sql, f"EXPLAIN {text}"))
    before = sql.session.engine.store.now()
    assert rows(sql, text) == [(number, 30000) for number in range(1, 6)]
    past = f"SELECT * FROM item AS OF SYSTEM TIME {before} WHERE id < 6"
    restored = f"WITH gone AS (DELETE FROM archive) INSERT INTO item {past}"
    assert sql.execute(restored).row_count == 5


def test_changes_in_with_read_and_write_the_fields_of_collections() -> None:
    with phantomdb.open(":memory:") as db:
        db.collection("task").insert_many([{"_id": number, "size": number * 10} for number in range(3)])
        assert db.sql(
            "WITH big AS (SELECT _id FROM task WHERE size > 5 FOR UPDATE), up AS (UPDATE task SET size = size + 1 "
            "FROM big WHERE task._id = big._id RETURNING task._id, size) "
            "SELECT task.size, up.size FROM up JOIN task USING (_id) ORDER BY 1"
        ).fetchall() == [(10, 11), (20, 21)]


def test_executemany_counts_the_rows_of_the_main_change() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql(SETUP)
        cursor = dbapi.connect(db, autocommit=True).cursor()
        cursor.executemany(
            "WITH gone AS (DELETE FROM item WHERE n = ? RETURNING *) INSERT INTO archive TABLE gone", [[0], [1]]
        )
        assert cursor.rowcount == db.sql("SELECT count(*) FROM archive").scalar() == 6
