"""Temporary tables: of one session, in its catalog alone, gone after it and after a crash."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.query import errors as e
from phantomdb.query.catalog.keys import CATALOG_PREFIX, MAINTENANCE, ROWS_PREFIX, after, counter_key
from phantomdb.query.roles import Role
from tests.support.waiting import until

pytestmark = pytest.mark.variants("compacting")


@pytest.fixture
def db(tmp_path: Path) -> Iterator[phantomdb.Database]:
    with phantomdb.open(tmp_path / "db") as opened:
        opened.sql("CREATE TABLE item (id integer PRIMARY KEY, name text)")
        opened.sql("INSERT INTO item VALUES (1, 'a'), (2, 'b')")
        yield opened


def rows(db: Any, text: str, parameters: Any = ()) -> list[tuple[Any, ...]]:
    return [tuple(row) for row in db.sql(text, parameters).fetchall()]


def left(db: phantomdb.Database) -> int:
    """Rows and entries of temporary tables, or marks of them."""
    engine = db.store.engine
    tables = db.queries.tables.catalogs.as_of(0).objects
    return sum(
        1
        for key, _ in KeySpace(engine, ROWS_PREFIX).scan(None, None)
        if tables.get(int.from_bytes(key[:4], "big")) is None
    ) + sum(1 for _ in KeySpace(engine, CATALOG_PREFIX).scan(MAINTENANCE, after(MAINTENANCE)))


def test_a_temporary_table_works_like_any_table(db: phantomdb.Database) -> None:
    db.sql("CREATE TEMP TABLE t (id serial PRIMARY KEY, name text UNIQUE, up integer REFERENCES t)")
    db.sql("INSERT INTO t (name, up) VALUES ('x', NULL), ('y', 1)")
    db.sql("CREATE INDEX ON t (name) WHERE up > 0; ALTER TABLE t ADD COLUMN n integer DEFAULT 3")
    assert rows(db, "SELECT t.id, t.n, item.name FROM t JOIN item USING (id)") == [(1, 3, "a"), (2, 3, "b")]
    with pytest.raises(e.UniqueViolation):
        db.sql("INSERT INTO t (name) VALUES ('x')")
    db.sql("UPDATE t SET name = 'z' WHERE id = 1; DELETE FROM t WHERE id = 2; ANALYZE t")
    assert rows(db, "SELECT id, name FROM pg_temp.t") == [(1, "z")]
    db.sql("TRUNCATE t RESTART IDENTITY; INSERT INTO t (name) VALUES ('new')")
    assert rows(db, "SELECT id FROM t") == [(1,)]
    db.sql("DROP TABLE t")
    assert left(db) == 0


def test_a_temporary_table_hides_a_table_of_its_name(db: phantomdb.Database) -> None:
    assert rows(db, "SELECT name FROM item WHERE id = 1") == [("a",)]
    db.sql("CREATE TEMPORARY TABLE item AS SELECT 1 AS id, 'mine' AS name")
    for _ in range(3):
        assert rows(db, "SELECT name FROM item WHERE id = 1") == [("mine",)]
    assert rows(db, "SELECT name FROM public.item WHERE id = 1") == [("a",)]
    db.sql("SET search_path TO public, pg_temp")
    assert rows(db, "SELECT name FROM item WHERE id = 1") == [("a",)]
    db.sql("SET search_path TO public")
    assert rows(db, "SELECT name FROM item WHERE id = 1") == [("mine",)]
    db.sql("DROP TABLE item")
    assert rows(db, "SELECT name FROM item WHERE id = 1") == [("a",)]


def test_a_temporary_table_is_invisible_to_other_sessions(db: phantomdb.Database) -> None:
    version = db.queries.tables.catalogs.as_of(0).version
    db.sql("CREATE TEMP TABLE t AS SELECT 1 AS a")
    other = db.session()
    sql = other.frontend("sql")
    with pytest.raises(e.UndefinedTable):
        sql.execute("SELECT * FROM t")
    sql.execute("CREATE TEMP TABLE t AS SELECT 2 AS a")
    assert (rows(db, "SELECT * FROM t"), sql.execute("SELECT * FROM t").fetchall()) == ([(1,)], [(2,)])
    assert db.queries.tables.catalogs.as_of(0).version == version  # nobody binds anew because of them
    other.close()
    assert rows(db, "SELECT * FROM t") == [(1,)]


def test_temporary_tables_of_sessions_do_not_conflict(db: phantomdb.Database) -> None:
    sessions = [db.session().frontend("sql") for _ in range(3)]
    for number, sql in enumerate(sessions):
        sql.execute("BEGIN")
        sql.execute(f"CREATE TEMP TABLE gathered AS SELECT id + {number} AS id FROM item")
    db.sql("CREATE TABLE in_between (a integer)")
    for number, sql in enumerate(sessions):
        sql.execute("SELECT id FROM item FOR UPDATE")
        sql.execute("COMMIT")
        assert sql.execute("SELECT min(id) FROM gathered").fetchall() == [(number + 1,)]


def test_rollback_undoes_create_and_drop_of_temporary_tables(db: phantomdb.Database) -> None:
    db.sql("BEGIN; CREATE TEMP TABLE t (a integer); ROLLBACK")
    with pytest.raises(e.UndefinedTable):
        db.sql("SELECT * FROM t")
    db.sql(
        "BEGIN; CREATE TEMP TABLE t (a integer); INSERT INTO t VALUES (1); SAVEPOINT s; DROP TABLE t; "
        "CREATE TEMP TABLE t (b text); ROLLBACK TO s"
    )
    assert rows(db, "SELECT a FROM t") == [(1,)]
    db.sql("COMMIT")
    assert rows(db, "SELECT a FROM t") == [(1,)]


def test_on_commit_preserves_deletes_or_drops_a_temporary_table_as_declared(db: phantomdb.Database) -> None:
    db.sql(
        "BEGIN; CREATE TEMP TABLE gone ON COMMIT DROP AS SELECT 1 AS a; "
        "CREATE TEMP TABLE emptied (a integer) ON COMMIT DELETE ROWS; INSERT INTO emptied VALUES (1); "
        "CREATE TEMP TABLE kept (a integer) ON COMMIT PRESERVE ROWS; INSERT INTO kept VALUES (1)"
    )
    assert rows(db, "SELECT * FROM gone, emptied, kept") == [(1, 1, 1)]
    db.sql("COMMIT")
    assert (rows(db, "SELECT * FROM emptied"), rows(db, "SELECT * FROM kept")) == ([], [(1,)])
    with pytest.raises(e.UndefinedTable):
        db.sql("SELECT * FROM gone")
    db.sql("INSERT INTO emptied VALUES (1)")  # is a transaction, too
    assert rows(db, "SELECT * FROM emptied") == []
    with pytest.raises(e.InvalidDefinition):
        db.sql("CREATE TABLE t (a integer) ON COMMIT DROP")


def test_create_temp_table_as_and_select_into_take_parameters(db: phantomdb.Database) -> None:
    assert db.sql("CREATE TEMP TABLE t AS SELECT id, ? AS day FROM item WHERE id > ?", ("mon", 1)).row_count == 1
    assert db.sql("SELECT id INTO TEMP u FROM item WHERE name = :name", {"name": "a"}).tag == "SELECT"
    assert (rows(db, "SELECT * FROM t"), rows(db, "SELECT * FROM u")) == ([(2, "mon")], [(1,)])


def test_views_and_sequences_can_be_temporary(db: phantomdb.Database) -> None:
    db.sql("CREATE TEMP TABLE t AS SELECT 1 AS a; CREATE TEMP SEQUENCE s; CREATE TEMP VIEW named AS SELECT 5 AS five")
    db.sql("CREATE VIEW v AS SELECT a FROM t")
    assert db.frontend("sql").notices == ['view "v" will be a temporary view']
    assert rows(db, "SELECT a, nextval('s'), five FROM v, named") == [(1, 1, 5)]
    assert rows(
        db, "SELECT table_name, table_type FROM information_schema.tables WHERE table_schema = 'pg_temp' ORDER BY 1"
    ) == [("named", "VIEW"), ("t", "LOCAL TEMPORARY"), ("v", "VIEW")]
    assert db.queries.tables.catalogs.as_of(0).find((2,), "v") is None


def test_permanent_tables_cannot_refer_to_temporary_ones(db: phantomdb.Database) -> None:
    db.sql("CREATE TEMP TABLE t (a integer PRIMARY KEY)")
    for text in (
        "CREATE TABLE u (a integer REFERENCES t)",
        "CREATE TEMP TABLE u (a integer REFERENCES public.item)",
        "ALTER TABLE item ADD FOREIGN KEY (id) REFERENCES t NOT ENFORCED",
        "CREATE TEMP TABLE public.u (a integer)",
    ):
        with pytest.raises(e.InvalidDefinition):
            db.sql(text)


def test_a_writer_may_make_temporary_tables(db: phantomdb.Database) -> None:
    writer, reader = (db.session(role=role).frontend("sql") for role in (Role.WRITER, Role.READER))
    writer.execute("CREATE TEMP TABLE t AS SELECT * FROM item")
    writer.execute("DROP TABLE t")
    for sql, text in (
        (writer, "CREATE TABLE t (a integer)"),
        (writer, "DROP TABLE item"),
        (reader, "CREATE TEMP TABLE t (a integer)"),
    ):
        with pytest.raises(e.InsufficientPrivilege):
            sql.execute(text)


def test_temporary_tables_end_with_their_session(db: phantomdb.Database) -> None:
    session = db.session()
    session.frontend("sql").execute(
        "CREATE TEMP TABLE t (a serial, b text UNIQUE); INSERT INTO t (b) VALUES ('x'); "
        "SET default_transaction_read_only TO on"
    )
    assert left(db) > 3
    session.close()
    assert left(db) == 0
    with db.transaction(), db.transaction() as transaction:  # the second has a session to itself
        transaction.sql("CREATE TEMP TABLE t AS SELECT 1 AS a")
        assert transaction.sql("SELECT a FROM t").fetchall() == [(1,)]
    assert left(db) == 0


def test_temporary_tables_do_not_affect_collections_or_the_graphql_schema(db: phantomdb.Database) -> None:
    def schema() -> bytes:
        return db.graphql("{ __schema { types { name } } }").json

    db.sql("CREATE TEMP TABLE note AS SELECT 1 AS a")
    db.collection("note").insert_one({"_id": 1, "text": "x"})
    assert rows(db, "SELECT text FROM public.note") == [("x",)] and rows(db, "SELECT * FROM note") == [(1,)]
    known = schema()
    for text in ("BEGIN", "CREATE TEMP TABLE more (a integer PRIMARY KEY)", "COMMIT", "DISCARD TEMP"):
        db.sql(text)
        assert schema() == known and b"ote" in known


def test_cached_statements_follow_a_temporary_table_that_shadows_another(db: phantomdb.Database) -> None:
    def names() -> list[Any]:
        return [rows(db, "SELECT name FROM item WHERE id = ?", (1,)) for _ in range(3)][-1]

    assert names() == [("a",)]
    for name in ("x", "y"):
        db.sql("CREATE TEMP TABLE item (id integer PRIMARY KEY, name text)")
        for _ in range(3):
            db.sql("INSERT INTO item VALUES (?, ?) ON CONFLICT (id) DO UPDATE SET name = excluded.name", (1, name))
        assert names() == [(name,)]
        db.sql("BEGIN; DROP TABLE item")
        assert names() == [("a",)]
        db.sql("ROLLBACK")
        assert names() == [(name,)]
        db.sql("DROP TABLE item")
        assert names() == [("a",)]
    assert rows(db, "SELECT * FROM item") == [(1, "a"), (2, "b")]


def test_discard_drops_temporary_tables(db: phantomdb.Database) -> None:
    for text in ("DISCARD TEMP", "DISCARD ALL", "BEGIN; CREATE TEMP TABLE u (a integer); DISCARD TEMP; COMMIT"):
        db.sql("CREATE TEMP TABLE t AS SELECT 1 AS a")
        db.sql(text)
        assert left(db) == 0 and rows(db, "SELECT name FROM item WHERE id = 1") == [("a",)]
        with pytest.raises(e.UndefinedTable):
            db.sql("SELECT * FROM t")


@pytest.mark.slow
def test_temporary_tables_left_by_a_crash_are_removed_after_reopening(tmp_path: Path) -> None:
    program = f"""
import os, phantomdb
db = phantomdb.open({str(tmp_path / "db")!r})
db.sql("CREATE TEMP TABLE t (a serial, b text UNIQUE); INSERT INTO t (b) SELECT generate_series(1, 100)::text")
db.sync()
os._exit(9)
"""
    assert subprocess.run([sys.executable, "-c", program], check=False).returncode == 9
    with phantomdb.open(tmp_path / "db") as db:
        until(lambda: not left(db))


@pytest.mark.parametrize(
    "text",
    [
        "CREATE TABLE lasting (a int DEFAULT pg_temp.f())",
        "CREATE VIEW lasting AS SELECT pg_temp.f()",
        "CREATE TABLE lasting (); CREATE TRIGGER g AFTER INSERT ON lasting EXECUTE FUNCTION pg_temp.g()",
        "CREATE TYPE pg_temp.e AS ENUM ('a')",
        "CREATE DOMAIN pg_temp.d AS int",
    ],
)
def test_a_temporary_function_belongs_to_its_session(tmp_path: Path, text: str) -> None:
    with phantomdb.open(tmp_path) as db:
        own, other = (db.session().frontend("sql") for _ in range(2))
        own.execute("""CREATE FUNCTION pg_temp.f() RETURNS int RETURN 1;
                       CREATE FUNCTION pg_temp.g() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'""")
        other.execute("CREATE FUNCTION pg_temp.f() RETURNS int RETURN 2")
        assert [sql.execute("SELECT pg_temp.f()").scalar() for sql in (own, other) * 3] == [1, 2] * 3
        with pytest.raises(phantomdb.PhantomError, match="temporary"):
            own.execute(text)
    with phantomdb.open(tmp_path) as db:
        assert db.sql("SELECT count(*) FROM pg_proc WHERE proname IN ('f', 'g')").scalar() == 0


@pytest.mark.slow
@pytest.mark.parametrize("level", ["read committed", "repeatable read", "serializable"])
@pytest.mark.parametrize(
    ("create", "drop"),
    [
        ("TEMP TABLE q (a int, b serial) ON COMMIT DROP", ""),
        ("TEMP TABLE q (a int, b serial)", "DROP TABLE q;"),
        ("TABLE q (a int, b serial)", "DROP TABLE q;"),
    ],
)
def test_a_table_that_ends_with_its_transaction_commits(
    db: phantomdb.Database, level: str, create: str, drop: str
) -> None:
    def counters() -> list[bytes]:
        return [key for key, _ in KeySpace(db.store.engine, CATALOG_PREFIX).scan(counter_key(1), counter_key(1 << 31))]

    db.sql(f"""CREATE FUNCTION f() RETURNS int LANGUAGE plpgsql AS $$ DECLARE n int; BEGIN
               CREATE {create}; INSERT INTO q (a) VALUES (5); n := (SELECT a + b FROM q); {drop} RETURN n; END $$""")
    db.sql(f"SET default_transaction_isolation = '{level}'; SET statement_timeout = '120s'")
    assert [db.sql("SELECT f()").scalar() for _ in range(3)] == [6] * 3
    db.sql("BEGIN; SELECT f(); COMMIT")
    assert left(db) == 0 and counters() == []


def test_a_table_that_a_savepoint_brings_back_keeps_its_counters(db: phantomdb.Database) -> None:
    db.sql("""BEGIN; CREATE TABLE q (a serial); INSERT INTO q DEFAULT VALUES;
              SAVEPOINT s; DROP TABLE q; ROLLBACK TO s; COMMIT""")
    db.sql("INSERT INTO q DEFAULT VALUES")
    assert rows(db, "SELECT a FROM q ORDER BY a") == [(1,), (2,)]


def test_a_search_path_of_pg_temp_alone_makes_new_objects_temporary(db: phantomdb.Database) -> None:
    db.sql("SET search_path = missing, pg_temp")
    assert rows(db, "SELECT current_schema()") == [("pg_temp",)]
    db.sql("CREATE TABLE scratch (a int); CREATE FUNCTION one() RETURNS int RETURN 1")
    assert rows(db, "SELECT count(*), pg_temp.one() FROM pg_temp.scratch") == [(0, 1)]
    db.sql("SET search_path = ''")  # pg_temp is searched, but not named
    assert rows(db, "SELECT current_schema(), count(*) FROM scratch") == [(None, 0)]
    with pytest.raises(e.UndefinedSchema):
        db.sql("CREATE TABLE other (a int)")
