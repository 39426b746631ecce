"""What each role may do: every kind of statement, whichever way it runs."""

from __future__ import annotations

from collections.abc import Iterator
from copy import deepcopy
from pathlib import Path
from typing import Any

import pytest
from pymongo import InsertOne

from phantomdb.embedded.database import Database
from phantomdb.frontends.document.collection import Collection
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.query.errors import InsufficientPrivilege
from phantomdb.query.roles import Role
from tests.support.sql.database import sql_database

SETUP = """
CREATE TABLE item (id integer PRIMARY KEY, name text); INSERT INTO item VALUES (1, 'one'), (2, 'two');
CREATE SEQUENCE counter; CREATE VIEW names AS SELECT name FROM item
"""
# Each may be run again and again by whoever may run it. {file}: one that is there.
STATEMENTS: dict[Role, tuple[str, ...]] = {
    Role.READER: (
        "SELECT * FROM item",
        "SELECT name FROM item WHERE id = 1",
        "SELECT count(*) FROM names",
        "TABLE item",
        "EXPLAIN ANALYZE SELECT * FROM item",
        "EXPLAIN DELETE FROM item",
        "SET search_path = public",
        "SHOW timezone",
        "BEGIN; SELECT 1; COMMIT",
        "VALUES (1)",
    ),
    Role.WRITER: (
        "INSERT INTO item VALUES (3, 'three') ON CONFLICT DO NOTHING",
        "UPDATE item SET name = 'x' WHERE id = 1",
        "UPDATE item SET name = 'x'",
        "DELETE FROM item WHERE id = 9",
        "DELETE FROM item WHERE id = 9 RETURNING *",
        "MERGE INTO item USING (VALUES (9)) s(id) ON item.id = s.id WHEN MATCHED THEN DELETE",
        "WITH gone AS (SELECT 9 AS id) DELETE FROM item USING gone WHERE item.id = gone.id",
        "TRUNCATE TABLE item",
        "SELECT nextval('counter')",
        "SELECT setval('counter', 5)",
        "ALTER SEQUENCE counter RESTART",
        "SELECT id FROM item FOR UPDATE",
        "BEGIN; LOCK TABLE item; COMMIT",
        "EXPLAIN ANALYZE DELETE FROM item WHERE id = 9",
        "ANALYZE item",
        "DEALLOCATE ALL; PREPARE a AS DELETE FROM item WHERE id = $1; EXECUTE a(9)",
        "SET default_transaction_read_only = off; DELETE FROM item WHERE id = 9",
    ),
    Role.ADMIN: (
        "CREATE TABLE other (x integer); DROP TABLE other",
        "ALTER TABLE item ADD COLUMN x integer; ALTER TABLE item DROP COLUMN x",
        "CREATE INDEX i ON item (name); DROP INDEX i",
        "COMMENT ON TABLE item IS 'x'",
        "CREATE TABLE other AS SELECT * FROM item; DROP TABLE other",
        "CREATE OR REPLACE VIEW names AS SELECT name FROM item",
        "CREATE SCHEMA s; DROP SCHEMA s",
        "COPY item TO '{file}'",
        "COPY (SELECT 1) TO '{file}'",
        "COPY item FROM '{file}'",
        "CHECKPOINT",
    ),
}
CASES = [(least, text) for least, texts in STATEMENTS.items() for text in texts]


@pytest.fixture(scope="module")
def database() -> Iterator[Database]:
    with sql_database(SETUP) as sql:
        yield sql.session._database


@pytest.mark.slow
@pytest.mark.parametrize(("least", "text"), CASES, ids=lambda value: str(value)[:60])
def test_a_statement_needs_exactly_its_role(database: Database, least: Role, text: str, tmp_path: Path) -> None:
    file = tmp_path / "rows"
    file.touch()
    text = text.format(file=file)
    sessions = {role: SqlSession(database.session(role=role)) for role in Role}
    for _ in range(2):  # the second time in a shorter way, where there is one
        sessions[least].execute(text)
    file.write_text("0\n")
    before = database.timestamp
    for role in Role:
        if role < least:
            for _ in range(2):
                with pytest.raises(InsufficientPrivilege):
                    sessions[role].execute(text)
                sessions[role].session.rollback()
    assert database.timestamp == before and file.read_text() == "0\n"
    if least is not Role.ADMIN:
        sessions[Role.ADMIN].execute(text)
    for session in sessions.values():
        session.session.close()


def test_a_reader_cannot_write_by_parameters_or_batches(database: Database) -> None:
    text = "INSERT INTO item VALUES (?, ?) ON CONFLICT (id) DO UPDATE SET name = excluded.name"
    writer, reader = (SqlSession(database.session(role=role)) for role in (Role.WRITER, Role.READER))
    for _ in range(3):
        writer.execute(text, (7, "x"))
        writer.execute_many(text, [(7, "x"), (8, "y")])
    with pytest.raises(InsufficientPrivilege):
        reader.execute(text, (7, "z"))
    with pytest.raises(InsufficientPrivilege):
        reader.execute_many(text, [(7, "z")])
    reader.execute("BEGIN")
    with pytest.raises(InsufficientPrivilege):
        reader.execute(text, (7, "z"))
    reader.execute("ROLLBACK")
    assert reader.execute("SELECT name FROM item WHERE id = 7").scalar() == "x"
    assert reader.execute("SHOW is_superuser").scalar() == "off"


# -------------------------------------------------------------------- documents

# Each gives the same however often it runs.
DOCUMENT_CALLS: dict[Role, tuple[tuple[str, tuple[Any, ...]], ...]] = {
    Role.READER: (
        ("find_one", ({},)),
        ("count_documents", ({},)),
        ("distinct", ("name",)),
        ("aggregate", ([],)),
        ("aggregate", ([{"$match": {"id": 1}}, {"$count": "n"}],)),
    ),
    Role.WRITER: (
        ("insert_one", ({},)),
        ("insert_many", ([{}],)),
        ("update_one", ({}, {"$set": {"x": 1}})),
        ("update_many", ({}, {"$set": {"x": 2}})),
        ("replace_one", ({"id": 1}, {"id": 1})),
        ("delete_one", ({},)),
        ("delete_many", ({},)),
        ("find_one_and_update", ({}, {"$set": {"x": 2}})),
        ("find_one_and_delete", ({},)),
        ("find_one_and_replace", ({"id": 1}, {"id": 1})),
        ("aggregate", ([{"$match": {}}, {"$merge": "thing"}],)),
    ),
    Role.ADMIN: (
        ("create_index", ("x",)),
        ("drop_index", ("x_1",)),
        ("aggregate", ([{"$match": {}}, {"$out": "o"}],)),
        ("drop", ()),
    ),
}


@pytest.mark.parametrize("kind", ["collection", "table"])
def test_a_call_of_a_collection_needs_exactly_its_role(kind: str) -> None:
    """What the least role may do the ones below may not; also when others have just done it."""
    with sql_database(
        "CREATE TABLE thing (id integer GENERATED BY DEFAULT AS IDENTITY PRIMARY KEY, x integer)"
        if kind == "table"
        else ""
    ) as sql:
        database = sql.session._database
        database.collection("thing").insert_many([{"x": n} for n in range(20)])
        sessions = {role: database.session(role=role) for role in Role}
        for least, calls in DOCUMENT_CALLS.items():
            for name, arguments in calls:
                if not hasattr(Collection, name) or (kind == "table" and least is Role.ADMIN):
                    continue
                for role in Role if least is Role.ADMIN else (least, *Role):
                    method = getattr(sessions[role].frontend("document").collection("thing"), name)
                    before = database.timestamp
                    if role >= least:
                        if least is not Role.ADMIN or name == "create_index":
                            found = method(*deepcopy(arguments))
                            list(found) if name == "aggregate" else None
                        continue
                    with pytest.raises(InsufficientPrivilege):
                        found = method(*deepcopy(arguments))
                        list(found) if name == "aggregate" else None
                    assert database.timestamp == before, (role, name)


# Each makes the collection "new" by its first document.
FIRST_DOCUMENTS: tuple[tuple[str, tuple[Any, ...], dict[str, Any]], ...] = (
    ("insert_one", ({"x": 1},), {}),
    ("insert_many", ([{"x": 1}],), {}),
    ("bulk_write", ([InsertOne({"x": 1})],), {}),
    ("update_one", ({"x": 1}, {"$set": {"y": 1}}), {"upsert": True}),
    ("replace_one", ({"x": 1}, {"x": 1}), {"upsert": True}),
    ("find_one_and_update", ({"x": 1}, {"$set": {"y": 1}}), {"upsert": True}),
)


@pytest.mark.parametrize(("name", "arguments", "more"), FIRST_DOCUMENTS, ids=[call[0] for call in FIRST_DOCUMENTS])
def test_a_writer_makes_a_collection_by_its_first_document(
    name: str, arguments: tuple[Any, ...], more: dict[str, Any]
) -> None:
    """As with MongoDB's readWrite; a reader does not. All else about a collection is an admin's to say."""
    with sql_database("") as sql:
        reader, writer = (
            sql.session._database.session(role=role).frontend("document") for role in (Role.READER, Role.WRITER)
        )
        with pytest.raises(InsufficientPrivilege):
            getattr(reader.collection("new"), name)(*deepcopy(arguments), **more)
        assert not list(writer.list_collections())
        getattr(writer.collection("new"), name)(*deepcopy(arguments), **more)
        assert list(writer.list_collections()) == [{"name": "new", "type": "collection", "options": {}}]
        assert writer.collection("new").count_documents({"x": 1}) == 1
        assert list(writer.collection("new").index_information()) == ["_id_"]
        for refused in (
            lambda: writer.create_collection("other"),
            lambda: writer.collection("other").create_index("x"),
            lambda: list(writer.collection("new").aggregate([{"$merge": "other"}])),
            lambda: writer.collection("new").rename("other"),
            lambda: writer.collection("new").drop(),
        ):
            with pytest.raises(InsufficientPrivilege):
                refused()
        assert [found["name"] for found in writer.list_collections()] == ["new"]


# -------------------------------------------------------------------- GraphQL


@pytest.mark.parametrize(
    ("least", "text"),
    [
        (Role.READER, "{ thing { id x } }"),
        (Role.READER, "{ __schema { types { name } } }"),
        (Role.WRITER, "mutation { insertThing(rows: [{x: 1}]) { id } }"),
        (Role.WRITER, "mutation { upsertThing(rows: [{id: 1, x: 1}]) { id } }"),
        (Role.WRITER, "mutation { updateThing(where: {}, set: {x: 3}) { id } }"),
        (Role.WRITER, "mutation { updateThingById(id: 1, set: {x: 3}) { id } }"),
        (Role.WRITER, "mutation { deleteThing(where: {x: {eq: 9}}) { id } }"),
        (Role.WRITER, "mutation { deleteThingById(id: 9) { id } }"),
    ],
)
def test_a_graphql_operation_needs_exactly_its_role(things: Database, least: Role, text: str) -> None:
    for role in (Role.ADMIN, *Role):
        before = things.timestamp
        errors = things.session(role=role).frontend("graphql").execute(text).errors
        if role >= least:
            assert not errors, errors
        else:
            assert "insufficient_privilege" in str(errors) and things.timestamp == before


@pytest.fixture(scope="module")
def things() -> Iterator[Database]:
    with sql_database(
        "CREATE TABLE thing (id integer GENERATED BY DEFAULT AS IDENTITY PRIMARY KEY, x integer);"
        "INSERT INTO thing (x) VALUES (1), (2)"
    ) as sql:
        yield sql.session._database
