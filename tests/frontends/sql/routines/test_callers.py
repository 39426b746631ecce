"""Functions and triggers for all who call them: each language and way in, subscriptions, the maintenance of indexes."""

from __future__ import annotations

import random
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

import phantomdb
from phantomdb.query.errors import CheckViolation, FeatureNotSupported, InvalidCursorDefinition, QueryError
from phantomdb.query.tables import work
from tests.support.paths import TESTS

pytestmark = pytest.mark.variants("sharded")

NOTES = """
    CREATE TYPE priority AS ENUM ('low', 'medium', 'high');
    CREATE FUNCTION token(n int) RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$ DECLARE t text := ''; BEGIN
        FOR i IN 1..n LOOP t := t || i; END LOOP; RETURN t; END $$;
    CREATE TABLE note (id int PRIMARY KEY CHECK (token(id) <> ''), code text DEFAULT token(3), locked bool,
                       priority priority);
    CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        IF OLD.locked THEN RETURN NULL; END IF; RETURN coalesce(NEW, OLD); END $$;
    CREATE TRIGGER keep BEFORE UPDATE OR DELETE ON note FOR EACH ROW EXECUTE FUNCTION keep();
    INSERT INTO note (id, locked, priority) VALUES (1, true, 'low'), (2, false, 'medium'), (3, false, 'high')"""


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as opened:
        opened.sql(NOTES)
        yield opened


def test_defaults_and_checks_call_functions_in_each_language(db: phantomdb.Database) -> None:
    db.collection("note").insert_one({"id": 4})
    assert db.graphql("mutation { insertNote(rows: [{id: 5}]) { code } }").data == {"insertNote": [{"code": "123"}]}
    assert db.graphql("mutation { insertNote(rows: [{id: 0}]) { code } }").errors
    for number in (6, 7, 8):  # the last ones by a shorter way for other tables
        db.sql("INSERT INTO note (id) VALUES (?)", [number])
        with pytest.raises(CheckViolation):
            db.sql("INSERT INTO note (id) VALUES (?)", [-number])
    assert db.sql("SELECT count(*) FROM note WHERE code = '123'").scalar() == 8


def test_rows_that_a_trigger_keeps_are_not_reported(db: phantomdb.Database) -> None:
    notes = db.collection("note")
    assert db.graphql("mutation { deleteNoteById(id: 1) { id } }").data == {"deleteNoteById": None}
    assert db.graphql('mutation { upsertNote(rows: [{id: 1, code: "x"}]) { id } }').errors
    assert notes.update_many({}, {"$set": {"code": "y"}}).modified_count == 2
    assert notes.find_one_and_delete({"id": 1}) is None
    assert notes.delete_many({"id": {"$lt": 3}}).deleted_count == 1
    assert db.graphql("mutation { deleteNote(where: {}) { id } }").data == {"deleteNote": [{"id": 3}]}
    db.sql("ALTER TABLE note DISABLE TRIGGER keep")
    assert notes.delete_one({"id": 1}).deleted_count == 1


def test_graphql_takes_extremes_by_the_order_of_labels(db: phantomdb.Database) -> None:
    assert db.graphql("{ noteAggregate { min { priority } max { priority } } }").data == {
        "noteAggregate": {"min": {"priority": "low"}, "max": {"priority": "high"}}
    }
    assert db.graphql("{ noteGroups(orderBy: [{max: {priority: DESC}}]) { key {locked} min {priority} } }").data == {
        "noteGroups": [
            {"key": {"locked": False}, "min": {"priority": "medium"}},
            {"key": {"locked": True}, "min": {"priority": "low"}},
        ]
    }


def test_views_with_calls_and_rows_are_read_in_each_language(db: phantomdb.Database) -> None:
    db.sql(
        "CREATE TYPE pair AS (n int, s text); CREATE VIEW shown AS SELECT id, token(id), ROW(id, 'a b')::pair AS p "
        "FROM note"
    )
    assert db.graphql("{ shown(where: {id: {eq: 2}}) { token p } }").data == {
        "shown": [{"token": "12", "p": '(2,"a b")'}]
    }
    assert db.sql("SELECT p FROM shown WHERE id = 1").arrow().to_pylist() == [{"p": '(1,"a b")'}]


def test_functions_and_triggers_work_through_connect(tmp_path: Path) -> None:
    with phantomdb.connect(tmp_path / "db") as db:
        db.sql(
            NOTES
            + """; CREATE TYPE pair AS (n int, s text); CREATE FUNCTION last(VARIADIC ps pair[]) RETURNS pair
            LANGUAGE plpgsql AS $$ BEGIN RETURN ps[cardinality(ps)]; END $$"""
        )
        assert db.sql("SELECT last(?, ROW(?, ?)), (last(VARIADIC ?)).s", ["(1,a)", 2, "b c", ["(3,d)"]]).fetchall() == [
            ('(2,"b c")', "d")
        ]
        assert db.collection("note").delete_one({"id": 1}).deleted_count == 0


def test_a_subscription_follows_the_tables_that_a_function_reads(db: phantomdb.Database) -> None:
    db.sql("CREATE FUNCTION notes() RETURNS bigint LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT count(*) FROM note); END'")
    with db.live("SELECT notes()") as live:
        assert live.next(60).rows == [(3,)]
        db.sql("INSERT INTO note (id) VALUES (4)")
        assert live.next(60).steps[-1][-1] == (4,)


def test_an_index_over_a_function_is_built_in_batches(db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(work, "SMALL_TABLE_ROWS", 1)
    db.sql("INSERT INTO note (id) SELECT generate_series(100, 199)")  # so that the index pays on spread tables, too
    db.sql("CREATE INDEX by_token ON note (token(id))")
    assert "token(id)" in str(db.sql("EXPLAIN SELECT token(id) FROM note").fetchall())
    assert "by_token" in str(db.sql("EXPLAIN SELECT id FROM note WHERE token(id) = '12'").fetchall())
    assert db.sql("SELECT id FROM note WHERE token(id) = '12'").fetchall() == [(2,)]
    db.sql(
        "CREATE OR REPLACE FUNCTION token(n int) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN n * 4; END'"
    )
    assert db.sql("SELECT id FROM note WHERE token(id) = '12'").fetchall() == [(3,)]


def test_a_query_of_the_past_calls_functions(db: phantomdb.Database) -> None:
    moment = db.sql("SELECT clock_timestamp()").scalar()
    assert db.sql("SELECT token(id) FROM note AS OF SYSTEM TIME ? ORDER BY id", [moment]).fetchall() == [
        ("1",),
        ("12",),
        ("123",),
    ]


def test_a_cursor_reads_the_rows_of_a_prepared_statement(db: phantomdb.Database) -> None:
    db.sql("""CREATE TABLE number (n int); CREATE FUNCTION first_of(query text) RETURNS int LANGUAGE plpgsql AS $$
        DECLARE c refcursor; n int; BEGIN OPEN c FOR EXECUTE query; FETCH c INTO n; CLOSE c; RETURN n; END $$""")
    with db.transaction() as txn:
        txn.sql("PREPARE numbers (int) AS SELECT generate_series($1, 5)")
        txn.sql("PREPARE adding AS INSERT INTO number VALUES (7) RETURNING n")
        txn.sql("PREPARE emptying AS DELETE FROM number")
        texts = ["EXECUTE numbers (3)", "EXECUTE numbers (6)", "EXECUTE adding"]
        assert [txn.sql("SELECT first_of(?)", [text]).scalar() for text in texts] == [3, None, 7]
        for name in ("emptying", "missing"):
            txn.sql("SAVEPOINT before")
            with pytest.raises(InvalidCursorDefinition):
                txn.sql("SELECT first_of(?)", [f"EXECUTE {name}"])
            txn.sql("ROLLBACK TO before")


def test_a_body_may_have_our_own_syntax(db: phantomdb.Database) -> None:
    db.sql("""DO $$ DECLARE wanted text := 'Ada'; BEGIN CREATE COLLECTION people;
        INSERT INTO people (name) VALUES (wanted);
        FOR person IN SELECT name FROM people WHERE name = wanted LOOP UPDATE note SET code = person.name; END LOOP;
        ASSERT (SELECT count(*) FROM note AS OF SYSTEM TIME '-0 s') = 3; END $$""")
    assert db.sql("SELECT code FROM note WHERE id = 2").scalar() == "Ada"


@pytest.mark.parametrize(
    ("definition", "named"),
    [
        ("() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END'", "event_trigger"),
        ("() RETURNS void LANGUAGE plpgsql AS 'BEGIN IF false THEN SAVEPOINT a; END IF; END'", "SAVEPOINT"),
        ("() RETURNS void LANGUAGE sql AS 'SAVEPOINT a'", "SAVEPOINT"),
        ("() RETURNS void LANGUAGE plpgsql AS 'DECLARE t xml; BEGIN END'", "xml"),
    ],
)
def test_create_function_names_an_unsupported_feature(db: phantomdb.Database, definition: str, named: str) -> None:
    with pytest.raises(FeatureNotSupported, match=named):
        db.sql(f"CREATE FUNCTION f{definition}")


def test_a_table_has_no_column_of_a_composite_type(db: phantomdb.Database) -> None:
    with pytest.raises(FeatureNotSupported, match="composite type note"):
        db.sql("CREATE TABLE t (n note[])")


@pytest.mark.slow
def test_a_damaged_body_gets_an_error_of_sql(db: phantomdb.Database) -> None:
    script = (TESTS / "postgresql" / "scripts" / "names_in_functions.sql").read_text("utf-8")
    bodies = [re.findall(r"\w+|\S", body) for body in re.findall(r"\$\$(.*?)\$\$", script) if "begin" in body]
    choose, refused = random.Random(1), 0
    for _ in range(600):
        words = list(choose.choice(bodies))
        at = choose.randrange(len(words))
        words[at : at + choose.randrange(3)] = choose.choices(choose.choice(bodies), k=choose.randrange(3))
        body = " ".join(words).replace(": =", ":=").replace(". .", "..").replace("| |", "||").replace("$ ", "$")
        try:
            db.sql(
                "CREATE OR REPLACE FUNCTION f(n int, id int) RETURNS text LANGUAGE plpgsql AS $body$ "
                + body.replace("< <", "<<").replace("> >", ">>")
                + " $body$"
            )
        except QueryError:
            refused += 1
    assert 100 < refused < 590


@pytest.mark.parametrize(("volatility", "calls"), [("IMMUTABLE", 1), ("STABLE", 1), ("VOLATILE", 5)])
def test_a_call_with_constant_arguments_is_made_once(db: phantomdb.Database, volatility: str, calls: int) -> None:
    db.sql(
        f"CREATE FUNCTION drawn(x int) RETURNS float8 {volatility} LANGUAGE plpgsql AS 'BEGIN RETURN x + random(); END'"
    )
    text = (
        "SELECT count(DISTINCT drawn($1)), floor(min(drawn($1))), count(DISTINCT drawn(i - i)) "
        "FROM generate_series(1, 5) AS g(i)"
    )
    for number in (1, 2):
        assert db.sql(text, [number]).fetchall() == [(calls, number, 5)]


def test_each_run_calls_a_stable_function_anew(db: phantomdb.Database) -> None:
    db.sql(
        "CREATE TABLE seen (id int PRIMARY KEY, n bigint);"
        "CREATE FUNCTION so_far() RETURNS bigint STABLE LANGUAGE sql AS 'SELECT count(*) FROM seen'"
    )
    insert = "INSERT INTO seen VALUES ($1, so_far())"
    for number in range(7):
        assert db.sql("SELECT so_far()").fetchall() == [(number,)]
        db.sql(insert, [number])
    db.sql("DO 'BEGIN FOR i IN 7..9 LOOP INSERT INTO seen VALUES (i, so_far()); END LOOP; END'")
    db.sql(
        "DO 'DECLARE k bigint; BEGIN FOR i IN 10..12 LOOP k := so_far(); INSERT INTO seen VALUES (i, k); END LOOP; END'"
    )
    assert db.sql("SELECT count(*) FROM seen WHERE id = n").fetchall() == [(13,)]
