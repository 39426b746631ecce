"""json keeps its text, while programs get documents, and statements that took it for jsonb go on working."""

from __future__ import annotations

import datetime
import json
import math
import random
import uuid
from collections.abc import Iterator
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb.query import errors as e
from phantomdb.query.values import JSON_NULL
from tests.support.old_formats import json_as_jsonb

WRITTEN = ' {"type":"paid", "id":1e2,\n "a":[1, {"b" : null}], "\\u0069d":2.50} '
READ = {"type": "paid", "id": Decimal("2.50"), "a": [1, {"b": None}]}
PASSED = {"price": 0.1, "day": datetime.date(2020, 1, 2), "parts": [b"x", Decimal(5), None]}
PASSED_AS_TEXT = '{"price": 0.1, "day": "2020-01-02", "parts": ["\\\\x78", 5, null]}'


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql("CREATE TABLE hook (id integer PRIMARY KEY, body json)")
        database.sql("INSERT INTO hook VALUES (1, ?), (2, ?), (3, 'null'), (4, '\"a\"')", [WRITTEN, PASSED])
        yield database


@pytest.fixture(params=["row", "vector"])
def both(db: phantomdb.Database, request: pytest.FixtureRequest) -> phantomdb.Database:
    db.sql(f"SET phantomdb.executor = {request.param}")
    return db


def assert_identical(found: Any, expected: Any) -> None:
    """Equality would take a float for a decimal, and ignore the order of keys."""
    assert repr(found) == repr(expected)


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    ("expression", "text"),
    [
        ("body", WRITTEN),
        ("body -> 'a'", '[1, {"b" : null}]'),
        ("body ->> 'id'", "2.50"),
        ("body #> '{a,-1}'", '{"b" : null}'),
        ("body #>> '{a,1,b}'", None),
        ("json_extract_path(body, 'a', '0')", "1"),
        ("json_strip_nulls(body)", '{"type":"paid","id":1e2,"a":[1,{}],"id":2.50}'),
        ("(SELECT string_agg(key || '=' || value, ' ') FROM json_each_text(body) WHERE key <> 'a')",
         "type=paid id=1e2 id=2.50"),
        ("(SELECT a FROM json_to_record(body) AS r (a json))", '[1, {"b" : null}]'),
        ("(SELECT a[2] FROM json_to_record(body) AS r (a json[]))", '{"b" : null}'),
        ("row_to_json(hook)", f'{{"id":1,"body":{WRITTEN}}}'),
        ("(SELECT row_to_json(r, true) FROM (SELECT 1 AS z, '%s' AS \"%s\") r)", '{"z":1,\n "%s":"%s"}'),
        ("(SELECT json_agg(r) FROM (VALUES (1), (2)) r (\"100%\"))", '[{"100%":1}, \n {"100%":2}]'),
        ("json_build_object('z', 1.0, 2, ARRAY[id, NULL], 'z', true)", '{"z" : 1.0, "2" : [1,null], "z" : true}'),
        ("json_build_array(id, 1e20::float8, 'NaN'::float8)", '[1, 1e+20, "NaN"]'),
        ("(SELECT json_object_agg(n, -n) FROM generate_series(10, 9, -1) n)", '{ "10" : -10, "9" : -9 }'),
        ("(SELECT json_agg(DISTINCT n / 2) FROM generate_series(3, 0, -1) n)", "[0, 1]"),
        ("json_build_object(VARIADIC ARRAY[[2, id], [1, NULL]])", '{"2" : 1, "1" : null}'),
        ("json_extract_path(body, VARIADIC '{a,1}')", '{"b" : null}'),
        ("json_object('{{b,1},{a,2}}')", '{"b" : "1", "a" : "2"}'),
        ("(SELECT a FROM json_populate_record(NULL::record, body) AS r (a json))", '[1, {"b" : null}]'),
        ("'{\"bb\": 1, \"a\": 2}'::jsonb::json", '{"a": 2, "bb": 1}'),
        ("'got ' || (body -> 'a')", 'got [1, {"b" : null}]'),
    ],
)  # fmt: skip
def test_the_text_is_kept(both: phantomdb.Database, expression: str, text: str | None) -> None:
    assert both.sql(f"SELECT ({expression})::text FROM hook WHERE id = 1").scalar() == text


@pytest.mark.parametrize("text", ["", "{'a': 1}", "[1,]", "NaN", '"\1"', "\1 1\2AA==\3", '"\\ud800"'])
def test_invalid_input_is_refused(db: phantomdb.Database, text: str) -> None:
    with pytest.raises(e.InvalidTextRepresentation):
        db.sql("INSERT INTO hook VALUES (9, ?)", [text])


def test_the_character_zero_stays_an_escape_and_stops_no_search(both: phantomdb.Database) -> None:
    assert both.sql("""SELECT ('["\\u0000"]'::json -> 0)::text""").scalar() == '"\\u0000"'
    both.sql("INSERT INTO hook VALUES (9, ?)", [{"s": "a\0b"}])
    both.sql("CREATE INDEX ON hook USING gin (body)")
    found = both.sql("SELECT body ->> 's', body::jsonb FROM hook WHERE body ? 's'").fetchall()
    assert found == [("a\0b", {"s": "a\0b"})]


def test_a_whole_float_with_an_exponent_is_an_int_for_programs(both: phantomdb.Database) -> None:
    row = both.sql("SELECT to_json(1e15::float8), to_json(1e15::float8)::text, json_build_array(1e10::real)").fetchone()
    assert repr(tuple(row or ())) == "(1000000000000000, '1e+15', [10000000000])"


@pytest.mark.parametrize(("parent", "child"), [("json", "jsonb"), ("jsonb", "json"), ("json", "json")])
def test_a_foreign_key_joins_json_and_jsonb(db: phantomdb.Database, parent: str, child: str) -> None:
    db.sql(f"""
        CREATE TABLE kind (body {parent} PRIMARY KEY);
        CREATE TABLE thing (body {child} REFERENCES kind ON UPDATE CASCADE ON DELETE CASCADE);
        INSERT INTO kind VALUES ('{{"b":1, "a":2}}'); INSERT INTO thing VALUES ('{{"a":2,"b":1}}')""")
    with pytest.raises(e.ForeignKeyViolation):
        db.sql("INSERT INTO thing VALUES ('3')")
    db.sql("UPDATE kind SET body = '[ 1 ]'")
    assert db.sql("SELECT body FROM thing").fetchall() == [([1],)]
    db.sql("ALTER TABLE kind ALTER body TYPE json; ALTER TABLE thing ALTER body TYPE json; DELETE FROM kind")
    assert db.sql("SELECT body FROM thing").fetchall() == []


@pytest.mark.parametrize("declared", ["json", "jsonb"])
def test_an_index_on_a_field_has_its_values_with_their_types(db: phantomdb.Database, declared: str) -> None:
    db.sql(f"""
        CREATE TABLE visit (id integer, body {declared});
        CREATE UNIQUE INDEX ON visit (body.code);
        CREATE INDEX ON visit (body.at) WITH (expire_after = '1 hour');
        ALTER TABLE visit ALTER body TYPE json""")
    for row in enumerate([{"code": 1}, {"code": "1"}, {"code": 2, "at": datetime.datetime(2020, 1, 1)}]):
        db.sql("INSERT INTO visit VALUES (?, ?)", row)
    with pytest.raises(e.UniqueViolation):
        db.sql("""INSERT INTO visit VALUES (9, '{"code": 1.0}')""")
    assert db.sql("SELECT id FROM visit ORDER BY id").fetchall() == [(0,), (1,)]


def test_programs_get_documents(both: phantomdb.Database) -> None:
    expected = [READ, PASSED, JSON_NULL, "a"]
    assert_identical([body for (body,) in both.sql("SELECT body FROM hook ORDER BY id")], expected)
    assert_identical(both.sql("SELECT array_agg(body ORDER BY id) FROM hook").scalar(), expected)
    assert_identical(both.sql("SELECT json_agg(body ORDER BY id) FROM hook").scalar(), [READ, PASSED, None, "a"])
    assert_identical(
        both.sql("SELECT body -> 'price', body ->> 'price' FROM hook WHERE id = 2").fetchone(), (0.1, "0.1")
    )
    assert_identical(both.frontend("sql").execute("SELECT body FROM hook WHERE id = 2").scalar(), PASSED)


def test_random_documents_come_back_identical(db: phantomdb.Database) -> None:
    chance = random.Random(1)
    scalars = [
        None,
        True,
        0,
        -7,
        10**18,
        10**30,
        0.1,
        -0.0,
        1e300,
        5e-324,
        math.inf,
        Decimal("1.50"),
        Decimal(-3),
        b"\2",
    ]

    def text() -> str:
        return "".join(chance.choices('a"\\,:[]{} \1\2\3é😀', k=chance.randrange(4)))

    def document(depth: int) -> Any:
        kind = chance.randrange(4 if depth else 2)
        if kind < 2:
            return chance.choice(scalars) if kind else text()
        items = [document(depth - 1) for _ in range(chance.randrange(4))]
        return items if kind == 2 else {text(): item for item in items}

    query = "SELECT j, j -> $2::text, j::text FROM (SELECT $1::json j) t"
    for _ in range(300):
        key, value = text(), document(3)
        whole, part, written = db.sql(query, [{key: value}, key]).fetchall()[0]
        assert_identical((whole, part), ({key: value}, JSON_NULL if value is None else value))
        assert db.sql("SELECT ?::json", [written]).scalar() == json.loads(written, parse_float=Decimal)


def test_no_text_has_the_marks_of_a_programs_scalars(both: phantomdb.Database, tmp_path: Path) -> None:
    assert both.sql("SELECT body::text, concat(body) FROM hook WHERE id = 2").fetchone() == (PASSED_AS_TEXT,) * 2
    table = both.sql("SELECT body, ARRAY[body] AS bodies FROM hook WHERE id = 2").arrow()
    assert table.to_pylist() == [{"body": PASSED_AS_TEXT, "bodies": [PASSED_AS_TEXT]}]
    for form in ("csv", "parquet", "jsonl"):
        both.sql(f"COPY (SELECT id + 10 AS id, body FROM hook WHERE id = 2) TO '{tmp_path / form}' (FORMAT {form})")
        both.sql(f"COPY hook FROM '{tmp_path / form}' (FORMAT {form})")
        assert both.sql("DELETE FROM hook WHERE id = 12 RETURNING body::text").scalar() == PASSED_AS_TEXT


@pytest.mark.slow
@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("SELECT '[1, 2]'::json = '[1,2]', '[1]'::json = '[1]'::jsonb", (True, True)),
        ("SELECT count(DISTINCT j::json) FROM (VALUES ('[1]'), ('[ 1]')) v (j)", (1,)),
        ("SELECT body @> '{\"id\": 2.5}', body ? 'a', (body -> 'id')::numeric FROM hook", (True, True, Decimal("2.5"))),
        ("SELECT (body || '{\"n\": 1}') -> 'n', jsonb_typeof(body), body['a'][0] FROM hook", (1, "object", 1)),
        (
            "WITH RECURSIVE r(j) AS (SELECT to_json(1) UNION ALL SELECT j||'2' FROM r WHERE j='1') TABLE r OFFSET 1",
            ([1, 2],),
        ),
        ("SELECT coalesce(NULL::jsonb, body), json_typeof(body::jsonb) FROM hook", (READ, "object")),
    ],
)
def test_json_has_what_jsonb_has(both: phantomdb.Database, query: str, expected: tuple[Any, ...]) -> None:
    both.sql("DELETE FROM hook WHERE id > 1")
    assert both.sql(query).fetchall() == [expected]


@pytest.mark.parametrize(
    ("index", "condition", "value"),
    [
        ("(body)", "body = ?", {"k": "7"}),
        ("((body ->> 'k'))", "body ->> 'k' = ?", "7"),
        ("(body.k)", "body ->> 'k' = ?", "7"),
        ("USING gin (body)", "body @> ?", {"k": "7"}),
        ("USING gin ((body -> 'k'))", "body -> 'k' @> ?", '"7"'),
    ],
)
def test_an_index_serves(db: phantomdb.Database, index: str, condition: str, value: Any) -> None:
    db.sql("INSERT INTO hook SELECT n + 100, json_build_object('k', n::text) FROM generate_series(1, 500) n")
    db.sql(f"CREATE INDEX found ON hook {index}; ANALYZE hook")
    assert "found" in str(db.sql(f"EXPLAIN SELECT id FROM hook WHERE {condition}", [value]).fetchall())
    assert db.sql(f"SELECT id FROM hook WHERE {condition}", [value]).fetchall() == [(107,)]


@pytest.mark.parametrize("declared", ["json", "jsonb"])
def test_an_index_on_a_field_finds_a_programs_scalars_by_their_text(db: phantomdb.Database, declared: str) -> None:
    moment = datetime.datetime(2020, 1, 2, 3, 4, 5, 6)
    moments = [moment, moment.replace(tzinfo=datetime.UTC), moment.date(), moment.time()]
    db.sql(f"CREATE TABLE t AS SELECT 0 id, json_build_object('k', n)::{declared} body FROM generate_series(1, 500) n")
    db.sql("CREATE INDEX found ON t (body.k); ANALYZE t")
    for number, scalar in enumerate([*moments, uuid.UUID(int=5), b"x", 0.1, math.inf, math.nan, "2020-13-45"], 1):
        db.sql("INSERT INTO t VALUES (?, ?)", [number, {"k": scalar}])
    query = "SELECT id FROM t WHERE body ->> 'k' = ?"
    assert "found" in str(db.sql(f"EXPLAIN {query}", ["x"]).fetchall())
    for number, text in db.sql("SELECT id, body ->> 'k' FROM t WHERE id > 0").fetchall():
        assert db.sql(query, [text]).fetchall() == [(number,)]


def test_an_index_is_named_after_the_column_and_its_field(db: phantomdb.Database) -> None:
    db.sql("CREATE INDEX ON hook USING gin (body); CREATE INDEX ON hook (body.a.b)")
    names = db.sql("SELECT indexname FROM pg_indexes WHERE tablename = 'hook' ORDER BY 1").fetchall()
    assert names == [("hook_body_a_b_idx",), ("hook_body_idx",), ("hook_pkey",)]


def test_documents_graphql_and_subscriptions_get_documents(db: phantomdb.Database) -> None:
    hooks = db.collection("hook")
    with (
        db.changes(["hook"]) as changes,
        db.live("SELECT body FROM hook WHERE id = 5") as live,
        hooks.watch() as events,
    ):
        assert next(live).rows == []
        hooks.insert_one({"id": 5, "body": {"z": 0.1, "a": "b"}})
        assert next(changes).changes[0].new == (5, {"z": 0.1, "a": "b"})
        assert next(live).steps[0].row == ({"z": 0.1, "a": "b"},)
        assert next(events)["fullDocument"]["body"] == {"z": 0.1, "a": "b"}
    assert db.sql("SELECT body::text FROM hook WHERE id = 5").scalar() == '{"z": 0.1, "a": "b"}'
    assert [found["id"] for found in hooks.find({"$or": [{"body.type": "paid"}, {"body": "a"}]})] == [1, 4]
    answer = db.graphql('{ hook(where: {body: {at: [{path: ["a"], eq: "b"}]}}) { body z: body(path: ["z"]) } }')
    assert json.loads(answer.json) == {"data": {"hook": [{"body": {"z": 0.1, "a": "b"}, "z": 0.1}]}}


def test_a_routine_keeps_the_text_and_converts_jsonb_as_jsonb(db: phantomdb.Database) -> None:
    db.sql("""
        CREATE FUNCTION both_texts(given json) RETURNS text[] LANGUAGE plpgsql AS $$
        DECLARE document jsonb := given;
        BEGIN RETURN ARRAY[given::text, document::json::text]; END $$""")
    assert db.sql("SELECT both_texts(?)", [{"bb": 1, "a": 2}]).scalar() == ['{"bb": 1, "a": 2}', '{"a": 2, "bb": 1}']


def test_definitions_of_0_2_0_take_json_for_jsonb_and_stay_usable(tmp_path: Path) -> None:
    function = (
        "FUNCTION wrapped(x json DEFAULT '1') RETURNS json LANGUAGE plpgsql AS 'BEGIN RETURN json_build_array(x); END'"
    )
    view = "VIEW v AS SELECT json_agg(r) AS a, wrapped(min(body)) AS w FROM (SELECT body, json_typeof(body) FROM t) r"
    with phantomdb.open(tmp_path, durability="none") as db:
        with json_as_jsonb(db):
            db.sql("CREATE TABLE t (body jsonb DEFAULT jsonb_build_object('bb', 1, 'a', 2))")
            db.sql(
                f"CREATE {function}; CREATE {view}".replace("json", "jsonb").replace("body) F", "body) json_typeof F")
            )
    with phantomdb.open(tmp_path, durability="none") as db:
        db.sql("INSERT INTO t DEFAULT VALUES")
        document = {"bb": 1, "a": 2}
        expected = [([{"body": document, "json_typeof": "object"}], [document])]
        assert db.sql("SELECT body::text, pg_typeof(body) FROM t").fetchall() == [('{"a": 2, "bb": 1}', "json")]
        for statement in ("SELECT", f"CREATE OR REPLACE {function}", f"CREATE OR REPLACE {view}"):
            db.sql(statement)
            assert db.sql("SELECT * FROM v").fetchall() == expected
        assert db.sql("SELECT wrapped()").scalar() == [1]
        db.sql("DROP VIEW v; DROP FUNCTION wrapped(json); ALTER TABLE t ALTER body TYPE json")
        db.sql("INSERT INTO t VALUES ('[ ]')")
        assert sorted(db.sql("SELECT body::text FROM t")) == [("[ ]",), ('{"a": 2, "bb": 1}',)]


def test_a_new_table_can_be_attached_to_one_of_an_earlier_release(db: phantomdb.Database) -> None:
    with json_as_jsonb(db):
        db.sql("CREATE TABLE hooks (id integer NOT NULL, body jsonb) PARTITION BY RANGE (id)")
    db.sql("ALTER TABLE hooks ATTACH PARTITION hook FOR VALUES FROM (1) TO (9)")
    assert db.sql("SELECT body FROM hooks WHERE id < 3 ORDER BY id").fetchall() == [(READ,), (PASSED,)]
