"""Lookups without an index in a table of middling size: the row executor answers them, once the table has a copy."""

from __future__ import annotations

import datetime
import uuid
from typing import Any

import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.query.copies import lookups
from phantomdb.frontends.sql.frontend import SqlSession
from tests.support.tables.copied import ROWS, ask, by_copy, made, session_of, ways

pytestmark = pytest.mark.one_worker("looks at the copies of one process")

SEVEN = "SELECT id FROM t WHERE s = '7'"


@pytest.fixture(autouse=True)
def _small_tables_count(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("phantomdb.core.query.rows.lookups.FEWEST_ROWS", ROWS // 2)


def looked_up(db: phantomdb.Database, text: str = SEVEN, sql: SqlSession | None = None) -> list[Any]:
    sql = sql or session_of(db, None)
    assert ways(db, text, sql)[0].startswith("rows by the values of ")
    return ask(db, text, sql)


def test_lookups_make_the_copy_that_serves_them(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE k AS SELECT id AS n, s FROM t")
    sql = session_of(db, None)
    assert ask(db, "SELECT n FROM k WHERE s = '7'", sql) == [(7,)] and made(db) == 2
    assert looked_up(db, "SELECT n FROM k WHERE s = '8'") == [(8,)]
    assert looked_up(db, "SELECT s FROM k WHERE n > 7 AND 9 >= n AND s <> '8'") == [("9",)]
    assert sql.execute("SELECT n FROM k WHERE s = $1::text", [None]).fetchall() == []
    assert sql.execute("SELECT n FROM k WHERE n = $1", [1 << 40]).fetchall() == []


@pytest.mark.parametrize(
    ("column", "seventh"),
    [
        ("id::smallint", 7),
        ("'é' || id", "é7"),
        ("int4send(id)", b"\0\0\0\7"),
        ("id = 7", True),
        ("date '2030-01-01' + id", datetime.date(2030, 1, 8)),
        ("time '1:00' + id * interval '1 s'", datetime.time(1, 0, 7)),
        ("timestamp '2030-01-01' + id * interval '1 ms'", datetime.datetime(2030, 1, 1, 0, 0, 0, 7000)),
        (
            "to_timestamp(id)",
            datetime.datetime(1970, 1, 1, 1, 0, 7, tzinfo=datetime.timezone(datetime.timedelta(hours=1))),
        ),
        ("lpad(to_hex(id), 32, 'a')::uuid", uuid.UUID("a" * 31 + "7")),
    ],
)
def test_each_type_compares_as_in_the_rows(
    db: phantomdb.Database, column: str, seventh: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("phantomdb.core.query.rows.lookups.MATCH_COST", 0)
    monkeypatch.setattr(lookups, "MOST_MATCHES", ROWS)
    db.sql(f"CREATE TABLE k AS SELECT id, {column} AS v FROM t")
    by_copy(db, "SELECT count(v) FROM k")
    for operator in ("=", "<", ">="):
        text = f"SELECT id FROM k WHERE v {operator} $1"
        chosen, plain = (session_of(db, executor).execute(text, [seventh]).fetchall() for executor in (None, "row"))
        assert chosen == plain and ((7,) in chosen) is (operator != "<")
    assert any(column.size for copy in db.queries.copies.all() for column in copy.lookup_columns.values())


def test_each_reader_sees_its_snapshot_and_its_own_writes(db: phantomdb.Database) -> None:
    old, own = session_of(db, None), session_of(db, None)
    old.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1 FROM t WHERE id = 1")
    db.sql("UPDATE t SET s = CASE id WHEN 7 THEN 'gone' ELSE '7' END WHERE id IN (7, 9)")
    assert looked_up(db) == [(9,)] and looked_up(db, sql=old) == [(7,)]
    own.execute("BEGIN; INSERT INTO t VALUES (0, 1, '7'); DELETE FROM t WHERE id = 9")
    assert looked_up(db, sql=own) == [(0,)] and looked_up(db) == [(9,)]
    own.execute("TRUNCATE t")
    assert ask(db, SEVEN, own) == []
    own.execute("ROLLBACK")
    db.sql("UPDATE t SET s = '7' WHERE id = 11")
    assert looked_up(db) == [(9,), (11,)]


def test_the_values_are_renewed_after_many_changes(db: phantomdb.Database) -> None:
    for _ in range(lookups.USES):
        assert looked_up(db) == [(7,)]
    (before,) = db.queries.copies.all()[0].lookup_columns.values()
    db.sql("UPDATE t SET s = (id - 1)::text WHERE id <= $1", [lookups.MOST_CHANGED + 1])
    assert looked_up(db) == [(8,)]
    (after,) = db.queries.copies.all()[0].lookup_columns.values()
    assert after.timestamp > before.timestamp


def test_a_lookup_scans_the_copy_when_its_values_do_not_fit(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(lookups, "EAGER_BYTES", 1000)
    assert by_copy(db, SEVEN, session_of(db, None)) == [(7,)]


def test_a_lookup_counts_as_a_read_of_all_rows(db: phantomdb.Database) -> None:
    sql = session_of(db, None)
    sql.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
    assert looked_up(db, sql=sql) == [(7,)]
    sql.execute("UPDATE t SET a = 2 WHERE id = 1")
    db.sql("INSERT INTO t VALUES (0, 1, '7')")
    with pytest.raises(RetryableConflict):
        sql.execute("COMMIT")


def test_an_as_of_lookup_finds_a_row_that_was_deleted_since(db: phantomdb.Database) -> None:
    with db.transaction() as transaction:
        moment = transaction.snapshot_timestamp
    db.sql("DELETE FROM t WHERE id = 7")
    assert looked_up(db) == []
    assert ask(db, f"SELECT id FROM t AS OF SYSTEM TIME {moment} WHERE s = '7'", session_of(db, None)) == [(7,)]


def test_a_lookup_in_a_copy_obeys_row_security(db: phantomdb.Database) -> None:
    sql = session_of(db, None)
    sql.execute(
        "CREATE ROLE clerk; GRANT SELECT ON t TO clerk; ALTER TABLE t ENABLE ROW LEVEL SECURITY;"
        "CREATE POLICY even ON t USING (id % 2 = 0); SET ROLE clerk"
    )
    assert ask(db, SEVEN, sql) == [] and ask(db, "SELECT id FROM t WHERE s = '8'", sql) == [(8,)]
    assert db.queries.copies.all()[0].lookup_columns


def test_a_join_that_indexes_serve_needs_no_copy(db: phantomdb.Database) -> None:
    db.sql("""CREATE TABLE trial (id int PRIMARY KEY, study int); CREATE INDEX ON trial (study);
        CREATE TABLE setting (trial int, name text, value int, UNIQUE (trial, name));
        INSERT INTO trial SELECT n, n / 600 FROM generate_series(0, 17999) n;
        INSERT INTO setting SELECT id, 'x', 1 FROM trial""")
    text = "SELECT value FROM setting JOIN trial ON id = trial WHERE study = 3 AND name = 'y'"
    before = made(db)
    assert ask(db, text, session_of(db, None)) == [] and made(db) == before


@pytest.mark.parametrize(("condition", "few", "many"), [("n > $1", 29_998, 0), ("state = $1", 29_999, -1)])
def test_a_parameter_that_finds_few_rows_gets_a_lookup(
    db: phantomdb.Database, condition: str, few: int, many: int
) -> None:
    db.sql("""CREATE TABLE k AS SELECT n, CASE WHEN n % 10 = 9 AND n > 29000 THEN n ELSE -1 END AS state
        FROM generate_series(0, 29999) n""")
    by_copy(db, "SELECT count(n), count(state) FROM k")
    sql, text = session_of(db, None), f"SELECT count(*), max(n) FROM k WHERE {condition}"
    assert "rows by the values of" in str(sql.execute(f"EXPLAIN ANALYZE {text}", [few]).fetchall())
    for value in (few, many, few, few):
        assert sql.execute(text, [value]).fetchall() == session_of(db, "row").execute(text, [value]).fetchall()
