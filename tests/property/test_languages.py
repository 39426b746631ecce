"""One row, three languages: SQL, documents and GraphQL change and read the same rows in one transaction."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from pymongo.errors import DuplicateKeyError, WriteError

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.query.errors import CheckViolation, UniqueViolation

TABLES = """
CREATE COLLECTION people WITH (validator = '{"required": ["name"], "properties": {
    "_id": {"bsonType": "int"}, "name": {"bsonType": "string"}, "age": {"bsonType": ["int", "null"]}}}');
CREATE TABLE member (_id bigint PRIMARY KEY, name text NOT NULL CHECK (name <> ''), age bigint);
"""
Rows = dict[int, tuple[str, int | None]]


@pytest.fixture(scope="module")
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as database:
        database.sql(TABLES)
        yield database


class Language:
    """What a language does to the rows of a table. `at`: the database, or an open transaction."""

    def insert(self, at: Any, table: str, key: int, name: Any, age: int | None) -> None:
        raise NotImplementedError

    def set_age(self, at: Any, table: str, key: int, age: int | None) -> None:
        raise NotImplementedError

    def delete(self, at: Any, table: str, key: int) -> None:
        raise NotImplementedError

    def rows(self, at: Any, table: str) -> Rows:
        raise NotImplementedError


class Sql(Language):
    def insert(self, at: Any, table: str, key: int, name: Any, age: int | None) -> None:
        at.sql(f"INSERT INTO {table} (_id, name, age) VALUES (?, ?, ?)", [key, name, age])

    def set_age(self, at: Any, table: str, key: int, age: int | None) -> None:
        at.sql(f"UPDATE {table} SET age = ? WHERE _id = ?", [age, key])

    def delete(self, at: Any, table: str, key: int) -> None:
        at.sql(f"DELETE FROM {table} WHERE _id = ?", [key])

    def rows(self, at: Any, table: str) -> Rows:
        return {key: (name, age) for key, name, age in at.sql(f"SELECT _id, name, age FROM {table}")}


class Documents(Language):
    def insert(self, at: Any, table: str, key: int, name: Any, age: int | None) -> None:
        at.collection(table).insert_one({"_id": key, "name": name, "age": age})

    def set_age(self, at: Any, table: str, key: int, age: int | None) -> None:
        at.collection(table).update_one({"_id": key}, {"$set": {"age": age}})

    def delete(self, at: Any, table: str, key: int) -> None:
        at.collection(table).delete_one({"_id": key})

    def rows(self, at: Any, table: str) -> Rows:
        return {found["_id"]: (found["name"], found.get("age")) for found in at.collection(table).find({})}


class GraphQL(Language):
    def run(self, at: Any, text: str, **variables: Any) -> Any:
        response = at.graphql(text, variables)
        if response.errors:
            raise RuntimeError(response.errors[0]["extensions"]["code"])
        return response.data

    def insert(self, at: Any, table: str, key: int, name: Any, age: int | None) -> None:
        type_ = table.capitalize()
        self.run(
            at,
            f"mutation ($row: {type_}Insert!) {{ insert{type_}(rows: [$row]) {{ _id }} }}",
            row={"_id": key, "name": name, "age": age},
        )

    def set_age(self, at: Any, table: str, key: int, age: int | None) -> None:
        type_ = table.capitalize()
        self.run(
            at,
            f"mutation ($id: BigInt!, $set: {type_}Set!) {{ update{type_}(where: {{_id: {{eq: $id}}}}, "
            "set: $set) { _id } }",
            id=key,
            set={"age": age},
        )

    def delete(self, at: Any, table: str, key: int) -> None:
        self.run(
            at,
            f"mutation ($id: BigInt!) {{ delete{table.capitalize()}(where: {{_id: {{eq: $id}}}}) {{ _id }} }}",
            id=key,
        )

    def rows(self, at: Any, table: str) -> Rows:
        return {
            int(row["_id"]): (row["name"], None if row["age"] is None else int(row["age"]))
            for row in self.run(at, f"{{ {table} {{ _id name age }} }}")[table]
        }


LANGUAGES = (Sql(), Documents(), GraphQL())
REFUSED = (UniqueViolation, CheckViolation, WriteError, RuntimeError)
KEYS, AGES = st.integers(1, 3), st.none() | st.integers(-5, 5)
STEPS = st.one_of(
    st.tuples(st.just("insert"), KEYS, AGES),
    st.tuples(st.just("set_age"), KEYS, AGES),
    st.tuples(st.just("delete"), KEYS),
    st.tuples(st.sampled_from(["savepoint", "back"])),
)


def check(at: Any, table: str, expected: Rows) -> None:
    for language in LANGUAGES:
        assert language.rows(at, table) == expected, type(language).__name__


@pytest.mark.slow
@settings(suppress_health_check=[HealthCheck.function_scoped_fixture], max_examples=25, deadline=None)
@given(
    st.sampled_from(["people", "member"]),
    st.lists(st.tuples(st.sampled_from(LANGUAGES), STEPS), max_size=8),
    st.booleans(),
)
def test_any_language_sees_what_the_others_did(
    db: phantomdb.Database, table: str, steps: list[tuple[Language, tuple[Any, ...]]], is_kept: bool
) -> None:
    before = Sql().rows(db, table)
    rows, saved = dict(before), None
    with db.transaction() as txn:
        for language, (name, *arguments) in steps:
            if name == "savepoint":
                txn.sql("SAVEPOINT here")
                saved = dict(rows)
            elif name == "back":
                if saved is not None:
                    txn.sql("ROLLBACK TO here")
                    rows = dict(saved)
            elif name == "insert":
                key, age = arguments
                if key in rows:
                    with pytest.raises(REFUSED):
                        language.insert(txn, table, key, "again", age)
                else:
                    language.insert(txn, table, key, f"n{key}", age)
                    rows[key] = f"n{key}", age
            else:
                getattr(language, name)(txn, table, *arguments)
                if name == "delete":
                    rows.pop(arguments[0], None)
                elif arguments[0] in rows:
                    rows[arguments[0]] = rows[arguments[0]][0], arguments[1]
            check(txn, table, rows)
        if not is_kept:
            txn.rollback()
    check(db, table, rows if is_kept else before)


@pytest.mark.parametrize("table", ["people", "member"])
def test_a_violation_raises_each_languages_error_and_undoes_only_its_call(db: phantomdb.Database, table: str) -> None:
    """A constraint that is broken undoes the call alone; the transaction goes on."""
    with db.transaction() as txn:
        txn.sql(f"DELETE FROM {table}")
        for key, language in enumerate(LANGUAGES, 1):
            language.insert(txn, table, key, "x", key)
        with pytest.raises(UniqueViolation):
            LANGUAGES[0].insert(txn, table, 3, "y", 0)
        with pytest.raises(DuplicateKeyError):
            LANGUAGES[1].insert(txn, table, 1, "y", 0)
        with pytest.raises(RuntimeError, match="unique_violation"):
            LANGUAGES[2].insert(txn, table, 2, "y", 0)
        wrong: Any = 5 if table == "people" else ""  # by the validator; by CHECK
        with pytest.raises(CheckViolation):
            LANGUAGES[0].insert(txn, table, 9, wrong, 0)
        with pytest.raises(WriteError):
            LANGUAGES[1].insert(txn, table, 9, wrong, 0)
        with pytest.raises(RuntimeError, match="check_violation" if table == "member" else "BAD_USER_INPUT"):
            LANGUAGES[2].insert(txn, table, 9, wrong, 0)
        check(txn, table, {1: ("x", 1), 2: ("x", 2), 3: ("x", 3)})
