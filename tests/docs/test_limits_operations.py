"""The limits that docs/reference and docs/operations name. When one fails here, take it off its page."""

from __future__ import annotations

import pytest

import phantomdb
from phantomdb.errors import QueryError

TABLE = "CREATE TABLE t (id integer PRIMARY KEY, a integer[])"
REFUSED = {
    "CREATE RULE r AS ON INSERT TO t DO NOTHING": "0A000",
    "CREATE TABLE c () INHERITS (t)": "0A000",
    "CREATE FOREIGN TABLE f (a integer) SERVER s": "0A000",
    "CREATE OPERATOR CLASS c FOR TYPE integer USING btree AS OPERATOR 1 <": "0A000",
    "CREATE CAST (integer AS text) WITH INOUT": "0A000",
    "CREATE TEXT SEARCH DICTIONARY d (TEMPLATE = simple)": "0A000",
    "CREATE EVENT TRIGGER e ON ddl_command_start EXECUTE FUNCTION f()": "0A000",
    "CREATE FUNCTION f() RETURNS integer LANGUAGE plpython3u AS 'return 1'": "0A000",
    "BEGIN; PREPARE TRANSACTION 'x'": "0A000",
    "CREATE TABLE x (a xml)": "0A000",
    "CREATE TABLE x (a polygon)": "0A000",
    "CREATE TABLE x (a numeric(3, -1))": "0A000",
    "INSERT INTO t VALUES (1, '{}'); UPDATE t SET a[3] = 7": "0A000",
    "SELECT array_fill(1, '{2,2}')": "0A000",
    "SELECT lo_create(0)": "42883",
    "CREATE VIEW v AS TABLE t; MERGE INTO v USING t ON true WHEN MATCHED THEN DELETE": "0A000",
    "CREATE VIEW v AS SELECT * FROM t FOR UPDATE": "0A000",
    "SELECT * FROM ROWS FROM (generate_series(1, 2), abs(1))": "0A000",
    "SELECT xmin FROM t": "42703",
    "SELECT * FROM t WHERE ctid = '(0,1)'": "0A000",
    "SELECT '10000-01-01'::date": "22008",
    "SELECT '24:00'::time": "22008",
    "SELECT jsonb_path_query('1', '$.datetime()')": "0A000",
    "SELECT pg_current_snapshot()": "42883",
    "CREATE TYPE r AS RANGE (subtype = integer, canonical = f)": "0A000",
    "CREATE DOMAIN d AS integer CHECK (VALUE > 0); CREATE FUNCTION f(d[]) RETURNS integer RETURN 1": "0A000",
    "CREATE TABLE x (id integer PRIMARY KEY, at timestamptz); CREATE INDEX ON x (at) WITH (expire_after = '1 hour');"
    "ALTER TABLE t ADD FOREIGN KEY (id) REFERENCES x": "0A000",
    "CREATE ROLE r SUPERUSER": "0A000",
    f"CREATE ROLE r PASSWORD 'md5{'a' * 32}'": "0A000",
    "TABLE pg_authid": "42P01",
    "TABLE pg_stat_statements_info": "42P01",
    "SET IntervalStyle = sql_standard": "0A000",
    "SET standard_conforming_strings = off": "22023",
    "CREATE EXTENSION citext; ALTER EXTENSION citext ADD TABLE t": "0A000",
    "CREATE EXTENSION fuzzystrmatch; SELECT metaphone('a', 1)": "42883",
    "SELECT pgp_sym_encrypt('a', 'b')": "42883",
    "CREATE TABLE x (a integer) PARTITION BY HASH ((a + 1))": "0A000",
    "CREATE TABLE x (a integer, b integer) PARTITION BY HASH (a); ALTER TABLE x DROP a": "42P16",
}
DIFFERENT = {
    "SELECT 'Zoe' < 'adam'": True,
    "SELECT lower('İ')": "İ",
    "SELECT '[1, 2]'::json = '[1,2]'::json": True,
    "SET app.name = 'a'; RESET app.name; SELECT current_setting('app.name', true)": None,
    "ANALYZE t; SELECT reltuples FROM pg_class WHERE relname = 't'": -1,
    "SELECT count(min_val) FROM pg_settings": 0,
}


@pytest.mark.parametrize(("statement", "sqlstate"), REFUSED.items())
def test_a_statement_is_refused(statement: str, sqlstate: str) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql(TABLE)
        with pytest.raises(QueryError) as raised:
            db.sql(statement)
    assert raised.value.sqlstate == sqlstate


@pytest.mark.parametrize(("statement", "answer"), DIFFERENT.items())
def test_an_answer_differs_from_postgresqls(statement: str, answer: object) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql(TABLE)
        assert db.sql(statement).scalar() == answer
