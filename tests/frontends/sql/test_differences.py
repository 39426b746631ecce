"""A statement stores what PostgreSQL 15 stores, or is refused."""

import io
from contextlib import nullcontext, suppress

import pyarrow as pa
import pytest

import phantomdb
from phantomdb.errors import CharacterNotInRepertoire, FeatureNotSupported
from tests.support.tables.notes import state_of


@pytest.fixture
def session():
    with phantomdb.open(":memory:") as db, db.session() as session:
        session.sql("""CREATE TABLE t (id int PRIMARY KEY, name text, marks int[]); INSERT INTO t VALUES (1);
            CREATE DOMAIN positive AS int CHECK (VALUE > 0)""")
        yield session


def has_warned(session, words):
    return [notice.severity for notice in session.notices if words in notice] == ["WARNING"]


PARTITIONED = """CREATE TABLE p (k int PRIMARY KEY) PARTITION BY RANGE (k);
    CREATE TABLE low PARTITION OF p FOR VALUES FROM (0) TO (10); CREATE TABLE high PARTITION OF p DEFAULT"""


def test_an_upsert_cannot_move_a_row_to_another_partition(session):
    session.sql(f"{PARTITIONED}; INSERT INTO p VALUES (1)")
    upsert = "INSERT INTO p VALUES (?) ON CONFLICT (k) DO UPDATE SET k = p.k + 1"
    for key in range(1, 9):  # the later runs take the fast path
        session.sql(upsert, [key])
    with pytest.raises(FeatureNotSupported, match="invalid ON UPDATE specification"):
        session.sql(upsert, [9])
    with session.transaction() as transaction:
        with pytest.raises(FeatureNotSupported), transaction.savepoint():
            transaction.sql(upsert, [9])
        assert transaction.sql("TABLE p").fetchall() == [(9,)]


@pytest.mark.parametrize(("table", "data", "fired"), [("p", b"1\n", 2), ("p", b"", 2), ("low", b"1\n", 0)])
def test_copy_fires_the_statement_triggers_of_the_table_that_it_names(session, table, data, fired):
    session.sql(f"""{PARTITIONED}; CREATE TABLE log (n int);
        CREATE FUNCTION told() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO log VALUES (1); RETURN NULL; END';
        CREATE TRIGGER early BEFORE INSERT ON p EXECUTE FUNCTION told();
        CREATE TRIGGER late AFTER INSERT ON p EXECUTE FUNCTION told()""")
    session.sql(f"COPY {table} FROM ?", [io.BytesIO(data)])
    assert session.sql("SELECT count(*) FROM log").scalar() == fired


@pytest.mark.parametrize("text", ["INSERT INTO big VALUES (?::int)", "SELECT n FROM big WHERE n = ?::int"])
def test_a_repeated_cast_to_integer_refuses_a_bigint(session, text):
    session.sql("CREATE TABLE big (n bigint PRIMARY KEY)")
    for number in range(5):
        session.sql(text, [number])
    with pytest.raises(phantomdb.errors.NumericValueOutOfRange):
        session.sql(text, [1 << 32])


@pytest.mark.parametrize("step", ["NEW.words := {}", "INSERT INTO log VALUES ({})", "PERFORM same({})"])
@pytest.mark.parametrize("array", ["TG_ARGV", "TG_ARGV[0:]"])
def test_the_arguments_of_a_trigger_are_not_stored_with_other_subscripts(session, step, array):
    session.sql(f"""CREATE TABLE note (words text[]); CREATE TABLE log (words text[]);
        CREATE FUNCTION same(a text[]) RETURNS text[] LANGUAGE plpgsql AS 'BEGIN RETURN a; END';
        CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN {step.format(array)}; RETURN NEW; END';
        CREATE TRIGGER keep BEFORE INSERT ON note FOR EACH ROW EXECUTE FUNCTION keep('a')""")
    for _ in range(4):
        with pytest.raises(FeatureNotSupported, match="begins at 0") if array == "TG_ARGV" else nullcontext():
            session.sql("INSERT INTO note VALUES (NULL)")


def test_a_date_without_a_year_warns_on_each_run(session):
    for day in range(1, 9):
        session.sql(f"UPDATE t SET name = to_date('03-0{day}', 'MM-DD') WHERE id = 1")
        assert has_warned(session, "1 BC")
    session.sql("SELECT to_timestamp('10:30', 'HH24:MI')::time")
    assert not session.notices


def test_a_call_with_effects_is_refused_where_each_field_would_repeat_it(session):
    call = "jsonb_populate_record(NULL::t, jsonb_build_object('id', nextval('s')))"
    assert session.sql(f"CREATE SEQUENCE s; SELECT id FROM {call}").scalar() == 1 and not session.notices
    assert state_of(session, f"SELECT {call}") == "0A000"
    assert state_of(session, "CREATE VIEW v AS SELECT (nextval('s'), 1) < (1, 2)") == "0A000"


def test_cascade_drops_a_field_and_keeps_the_other_values(session):
    session.sql("""CREATE TYPE mood AS ENUM ('up'); CREATE TYPE entry AS (m mood, note text, n positive, ms mood[]);
        CREATE TABLE diary (m mood, one entry, many entry[]);
        INSERT INTO diary VALUES ('up', '(up,kept,1,)', ARRAY['(up,too,2,{up})'::entry])""")
    assert state_of(session, "DROP TYPE mood") == "2BP01"
    session.sql("DROP TYPE mood CASCADE")
    assert session.sql("TABLE diary").fetchall() == [("(kept,1)", ["(too,2)"])]
    assert state_of(session, "UPDATE diary SET one.n = 0") == "23514"
    session.sql("DROP DOMAIN positive CASCADE")
    assert session.sql("TABLE diary").fetchall() == [("(kept)", ["(too)"])]


def test_a_table_from_a_query_has_the_domain_of_a_cast(session):
    session.sql("CREATE TABLE made AS SELECT 1::positive AS a, *, 2::positive AS z FROM t; UPDATE made SET id = 0")
    assert state_of(session, "UPDATE made SET a = 0") == state_of(session, "UPDATE made SET z = 0") == "23514"


def test_extensions_compute_what_they_do_in_postgresql(session):
    session.sql("CREATE EXTENSION citext; CREATE EXTENSION hstore; CREATE TYPE lot AS (n positive)")
    assert state_of(session, "SELECT ROW(1)::lot #= 'n=>0'") == "23514"
    query = r"SELECT position('A'::citext IN 'ba'::citext), replace('a.bc'::citext, '.B'::citext, '<\&>'::citext)"
    assert session.sql(query).fetchall() == [(0, "a<.b>c")]
    assert state_of(session, "SELECT populate_record(NULL::lot, 'n=>0')") == "23514"


def test_an_array_that_would_not_begin_at_one_is_refused(session):
    for subscript in (1, 1, 3, 3, 1):
        session.sql("UPDATE t SET marks = NULL")
        with pytest.raises(FeatureNotSupported, match="subscript 3") if subscript == 3 else nullcontext():
            session.sql("UPDATE t SET marks[?] = 7 WHERE id = 1", [subscript])
    assert session.sql("UPDATE t SET marks[3] = 9 RETURNING marks").scalar() == [7, None, 9]
    assert state_of(session, "UPDATE t SET marks[0] = 1") == "0A000"
    assert state_of(session, "DO 'DECLARE a int[]; BEGIN a[2:3] := ARRAY[1, 2]; END'") == "0A000"


@pytest.mark.parametrize("mode", ["BEGIN READ ONLY", "SET default_transaction_read_only = on"])
@pytest.mark.parametrize("clause", ["UPDATE", "KEY SHARE"])
def test_a_read_only_transaction_locks_only_temporary_rows(session, mode, clause):
    session.sql(f"SELECT name FROM t WHERE id = 1 FOR {clause}; CREATE TEMPORARY TABLE own AS SELECT 7 AS n")
    session.sql(mode)
    assert session.sql(f"SELECT n FROM own FOR {clause}").scalar() == 7
    assert state_of(session, f"SELECT name FROM t WHERE id = 1 FOR {clause}") == "25006"


@pytest.mark.parametrize("text", ["SELEC", "SET nothing = 1", "FETCH nothing", "ROLLBACK TO nothing", "SELECT 1 / 0"])
def test_any_error_fails_a_transaction_of_begin(session, text):
    session.sql("BEGIN; INSERT INTO t VALUES (2); SAVEPOINT s")
    state_of(session, text)
    assert state_of(session, "SELECT 1") == "25P02"
    session.sql("ROLLBACK TO s")
    assert session.sql("SELECT count(*) FROM t").scalar() == 2
    state_of(session, text)
    session.sql("COMMIT")
    assert session.sql("SELECT count(*) FROM t").scalar() == 1


@pytest.mark.parametrize("text", ["SELEC", "SET nothing = 1"])
def test_an_error_that_a_routine_catches_leaves_the_transaction_open(session, text):
    session.sql("BEGIN; INSERT INTO t VALUES (2)")
    session.sql(f"DO $$ BEGIN EXECUTE '{text}'; EXCEPTION WHEN OTHERS THEN NULL; END $$; COMMIT")
    assert session.sql("SELECT count(*) FROM t").scalar() == 2


@pytest.mark.parametrize(
    ("text", "state"),
    [
        ("FUNCTION f() RETURNS int LANGUAGE sql COST 0 AS 'SELECT 1'", "22023"),
        ("FUNCTION f() RETURNS int LANGUAGE sql ROWS 5 AS 'SELECT 1'", "22023"),
        ("PROCEDURE p() LANGUAGE sql COST 5 AS 'SELECT 1'", "42P13"),
        ("PROCEDURE p(OUT a int DEFAULT 1) LANGUAGE sql AS 'SELECT 1'", "42P13"),
        ("PROCEDURE p() BEGIN ATOMIC INSERT INTO later VALUES (1); END", "42P01"),
    ],
)
def test_a_routine_that_postgresql_refuses_is_refused(session, text, state):
    assert state_of(session, f"CREATE {text}") == state


@pytest.mark.parametrize("move", ["WHERE CURRENT OF c", "WHERE id = 1"])
def test_a_cursor_that_has_lost_its_row_changes_no_row_in_silence(session, move):
    steps = f"UPDATE t SET id = 2 {move}; UPDATE t SET name = 'lost' WHERE CURRENT OF c"
    block = f"DO $$ DECLARE c CURSOR FOR TABLE t; r record; BEGIN OPEN c; FETCH c INTO r; {steps}; END $$"
    assert state_of(session, block) == "0A000"
    assert state_of(session, f"BEGIN; DECLARE c CURSOR FOR TABLE t; FETCH c; {steps}") == "0A000"


def test_a_cursor_does_not_pass_over_a_row_that_another_session_has_moved():
    with phantomdb.open(":memory:") as db, db.session() as session:
        db.sql("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0)")
        session.sql("BEGIN ISOLATION LEVEL READ COMMITTED; DECLARE c CURSOR FOR TABLE t; FETCH c")
        db.sql("UPDATE t SET id = 2")
        assert state_of(session, "UPDATE t SET n = 5 WHERE CURRENT OF c") == "0A000"


def test_a_cursor_that_has_deleted_its_row_changes_none(session):
    session.sql("BEGIN; DECLARE c CURSOR FOR TABLE t; FETCH c")
    assert [session.sql("DELETE FROM t WHERE CURRENT OF c").row_count for _ in range(2)] == [1, 0]


@pytest.mark.parametrize(
    ("result", "body", "call"),
    [
        ("TABLE (id int, price numeric)", "RETURN QUERY SELECT 19.99, 7", "f()"),
        ("SETOF int", "RETURN QUERY EXECUTE 'SELECT 1.5::float8'", "f()"),
        ("SETOF date", "RETURN QUERY SELECT now()", "f()"),
        ("SETOF text", "RETURN QUERY SELECT 1", "f()"),
        ("SETOF int[]", "RETURN QUERY SELECT ARRAY[1.5]", "f()"),
        ("SETOF record", "RETURN QUERY SELECT 1.25", "f() AS r (a numeric(3, 1))"),
        ("SETOF t", "RETURN NEXT ROW(1.5, 'a'::text, '{}'::int[])", "f()"),
        ("record", "RETURN ROW(19.99, 7)", "f() AS r (id int, price numeric)"),
    ],
)
def test_a_routine_does_not_convert_the_columns_that_it_returns(session, result, body, call):
    session.sql(f"CREATE FUNCTION f() RETURNS {result} LANGUAGE plpgsql AS $$ BEGIN {body}; END $$")
    assert state_of(session, f"SELECT * FROM {call}") == "42804"


@pytest.mark.parametrize(
    ("own", "other"),
    [("text", "varchar"), ("jsonb", "json"), ("positive", "int"), ("int", "positive"), ("oid", "int8")],
)
def test_a_statement_never_takes_another_overload(session, own, other):
    session.sql(f"CREATE FUNCTION f({own}) RETURNS int RETURN 1; DROP FUNCTION IF EXISTS f({other})")
    for text in ("DROP FUNCTION {}", "ALTER FUNCTION {} RENAME TO g", "GRANT EXECUTE ON FUNCTION {} TO PUBLIC"):
        assert state_of(session, text.format(f"f({other})")) == "42883"
    with suppress(FeatureNotSupported):
        session.sql(f"CREATE OR REPLACE FUNCTION f({other}) RETURNS int RETURN 2")
    assert session.sql(f"SELECT f('5'::{own})").scalar() == 1
    session.sql(f"DROP FUNCTION f({own})")


def test_a_change_of_columns_that_breaks_a_use_of_whole_rows_is_refused(session):
    session.sql("CREATE TABLE u (a int, b int); CREATE VIEW v AS SELECT u = ROW(1, 2) AS same FROM u")
    assert state_of(session, "ALTER TABLE u ADD c int") == "2BP01"


def test_with_before_a_recursive_union_is_refused_by_its_name(session):
    with pytest.raises(FeatureNotSupported, match="WITH before the UNION"):
        session.sql("WITH RECURSIVE r AS (WITH a AS (SELECT 1) TABLE a UNION TABLE r) TABLE r")


@pytest.mark.parametrize("data", [pa.table({"a\0b": [1]}), pa.table({"a": [{"b\0c": 1}]}), [{"a\0b": 1}]])
def test_a_load_does_not_cut_a_name_at_nul(data):
    with phantomdb.open(":memory:") as db, pytest.raises(CharacterNotInRepertoire):
        db.load("made", data, create=True)


@pytest.mark.parametrize("body", ["NEW.k := NEW.k + 5", "SELECT NEW.k + 5 INTO NEW.k FROM t"])
def test_a_trigger_that_chooses_another_partition_is_refused(session, body):
    session.sql(f"""{PARTITIONED};
        CREATE FUNCTION later() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {body}; RETURN NEW; END $$;
        CREATE TRIGGER later BEFORE INSERT ON p FOR EACH ROW EXECUTE FUNCTION later()""")
    for key in range(5):
        session.sql("INSERT INTO p VALUES (?)", [key])
    with pytest.raises(FeatureNotSupported, match="moving row to another partition"):
        session.sql("INSERT INTO p VALUES (?)", [5])
    with pytest.raises(phantomdb.PhantomError, match="moving row to another partition"):
        session.collection("p").insert_one({"k": 8})
    assert session.sql("SELECT count(*), max(k) FROM p").fetchall() == [(5, 9)]
    session.sql("DROP TRIGGER later ON p")
    session.sql("CREATE TRIGGER own BEFORE INSERT ON low FOR EACH ROW EXECUTE FUNCTION later()")
    assert state_of(session, "INSERT INTO p VALUES (5)") == "23514"


@pytest.mark.parametrize(
    ("test", "expected"),
    [
        ("(nextval('s'), 1) < (1, 2)", True),
        ("(nextval('s'), 1) >= (0.5, 2)", True),
        ("(nextval('s'), 1) > (NULL, 0)", None),
        ("next_pair() = ROW(1, 1)", True),
        ("next_pair() IS NULL", False),
        ("next_pair() IS NOT NULL", True),
        ("next_pair() < ROW(1, 2)::pair", True),
        ("next_pair() IS DISTINCT FROM ROW(1, 1)::pair", False),
    ],
)
def test_a_comparison_of_rows_computes_a_volatile_part_once(session, test, expected):
    session.sql("""CREATE SEQUENCE s; CREATE TYPE pair AS (a int, b int);
        CREATE FUNCTION next_pair() RETURNS pair LANGUAGE sql AS $$ SELECT nextval('s')::int, 1 $$""")
    assert session.sql(f"SELECT {test}, nextval('s')").fetchall() == [(expected, 2)]


def test_the_text_of_a_row_has_the_name_of_a_regclass(session):
    session.sql("CREATE TABLE r (id int, rel regclass); INSERT INTO r VALUES (1, 't'); UPDATE t SET name = r FROM r")
    assert session.sql("SELECT name, r::text, concat(r) FROM r, t").fetchall() == [("(1,t)",) * 3]


def test_stored_texts_follow_datestyle_or_warn(session):
    session.sql("""SET DateStyle = German; CREATE TABLE d AS SELECT a, a::text AS b FROM make_date(2024, 1, 2) a;
        ALTER TABLE d ALTER a TYPE text, ALTER b SET DEFAULT current_date""")
    assert session.sql("TABLE d").fetchall() == [("02.01.2024",) * 2]
    session.sql("DO $$ DECLARE day text; BEGIN day := date '2024-01-03'; UPDATE t SET name = day; END $$")
    assert session.sql("SELECT name FROM t").scalar() == "03.01.2024"
    session.sql("INSERT INTO d DEFAULT VALUES")
    assert has_warned(session, "DateStyle")
