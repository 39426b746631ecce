"""The limits that docs/guides names still hold. When a case fails, remove the limit from its page."""

from __future__ import annotations

import pytest
from pydantic import RootModel

import phantomdb
from phantomdb import errors

SCHEMA = """
CREATE TABLE item (id integer PRIMARY KEY, price numeric(10, 2));
CREATE TABLE note (item_id integer REFERENCES item);
CREATE VIEW cheap AS SELECT * FROM item;
CREATE FUNCTION one() RETURNS integer RETURN 1;
CREATE ROLE member; GRANT ALL ON item TO member;
CREATE ROLE keeper; GRANT CREATE ON SCHEMA public TO keeper; ALTER TABLE note OWNER TO keeper"""


@pytest.fixture
def db(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with phantomdb.open(":memory:") as db:
        db.sql(SCHEMA)
        yield db


@pytest.mark.parametrize(
    ("role", "statement", "sqlstate"),
    [
        ("admin", "REVOKE SELECT ON item FROM reader", "0LP01"),
        ("admin", "ALTER TABLE item OWNER TO reader", "42704"),
        ("member", "SELECT one()", "42501"),
        ("member", "EXPLAIN SELECT * FROM item", "42501"),
        ("member", "ANALYZE item", "42501"),
        ("member", "SELECT pg_advisory_lock(1)", "42501"),
        ("keeper", "ALTER TABLE note DISABLE TRIGGER ALL", "42501"),
        ("member", "SELECT pg_create_consumer('mailer')", "42501"),
        ("reader", "SELECT pg_create_consumer('mailer')", "42501"),
        ("admin", "SELECT pg_notify(repeat('c', 64), '')", "22023"),
        ("admin", "SELECT pg_notify('c', repeat('x', 8000))", "22023"),
        ("admin", "CREATE VIEW visit AS SELECT * FROM read_file('visit.csv')", "0A000"),
        ("admin", "COPY (SELECT interval '1 day') TO 'day.parquet' (FORMAT parquet)", "0A000"),
    ],
)
def test_the_statement_is_refused(db, role, statement, sqlstate):
    with db.session(role=role) as session, pytest.raises(phantomdb.PhantomError) as refusal:
        session.sql(statement)
    assert refusal.value.sqlstate == sqlstate


def test_a_session_with_claims_runs_no_ddl(db):
    with db.session(role="keeper") as owner:
        owner.sql("ALTER TABLE note ADD title text")
    with db.session(role="keeper", claims={"sub": "ada"}) as user, pytest.raises(errors.InsufficientPrivilege):
        user.sql("ALTER TABLE note ADD body text")


def test_a_consumer_follows_no_view(db):
    with pytest.raises(errors.WrongObjectType):
        db.changes(["cheap"], consumer="mailer")


def test_a_consumer_cannot_leave_a_table_out(db):
    db.changes(["item", "note"], consumer="mailer").close()
    with pytest.raises(errors.InvalidParameterValue, match="also follows note"):
        db.changes(["item"], consumer="mailer")


@pytest.mark.parametrize("result", [RootModel[list[int]], int | str])
def test_an_app_refuses_the_type(result):
    def answer(): ...

    answer.__annotations__["return"] = result
    with pytest.raises(errors.InvalidDefinition):
        phantomdb.App().query(answer)
