"""A query calls a STABLE function once for each distinct list of arguments, and keeps no result beyond its run."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

import pytest

import phantomdb
from phantomdb.query.plans import repeated_calls
from phantomdb.query.state.routines import SessionRoutines

TENANTS = """
CREATE ROLE member;
CREATE TABLE membership (org integer, person text, PRIMARY KEY (org, person));
CREATE TABLE task (id integer PRIMARY KEY, org integer);
INSERT INTO membership VALUES (0, 'ann'), (1, 'ann'), (2, 'bob');
INSERT INTO task SELECT i, nullif(i % 4, 3) FROM generate_series(1, 120) i;
CREATE FUNCTION is_member(o integer) RETURNS boolean LANGUAGE sql STABLE SECURITY DEFINER AS $$
    SELECT EXISTS (SELECT FROM membership
        WHERE org = o AND person = current_setting('request.jwt.claims', true)::jsonb ->> 'sub') $$;
CREATE FUNCTION shown(value anyelement) RETURNS text LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN value::text; END';
GRANT ALL ON task TO member;
GRANT EXECUTE ON FUNCTION is_member TO member;
ALTER TABLE task ENABLE ROW LEVEL SECURITY;
CREATE POLICY ours ON task USING (is_member(org))"""
COUNT = "SELECT count(*) FROM task"


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(TENANTS)
        yield database


@pytest.fixture
def calls(monkeypatch: pytest.MonkeyPatch) -> list[Sequence[Any]]:
    """The arguments of each call that was made."""
    made: list[Sequence[Any]] = []
    call = SessionRoutines.call

    def counted(routines: SessionRoutines, function: int, arguments: Sequence[Any], *others: Any) -> Any:
        made.append(arguments)
        return call(routines, function, arguments, *others)

    monkeypatch.setattr(SessionRoutines, "call", counted)
    return made


def test_the_helper_of_a_policy_runs_once_for_each_tenant(db: phantomdb.Database, calls: list[Sequence[Any]]) -> None:
    with db.session(role="member", claims={"sub": "ann"}) as ann:
        assert ann.sql(COUNT).fetchall() == [(60,)]
    assert calls == [(1,), (2,), (None,), (0,)]


def test_no_result_passes_to_another_user_or_statement(db: phantomdb.Database) -> None:
    with (
        db.session(role="member", claims={"sub": "ann"}) as ann,
        db.session(role="member", claims={"sub": "bob"}) as bob,
    ):
        ann.sql("BEGIN ISOLATION LEVEL READ COMMITTED")
        assert [user.sql(COUNT).fetchall() for user in (ann, bob, ann)] == [[(60,)], [(30,)], [(60,)]]
        db.sql("DELETE FROM membership WHERE org = 1")
        assert ann.sql(COUNT).fetchall() == [(30,)]


def test_no_result_outlasts_a_run_that_fails(db: phantomdb.Database) -> None:
    query = "SELECT count(*) FROM task WHERE 1 / (id - ?) < 2"
    with (
        db.session(role="member", claims={"sub": "ann"}) as ann,
        db.session(role="member", claims={"sub": "bob"}) as bob,
    ):
        with pytest.raises(phantomdb.PhantomError, match="division by zero"):
            ann.sql(query, [100])
        assert bob.sql(query, [0]).fetchall() == [(30,)]


def test_a_query_that_changes_a_setting_calls_anew(db: phantomdb.Database) -> None:
    query = """SELECT is_member(org) FROM (
        SELECT set_config('request.jwt.claims', json_build_object('sub', person)::text, true) AS claims, org
        FROM (VALUES ('ann', 1), ('bob', 1), ('ann', 1)) AS asked (person, org)) AS changed"""
    assert db.sql(query).fetchall() == [(True,), (False,), (True,)]


def test_a_volatile_function_runs_for_each_row(db: phantomdb.Database, calls: list[Sequence[Any]]) -> None:
    db.sql("ALTER FUNCTION is_member VOLATILE")
    db.sql("SELECT is_member(org) FROM task")
    assert len(calls) == 120


@pytest.mark.slow
@pytest.mark.parametrize(
    "step",
    ["PERFORM nextval('drawn')", "x := random()", "RAISE NOTICE 'seen'", "EXECUTE 'SELECT random()'", "x := inside(x)"],
)
def test_a_function_that_is_not_as_stable_as_declared_runs_for_each_row(
    db: phantomdb.Database, calls: list[Sequence[Any]], step: str
) -> None:
    db.sql(f"""CREATE SEQUENCE drawn;
        CREATE FUNCTION inside(x int) RETURNS int LANGUAGE sql STABLE AS 'SELECT (SELECT x + random())::int';
        CREATE FUNCTION outside(x int, tag text) RETURNS int LANGUAGE plpgsql STABLE
            AS $$ BEGIN {step}; RETURN x; END $$""")
    db.sql("SELECT outside(id % 2, 'outer') FROM task")
    assert sum("outer" in arguments for arguments in calls) == 120


@pytest.mark.parametrize(
    ("type_", "texts"),
    [
        ("numeric", ["1.0", "1.00", "1"]),
        ("float8", ["0", "-0"]),
        ("jsonb", ["1", "true", "1.0", "0", "false", "[1]", "null"]),
        ("interval", ["1 day", "24:00:00"]),
        ("integer[]", ["{1}", "{2}"]),
    ],
)
def test_equal_values_that_a_function_tells_apart_stay_apart(
    db: phantomdb.Database, type_: str, texts: list[str]
) -> None:
    assert db.sql(f"SELECT shown(t::{type_}) FROM unnest(?::text[]) t", [texts]).fetchall() == [(t,) for t in texts]


def test_results_take_bounded_memory(
    db: phantomdb.Database, calls: list[Sequence[Any]], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(repeated_calls, "KEPT_BYTES", 5000)
    query = "SELECT count(DISTINCT shown(repeat('x', ?) || id % 3)) FROM task"
    assert db.sql(query, [10]).fetchall() == [(3,)]
    assert len(calls) == 3
    assert db.sql(query, [1000]).fetchall() == [(3,)]
    assert len(calls) == 123


def test_a_function_without_arguments_sees_each_setting_that_its_query_makes(db: phantomdb.Database) -> None:
    db.sql(
        "CREATE FUNCTION seen() RETURNS text LANGUAGE plpgsql STABLE AS $$BEGIN RETURN current_setting('a.b'); END$$"
    )
    rows = db.sql("SELECT set_config('a.b', i::text, true), seen() FROM generate_series(1, 4) i").fetchall()
    assert rows == [(text, text) for text in "1234"]
