"""Cursors and loops compute their rows as they are fetched, and still have those of their beginning."""

from __future__ import annotations

import gc
import random
from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict, SnapshotTooOld
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.frontends.sql.utility import cursors
from phantomdb.query import errors as e
from phantomdb.query.execution import plan_cache as prepared
from phantomdb.query.executors.rows import paused

pytestmark = pytest.mark.slow

COUNT = 3000
TABLES = f"""
CREATE TABLE kind (id int PRIMARY KEY, name text);
CREATE TABLE item (id int PRIMARY KEY, kind int, n int, tags int[]);
CREATE TABLE log (id int);
INSERT INTO kind SELECT i, 'kind ' || i FROM generate_series(0, 599) i;
INSERT INTO item SELECT i, i % 600, i * 7 % {COUNT}, ARRAY[i % 2, 2 + i % 3] FROM generate_series(1, {COUNT}) i;
CREATE INDEX ON item (n); CREATE INDEX ON item (kind); CREATE INDEX ON item USING gin (tags); ANALYZE
"""
LEVELS = ("READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE")
QUERIES = (
    "SELECT id, n FROM item ORDER BY id",
    "SELECT id, kind FROM item ORDER BY id DESC",
    "SELECT n, kind, id FROM item WHERE n > 100 ORDER BY n, id",
    "SELECT i.id, k.name FROM item i JOIN kind k ON k.id = i.kind ORDER BY i.id",
    "SELECT k.id, i.id, i.n FROM kind k LEFT JOIN item i ON i.kind = k.id ORDER BY k.id, i.id",
    "SELECT k.id, (SELECT count(*) FROM item WHERE kind = k.id) FROM kind k ORDER BY k.id",
    "SELECT id FROM item WHERE id < 900 UNION ALL SELECT id FROM kind ORDER BY id",
)
FAILING = "SELECT id, 1 / (2000 - id) FROM item ORDER BY id"  # at its row 2000


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    options = {"durability": "none", "retention_s": 0, "memtable_bytes": 1 << 20}
    with phantomdb.open("/db", file_system=MemoryFileSystem(), **options) as database:
        database.sql(TABLES)
        yield database


@pytest.fixture
def sql(db: phantomdb.Database) -> Iterator[SqlSession]:
    session = SqlSession(db.session())
    yield session
    session.session.close()


def is_lazy(sql: SqlSession, name: str = "c") -> bool:
    rows = vars(sql.session.cursors[name])["_rows"]
    return isinstance(rows, paused.LazyRows) and rows._stored is None


def change(dice: random.Random, first: int) -> str:
    """A change of some rows whose ids are `first` modulo 2, so that two sessions never meet."""
    some = f"id % 2 = {first} AND id BETWEEN {(low := dice.randrange(COUNT))} AND {low + dice.choice([3, 400])}"
    return dice.choice(
        [
            f"UPDATE item SET n = n + 17, kind = (kind + 1) % 600 WHERE {some}",
            f"DELETE FROM item WHERE {some}",
            f"INSERT INTO item VALUES ({2 * dice.randrange(COUNT) + first}, 7, 500) ON CONFLICT DO NOTHING",
            f"UPDATE kind SET name = name || '!' WHERE id % 2 = {first} AND id > {low % 600}",
        ]
    )


@pytest.mark.heavy
@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("seed", range(len(QUERIES)))
def test_changes_after_its_beginning_do_not_reach_a_cursor(
    db: phantomdb.Database, sql: SqlSession, level: str, seed: int
) -> None:
    dice, query = random.Random(f"{seed} {level}"), QUERIES[seed]
    sql.execute(f"BEGIN ISOLATION LEVEL {level}")
    for _ in range(dice.choice([0, 0, 1, 6])):
        sql.execute(change(dice, 0))
    expected, found = sql.execute(query).fetchall(), list[tuple[object, ...]]()
    sql.execute(f"DECLARE c CURSOR FOR {query}; SAVEPOINT s")
    assert is_lazy(sql)
    while rows := sql.execute(f"FETCH {dice.choice([1, 30, 50, 333])} FROM c").fetchall():
        found += rows
        match dice.randrange(8):
            case 0:
                sql.execute("ROLLBACK TO s")
            case 1:
                sql.execute("SAVEPOINT s")
            case 2:
                db.kv.compact()
            case 3 | 4:
                db.sql(change(dice, 1))
            case _:
                sql.execute(change(dice, 0))
    assert found == expected and is_lazy(sql)
    assert sql.execute("FETCH BACKWARD ALL FROM c").fetchall() == expected[::-1]


@pytest.mark.parametrize("has_written", [False, True])
@pytest.mark.parametrize(
    "text",
    [
        "TRUNCATE item, kind",
        "DROP TABLE kind, item",
        "ALTER TABLE kind ALTER name TYPE int USING 1; ALTER TABLE item DROP COLUMN kind",
        "INSERT INTO log SELECT generate_series(1, 30000); DELETE FROM kind",  # more than memory holds
    ],
)
def test_a_cursor_outlasts_definitions_and_large_writes(sql: SqlSession, text: str, has_written: bool) -> None:
    sql.execute("BEGIN" + "; UPDATE kind SET name = 'own' WHERE id % 3 = 0" * has_written)
    expected = sql.execute(QUERIES[4]).fetchall()
    sql.execute(f"DECLARE c CURSOR FOR {QUERIES[4]}")
    sql.execute(text)
    assert is_lazy(sql) and sql.execute("FETCH ALL FROM c").fetchall() == expected


@pytest.mark.parametrize("seed", range(5))
def test_a_lazy_cursor_moves_like_a_stored_one(sql: SqlSession, seed: int) -> None:
    dice, query = random.Random(seed), "SELECT id FROM item WHERE id <= 400 ORDER BY id"
    for _ in range(10):
        sql.execute(f"BEGIN; DECLARE c CURSOR FOR {query}; DECLARE stored CURSOR WITH HOLD FOR {query}")
        assert is_lazy(sql) and not is_lazy(sql, "stored")
        for _ in range(8):
            count = dice.choice([0, 1, 2, 49, 50, 51, 150, 399, 400, 401, -1, -3])
            way = dice.choice([f"{count}"] * 4 + [f"RELATIVE {count}", f"ABSOLUTE {count}", "ALL", "LAST", "PRIOR"])
            word = dice.choice(["FETCH", "FETCH", "MOVE"])
            lazy, stored = (sql.execute(f"{word} {way} FROM {name}") for name in ("c", "stored"))
            assert (lazy.fetchall(), lazy.row_count) == (stored.fetchall(), stored.row_count), (word, way)
        sql.execute("ROLLBACK")


def test_an_error_comes_with_its_row_and_ends_the_cursor(sql: SqlSession) -> None:
    sql.execute(f"BEGIN; DECLARE c CURSOR FOR {FAILING}; SAVEPOINT s")
    assert len(sql.execute("FETCH 1900 FROM c")) == 1900
    with pytest.raises(e.DivisionByZero):
        sql.execute("FETCH 200 FROM c")
    with pytest.raises(e.TransactionAborted):
        sql.execute("SELECT 1")
    sql.execute("ROLLBACK TO s")
    with pytest.raises(e.NotInThatState, match="cannot go on"):
        sql.execute("FETCH c")


def test_a_fetch_keeps_only_its_own_rows(sql: SqlSession) -> None:
    sql.execute(f"BEGIN; DECLARE c CURSOR FOR {QUERIES[0]}")
    kept = vars(sql.session.cursors["c"])["_rows"]._rows
    for _ in range(20):
        sql.execute("FETCH 70 FROM c")
        assert len(kept) <= 70 + paused.AHEAD_ROWS
    sql.execute("MOVE ALL FROM c")
    assert len(kept) <= 1 + paused.PORTION_ROWS


@pytest.mark.parametrize("query", [QUERIES[0], QUERIES[3], "SELECT id FROM item WHERE tags @> '{1}'"])
@pytest.mark.parametrize(("changed", "conflicts"), [(201, True), (2901, False)])
def test_a_serializable_commit_depends_on_the_rows_that_were_fetched(
    db: phantomdb.Database, sql: SqlSession, query: str, changed: int, conflicts: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(prepared, "PAUSING_ROWS", 0)  # a search is expected to find few
    db.sql(f"DELETE FROM item WHERE id = {changed}")
    sql.execute(f"BEGIN; DECLARE c CURSOR FOR {query}; FETCH 230 FROM c; INSERT INTO log VALUES (1)")
    assert is_lazy(sql)
    db.sql(f"INSERT INTO item VALUES ({changed}, 1, 1, '{{1}}')")
    if conflicts:
        with pytest.raises(RetryableConflict):
            sql.execute("COMMIT")
    else:
        sql.execute("COMMIT")


@pytest.mark.parametrize("end", ["CLOSE c", "CLOSE ALL", "ROLLBACK TO s", "COMMIT", "ROLLBACK"])
def test_the_end_of_a_cursor_releases_its_snapshot(db: phantomdb.Database, sql: SqlSession, end: str) -> None:
    def is_kept() -> bool:
        db.sql("UPDATE kind SET name = name || '!'")
        sql.execute("SELECT 1 FROM kind")  # the transaction itself moves on
        db.kv.compact()
        try:
            db.kv.snapshot_at(timestamp).close()
        except SnapshotTooOld:
            return False
        return True

    gc.disable()
    try:
        sql.execute(f"BEGIN ISOLATION LEVEL READ COMMITTED; SAVEPOINT s; DECLARE c CURSOR FOR {QUERIES[3]}")
        timestamp = sql.session.transaction_state.current()[0].snapshot_timestamp
        assert is_kept()
        sql.execute(end)
        assert not is_kept()
    finally:
        gc.enable()


def test_all_rows_have_the_zone_of_the_beginning(sql: SqlSession) -> None:
    query = "SELECT (timestamptz '2020-01-01Z' + id * interval '1 s')::timestamp, current_user FROM item ORDER BY id"
    sql.execute("BEGIN; SET LOCAL TimeZone = 'Asia/Tokyo'")
    expected = sql.execute(query).fetchall()
    sql.execute(f"DECLARE c CURSOR FOR {query}; SET LOCAL TimeZone = 'UTC'")
    assert is_lazy(sql) and sql.execute("FETCH ALL FROM c").fetchall() == expected


def test_a_cursor_is_lazy_below_a_policy(sql: SqlSession) -> None:
    sql.execute(
        "CREATE ROLE clerk; GRANT SELECT ON item TO clerk; ALTER TABLE item ENABLE ROW LEVEL SECURITY;"
        "CREATE POLICY own ON item USING (id > current_setting('app.first')::int)"
    )
    sql.execute("BEGIN; SET LOCAL ROLE clerk; SET LOCAL app.first = 1000")
    sql.execute("DECLARE c CURSOR FOR SELECT id FROM item ORDER BY id DESC")
    assert is_lazy(sql) and sql.execute("FETCH ALL FROM c").fetchall() == [(n,) for n in range(COUNT, 1000, -1)]
    with pytest.raises(e.InsufficientPrivilege):
        sql.execute("SET LOCAL ROLE clerk; DECLARE other CURSOR FOR SELECT * FROM kind")


@pytest.mark.parametrize(
    "query",
    [
        "SELECT id, random() FROM item",
        "SELECT id, current_setting('TimeZone') FROM item",
        "SELECT id FROM item FOR UPDATE",
        "SELECT DISTINCT n FROM item",
        "SELECT id FROM item UNION SELECT id FROM kind",
        "SELECT id FROM item WHERE id < 20",
    ],
)
def test_some_queries_are_computed_at_once(sql: SqlSession, query: str) -> None:
    sql.execute(f"BEGIN; DECLARE c CURSOR FOR {query}")
    assert not is_lazy(sql)


def test_rare_first_rows_leave_the_query_to_the_vector_executor(sql: SqlSession) -> None:
    sql.execute("INSERT INTO log SELECT generate_series(1, 30000); ANALYZE log")
    sql.execute("BEGIN; DECLARE c CURSOR FOR SELECT id FROM log WHERE id + 0 > 29900")
    assert not is_lazy(sql) and len(sql.execute("FETCH ALL FROM c")) == 100


def test_a_range_that_only_the_run_knows_is_read_as_it_is_fetched(sql: SqlSession) -> None:
    sql.execute("INSERT INTO item SELECT generate_series(10001, 110000); ANALYZE item; BEGIN")
    sql.execute("DECLARE c CURSOR FOR SELECT id FROM item WHERE id >= $1 ORDER BY id", [7])
    assert is_lazy(sql) and sql.execute("FETCH 2 FROM c").fetchall() == [(7,), (8,)]


def test_where_current_of_follows_a_lazy_cursor(sql: SqlSession) -> None:
    sql.execute("BEGIN; DECLARE c CURSOR FOR SELECT n FROM item ORDER BY id")
    for way in ("FETCH 50", "FETCH 1", "MOVE 1500", "FETCH 1200"):
        sql.execute(f"{way} FROM c; DELETE FROM item WHERE CURRENT OF c")
    assert is_lazy(sql)
    missing = f"SELECT generate_series(1, {COUNT}) EXCEPT SELECT id FROM item ORDER BY 1"
    assert sql.execute(missing).fetchall() == [(50,), (51,), (1551,), (2751,)]


# -------------------------------------------------------------------- PL/pgSQL

LOOPS = (
    "FOR r IN {query} LOOP {body} END LOOP;",
    "FOR r IN EXECUTE '{query}' LOOP {body} END LOOP;",
    "DECLARE c CURSOR FOR {query}; BEGIN FOR r IN c LOOP {body} END LOOP; END;",
)


def block(loop: str, query: str, body: str) -> str:
    return f"DO $$ DECLARE r record; BEGIN {loop.format(query=query, body=body)} END $$"


@pytest.mark.parametrize("loop", LOOPS)
def test_a_loop_computes_no_rows_far_beyond_its_exit(sql: SqlSession, loop: str) -> None:
    sql.execute(block(loop, FAILING, "INSERT INTO log VALUES (r.id); EXIT WHEN r.id = 1500;"))
    assert sql.execute("SELECT count(*) FROM log").scalar() == 1500
    with pytest.raises(e.DivisionByZero):
        sql.execute(block(loop, FAILING, "NULL;"))
    assert not sql.loop_rows and not sql.session.cursors


@pytest.mark.heavy
@pytest.mark.parametrize("loop", LOOPS)
@pytest.mark.parametrize("level", LEVELS)
@pytest.mark.parametrize("end", ["", "COMMIT;", "CALL commits();", "COMMIT; DELETE FROM log; ROLLBACK;"])
def test_a_loop_does_not_meet_its_own_writes(sql: SqlSession, loop: str, level: str, end: str) -> None:
    sql.execute("CREATE PROCEDURE commits() LANGUAGE plpgsql AS $$ BEGIN COMMIT; END $$")
    sql.execute(f"SET default_transaction_isolation = '{level}'")
    body = f"""
        UPDATE item SET n = n + {COUNT} WHERE id = r.id;
        DELETE FROM item WHERE id = r.id + 70;
        INSERT INTO log VALUES (r.id);
        IF r.id % 300 = 0 THEN {end or "NULL;"} END IF;"""
    sql.execute(block(loop, "SELECT id, kind FROM item WHERE id < 1000 ORDER BY id", body))
    assert sql.execute("SELECT id FROM log ORDER BY id").fetchall() == [(n,) for n in range(1, 1000)]


def test_a_stable_function_fetches_from_a_cursor_beside_writes(sql: SqlSession) -> None:
    sql.execute(
        """CREATE FUNCTION begins() RETURNS refcursor LANGUAGE plpgsql AS $$ DECLARE c refcursor := 'c'; BEGIN
            UPDATE kind SET name = 'own';
            OPEN c FOR SELECT k.name FROM item JOIN kind k ON k.id = kind ORDER BY item.id;
            UPDATE kind SET name = 'later'; RETURN c; END $$;
        CREATE FUNCTION far(c refcursor) RETURNS text LANGUAGE plpgsql STABLE AS $$ DECLARE name text; BEGIN
            FETCH ABSOLUTE 500 FROM c INTO name; RETURN name; END $$"""
    )
    sql.execute("BEGIN")
    assert sql.execute("SELECT far(begins())").scalar() == "own" and is_lazy(sql)


def test_a_plug_in_may_count_the_rows_of_a_cursor(sql: SqlSession) -> None:
    sql.execute("BEGIN; DECLARE c CURSOR FOR SELECT id FROM item ORDER BY id; MOVE 2 c")
    assert is_lazy(sql)
    assert cursors.find(sql, "c").count == COUNT
    assert sql.execute("FETCH c").fetchall() == [(3,)]


@pytest.mark.parametrize(
    "text",
    [
        "DECLARE c CURSOR FOR {}; MOVE ALL c",
        "DECLARE c CURSOR FOR {}; FETCH LAST c",
        "DECLARE c CURSOR FOR {}; FETCH 100 c; FETCH 100 c; FETCH FIRST c",
        "DO $$ DECLARE c CURSOR FOR {}; BEGIN OPEN c; MOVE ALL FROM c; END $$",
        "DO $$ DECLARE r record; BEGIN FOR r IN {} LOOP COMMIT; EXIT; END LOOP; END $$",
    ],
)
def test_a_timeout_ends_a_run_whose_portions_are_each_quick(sql: SqlSession, text: str) -> None:
    sql.execute("SET statement_timeout = 200")
    if text.startswith("DECLARE"):
        sql.execute("BEGIN")
    with pytest.raises(e.QueryError) as raised:
        for statement in [text] if text.startswith("DO") else text.split(";"):
            sql.execute(statement.format("SELECT a.id FROM item a, item b, item c"))
    assert raised.value.sqlstate == "57014"
