"""Known fields: of columns, of validators, of documents; when they are looked for again."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from decimal import Decimal
from typing import Any

import pytest
from bson import ObjectId
from hypothesis import given
from hypothesis import strategies as st

from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.planning.known_fields import (
    MAX_DEPTH,
    MAX_FIELDS,
    Field,
    KnownFields,
    fields_of_collection,
    known_fields,
)
from phantomdb.query.values import TEXT, Kind
from tests.support.sql.database import sql_database


def shown(fields: Iterator[Field] | tuple[Field, ...]) -> dict[str, Any]:
    """name -> its type as text, or (type, fields inside)."""
    return {field.name: (str(field.type), shown(field.fields)) if field.fields else str(field.type) for field in fields}


DOCUMENTS: list[tuple[Any, dict[str, Any]]] = [
    (ObjectId(), {"name": "Ada", "age": 36, "at": {"zip": "1", "geo": [1, 2.5]}, "tags": ["x", None], "no": None}),
    (ObjectId(), {"name": "Bob", "age": 1.5, "lines": [{"a": 1}, {"b": "x"}], "mixed": 1, "total": 1}),
    (ObjectId(), {"mixed": [1], "total": Decimal("1.5"), "lists": [[1], [2]], "tags": []}),
]


def test_fields_are_inferred_from_documents() -> None:
    assert shown(fields_of_collection("", DOCUMENTS)) == {
        "_id": "objectid",
        "name": "text",
        "age": "double precision",
        "at": ("jsonb", {"zip": "text", "geo": "double precision[]"}),
        "tags": "text[]",
        "no": "any",
        "lines": ("jsonb[]", {"a": "bigint", "b": "text"}),
        "mixed": "any",
        "total": "numeric",
        "lists": "bigint[][]",
    }


def test_declared_fields_come_before_inferred_ones() -> None:
    schema = {
        "required": ["name", "age"],
        "properties": {
            "code": {"bsonType": ["int", "null"]},
            "name": {"bsonType": "string"},
            "age": {"type": "number"},
            "at": {"bsonType": "object", "properties": {"city": {"type": "string"}}},
            "notes": {"bsonType": "array", "items": {"bsonType": "date"}},
            "free": {},
        },
    }
    expected = {
        "_id": "any",
        "code": "bigint",
        "name": "text",
        "age": "double precision",
        "at": ("jsonb", {"city": "text"}),
        "notes": "timestamp with time zone[]",
        "free": "any",
    }
    declared = known_fields(fields_of_collection(json.dumps({"$jsonSchema": schema}), []))
    assert shown(declared.fields) == expected
    assert [field.name for field in declared if field.is_required] == ["_id", "name", "age"]
    found = known_fields(fields_of_collection(json.dumps({"$jsonSchema": schema}), DOCUMENTS))
    assert list(shown(found.fields)) == [*expected, "tags", "no", "lines", "mixed", "total", "lists"]
    assert shown(found.fields)["at"] == ("jsonb", {"city": "text", "zip": "text", "geo": "double precision[]"})
    assert [field.name for field in found if field.is_required] == ["_id"]  # a document has neither name nor age


def test_inferred_fields_are_bounded_in_number_and_depth() -> None:
    deep: dict[str, Any] = {}
    for _ in range(50):
        deep = {"a": deep}
    known = known_fields(fields_of_collection("", [(1, {"m": {str(n): n for n in range(MAX_FIELDS + 1)}, **deep})]))
    assert known.find("m") == Field("m", known.fields[2].type) and not known.fields[1].fields
    assert known.find(*"a" * MAX_DEPTH) and not known.find(*"a" * (MAX_DEPTH + 1))


VALUES = st.recursive(
    st.none() | st.booleans() | st.integers(-9, 9) | st.floats(allow_nan=False) | st.text(max_size=2),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.sampled_from("abc"), inner, max_size=3),
    max_leaves=8,
)
CLASSES: dict[Kind, tuple[type, ...]] = {
    Kind.BOOL: (bool,),
    Kind.INT: (int,),
    Kind.FLOAT: (int, float),
    Kind.TEXT: (str,),
    Kind.JSON: (dict,),
    Kind.ARRAY: (list,),
}


@pytest.mark.slow
@pytest.mark.heavy
@given(st.lists(st.dictionaries(st.sampled_from("abcd"), VALUES, max_size=4), max_size=5))
def test_every_value_has_the_type_that_is_told(documents: list[dict[str, Any]]) -> None:
    sample = list(enumerate(documents))
    known = known_fields(fields_of_collection("", sample))
    assert known == known_fields(fields_of_collection("", sample))

    def check(fields: Mapping[str, Field], document: dict[str, Any]) -> None:
        for name, value in document.items():
            field = fields[name]
            if value is not None and field.type.kind is not Kind.ANY:
                assert isinstance(value, CLASSES[field.type.kind]), (name, value, field)
                if isinstance(value, dict):
                    check({inner.name: inner for inner in field.fields}, value)

    for document in documents:
        check({field.name: field for field in known}, document)


@pytest.fixture
def sql() -> Iterator[SqlSession]:
    with sql_database("CREATE COLLECTION c; CREATE TABLE t (id integer PRIMARY KEY, a text NOT NULL, b numeric)") as it:
        yield it


def fields(sql: SqlSession, name: str) -> KnownFields:
    table = sql.session.catalog.find_table("main", "public", name)
    assert table is not None
    return sql.session.engine.fields.of(table, sql.session.rows)


def test_the_fields_of_a_strict_table_are_its_columns(sql: SqlSession) -> None:
    assert [(field.name, str(field.type), field.is_required) for field in fields(sql, "t")] == [
        ("id", "integer", True),
        ("a", "text", True),
        ("b", "numeric", False),
    ]


def test_inferred_fields_and_their_version_follow_inserts_and_deletes(sql: SqlSession) -> None:
    versions = [sql.session.engine.fields.version(sql.session.catalog)]
    for number, expected in enumerate([["_id", "a"], ["_id", "a", "b"]]):
        sql.execute("INSERT INTO c (_id, _fields) VALUES (?, ?)", [number, {expected[-1]: 1}])
        assert [field.name for field in fields(sql, "c")] == expected
        versions.append(sql.session.engine.fields.version(sql.session.catalog))
    assert len(set(versions)) == 3
    sql.execute("DELETE FROM c WHERE _id = 1")
    assert sql.session.engine.fields.version(sql.session.catalog) == versions[1]


def test_a_transaction_sees_what_it_wrote(sql: SqlSession) -> None:
    sql.execute("INSERT INTO c (_id, _fields) VALUES (1, '{\"a\": 1}')")
    sql.execute("BEGIN")
    sql.execute('INSERT INTO c (_id, _fields) VALUES (2, \'{"a": 1.5, "b": {"x": 1}}\')')
    assert shown(fields(sql, "c").fields) == {"_id": "bigint", "a": "numeric", "b": ("jsonb", {"x": "bigint"})}
    sql.execute("DELETE FROM c WHERE _id = 2")
    assert shown(fields(sql, "c").fields) == {"_id": "bigint", "a": "bigint"}
    sql.execute("ROLLBACK")


def test_an_id_that_stands_in_the_document_too_is_one_field(sql: SqlSession) -> None:
    sql.execute("INSERT INTO c (_id, a) VALUES (1.5, 1)")
    assert [field.name for field in fields(sql, "c")] == ["_id", "a"]
    assert sql.execute("SELECT _doc FROM c WHERE _id = 1.5").scalar() == {"a": 1, "_id": 1.5}


def test_fields_of_a_large_collection_are_inferred_again_only_after_many_changes(sql: SqlSession) -> None:
    sql.execute("INSERT INTO c (_id, _fields) SELECT i, '{\"a\": 1}' FROM generate_series(1, 1000) i")
    assert fields(sql, "c").find("a")
    sql.execute("INSERT INTO c (_id, _fields) VALUES (0, '{\"b\": 1}')")
    assert not fields(sql, "c").find("b")
    sql.execute("UPDATE c SET _fields = '{\"b\": 1}' WHERE _id <= 200")
    assert fields(sql, "c").find("b")


def test_common_fields_stay_known_when_the_field_limit_is_reached() -> None:
    """However many other fields some of them have."""
    documents = [(n, {"name": "a", "price": n, **{f"attribute {n % 60} {k}": n for k in range(5)}}) for n in range(600)]
    documents.append((-1, {"name": "odd", **{f"key {k}": k for k in range(5000)}}))
    for sample in (documents, documents[::-1]):
        known = known_fields(fields_of_collection("", sample))
        assert len(known.fields) == MAX_FIELDS + 1
        assert known.find("name").type == TEXT and known.find("price").count == 600
        assert known.find("key 4999") is None
