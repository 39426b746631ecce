"""Lookups without an index in a table of middling size: the row executor answers them from a column in memory."""

from __future__ import annotations

import datetime
import random
import uuid
from decimal import Decimal
from typing import Any

import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import StatementCancelled
from phantomdb.query.executors.copies import lookups
from phantomdb.query.support.cancellation import Cancellation
from tests.support.tables.copied import ROWS, ask, by_copy, made, session_of, ways

pytestmark = pytest.mark.one_worker("looks at the copies of one process")

SEVEN = "SELECT id FROM t WHERE s = '7'"


@pytest.fixture(autouse=True)
def _small_tables_count(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("phantomdb.query.executors.rows.lookups.FEWEST_ROWS", ROWS // 2)


def looked_up(db: phantomdb.Database, text: str = SEVEN, sql: SqlSession | None = None) -> list[Any]:
    sql = sql or session_of(db, None)
    assert ways(db, text, sql)[0].startswith("rows by the values of ")
    return ask(db, text, sql)


def kept_at(db: phantomdb.Database) -> list[int]:
    """The timestamps of the columns that are in memory."""
    return [kept.timestamp for kept in db.queries.copies.lookups._kept.values() if kept.is_whole]


@pytest.mark.slow
def test_lookups_need_no_copy(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE k AS SELECT id AS n, s FROM t")
    sql = session_of(db, None)
    assert ask(db, "SELECT n FROM k WHERE s = '7'", sql) == [(7,)] and made(db) == 1
    assert looked_up(db, "SELECT n FROM k WHERE s = '8'") == [(8,)]
    assert looked_up(db, "SELECT s FROM k WHERE n > 7 AND 9 >= n AND s <> '8'") == [("9",)]
    assert sql.execute("SELECT n FROM k WHERE s = $1::text", [None]).fetchall() == []
    assert sql.execute("SELECT n FROM k WHERE n = $1", [1 << 40]).fetchall() == []


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    ("column", "seventh"),
    [
        ("id::smallint", 7),
        ("(7 - id) * -0.5::float8", 0.0),
        ("CASE WHEN id > 2000 THEN 'NaN' ELSE id / 2.0 END::real", 3.5),
        ("round(id / 4.0, id % 3 + 2)", Decimal("1.75")),
        ("'é' || id", "é7"),
        ("'a long beginning ' || nullif(id, 5)", "a long beginning 7"),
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
    monkeypatch.setattr("phantomdb.query.executors.rows.lookups.MATCH_COST", 0)
    monkeypatch.setattr(lookups, "MOST_MATCHES", ROWS)
    db.sql(f"CREATE TABLE k AS SELECT id, {column} AS v FROM t")
    for test in ("= $1", "< $1", "<= $1", "> $1", ">= $1", "IN ($1, NULL)", "= ANY (ARRAY[$1, $1])"):
        text = f"SELECT id FROM k WHERE v {test}"
        chosen, plain = (session_of(db, executor).execute(text, [seventh]).fetchall() for executor in (None, "row"))
        assert chosen == plain and ((7,) in chosen) is (test[:2] not in ("< ", "> "))
        assert "rows by the values of v" in str(db.sql(f"EXPLAIN ANALYZE {text}", [seventh]).fetchall())


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    ("condition", "ids"),
    [
        ("n IS NULL", [1, 2]),
        ("n IS NULL AND n = 4", []),
        ("done", [4]),
        ("NOT open", [4]),
        ("rare IS NOT NULL", [5]),
        ("n IN (9, 3, 3, NULL, 70000)", [3, 9]),
        ("n IN (3, 4, 5) AND n IN (4, 5, 6) AND n < 5", [4]),
        ("n = ANY ('{}')", []),
        ("n = ANY (NULL::int[])", []),
        ("n > 9 AND n < 4", []),
        ("mood = 'sad'", [6]),
        ("mood IN ('sad', 'calm')", [6]),
        ("added = 1", [7]),
        ("added = 0 AND n = 8", [8]),
        ("id = 8", [8]),
    ],
)
def test_conditions_that_a_lookup_answers(db: phantomdb.Database, condition: str, ids: list[int]) -> None:
    db.sql("""CREATE TYPE mood AS ENUM ('sad', 'glad', 'calm');
        CREATE TABLE k (part text, id int, n int, done bool, open bool, rare int, mood mood, PRIMARY KEY (part, id));
        INSERT INTO k SELECT md5(id::text), id, CASE WHEN id > 2 THEN id END, id = 4, id <> 4,
            CASE id WHEN 5 THEN 0 END, CASE id WHEN 6 THEN 'sad' ELSE 'glad' END::mood FROM t""")
    db.sql("ALTER TABLE k ADD added int DEFAULT 0; UPDATE k SET added = 1 WHERE id = 7; ANALYZE k")
    assert sorted(looked_up(db, f"SELECT id FROM k WHERE {condition}")) == [(id_,) for id_ in ids]


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("seed", range(3))
def test_lookups_agree_with_scans_while_the_table_changes(db: phantomdb.Database, seed: int) -> None:
    dice, readers = random.Random(seed), [session_of(db, None) for _ in range(2)]
    db.sql("CREATE TABLE k (id int PRIMARY KEY, n int); INSERT INTO k SELECT id, id FROM t")
    changes = [
        "UPDATE k SET n = n + 1 WHERE id BETWEEN {0} AND {0} + {1}",
        "DELETE FROM k WHERE id = {0}",
        "INSERT INTO k VALUES ({0}, {1}) ON CONFLICT (id) DO UPDATE SET n = NULL",
    ]
    for _ in range(150):
        reader, number = dice.choice(readers), dice.randrange(40)
        match dice.randrange(6):
            case 0:
                reader.execute("ROLLBACK; BEGIN ISOLATION LEVEL REPEATABLE READ")
            case 1:
                db.queries.copies.tend(saves=False)
            case 2 if reader.session.transaction_state.has_begun:
                own = ROWS * (2 + readers.index(reader)) + number
                reader.execute(f"INSERT INTO k VALUES ({own}, {number}) ON CONFLICT DO NOTHING")
            case _:
                db.sql(dice.choice(changes).format(number, dice.choice([0, 3, 30, 200])))
        text = f"SELECT id FROM k WHERE n{{}} BETWEEN {number} AND {number + 2} ORDER BY id"
        assert looked_up(db, text.format(""), reader) == ask(db, text.format(" + 0"), reader)


@pytest.mark.slow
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
    assert looked_up(db) == [(7,)]
    before = kept_at(db)
    db.sql("UPDATE t SET s = (id - 1)::text WHERE id <= $1", [ROWS // lookups.CHANGED_ROW_COST // 2])
    assert looked_up(db) == [(8,)] and kept_at(db) == before
    assert looked_up(db) == [(8,)] and kept_at(db) > before


@pytest.mark.slow
@pytest.mark.parametrize("change", ["UPDATE k SET s = s || '!'", "TRUNCATE k", "DROP TABLE k", None])
def test_a_column_of_no_use_is_dropped_with_its_changes(
    db: phantomdb.Database, change: str | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    copies = db.queries.copies
    db.sql("CREATE TABLE k AS SELECT id, s FROM t")
    assert looked_up(db, "SELECT id FROM k WHERE s = '7'") == [(7,)]
    copies.tend(saves=False)
    assert copies.lookups.size and len(copies.changes._tables) == 2
    if change is None:
        monkeypatch.setattr(lookups, "UNUSED_S", 0)
    else:
        db.sql(change)
    copies.tend(saves=False)
    assert not copies.lookups.size and len(copies.changes._tables) == 1


@pytest.mark.own_store("the feed of a worker brings the changes of all tables")
@pytest.mark.parametrize("row_count", [1000, pytest.param(400_000, marks=pytest.mark.slow)])
def test_the_changes_of_other_tables_are_passed_over(db: phantomdb.Database, row_count: int) -> None:
    db.sql("CREATE TABLE other (id int PRIMARY KEY)")
    assert looked_up(db) == [(7,)]
    db.sql(f"INSERT INTO other SELECT generate_series(1, {row_count}); UPDATE t SET s = '7' WHERE id = 9")
    db.queries.copies.tend(saves=False)
    assert db.queries.copies.changes.unused <= 2 and looked_up(db) == [(7,), (9,)]


def test_the_end_of_lookups_leaves_the_copy_of_their_table(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert looked_up(db) == [(7,)]
    monkeypatch.setattr(lookups, "UNUSED_S", 0)
    db.queries.copies.tend(saves=False)
    db.sql("DELETE FROM t WHERE id = 1")
    assert by_copy(db) == [(ROWS - 1, ROWS - 1)] and made(db) == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "condition"),
    [
        ("ALTER TABLE t ALTER s TYPE int USING s::int + 1", "s = 8"),
        ("ALTER TABLE t ALTER s TYPE text USING s || '!'", "s = '7!'"),
        ("ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (a, id)", "s = '7'"),
    ],
)
def test_a_new_definition_gets_a_new_column(db: phantomdb.Database, change: str, condition: str) -> None:
    sql, text = session_of(db, None), f"SELECT id FROM t WHERE {condition}"
    assert looked_up(db) == [(7,)]
    sql.execute(f"BEGIN; {change}")
    assert ask(db, text, sql) == [(7,)]
    sql.execute("COMMIT")
    assert looked_up(db, text) == [(7,)]


def test_reading_a_column_can_be_cancelled(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    sql, follow = session_of(db, None), db.queries.copies.lookups._follow
    sql.session.within = cancellation = Cancellation()
    monkeypatch.setattr(db.queries.copies.lookups, "_follow", lambda *given: (cancellation.cancel(), follow(*given)))
    with pytest.raises(StatementCancelled):
        sql.execute(SEVEN)
    assert not kept_at(db)


def test_a_lookup_scans_the_copy_when_its_values_do_not_fit(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(lookups, "MOST_BYTES", 1000)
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


def test_a_lookup_obeys_row_security(db: phantomdb.Database) -> None:
    sql = session_of(db, None)
    sql.execute(
        "CREATE ROLE clerk; GRANT SELECT ON t TO clerk; ALTER TABLE t ENABLE ROW LEVEL SECURITY;"
        "CREATE POLICY even ON t USING (id % 2 = 0); SET ROLE clerk"
    )
    assert ask(db, SEVEN, sql) == [] and ask(db, "SELECT id FROM t WHERE s = '8'", sql) == [(8,)]
    assert kept_at(db)


@pytest.mark.slow
def test_a_join_that_indexes_serve_needs_no_lookup(db: phantomdb.Database) -> None:
    db.sql("""CREATE TABLE trial (id int PRIMARY KEY, study int); CREATE INDEX ON trial (study);
        CREATE TABLE setting (trial int, name text, value int, UNIQUE (trial, name));
        INSERT INTO trial SELECT n, n / 600 FROM generate_series(0, 17999) n;
        INSERT INTO setting SELECT id, 'x', 1 FROM trial""")
    text = "SELECT value FROM setting JOIN trial ON id = trial WHERE study = 3 AND name = 'y'"
    assert ask(db, text, session_of(db, None)) == [] and not kept_at(db)


@pytest.mark.slow
@pytest.mark.parametrize(("condition", "few", "many"), [("n > $1", 29_998, 0), ("state = $1", 29_999, -1)])
def test_a_parameter_that_finds_few_rows_gets_a_lookup(
    db: phantomdb.Database, condition: str, few: int, many: int
) -> None:
    db.sql("""CREATE TABLE k AS SELECT n, CASE WHEN n % 10 = 9 AND n > 29000 THEN n ELSE -1 END AS state
        FROM generate_series(0, 29999) n""")
    sql, text = session_of(db, None), f"SELECT count(*), max(n) FROM k WHERE {condition}"
    assert "rows by the values of" in str(sql.execute(f"EXPLAIN ANALYZE {text}", [few]).fetchall())
    for value in (few, many, few, few):
        assert sql.execute(text, [value]).fetchall() == session_of(db, "row").execute(text, [value]).fetchall()
