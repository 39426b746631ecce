"""Collections in SQL: columns, changes of fields, validators, indexes, and values that differ from their fellows."""

from __future__ import annotations

import datetime
from collections.abc import Iterator
from typing import Any

import pytest
from bson import ObjectId

from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import QueryError
from tests.support.sql.database import sql_database

pytestmark = pytest.mark.variants("no-shortcuts", "sharded")

PEOPLE = """
CREATE COLLECTION people;
CREATE INDEX people_age ON people (age);
CREATE INDEX people_zip ON people (at.zip);
CREATE TABLE town (id integer PRIMARY KEY, zip text, low integer);
INSERT INTO people (_id, name, age, at) VALUES (1, 'Ada', 36, '{"zip": "1"}'::jsonb),
                                              (2, 'Bob', 41, '{"zip": "2"}'::jsonb);
INSERT INTO town VALUES (1, '1', 36), (2, '2', 50);
"""


@pytest.fixture
def sql() -> Iterator[SqlSession]:
    with sql_database(PEOPLE) as session:
        yield session


def test_fields_are_read_as_columns(sql: SqlSession) -> None:
    found = sql.execute("SELECT * FROM people WHERE _id = 1")
    assert found.names == ("_id", "name", "age", "at", "_doc")
    assert [str(type_) for type_ in found.types] == ["bigint", "text", "bigint", "jsonb", "jsonb"]
    assert found.fetchall() == [(1, "Ada", 36, {"zip": "1"}, {"_id": 1, "name": "Ada", "age": 36, "at": {"zip": "1"}})]
    assert sql.execute("SELECT at.zip, nothing, people.age / 5 FROM people ORDER BY age").fetchall() == [
        ("1", None, 7),
        ("2", None, 8),
    ]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (
            "INSERT INTO people (_id, name, tags) VALUES (3, 'Eve', '[1, 2.5]'::jsonb) RETURNING _doc",
            {"_id": 3, "name": "Eve", "tags": [1, 2.5]},
        ),
        ("INSERT INTO people (_id, score, n) VALUES (3, 1.5, NULL) RETURNING _doc", {"_id": 3, "score": 1.5}),
        (
            'INSERT INTO people (_doc) VALUES (\'{"_id": "x", "a": {"b": 2.5}}\') RETURNING _doc',
            {"_id": "x", "a": {"b": 2.5}},
        ),
        (
            "INSERT INTO people (_id, name) SELECT id + 10, zip FROM town WHERE id = 2 RETURNING _doc",
            {"_id": 12, "name": "2"},
        ),
        (
            "UPDATE people SET age = age + 1, at.zip = '9', at.no = 'x', name = NULL WHERE _id = 1 RETURNING _doc",
            {"_id": 1, "age": 37, "at": {"zip": "9", "no": "x"}},
        ),
        (
            "UPDATE people p SET p.age = t.low FROM town t WHERE t.zip = p.at.zip AND t.id = 2 RETURNING p._doc",
            {"_id": 2, "name": "Bob", "age": 50, "at": {"zip": "2"}},
        ),
        (
            "UPDATE people SET _doc = '{\"_id\": 1, \"new\": true}' WHERE name = 'Ada' RETURNING _doc",
            {"_id": 1, "new": True},
        ),
        (
            (
                "INSERT INTO people (_id, n) VALUES (1, 5) "
                "ON CONFLICT (_id) DO UPDATE SET age = 36 + excluded.n RETURNING _doc"
            ),
            {"_id": 1, "name": "Ada", "age": 41, "at": {"zip": "1"}},
        ),
        (
            "DELETE FROM people WHERE at.zip = '1' RETURNING _doc",
            {"_id": 1, "name": "Ada", "age": 36, "at": {"zip": "1"}},
        ),
    ],
)
@pytest.mark.parametrize("executor", ["auto", "vector"])
def test_sql_changes_the_fields_of_documents(
    sql: SqlSession, text: str, expected: dict[str, Any], executor: str
) -> None:
    sql.execute(f"SET phantomdb.executor = {executor}")
    found = sql.execute(text).fetchall()
    assert found == [(expected,)]
    assert list(found[0][0]) == list(expected) and "Decimal" not in repr(found)
    sql.execute("SET phantomdb.executor = auto")
    if not text.startswith("DELETE"):
        assert sql.execute("SELECT _doc FROM people WHERE _id = ?", [expected["_id"]]).fetchall() == [(expected,)]


def test_system_catalogs_list_the_inferred_columns_of_a_collection(sql: SqlSession) -> None:
    assert sql.execute(
        "SELECT column_name, data_type, is_nullable FROM information_schema.columns WHERE table_name = "
        "'people' ORDER BY ordinal_position"
    ).fetchall() == [
        ("_id", "bigint", "NO"),
        ("name", "text", "YES"),
        ("age", "bigint", "YES"),
        ("at", "jsonb", "YES"),
        ("_doc", "jsonb", "NO"),
    ]
    assert sql.execute("SELECT count(*) FROM pg_attribute WHERE attrelid = 'people'::regclass").scalar() == 5


def test_an_id_that_is_not_given_is_an_object_id(sql: SqlSession) -> None:
    made = sql.execute("INSERT INTO people (name) VALUES ('a'), ('b') RETURNING _id").fetchall()
    assert all(type(identity) is ObjectId for (identity,) in made) and made[0] < made[1]
    assert sql.execute("SELECT name FROM people WHERE _id = 2").fetchall() == [("Bob",)]
    assert sql.execute("SELECT _id::text FROM people WHERE name = 'a'").scalar() == str(made[0][0])
    assert [row[0] for row in sql.execute("SELECT _id FROM people ORDER BY _id DESC LIMIT 2")] == [
        made[1][0],
        made[0][0],
    ]


def test_statements_adapt_when_a_field_gets_values_of_another_type(sql: SqlSession) -> None:
    sql.execute("BEGIN")
    sql.execute("INSERT INTO people (_id, name, age) SELECT i, 'x', i FROM generate_series(100, 700) i")
    sql.execute("COMMIT")
    assert sql.execute("SELECT sum(age), pg_typeof(max(age)) FROM people WHERE _id < 9").fetchall() == [(77, "bigint")]
    sql.execute("UPDATE people SET age = 1.5 WHERE _id = 2")  # one of so many is not looked for again
    text = "SELECT sum(age) FROM people WHERE _id < ?"
    for _ in range(2):
        assert sql.execute(text, [100]).scalar() == 37.5
    sql.execute("BEGIN")
    assert sql.execute("UPDATE people SET age = 'old' WHERE _id = 2 RETURNING age").scalar() == "old"
    assert sql.execute("SELECT age FROM people WHERE _id < 100 ORDER BY _id").fetchall() == [(36,), ("old",)]
    with pytest.raises(QueryError, match="CAST"):
        sql.execute(text, [100])
    sql.execute("ROLLBACK")
    assert sql.execute("SELECT count(*) FROM people WHERE age > 36 AND age < 37 OR age = 1.5").scalar() == 1
    sql.execute("CREATE TABLE copy AS SELECT _id, age FROM people WHERE _id < 3")
    assert sql.execute("SELECT * FROM copy ORDER BY 1").fetchall() == [(1, 36.0), (2, 1.5)]


def test_any_field_name_is_accepted_in_an_empty_collection(sql: SqlSession) -> None:
    sql.execute("CREATE COLLECTION none")
    assert sql.execute("UPDATE none SET a = a + 1, b = lower(b) WHERE c > 5").row_count == 0
    assert sql.execute("SELECT sum(a), max(b) FROM none").fetchall() == [(None, None)]


@pytest.mark.parametrize(
    ("text", "access"),
    [
        ("SELECT name FROM people WHERE _id = 2", "people_pkey of people: 1 equal"),
        ("SELECT name FROM people WHERE age = 41", "people_age of people: 1 equal"),
        ("SELECT name FROM people WHERE at.zip = '2'", "people_zip of people: 1 equal"),
        ("SELECT p.name FROM town t JOIN people p ON p._id = t.id WHERE t.id = 2", "people_pkey of people: 1 equal"),
        ("SELECT p.name FROM town t JOIN people p ON p.at.zip = t.zip WHERE t.id = 2", "people_zip of people: 1 equal"),
    ],
)
def test_queries_of_collections_use_indexes(sql: SqlSession, text: str, access: str) -> None:
    sql.execute(
        "INSERT INTO people (_id, age, at) SELECT i, i, jsonb_build_object('zip', i::text) "
        "FROM generate_series(100, 700) i"
    )
    plan = "\n".join(row[0] for row in sql.execute("EXPLAIN " + text))
    assert access in plan, plan
    assert sql.execute(text).fetchall() == [("Bob",)]


def test_validators_hold_for_sql(sql: SqlSession) -> None:
    sql.execute("""CREATE COLLECTION v WITH (validator = '{"required": ["name"], "properties": {
                   "name": {"type": "string"}, "born": {"bsonType": "date"}}}')""")
    assert sql.execute("INSERT INTO v (_id, name, born) VALUES (1, 'a', '2000-01-02') RETURNING born").scalar() == (
        datetime.datetime(2000, 1, 2, tzinfo=datetime.UTC)
    )
    for text in ("INSERT INTO v (_id) VALUES (2)", "UPDATE v SET name = 5", "UPDATE v SET name = NULL"):
        with pytest.raises(QueryError, match="validator") as caught:
            sql.execute(text)
        assert caught.value.sqlstate == "23514" and '"name"' in (caught.value.detail or "")
    assert sql.execute("SELECT * FROM v").names == ("_id", "name", "born", "_doc")


@pytest.mark.parametrize(
    ("text", "sqlstate"),
    [
        ("INSERT INTO people VALUES (1, 2)", "42601"),
        ("UPDATE people SET name.x = 1", "42804"),
        ("UPDATE people SET a = 1, a.b = 2", "42701"),
        ("INSERT INTO people (_doc) VALUES ('[1]')", "42804"),
        ("SELECT name, age FROM people GROUP BY name", "42803"),
        ("INSERT INTO people (_id) VALUES (1)", "23505"),
    ],
)
def test_wrong_statements_have_their_sqlstates(sql: SqlSession, text: str, sqlstate: str) -> None:
    with pytest.raises(QueryError) as caught:
        sql.execute(text)
    assert caught.value.sqlstate == sqlstate


def test_collections_are_read_by_views_and_as_arrow(sql: SqlSession) -> None:
    sql.execute("CREATE VIEW old AS SELECT name, age FROM people WHERE age > 40")
    sql.execute("UPDATE people SET age = 99 WHERE name = 'Ada'")
    assert sql.execute("SELECT name FROM old ORDER BY name").fetchall() == [("Ada",), ("Bob",)]
    table = sql.execute("SELECT name, age FROM people ORDER BY _id").arrow()
    assert [str(field.type) for field in table.schema] == ["string", "int64"]
