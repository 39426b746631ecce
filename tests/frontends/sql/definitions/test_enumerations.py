"""Enumerated types: only their labels are taken, and they are ordered as they were listed."""

from __future__ import annotations

import io
from collections.abc import Iterator
from typing import Any

import pyarrow as pa
import pytest

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query import errors as e
from phantomdb.query.catalog.codec import decode, encode
from phantomdb.query.catalog.objects import Column
from phantomdb.query.values import Enumeration, enumerated
from tests.support.sql.database import sql_database

SETUP = """
CREATE TYPE mood AS ENUM ('sad', 'ok', 'happy');
CREATE TABLE person (id integer PRIMARY KEY, name text, now mood NOT NULL DEFAULT 'ok',
                     CHECK (now > 'sad' OR name <> 'Moe'));
INSERT INTO person (id, name, now) VALUES (1, 'Moe', 'happy'), (2, 'Larry', 'sad'), (3, 'Curly', DEFAULT);
"""


@pytest.fixture
def sql() -> Iterator[SqlSession]:
    with sql_database(SETUP) as session:
        yield session


def rows(sql: SqlSession, text: str, parameters: Any = ()) -> list[tuple[Any, ...]]:
    return [tuple(row) for row in sql.execute(text, parameters).fetchall()]


@pytest.mark.slow
@pytest.mark.parametrize("executor", ["row", "vector"])
@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("SELECT name FROM person WHERE now > 'sad' ORDER BY now", [("Curly",), ("Moe",)]),
        ("SELECT name, now FROM person ORDER BY now DESC", [("Moe", "happy"), ("Curly", "ok"), ("Larry", "sad")]),
        ("SELECT DISTINCT now FROM person ORDER BY now", [("sad",), ("ok",), ("happy",)]),
        ("SELECT min(now), max(now), max(now)::text || '!' FROM person", [("sad", "happy", "happy!")]),
        ("SELECT max(now) FROM person WHERE id > 9", [(None,)]),
        ("SELECT now, count(*) FROM person GROUP BY now HAVING max(now) < 'happy' ORDER BY 1", [("sad", 1), ("ok", 1)]),
        ("SELECT name FROM person WHERE now BETWEEN 'ok' AND 'happy' AND now IN ('ok', 'sad')", [("Curly",)]),
        ("SELECT now FROM person UNION SELECT 'sad'::mood ORDER BY 1", [("sad",), ("ok",), ("happy",)]),
        (
            "SELECT greatest(now, 'ok'), least(now, 'ok') FROM person ORDER BY id",
            [("happy", "ok"), ("ok", "sad"), ("ok", "ok")],
        ),
        (
            "SELECT enum_range(NULL::mood), enum_first(NULL::mood), enum_last(now) FROM person WHERE id = 1",
            [(["sad", "ok", "happy"], "sad", "happy")],
        ),
    ],
)
def test_queries_follow_the_order_of_labels(sql: SqlSession, executor: str, query: str, expected: list[Any]) -> None:
    sql.execute(f"SET phantomdb.executor TO {executor}")
    assert rows(sql, query) == expected


def test_aggregates_and_windows_follow_the_order_of_labels(sql: SqlSession) -> None:
    assert rows(sql, "SELECT array_agg(name ORDER BY now) FROM person") == [(["Larry", "Curly", "Moe"],)]
    assert rows(sql, "SELECT max(now) OVER (ORDER BY id DESC), rank() OVER (ORDER BY now) FROM person ORDER BY id") == [
        ("happy", 3),
        ("ok", 1),
        ("ok", 2),
    ]


def test_only_labels_are_taken() -> None:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as db:
        db.sql(SETUP)
        for _ in range(3):  # the last ones are plain statements
            db.sql("INSERT INTO person VALUES (?, ?, ?) ON CONFLICT (id) DO NOTHING", (4, "Shemp", "sad"))
            db.sql("UPDATE person SET now = ? WHERE id = ?", ("ok", 4))
            assert db.sql("SELECT now FROM person WHERE id = ?", (4,)).fetchall() == [("ok",)]
            assert db.sql("SELECT id FROM person WHERE now = ?", ("happy",)).fetchall() == [(1,)]
            for text, parameters in (
                ("INSERT INTO person VALUES (?, ?, ?)", (5, "x", "angry")),
                ("UPDATE person SET now = ? WHERE id = ?", ("angry", 4)),
                ("SELECT 'angry'::mood", ()),
                ("SELECT * FROM person WHERE now = 'angry'", ()),
            ):
                with pytest.raises(e.InvalidTextRepresentation):
                    db.sql(text, parameters)
        db.load("person", pa.table({"id": [6], "name": ["Joe"], "now": ["sad"]}))
        with pytest.raises(e.QueryError):
            db.load("person", pa.table({"id": [7], "name": ["Joe"], "now": ["angry"]}))
        db.sql("COPY person FROM ?", (io.BytesIO(b"8\tIke\tok\n"),))
        with pytest.raises(e.QueryError):
            db.sql("COPY person FROM ?", (io.BytesIO(b"9\tIke\tangry\n"),))
        db.collection("person").insert_one({"id": 10, "name": "Jo", "now": "happy"})
        with pytest.raises(Exception, match="angry"):
            db.collection("person").insert_one({"id": 11, "name": "Jo", "now": "angry"})
        assert db.sql("SELECT id, now FROM person WHERE id > 4 ORDER BY id").fetchall() == [
            (6, "sad"),
            (8, "ok"),
            (10, "happy"),
        ]
        assert [found["now"] for found in db.collection("person").find({"id": 1})] == ["happy"]


def test_graphql_orders_and_compares_enums_by_label_order() -> None:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as db:
        db.sql(SETUP)
        found, cursor = [], None
        while True:
            answer = db.graphql(
                """query ($after: Cursor) {
                personConnection(first: 1, after: $after, orderBy: [{now: DESC}]) {
                    nodes { id now } pageInfo { endCursor hasNextPage } } }""",
                {"after": cursor},
            )
            page = answer.data["personConnection"]
            found += [node["now"] for node in page["nodes"]]
            cursor = page["pageInfo"]["endCursor"]
            if not page["pageInfo"]["hasNextPage"]:
                break
        assert found == ["happy", "ok", "sad"]
        assert db.graphql('{ person(where: {now: {gt: "sad"}}, orderBy: [{now: ASC}]) { id } }').data == {
            "person": [{"id": 3}, {"id": 1}]
        }


def test_add_value_puts_the_label_at_the_given_position(sql: SqlSession) -> None:
    sql.execute("CREATE VIEW fine AS SELECT name FROM person WHERE now >= 'ok' ORDER BY now DESC")
    sql.execute(
        "ALTER TYPE mood ADD VALUE 'furious' BEFORE 'sad'; ALTER TYPE mood ADD VALUE 'merry' AFTER 'ok'; "
        "ALTER TYPE mood ADD VALUE 'blissful'; ALTER TYPE mood ADD VALUE IF NOT EXISTS 'ok'"
    )
    assert rows(sql, "SELECT enum_range(NULL::mood)") == [(["furious", "sad", "ok", "merry", "happy", "blissful"],)]
    sql.execute("INSERT INTO person VALUES (4, 'a', 'furious'), (5, 'b', 'merry'), (6, 'c', 'blissful')")
    assert [name for (name,) in rows(sql, "SELECT name FROM person ORDER BY now")] == [
        "a",
        "Larry",
        "Curly",
        "b",
        "Moe",
        "c",
    ]
    assert [name for (name,) in rows(sql, "SELECT * FROM fine")] == ["c", "Moe", "b", "Curly"]
    with pytest.raises(e.CheckViolation):  # furious is less than sad by now
        sql.execute("UPDATE person SET now = 'furious' WHERE name = 'Moe'")
    for text, error in (
        ("ADD VALUE 'ok'", e.DuplicateObject),
        ("ADD VALUE 'x' BEFORE 'nix'", e.InvalidParameterValue),
        ("ADD VALUE ''", e.InvalidNameSyntax),
        ("RENAME VALUE 'ok' TO 'sad'", e.DuplicateObject),
    ):
        with pytest.raises(error):
            sql.execute(f"ALTER TYPE mood {text}")


def test_rename_value_updates_rows_defaults_and_views(sql: SqlSession) -> None:
    sql.execute("ALTER TABLE person ADD COLUMN before mood[] DEFAULT '{ok,sad}'; CREATE INDEX ON person (now)")
    sql.execute("CREATE VIEW fine AS SELECT name FROM person WHERE now = 'ok'")
    sql.execute("ALTER TYPE mood RENAME VALUE 'ok' TO 'all right'")
    assert rows(sql, "SELECT now, before FROM person ORDER BY now") == [
        ("sad", ["all right", "sad"]),
        ("all right", ["all right", "sad"]),
        ("happy", ["all right", "sad"]),
    ]
    assert rows(sql, "INSERT INTO person (id, name) VALUES (4, 'Shemp') RETURNING now") == [("all right",)]
    assert rows(sql, "SELECT name FROM fine ORDER BY name") == [("Curly",), ("Shemp",)]
    with pytest.raises(e.InvalidTextRepresentation):
        sql.execute("SELECT 'ok'::mood")


def test_dropping_a_type_takes_its_dependents_along(sql: SqlSession) -> None:
    sql.execute(
        "CREATE SCHEMA s; CREATE TYPE s.size AS ENUM ('S', 'L'); CREATE TABLE shirt (a s.size, b s.size[]); "
        "INSERT INTO shirt VALUES ('S', '{L,S}'); ALTER TYPE mood RENAME TO state"
    )
    assert rows(sql, "SELECT a, b FROM shirt WHERE a < 'L'::s.size") == [("S", ["L", "S"])]
    for text, error in (
        ("SELECT 'S'::size", e.UndefinedObject),
        ("SELECT 'ok'::mood", e.UndefinedObject),
        ("CREATE TYPE state AS ENUM ()", e.DuplicateObject),
        ("DROP TYPE state", e.DependentObjects),
        ("CREATE TYPE x AS ENUM ('a', 'a')", e.DuplicateObject),
        ("DROP TYPE x", e.UndefinedObject),
        ("DROP SCHEMA s", e.DependentObjects),
    ):
        with pytest.raises(error):
            sql.execute(text)
    sql.execute("CREATE VIEW v AS SELECT 'ok'::state AS a; DROP TYPE IF EXISTS state, x CASCADE; DROP SCHEMA s CASCADE")
    assert rows(sql, "SELECT * FROM person WHERE id = 1") == [(1, "Moe")]
    assert rows(sql, "SELECT table_name FROM information_schema.tables WHERE table_schema = 'public' ORDER BY 1") == [
        ("person",),
        ("shirt",),
    ]


def test_the_catalogs_describe_an_enumerated_type(sql: SqlSession) -> None:
    assert rows(
        sql,
        """SELECT format_type(a.atttypid, a.atttypmod), t.typtype, string_agg(e.enumlabel, ',' ORDER BY
        e.enumsortorder) FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid JOIN pg_enum e ON e.enumtypid = t.oid
        WHERE a.attrelid = 'person'::regclass GROUP BY 1, 2""",
    ) == [("mood", "e", "sad,ok,happy")]
    assert rows(
        sql, "SELECT data_type, udt_schema, udt_name FROM information_schema.columns WHERE column_name = 'now'"
    ) == [("USER-DEFINED", "public", "mood")]
    assert rows(sql, "SELECT pg_typeof(now), regtype('mood'::regtype) FROM person LIMIT 1") == [("mood", "mood")]


def test_the_stored_bytes_of_an_enumerated_column_stay_the_same() -> None:
    """As docs/internals/formats-catalog.md has it; written by the first version with enumerated types."""
    stored = bytes.fromhex(STORED)
    column = Column(3, "now", enumerated(Enumeration(14, 2, "mood", ("sad", "ok", "happy"))), False)
    assert decode(stored, Column) == column and encode(column) == stored


STORED = (
    "92a6436f6c756d6e84a2696403a46e616d65a36e6f77a47479706592a45479706582a46b696e6492a44b696e6405ab656e756d65726174"
    "696f6e92ab456e756d65726174696f6e84a269640ea6736368656d6102a46e616d65a46d6f6f64a66c6162656c7394a174a3736164a26f"
    "6ba56861707079ab69735f6e756c6c61626c65c2"
)
