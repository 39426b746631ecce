"""What the row writer does in particular cases, seen through SQL."""

from __future__ import annotations

import datetime
from collections.abc import Iterator
from typing import Any

import pytest

import phantomdb
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import (
    CardinalityViolation,
    CheckViolation,
    ForeignKeyViolation,
    NotNullViolation,
    NumericValueOutOfRange,
    QueryError,
    TriggeredDataChange,
    UniqueViolation,
)
from phantomdb.query.tables.agreement import check_tables
from phantomdb.query.values import Interval


@pytest.fixture
def sql() -> Iterator[SqlSession]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as db:
        yield SqlSession(db.session())
        db.session().run_statement(check_tables, writes=False)


def rows(sql: SqlSession, text: str, *parameters: Any) -> list[tuple[Any, ...]]:
    return sql.execute(text, parameters).fetchall()


def test_a_duplicate_after_many_ordered_keys_is_found(sql: SqlSession) -> None:
    sql.execute("CREATE TABLE t (id integer PRIMARY KEY, n integer)")
    with pytest.raises(UniqueViolation):
        sql.execute("INSERT INTO t SELECT CASE i WHEN 100 THEN 50 ELSE i END, i FROM generate_series(1, 100) i")
    with pytest.raises(UniqueViolation):
        sql.execute_many("INSERT INTO t VALUES (?, 0)", [(number,) for number in (*range(100), 50)])
    assert (
        sql.execute_many(
            "INSERT INTO t VALUES (?, ?) ON CONFLICT DO NOTHING", [*((number, 1) for number in range(100)), (50, 2)]
        )
        == 100
    )
    assert rows(sql, "SELECT count(*), max(n) FROM t") == [(100, 1)]


def test_errors_name_the_rule_and_show_the_whole_row(sql: SqlSession) -> None:
    sql.execute("""CREATE TABLE t (id integer PRIMARY KEY, a smallint UNIQUE CHECK (a < 1000), b text NOT NULL);
                   INSERT INTO t SELECT i, i, 'x' FROM generate_series(1, 100) i""")
    for text, parameters, error, words, detail in (
        ("UPDATE t SET a = a * 100", (), CheckViolation, "t_a_check", "(10, 1000, x)"),
        ("UPDATE t SET a = 5 WHERE id > 50", (), UniqueViolation, "t_a_key", "(a)=(5)"),
        ("UPDATE t SET id = 5 WHERE id = 6", (), UniqueViolation, "t_pkey", "(id)=(5)"),
        ("UPDATE t SET b = ? WHERE id = 2", (None,), NotNullViolation, 'column "b"', "(2, 2, null)"),
        ("UPDATE t SET id = ? WHERE id = 2", (1 << 40,), NumericValueOutOfRange, "integer out of range", ""),
        ("INSERT INTO t SELECT id, a + 100, b FROM t", (), UniqueViolation, "t_pkey", "(id)=(1)"),
    ):
        with pytest.raises(error, match=words) as raised:
            sql.execute(text, parameters)
        assert detail in (raised.value.detail or "")
    assert sql.execute("UPDATE t SET a = 101 - a, id = 101 - id").row_count == 100  # through equal keys
    assert rows(sql, "SELECT count(*) FROM t WHERE a = id") == [(100,)]


def test_on_conflict_with_one_key_leaves_the_others_errors(sql: SqlSession) -> None:
    sql.execute("CREATE TABLE t (id integer PRIMARY KEY, name text UNIQUE, n integer)")
    sql.execute("INSERT INTO t VALUES (1, 'a', 1)")
    assert rows(
        sql,
        "INSERT INTO t VALUES (1, 'a', 5) ON CONFLICT (name) DO UPDATE SET n = t.n + excluded.n + ? "
        "RETURNING n, xmax = 0",
        10,
    ) == [(16, False)]
    with pytest.raises(UniqueViolation, match="t_pkey"):
        sql.execute("INSERT INTO t VALUES (1, 'z') ON CONFLICT (name) DO NOTHING")
    with pytest.raises(UniqueViolation, match="t_name_key"):
        sql.execute("INSERT INTO t VALUES (2, 'a') ON CONFLICT (id) DO NOTHING")
    for number in (1, 4):
        with pytest.raises(CardinalityViolation, match="cannot affect row a second time"):
            sql.execute("INSERT INTO t (id) VALUES (?), (?) ON CONFLICT (id) DO UPDATE SET n = 0", (number, number))


@pytest.mark.parametrize(
    "type_, values",
    [
        ("jsonb", [{"a": 1}, {"b": [1, "x"]}, {}, None, [1, 2], [{"a": 1}]]),
        ("integer[]", [[1, 2], [], [3, None], None, [4]]),
        ("bigint[]", [[1 << 40], [1], [], [1 << 41, 2]]),
        ("text[]", [["a"], [], ["b", None], ["c"]]),
        ("bytea", [b"a", bytearray(b"b")]),
        ("interval", [datetime.timedelta(1), datetime.timedelta(seconds=3), Interval(1), None]),
    ],
)
def test_parameters_are_checked_beyond_their_class(sql: SqlSession, type_: str, values: list[Any]) -> None:
    sql.execute(f"CREATE TABLE t (id integer PRIMARY KEY, a {type_}, b {type_})")
    for number, value in enumerate(values * 2):
        sql.execute("INSERT INTO t (id, a) VALUES (?, ?)", (number, value))
        sql.execute("UPDATE t SET b = ? WHERE id = ?", (value, number))
        expected = Interval(0, value.days, value.seconds * 10**6) if isinstance(value, datetime.timedelta) else value
        assert rows(sql, "SELECT a, b FROM t WHERE id = ?", number) == [(expected, expected)]
    for text, parameters in (
        ("INSERT INTO t (id, a) VALUES (?, ?)", (99, values[0])),
        ("UPDATE t SET b = ? WHERE id = ?", (values[0], 0)),
    ):
        fast = sql.cached(text, parameters)
        assert fast is not None and fast.run(sql.session, parameters) is not None
    for wrong in ({"a": object()}, [object()], *[[1 << 40]] * (type_ == "integer[]")):
        with pytest.raises(QueryError):
            sql.execute("UPDATE t SET b = ? WHERE id = ?", (wrong, 0))


def test_a_deferred_orphan_is_found_after_its_key_has_changed(sql: SqlSession) -> None:
    sql.execute("""CREATE TABLE parent (id integer PRIMARY KEY);
                   CREATE TABLE child (id integer PRIMARY KEY, parent integer REFERENCES parent INITIALLY DEFERRED)""")
    for text in ("BEGIN", "INSERT INTO child VALUES (1, 5)", "UPDATE child SET id = 2"):
        sql.execute(text)
    with pytest.raises(ForeignKeyViolation):
        sql.execute("COMMIT")


def test_padded_keys_are_compared_without_blanks(sql: SqlSession) -> None:
    sql.execute("""CREATE TABLE parent (id char(4) PRIMARY KEY);
                   CREATE TABLE child (id char(2) PRIMARY KEY, parent char(3) REFERENCES parent ON UPDATE CASCADE);
                   CREATE INDEX ON child (parent);
                   INSERT INTO parent VALUES ('a'); INSERT INTO child VALUES ('x', 'a')""")
    with pytest.raises(UniqueViolation):
        sql.execute("INSERT INTO parent VALUES ('a ')")
    assert rows(sql, "UPDATE parent SET id = 'b' RETURNING id") == [("b   ",)]
    with pytest.raises(ForeignKeyViolation):
        sql.execute("DELETE FROM parent")
    assert rows(sql, "DELETE FROM child RETURNING *") == [("x ", "b  ")]


def test_update_of_triggers_fire_when_their_column_is_assigned(sql: SqlSession) -> None:
    sql.execute("""
        CREATE TABLE t (id integer PRIMARY KEY, a integer, b integer); CREATE TABLE log (level text);
        CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$
            BEGIN INSERT INTO log VALUES (TG_LEVEL); RETURN NULL; END $$;
        CREATE TRIGGER one AFTER UPDATE OF a ON t FOR EACH ROW EXECUTE FUNCTION f();
        CREATE TRIGGER whole AFTER UPDATE OF a ON t FOR EACH STATEMENT EXECUTE FUNCTION f();
        INSERT INTO t VALUES (1, 1, 1); UPDATE t SET b = 2; UPDATE t SET a = a; UPDATE t SET a = 2 WHERE false""")
    assert rows(sql, "SELECT * FROM log") == [("ROW",), ("STATEMENT",), ("STATEMENT",)]


def test_a_trigger_changes_rows_that_the_statement_has_read(sql: SqlSession) -> None:
    sql.execute("""
        CREATE TABLE t (id integer PRIMARY KEY, a integer, b integer, other integer); CREATE INDEX ON t (b);
        INSERT INTO t VALUES (1, 0, 0, 2), (2, 0, 0, NULL), (3, 0, 0, 3);
        CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$
            BEGIN UPDATE t SET b = b + 1 WHERE id = OLD.other; RETURN OLD; END $$;
        CREATE TRIGGER g BEFORE DELETE ON t FOR EACH ROW EXECUTE FUNCTION f()""")
    with pytest.raises(TriggeredDataChange):
        sql.execute("DELETE FROM t WHERE id = 3")
    assert rows(sql, "DELETE FROM t WHERE id < 3 RETURNING id, b") == [(1, 0), (2, 1)]


def test_subqueries_see_none_of_the_changes(sql: SqlSession) -> None:
    sql.execute("CREATE TABLE t (n bigint)")
    assert rows(
        sql,
        "INSERT INTO t VALUES ((SELECT count(*) FROM t)), ((SELECT count(*) + ? FROM t)) "
        "RETURNING n, (SELECT count(*) FROM t)",
        10,
    ) == [(0, 0), (10, 0)]


def test_a_refused_insert_takes_one_number(sql: SqlSession) -> None:
    sql.execute(
        "CREATE SEQUENCE s; CREATE TABLE t (id serial, name text UNIQUE); CREATE TABLE u (id integer DEFAULT "
        "nextval('s'), name text UNIQUE)"
    )
    for table in "tu":
        text = f"INSERT INTO {table} (name) VALUES (?) RETURNING id"
        assert rows(sql, text, "a") + rows(sql, text, "b") == [(1,), (2,)]
        with pytest.raises(UniqueViolation):
            rows(sql, text, "a")
        assert rows(sql, text, "c") == rows(sql, "SELECT lastval()") == [(4,)]


@pytest.mark.parametrize("index", ["id", "length, kind", "kind, length DESC"])
def test_foreign_keys_find_equal_intervals(sql: SqlSession, index: str) -> None:
    sql.execute(f"""
        CREATE TABLE parent (length interval, kind integer, PRIMARY KEY (length, kind));
        CREATE TABLE child (id integer, length interval, kind integer,
                            FOREIGN KEY (length, kind) REFERENCES parent ON UPDATE CASCADE);
        INSERT INTO parent VALUES ('2 days', 1), ('48 hours', 2), ('1 year', 1);
        INSERT INTO child VALUES (1, '48 hours', 1), (2, '1 day 24 hours', 2), (3, '360 days', 1);
        CREATE INDEX ON child ({index})""")
    for text in (
        "INSERT INTO child VALUES (4, '49 hours', 1)",
        "INSERT INTO child VALUES (4, '48 hours', 3)",
        "DELETE FROM parent WHERE length = '12 months'",
    ):
        with pytest.raises(ForeignKeyViolation):
            sql.execute(text)
    sql.execute("UPDATE parent SET length = '3 days' WHERE length = '2 days' AND kind = 1")
    assert rows(sql, "SELECT id FROM child WHERE length = '72 hours'") == [(1,)]


def test_estimates_count_the_rows_of_their_own_transaction(sql: SqlSession) -> None:
    sql.execute("CREATE TABLE t (id integer PRIMARY KEY, at integer); CREATE INDEX ON t (at)")
    sql.execute("BEGIN")
    sql.execute_many("INSERT INTO t VALUES (?, ?)", [(number, 3 * number) for number in range(25_000)])
    text = "SELECT id FROM t WHERE at >= 5 ORDER BY at LIMIT 1"
    assert rows(sql, text) == [(2,)]
    shown = "".join([line for (line,) in rows(sql, f"EXPLAIN {text}")])
    assert "t_at_idx" in shown and "Sort" not in shown
    sql.execute("ROLLBACK")


TRIGGER_BODIES = [
    "NEW.at := now(); NEW.who := current_user",
    "INSERT INTO log (note) VALUES (NEW.n || TG_OP)",
    "IF NEW.n > OLD.n THEN UPDATE total SET n = n + NEW.n - OLD.n WHERE id = 1; END IF",
    "SELECT n INTO v FROM total WHERE id = 1; NEW.who := v",
    "NEW.who := (SELECT count(*) FROM log)",
    "INSERT INTO chain VALUES (NEW.n)",
    "NEW.who := pg_trigger_depth()",
    "INSERT INTO log (note) VALUES (coalesce(v, NEW.n) + 1::bigint)",
    "RAISE NOTICE 'n %', NEW.n",
    "NEW.who := nextval('s')",
    "FOR i IN 1..2 LOOP INSERT INTO log (note) VALUES (i); END LOOP",
    "NEW.who := set_config('my.count', current_setting('my.count') || 'x', false)",
    "BEGIN INSERT INTO total VALUES (1, 0); EXCEPTION WHEN unique_violation THEN NEW.who := 'taken'; END",
]


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("is_inside", [False, True])
@pytest.mark.parametrize("body", TRIGGER_BODIES)
def test_prepared_and_general_triggers_act_alike(body: str, is_inside: bool) -> None:
    outcomes = []
    for executor in ("auto", "row"):  # the latter takes no fast statement
        with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as db:
            sql = db.session().frontend("sql")
            sql.execute(f"""
                CREATE TABLE t (id integer PRIMARY KEY, n integer CHECK (n < 100), at timestamptz, who text);
                CREATE TABLE log (note text, at timestamptz DEFAULT now()); CREATE TABLE chain (n integer);
                CREATE TABLE total (id integer PRIMARY KEY, n integer); CREATE SEQUENCE s;
                INSERT INTO t VALUES (1, 0); INSERT INTO total VALUES (1, 0); SET my.count = '';
                CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$
                    DECLARE v integer; BEGIN {body}; RETURN NEW; END $$;
                CREATE FUNCTION g() RETURNS trigger LANGUAGE plpgsql AS $$
                    BEGIN INSERT INTO log (note) VALUES (pg_trigger_depth()); RETURN NULL; END $$;
                CREATE TRIGGER f BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION f();
                CREATE TRIGGER g AFTER INSERT ON chain FOR EACH ROW EXECUTE FUNCTION g();
                SET phantomdb.executor = '{executor}'""")
            text, seen = "UPDATE t SET n = n + ? WHERE id = 1 RETURNING n, who, at = now()", []
            sql.execute("BEGIN" if is_inside else "SELECT 1")
            for _ in range(5):
                seen.append((rows(sql, text, 1), list(sql.notices)))
            sql.execute("COMMIT")
            with pytest.raises(CheckViolation):
                rows(sql, text, 100)
            seen.append((rows(sql, text, 1), list(sql.notices)))
            outcomes.append((seen, rows(sql, "SELECT note FROM log"), rows(sql, "SELECT * FROM total")))
    assert outcomes[0] == outcomes[1]


def test_ddl_on_a_table_that_a_trigger_wrote_conflicts_with_its_transaction(sql: SqlSession) -> None:
    sql.execute("""
        CREATE TABLE t (id integer PRIMARY KEY); CREATE TABLE log (id integer);
        CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO log VALUES (NEW.id); RETURN NULL;
        END $$; CREATE TRIGGER f AFTER INSERT ON t FOR EACH ROW EXECUTE FUNCTION f()""")
    for number in range(3):
        sql.execute("INSERT INTO t VALUES (?)", (number,))
    sql.execute("BEGIN")
    sql.execute("INSERT INTO t VALUES (?)", (3,))
    sql.session.another().frontend("sql").execute("CREATE INDEX ON log (id)")
    with pytest.raises(RetryableConflict):
        sql.execute("COMMIT")


def test_children_without_an_index_are_found_in_records_older_than_their_column(sql: SqlSession) -> None:
    sql.execute(
        "CREATE TABLE node (id integer PRIMARY KEY, gone text); INSERT INTO node VALUES (1), (2), (3);"
        "ALTER TABLE node DROP gone; ALTER TABLE node ADD up integer DEFAULT 1 REFERENCES node;"
        "UPDATE node SET up = NULL WHERE id < 3"
    )
    with pytest.raises(ForeignKeyViolation):
        sql.execute("DELETE FROM node WHERE id = 1")
    assert rows(sql, "DELETE FROM node WHERE id = 2 RETURNING id") == [(2,)]


def test_an_assignment_to_a_field_follows_the_types_of_each_run(sql: SqlSession) -> None:
    sql.execute("""CREATE FUNCTION f(k integer, v numeric) RETURNS text LANGUAGE plpgsql AS $$
        DECLARE r record;
        BEGIN
            IF k = 1 THEN SELECT 0 AS a, 'x' AS b INTO r; ELSE SELECT 'y' AS b, ''::text AS a INTO r; END IF;
            r.a := v;
            RETURN r::text;
        END $$""")
    assert rows(sql, "SELECT f(k, v) FROM (VALUES (1, 1.6), (1, 2.6), (2, 2.6), (2, NULL), (1, 3.4)) t (k, v)") == [
        ("(2,x)",),
        ("(3,x)",),
        ("(y,2.6)",),
        ("(y,)",),
        ("(3,x)",),
    ]
