"""As in PostgreSQL, the texts of a function's body have the collation of the call's arguments."""

import pytest

import phantomdb


@pytest.mark.parametrize(
    "body",
    [
        "plpgsql AS $$ BEGIN RETURN a = b; END $$",
        "plpgsql AS $$ BEGIN RETURN b = 'Ada'; END $$",
        "plpgsql AS $$ DECLARE c text := a; d varchar := b; BEGIN RETURN c = d; END $$",
        "plpgsql AS $$ DECLARE c text[] := ARRAY[a]; BEGIN RETURN 'ADA' = ANY (c); END $$",
        "sql AS $$ SELECT 1; SELECT a = b $$",
        "sql AS $$ SELECT a = b $$",
    ],
)
def test_a_body_compares_as_its_arguments_do(body):
    with phantomdb.open(":memory:") as db:
        db.sql("""
            CREATE COLLATION blind (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
            CREATE TABLE person (login text COLLATE blind, name text); INSERT INTO person VALUES ('Ada', 'Ada')""")
        db.sql(f"CREATE FUNCTION same(a text, b text) RETURNS boolean LANGUAGE {body}")
        calls = "SELECT same(name, 'ADA'), same(login, 'ADA'), same(name, 'ADA'), same(name COLLATE blind, 'ADA')"
        assert db.sql(f"{calls} FROM person").fetchall() == [(False, True, False, True)]
