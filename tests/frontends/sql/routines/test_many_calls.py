"""The later calls that a statement makes of a function do just what the first one does."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

import phantomdb
from phantomdb.query.state.identity import Identity
from tests.support.spies import calls_of

TABLES = """
CREATE ROLE ann; CREATE ROLE bob;
GRANT CREATE ON SCHEMA public TO bob;
CREATE TABLE n (i integer PRIMARY KEY);
CREATE TABLE note (id integer PRIMARY KEY, owner text);
CREATE TABLE log (i integer);
INSERT INTO n SELECT generate_series(1, 12);
INSERT INTO note SELECT i, CASE WHEN i % 2 = 0 THEN 'ann' ELSE 'bob' END FROM n;
GRANT SELECT ON n, note TO ann, bob;
ALTER TABLE note ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON note USING (owner = current_user OR owner = current_setting('app.also', true))"""
BODIES = {"sql": "SELECT {}", "plpgsql": "DECLARE found_ text; BEGIN found_ := {}; RETURN found_; END"}
OWNER = "(SELECT owner FROM note WHERE id = $1)"
EACH = "SELECT f(i) FROM n ORDER BY i"


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(TABLES)
        yield database


def create(session: Any, body: str, options: str = "STABLE", language: str = "plpgsql") -> None:
    session.sql(f"CREATE FUNCTION f(integer) RETURNS text LANGUAGE {language} {options} AS $${body}$$")
    session.sql("GRANT EXECUTE ON FUNCTION f TO PUBLIC")


def values(session: Any, query: str = EACH) -> list[Any]:
    return [row[0] for row in session.sql(query).fetchall()]


@pytest.mark.slow
@pytest.mark.parametrize("language", BODIES)
@pytest.mark.parametrize("options", ["STABLE", "VOLATILE", "STABLE SECURITY DEFINER SET search_path = public"])
@pytest.mark.parametrize("begin", ["", "BEGIN ISOLATION LEVEL READ COMMITTED", "BEGIN ISOLATION LEVEL SERIALIZABLE"])
def test_the_rights_and_settings_of_a_function_are_worked_out_once(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch, language: str, options: str, begin: str
) -> None:
    create(db, BODIES[language].format(f"{OWNER} || current_setting('app.mark')"), options, language)
    with db.session() as session:
        session.sql(f"SET app.mark = '!'; SET statement_timeout = '1h'; {begin}")
        changes = calls_of(monkeypatch, Identity, "changed_for_call")
        assert values(session) == ["bob!", "ann!"] * 6
    assert len(changes) == (2 if "DEFINER" in options else 0)


@pytest.mark.slow
@pytest.mark.parametrize("language", BODIES)
@pytest.mark.parametrize(
    ("options", "expression", "expected"),
    [
        ("", OWNER, [None, "ann"]),
        ("SECURITY DEFINER", OWNER, ["bob", None]),
        ("SET app.also = bob", OWNER, ["bob", "ann"]),
        ("SECURITY DEFINER", "current_user || (SELECT 1 FROM n WHERE i = $1)", ["bob1"] * 2),
        ("SET app.also = x", "current_setting('app.also')", ["x"] * 2),
        ("SET search_path = a, public", "current_setting('search_path')", ["a, public"] * 2),
        ("SET timezone = 'Asia/Tokyo'", "to_char(to_timestamp($1), 'HH24')", ["09"] * 2),
    ],
)
def test_each_call_has_the_rights_and_settings_of_the_function(
    db: phantomdb.Database, language: str, options: str, expression: str, expected: list[str | None]
) -> None:
    with db.session(role="bob") as bob, db.session(role="ann") as ann:
        create(bob, BODIES[language].format(expression), f"STABLE {options}", language)
        assert values(ann) == values(ann) == expected * 6
        assert values(ann, "SELECT current_user || count(*) FROM note") == ["ann6"]


def test_a_setting_that_the_statement_changes_reaches_the_next_call(db: phantomdb.Database) -> None:
    create(db, "BEGIN RETURN current_setting('app.n', true); END", "VOLATILE")
    query = "SELECT f(CASE WHEN i IN (1, 7) THEN set_config('app.n', i::text, true)::int ELSE i END) FROM n"
    assert values(db, query) == ["1"] * 6 + ["7"] * 6


def test_a_late_call_writes_once_and_the_next_ones_see_it(db: phantomdb.Database) -> None:
    body = "BEGIN IF $1 % 4 = 0 THEN INSERT INTO log VALUES ($1); END IF; RETURN (SELECT count(*) FROM log); END"
    create(db, body, "VOLATILE")
    for before in (0, 3):
        assert values(db) == [str(before + i // 4) for i in range(1, 13)]


def test_a_stable_function_may_not_write_in_a_late_call(db: phantomdb.Database) -> None:
    create(db, "BEGIN IF $1 = 9 THEN INSERT INTO log VALUES ($1); END IF; RETURN ''; END")
    for _ in range(2):
        with pytest.raises(phantomdb.PhantomError, match="may not change rows"):
            values(db)
    assert values(db, "SELECT i FROM log") == []


def test_a_late_call_raises_its_notice_and_its_error(db: phantomdb.Database) -> None:
    create(db, "BEGIN IF $1 = 5 THEN RAISE NOTICE 'five'; END IF; RETURN 1 / (12 - $1); END")
    with db.session() as session:
        session.sql("SELECT f(i) FROM n WHERE i < 12").fetchall()
        assert session.notices == ["five"]
        with pytest.raises(phantomdb.PhantomError, match="division by zero"):
            values(session)


@pytest.mark.parametrize("draw", ["random()", "(SELECT random())"])
def test_no_random_result_of_a_late_call_is_kept(db: phantomdb.Database, draw: str) -> None:
    create(db, f"BEGIN IF $1 < 6 THEN RETURN ''; END IF; RETURN {draw}; END")
    values(db)
    assert len(set(values(db, "SELECT f(least(i, 6)) FROM n"))) == 1 + 7


def test_a_stable_function_does_not_see_the_writes_of_its_statement(db: phantomdb.Database) -> None:
    create(db, "BEGIN RETURN (SELECT count(*) FROM log); END")
    db.sql("CREATE FUNCTION logged(integer) RETURNS integer LANGUAGE sql AS 'INSERT INTO log VALUES ($1) RETURNING i'")
    assert values(db, "SELECT f(CASE WHEN i > 5 THEN logged(i) ELSE i END) FROM n") == ["0"] * 12


@pytest.mark.one_worker("it has a Python function")
def test_a_volatile_function_that_nothing_encloses_sees_each_commit(db: phantomdb.Database) -> None:
    def commit_one(i: int) -> int:
        db.sql("INSERT INTO log VALUES (?)", [i])
        return i

    db.create_function("commit_one", commit_one)
    create(db, "BEGIN RETURN (SELECT count(*) FROM log); END", "VOLATILE")
    with db.session() as session:
        session.sql("BEGIN ISOLATION LEVEL READ COMMITTED")
        assert values(session, "SELECT f(commit_one(i)::int) FROM generate_series(1, 6) i") == [*"123456"]


def test_what_a_late_call_has_read_is_validated(db: phantomdb.Database) -> None:
    create(db, f"BEGIN RETURN {OWNER}; END")
    with db.session() as session:
        session.sql("BEGIN ISOLATION LEVEL SERIALIZABLE")
        session.sql("INSERT INTO log VALUES (?)", [len(values(session))])
        db.sql("UPDATE note SET owner = (SELECT count(*) FROM log) WHERE id = 11")
        with pytest.raises(phantomdb.RetryableConflict):
            session.sql("COMMIT")


@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK"])
def test_a_late_call_that_changes_a_setting_leaves_none_of_its_own(db: phantomdb.Database, end: str) -> None:
    body = "BEGIN IF $1 = 9 THEN PERFORM set_config('app.n', 'nine', true); END IF; RETURN current_user; END"
    with db.session(role="bob") as bob, db.session(role="ann") as ann:
        create(bob, body, "SECURITY DEFINER SET app.also = bob")
        for _ in range(2):
            ann.sql("BEGIN")
            assert values(ann) == ["bob"] * 12
            assert values(ann, "SELECT current_setting('app.n') || count(*) FROM note") == ["nine6"]
            ann.sql(end)
            assert values(ann, "SELECT current_user || count(*) FROM note") == ["ann6"]


def test_a_call_leaves_what_the_program_has_set_since_the_last_statement(db: phantomdb.Database) -> None:
    create(db, "BEGIN RETURN $1; END", "SECURITY DEFINER")
    with db.session() as session:
        for seconds in (100, 200):
            session.settings.statement_timeout_s = seconds
            values(session)
            assert session.settings.statement_timeout_s == seconds


def test_a_roles_function_cannot_take_another_role_after_calling_a_definer(db: phantomdb.Database) -> None:
    create(db, "BEGIN RETURN $1; END", "SECURITY DEFINER")
    with db.session(role="bob") as bob, db.session() as admin:
        body = "BEGIN PERFORM f($1); RESET ROLE; RETURN current_user; END"
        bob.sql(f"CREATE FUNCTION g(integer) RETURNS text LANGUAGE plpgsql AS $${body}$$")
        admin.sql("SET ROLE bob")
        with pytest.raises(phantomdb.PhantomError, match="cannot set parameter"):
            values(admin, "SELECT f(i) || g(i) FROM n")


CAUGHT = "DECLARE v text; BEGIN {}; RETURN v; EXCEPTION WHEN {} THEN RETURN SQLSTATE; END"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("statement", "sqlstate"),
    [
        ("v := 1 / ($1 % 2)", "22012"),
        ("SELECT 1 / ($1 % 2) INTO v", "22012"),
        ("SELECT CASE WHEN $1 % 2 = 0 THEN current_setting('app.unset') ELSE '1' END INTO v", "42704"),
        ("v := 1; IF $1 % 2 = 0 THEN RAISE 'even'; END IF", "P0001"),
        ("SELECT 1 INTO STRICT v FROM n WHERE i = $1 % 2", "P0002"),
        ("SELECT 1 / (i % 2) INTO v FROM n WHERE i = $1", "22012"),
        ("v := 1; IF $1 % 2 = 0 THEN RAISE SQLSTATE '55000'; END IF", "55000"),
    ],
)
def test_a_late_call_catches_errors(db: phantomdb.Database, statement: str, sqlstate: str) -> None:
    create(db, CAUGHT.format(statement, "OTHERS"))
    assert values(db) == ["1", sqlstate] * 6


def test_a_late_call_passes_on_what_it_does_not_catch(db: phantomdb.Database) -> None:
    create(db, CAUGHT.format("v := 1 / (9 - $1)", "no_data_found"))
    with pytest.raises(phantomdb.PhantomError, match="division by zero"):
        values(db)


def test_a_late_call_tells_where_its_error_has_happened(db: phantomdb.Database) -> None:
    handler = "GET STACKED DIAGNOSTICS v = PG_EXCEPTION_CONTEXT; RETURN v"
    create(db, f"DECLARE v text; BEGIN RETURN $1 / 0; EXCEPTION WHEN OTHERS THEN {handler}; END")
    assert set(values(db)) == {"PL/pgSQL function f(integer) line 1 at RETURN"}


def test_a_handler_in_a_trigger_undoes_what_its_block_has_written(db: phantomdb.Database) -> None:
    db.sql("""CREATE FUNCTION noted() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        BEGIN INSERT INTO log VALUES (NEW.i); PERFORM 1 / (NEW.i % 5); EXCEPTION WHEN division_by_zero THEN END;
        BEGIN INSERT INTO note VALUES (NEW.i / 2); EXCEPTION WHEN unique_violation THEN NEW.i := -NEW.i; END;
        RETURN NEW; END $$;
        CREATE TRIGGER noted BEFORE INSERT ON n FOR EACH ROW EXECUTE FUNCTION noted()""")
    numbers = [*range(100, 160, 2), 159]
    for number in numbers:
        db.sql("INSERT INTO n VALUES (?)", [number])
    assert values(db, "SELECT i FROM log ORDER BY i") == [number for number in numbers if number % 5]
    assert values(db, "SELECT i FROM n WHERE i < 0") == [-159]


def test_a_statement_follows_a_function_that_is_replaced_between_its_calls():
    with phantomdb.open(":memory:") as db:
        db.sql("""CREATE FUNCTION now_is() RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN 0; END $$;
            CREATE FUNCTION make_it(n int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN EXECUTE format(
            'CREATE OR REPLACE FUNCTION now_is() RETURNS int LANGUAGE plpgsql AS %L', 'BEGIN RETURN ' || n || '; END');
            RETURN n; END $$""")
        assert db.sql("SELECT now_is(), make_it(n) FROM generate_series(1, 3) n").fetchall() == [(0, 1), (1, 2), (2, 3)]


def test_each_call_of_a_generic_function_in_a_statement_has_its_own_types():
    with phantomdb.open(":memory:") as db:
        db.sql("""CREATE FUNCTION kind(x anyelement) RETURNS text LANGUAGE plpgsql
            AS $$ BEGIN RETURN pg_typeof(x)::text; END $$""")
        rows = db.sql("SELECT kind(n), kind(n::text) FROM generate_series(1, 2) n").fetchall()
        assert rows == [("integer", "text")] * 2
