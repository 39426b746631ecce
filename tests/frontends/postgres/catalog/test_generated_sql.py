"""SQL of the kinds that PostgREST, Npgsql and EF Core generate gives PostgreSQL's answers."""

from __future__ import annotations

import psycopg
import pytest

from tests.support.postgresql.both_servers import Both

pytestmark = pytest.mark.slow

PEOPLE = """
CREATE SCHEMA api;
CREATE TABLE person (id int PRIMARY KEY, name text);
INSERT INTO person VALUES (1, 'ann'), (2, 'bob');
CREATE VIEW api.people AS SELECT id, name FROM person;
CREATE VIEW api.person AS SELECT id, name FROM public.person;
CREATE FUNCTION loud(person) RETURNS text LANGUAGE sql IMMUTABLE AS 'SELECT upper($1.name)';
CREATE FUNCTION loud(api.people) RETURNS text LANGUAGE sql AS $$SELECT $1.name || '!'$$;
CREATE FUNCTION id(person) RETURNS int LANGUAGE sql AS 'SELECT 0';
CREATE FUNCTION counted(person, step int = 1) RETURNS SETOF int LANGUAGE sql
    AS 'SELECT generate_series(1, $1.id, step)';
"""
CASES = {
    "changes of views with schemas": """
INSERT INTO api.people VALUES (3, 'cy') RETURNING api.people.*
UPDATE api.people SET name = api.people.name || 'x' WHERE api.people.id = 3 RETURNING api.people.name
INSERT INTO api.people VALUES (3, 'd') ON CONFLICT (id) DO UPDATE SET name = api.people.name RETURNING api.people.*
DELETE FROM api.person WHERE public.person.id = 3
DELETE FROM api.people AS p WHERE api.p.id = 3
DELETE FROM api.person WHERE api.person.id = 3 RETURNING api.person.id
CREATE TABLE log (n int) PARTITION BY LIST (n)
CREATE TABLE api.one PARTITION OF log FOR VALUES IN (1)
INSERT INTO api.one VALUES (1) RETURNING api.one.n
""",
    "computed fields": """
SELECT person.loud, public.person.loud, person.id FROM person WHERE person.loud > 'B' ORDER BY person.loud
SELECT (p).loud, p.counted, (SELECT p.loud) FROM person p
SELECT p.loud, count(*) FROM person p GROUP BY p.loud
SELECT api.people.loud FROM api.people
SELECT v.loud FROM person p LEFT JOIN api.people v ON v.id = p.id + 1
SELECT v.loud FROM api.person v
SELECT p.missing FROM person p
SELECT (p).missing FROM person p
SELECT loud FROM person
UPDATE api.people SET name = 'al' WHERE api.people.loud = 'ann!' RETURNING api.people.loud
INSERT INTO person VALUES (3, 'cy') RETURNING person.loud
GRANT SELECT ON person TO member
REVOKE EXECUTE ON FUNCTION loud(person) FROM PUBLIC
SET ROLE member
SELECT p.loud FROM person p
RESET ROLE
GRANT EXECUTE ON FUNCTION loud(person) TO member
REVOKE SELECT ON person FROM member
GRANT SELECT (id) ON person TO member
SET ROLE member
SELECT p.loud FROM person p
RESET ROLE
ALTER TABLE person ADD loud int
SELECT p.loud FROM person p
""",
    "cost and rows": """
CREATE FUNCTION one() RETURNS SETOF int LANGUAGE sql STABLE ROWS 1 COST 2.5 AS 'SELECT 1'
SELECT procost, prorows, pg_get_functiondef(oid) FROM pg_proc WHERE proname IN ('one', 'id')
ALTER FUNCTION one ROWS 1000 COST 7
SELECT procost, prorows, pg_get_functiondef(oid) FROM pg_proc WHERE proname = 'one'
""",
    "domains of aggregates": """
CREATE DOMAIN "text/csv" AS text
CREATE FUNCTION step("text/csv", person) RETURNS "text/csv" LANGUAGE sql AS 'SELECT ($1 || $2.name)::"text/csv"'
CREATE FUNCTION done(text) RETURNS "text/csv" LANGUAGE sql AS 'SELECT $1::"text/csv"'
CREATE AGGREGATE csv1(person) (SFUNC = step, STYPE = "text/csv", INITCOND = '')
CREATE AGGREGATE csv2(text) (SFUNC = textcat, STYPE = text, FINALFUNC = done)
CREATE AGGREGATE csv3(person) (SFUNC = step, STYPE = "text/csv", FINALFUNC = md5)
SELECT proname, prorettype::regtype::text FROM pg_proc WHERE proname LIKE 'csv_'
SELECT csv1(p::person ORDER BY id), csv2(name ORDER BY id) FROM (SELECT * FROM person) p
""",
    "OUT parameters of procedures": """
CREATE PROCEDURE p(a int, OUT b text, INOUT c int) LANGUAGE plpgsql AS 'BEGIN c := a + c; END'
SELECT oid::regprocedure::text, pronargs, proargtypes::text, proargmodes::text, pg_get_functiondef(oid),
    pg_get_function_identity_arguments(oid) FROM pg_proc WHERE oid = 'p(int, int)'::regprocedure
CALL p(1, 'unused', 2)
DO $$DECLARE b text := 'x'; c int := 1; BEGIN CALL p(1, b, c); ASSERT b IS NULL AND c = 2; END$$
COMMENT ON PROCEDURE p(IN a int, OUT b text, INOUT c int) IS 'adds'
GRANT EXECUTE ON PROCEDURE p(int, text, int) TO member
DROP PROCEDURE p(int)
DROP PROCEDURE p(int, int)
""",
    "unions with constants": """
SELECT NULL::int UNION ALL SELECT NULL UNION ALL SELECT NULL UNION ALL SELECT NULL UNION ALL SELECT id FROM person
SELECT 1.5 UNION SELECT 2 UNION SELECT 3 UNION SELECT 4 UNION SELECT '5.25' UNION SELECT NULL
SELECT date '2020-01-02' INTERSECT SELECT '2020-1-2' INTERSECT SELECT '20200102' INTERSECT SELECT '2020-01-02'
SELECT 'a'::varchar(1) UNION SELECT 'b'::varchar(1) UNION SELECT 'long' UNION SELECT NULL
SELECT NULL UNION SELECT NULL UNION SELECT 1 UNION SELECT 2
""",
    "arguments by name": """
SELECT make_date(day := 3, month := 2, year := 2001), make_time(1, sec := 3.5, min := 2)
SELECT make_timestamp(2001, 2, sec := 6, min := 5, hour := 4, mday := 3)
SELECT make_date(year := 2001)
""",
    "casts to record": """
SELECT (1, 'a'::text)::record::text, to_json(p::record), NULL::record, ARRAY[p]::record[]::text FROM person p
SELECT ARRAY[]::record[], pg_typeof(NULL::record[])::text
SELECT 1::record
SELECT ARRAY[1]::record[]
SELECT '(1)'::record
""",
    "names of types": """
CREATE TYPE api."Mo'od" AS ENUM ('ok')
SELECT pg_typeof('ok'::api."Mo'od")::text, pg_typeof('{}'::api."Mo'od"[])::text
SET search_path = api
SELECT pg_typeof('ok'::api."Mo'od")::text, pg_typeof('{}'::api."Mo'od"[])::text
SELECT 4000000000::oid::regtype::text, format_type(4000000000, NULL)
""",
}


@pytest.mark.parametrize("case", CASES)
def test_statements_give_postgresqls_answers(both: Both, case: str) -> None:
    both.compare(both.database(PEOPLE), CASES[case])


def test_a_view_with_computed_fields_is_dumped_after_a_rename(both: Both) -> None:
    changes = """CREATE VIEW shouted AS SELECT 'é' AS e, p.loud FROM person p WHERE p . "loud" > 'B';
        CREATE VIEW other AS SELECT (p).loud FROM person p WHERE (p).loud > 'B';
        ALTER FUNCTION loud(person) RENAME TO louder;"""
    source, copy = both.database(PEOPLE + changes), both.database()
    both.theirs.psql(copy, both.ours.run("pg_dump", source))
    with both.theirs.connect(copy) as connection:
        assert connection.execute("SELECT loud FROM shouted").fetchall() == [("BOB",)]
        assert connection.execute("SELECT loud FROM other").fetchall() == [("BOB",)]


def test_a_generated_column_may_call_pg_typeof(both: Both) -> None:
    """PostgreSQL refuses it, but stored tables have such columns."""
    text = "CREATE TABLE t (n int, kind text GENERATED ALWAYS AS (pg_typeof(n)::text) STORED)"
    with both.ours.connect(both.database()) as connection:
        connection.execute(text)
        assert connection.execute("INSERT INTO t VALUES (1) RETURNING kind").fetchone() == ("integer",)


def test_rows_of_three_widths_in_an_array_are_a_mismatch(both: Both) -> None:
    with both.ours.connect("main") as connection, pytest.raises(psycopg.errors.DatatypeMismatch):
        connection.execute("SELECT ARRAY[ROW(1), ROW(), ROW(2, 3)]")
