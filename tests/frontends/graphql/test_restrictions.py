"""What a program restricts holds wherever a request runs: `roles` of fields in Python, limits, stored operations."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any

import pytest

import phantomdb
from phantomdb.core.errors import InvalidArgument
from phantomdb.frontends.graphql.frontend import GraphqlResult
from phantomdb.frontends.graphql.limits import Limits
from phantomdb.query.roles import Role
from tests.support.server.served import served

pytestmark = pytest.mark.one_worker("fields in Python and limits belong to a process")

ROLES = "member", "staff", "boss", "aloof", "reader", "writer", "admin"
NOT_STORED, INVALID = "PERSISTED_QUERY_NOT_FOUND", "GRAPHQL_VALIDATION_FAILED"


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(
            """CREATE TABLE item (id integer PRIMARY KEY, n integer); INSERT INTO item VALUES (1, 1);
            CREATE ROLE member; CREATE ROLE staff; CREATE ROLE boss; CREATE ROLE aloof NOINHERIT;
            GRANT staff TO boss, aloof; GRANT ALL ON item TO PUBLIC"""
        )
        yield database


def secret() -> str:
    return "kept"


def add_secret(db: phantomdb.Database, roles: Any) -> None:
    app = phantomdb.App()
    app.field("item", roles=roles)(secret)
    app.start(db)


def first_result(db: phantomdb.Database, role: str, text: str) -> GraphqlResult:
    with db.session(role=role) as session:
        begun = session.frontend("graphql").begin(text)
        if isinstance(begun, GraphqlResult):
            return begun
        with closing(begun):
            return next(iter(begun))


def code(result: Any) -> str | None:
    return result.errors[0]["extensions"]["code"] if result.errors else None


@pytest.mark.slow
@pytest.mark.parametrize(
    ("roles", "expected"),
    [
        (["staff"], "staff boss admin"),
        ("staff", "staff boss admin"),
        ([], "admin"),
        (Role.WRITER, "writer admin"),
        (["reader", "member"], "member reader writer admin"),
        (["public"], " ".join(ROLES)),
        (None, " ".join(ROLES)),
    ],
)
def test_a_field_of_rows_is_for_its_roles(db: phantomdb.Database, roles: object, expected: str) -> None:
    add_secret(db, roles)
    assert [role for role in ROLES if first_result(db, role, "{ item { secret } }").data] == expected.split()


@pytest.mark.parametrize(
    "text",
    [
        "{ itemConnection { nodes { ... on Item { secret } } } }",
        "mutation { insertItem(rows: {id: 2}) { secret } }",
        "subscription { item { secret } }",
        "subscription { itemDeltas { steps { row { secret } } } }",
        '{ __type(name: "Item") { fields { name } } }',
    ],
)
def test_no_operation_shows_a_field_after_its_role_is_revoked(db: phantomdb.Database, text: str) -> None:
    add_secret(db, ["staff"])
    assert "secret" in str(first_result(db, "boss", text).data)
    db.sql("REVOKE staff FROM boss; DELETE FROM item WHERE id = 2")
    assert "secret" not in str(first_result(db, "boss", text).data)


def test_a_running_subscription_ends_with_its_role(db: phantomdb.Database) -> None:
    add_secret(db, ["staff"])
    with closing(db.session(role="boss").frontend("graphql").begin("subscription { item { secret } }")) as results:
        assert next(iter(results)).data
        db.sql("REVOKE staff FROM boss")
        assert code(next(iter(results))) == INVALID


@pytest.mark.parametrize("root", ["query", "mutation"])
def test_a_root_field_is_for_no_reader_or_writer_that_its_roles_do_not_name(db: phantomdb.Database, root: str) -> None:
    app = phantomdb.App()
    getattr(app, root)(roles=["staff"])(secret)
    app.start(db)
    assert [role for role in ROLES if first_result(db, role, root + " { secret }").data] == ["staff", "boss", "admin"]


def test_what_cannot_hold_is_refused(db: phantomdb.Database) -> None:
    for roles in ("", [None], 3):
        with pytest.raises(InvalidArgument):
            add_secret(db, roles)
    with pytest.raises(InvalidArgument):
        db.frontend("graphql").limits = {"depth": 1}


def test_limits_hold_in_every_thread_session_and_transaction(db: phantomdb.Database) -> None:
    stored, other = "{ item { id } }", "{ item { n } }"
    with ThreadPoolExecutor(1) as pool, db.session(role="member") as session, db.transaction() as transaction:
        ways = db.graphql, lambda text: pool.submit(db.graphql, text).result(), session.graphql, transaction.graphql
        assert {code(way(other)) for way in ways} == {None}
        db.frontend("graphql").persist(stored)
        db.frontend("graphql").limits = Limits(persisted_only=True)
        assert {(code(way(stored)), code(way(other))) for way in ways} == {(None, NOT_STORED)}
        assert code(first_result(db, "member", f"subscription {other}")) == NOT_STORED
        session.frontend("graphql").limits = Limits()
        assert [code(way(other)) for way in ways] == [NOT_STORED, NOT_STORED, None, NOT_STORED]


@pytest.mark.parametrize(
    "text",
    [
        "subscription { _changes(begin: true) { a: token b: token c: token } }",
        "subscription { itemDeltas { steps { a: kind b: kind c: kind } } }",
        "{ itemConnection { edges { a: cursor b: cursor c: cursor } } }",
        "{ itemAggregate { sum { a: n b: n } } }",
    ],
)
def test_aliases_in_changes_connections_and_aggregates_are_counted(db: phantomdb.Database, text: str) -> None:
    for most, expected in ((4, None), (3, "too_many_fields")):
        db.frontend("graphql").limits = Limits(fields=most)
        assert code(first_result(db, "admin", text)) == expected


def test_written_rows_are_counted_over_all_fields(db: phantomdb.Database) -> None:
    text = "mutation { a: insertItem(rows: {id: 2}) { id } b: insertItem(rows: {id: 3}) { id } }"
    for most, expected in ((1, "too_many_rows"), (2, None)):
        db.frontend("graphql").limits = Limits(written_rows=most)
        assert code(db.graphql(text)) == expected


def test_a_mounted_server_applies_the_programs_limits_and_its_own() -> None:
    with served(below="/db", graphql_fields=2) as client:

        def refusal(text: str) -> str | None:
            errors = client.post("/graphql", json={"query": text}).json().get("errors")
            return errors and errors[0]["extensions"]["code"]

        texts = "{ itemById(id: 1) { name } }", "{ item { id } }", "{ item { id name } }"
        assert list(map(refusal, texts)) == [None, None, "too_many_fields"]
        graphql = client.service.database.frontend("graphql")
        graphql.limits = Limits(persisted_only=True, page_rows=2)
        for text in texts[1:]:
            graphql.persist(text)
        assert list(map(refusal, texts)) == [NOT_STORED, "too_many_rows", "too_many_fields"]
