"""The domains of elements and fields, where PostgreSQL is no judge: other ways to write, and ALTER DOMAIN."""

from __future__ import annotations

import io
from collections.abc import Iterator
from pathlib import Path

import pytest

import phantomdb
from phantomdb import dbapi
from phantomdb.errors import CheckViolation, FeatureNotSupported, InsufficientPrivilege

SCHEMA = """
    CREATE DOMAIN positive AS int CHECK (VALUE > 0);
    CREATE TYPE entry AS (quantity positive, name text);
    CREATE TABLE sale (id int PRIMARY KEY, counts positive[], item entry);
    INSERT INTO sale VALUES (1, '{5}', '(7,a)')"""


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(SCHEMA)
        yield database


def test_parameters_documents_and_graphql_are_tested(db: phantomdb.Database) -> None:
    for number in range(2, 5):  # also once the statement is cached
        db.sql("INSERT INTO sale (id, counts) VALUES (?, ?)", [number, [1]])
    with pytest.raises(CheckViolation):
        db.sql("INSERT INTO sale (id, counts) VALUES (?, ?)", [9, [0]])
    with pytest.raises(Exception, match="positive_check"):
        db.collection("sale").insert_one({"id": 9, "counts": [0]})
    response = db.graphql('mutation { insertSale(rows: [{id: 9, item: "(0,a)"}]) { id } }')
    assert "positive_check" in str(response.errors)
    assert db.sql("SELECT count(*) FROM sale").scalar() == 4


def test_copy_is_tested_after_the_database_is_opened_again(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path) as first:
        first.sql(SCHEMA)
    connection = dbapi.connect(tmp_path)
    cursor = connection.cursor()
    cursor.copy_expert("COPY sale FROM STDIN", io.StringIO("2\t{1}\t(1,a)\n"))
    with pytest.raises(Exception, match="positive_check"):
        cursor.copy_expert("COPY sale FROM STDIN", io.StringIO("3\t{1}\t(0,a)\n"))
    connection.close()


def test_a_new_condition_tests_the_stored_parts(db: phantomdb.Database) -> None:
    for limit in (5, 7):
        with pytest.raises(CheckViolation):
            db.sql(f"ALTER DOMAIN positive ADD CHECK (VALUE <> {limit})")
    db.sql("ALTER DOMAIN positive ADD CONSTRAINT small CHECK (VALUE < 10)")
    with pytest.raises(CheckViolation):
        db.sql("UPDATE sale SET counts = '{10}'")
    db.sql("ALTER DOMAIN positive DROP CONSTRAINT small")
    assert db.sql("UPDATE sale SET counts = '{10}'").row_count == 1


@pytest.mark.parametrize(
    "statement",
    [
        "CREATE DOMAIN several AS positive[]",
        "CREATE FUNCTION f(positive[]) RETURNS int LANGUAGE sql AS 'SELECT 1'",
    ],
)
def test_what_would_go_untested_or_lose_a_type_is_refused(db: phantomdb.Database, statement: str) -> None:
    with pytest.raises(FeatureNotSupported):
        db.sql(statement)


def test_a_roles_domain_calls_only_what_the_role_may_call(db: phantomdb.Database) -> None:
    db.sql("""
        CREATE ROLE app; GRANT CREATE ON SCHEMA public TO app;
        CREATE FUNCTION secret(int) RETURNS bool LANGUAGE plpgsql AS 'BEGIN RETURN true; END';
        GRANT EXECUTE ON FUNCTION secret TO app""")
    db.sql("SET ROLE app")
    db.sql("""
        CREATE DOMAIN probe AS int CHECK (secret(VALUE)); CREATE TYPE holder AS (n probe);
        CREATE TABLE own (items probe[]); CREATE FUNCTION take(holder) RETURNS int LANGUAGE sql AS 'SELECT 1'""")
    uses = ["SELECT '{1}'::probe[]", "SELECT '(1)'::holder", "INSERT INTO own VALUES ('{1}')", "SELECT take('(1)')"]
    for statement in uses:
        db.sql(statement)
    db.sql("RESET ROLE")
    db.sql("REVOKE EXECUTE ON FUNCTION secret FROM app")
    db.sql("SET ROLE app")
    for statement in uses:
        with pytest.raises(InsufficientPrivilege):
            db.sql(statement)
