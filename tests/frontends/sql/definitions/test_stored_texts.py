"""After a migration, the text of a view or a policy means what it did: in a dump, and when it is bound again."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.frontends.sql.frontend import SqlSession

pytestmark = pytest.mark.slow

SCHEMA = """
CREATE SCHEMA other;
CREATE TYPE mood AS ENUM ('ok', 'sad');
CREATE TYPE state AS ENUM ('ok', 'failed');
CREATE TABLE a (id int PRIMARY KEY, x int, word text, m mood);
CREATE TABLE b (id int, a_id int, y int, s state);
CREATE TABLE log (id int, x int) PARTITION BY LIST (id);
CREATE TABLE rest PARTITION OF log DEFAULT;
INSERT INTO a VALUES (1, 10, 'ok', 'sad'), (2, 20, 'no', 'ok');
INSERT INTO b VALUES (1, 1, 5, 'ok'), (7, 2, 6, 'failed');
INSERT INTO log VALUES (1, 3);
CREATE TABLE loose AS SELECT 4 AS x, 2 AS id;
CREATE TABLE other.b AS SELECT 7 AS id;
CREATE VIEW short AS SELECT id, x FROM a;
CREATE VIEW unit AS SELECT 1 AS one;
CREATE FUNCTION all_b() RETURNS SETOF b LANGUAGE sql AS 'SELECT * FROM public.b'
"""
QUERIES = [
    "TABLE b",
    "TABLE ONLY (b)",
    'SELECT*FROM"b"',
    "SELECT x FROM ONLY (a)",
    "SELECT y FROM public.b WHERE EXISTS (SELECT FROM other.b WHERE other.b.id = public.b.id)",
    "SELECT * FROM loose",
    "SELECT first FROM loose AS renamed(first)",
    "SELECT * FROM short",
    "SELECT * FROM rest",
    "SELECT * FROM all_b()",
    "SELECT * FROM short JOIN b USING (id)",
    "SELECT x, y FROM short NATURAL JOIN b",
    "SELECT x, y FROM short, b",
    "SELECT b.*, x FROM b JOIN a ON a.id = a_id",
    "SELECT x, n FROM (SELECT a.*, count(b.*) AS n FROM a JOIN b ON a_id = a.id GROUP BY a.id) AS counted",
    "SELECT x FROM (SELECT * FROM a) AS whole",
    "SELECT ROW(b.*)::text FROM b",
    "SELECT (all_b()).*, 0 AS last",
    "SELECT (short).*, 0 AS last FROM short",
    "SELECT first, x FROM a AS renamed(first)",
    "SELECT x FROM a WHERE (x, 1) IN (SELECT x, id FROM short)",
    "WITH a AS (SELECT x FROM a) SELECT * FROM a",
    "WITH a AS (SELECT 0 AS x) SELECT x FROM a UNION ALL SELECT x FROM public.a",
    "SELECT m = 'ok' AS p, s = 'ok' AS q, word = 'ok' AS r, m = ANY ('{ok}') AS t FROM a, b",
]
MIGRATIONS = [
    "ALTER TABLE a RENAME x TO old_x; ALTER TABLE a ADD x int",
    "ALTER TABLE a ADD y int",
    "ALTER TABLE b ADD x int",
    "ALTER TABLE a RENAME TO old_a; CREATE TABLE a (LIKE old_a)",
    "ALTER TABLE a SET SCHEMA other",
    "ALTER TABLE log RENAME x TO z",
    "ALTER TABLE log ADD z int",
    "ALTER TABLE log RENAME x TO z; ALTER TABLE log DETACH PARTITION rest",
    "SET check_function_bodies = off; SET row_security = off; ALTER TABLE log ATTACH PARTITION loose FOR VALUES IN (2)",
    "ALTER TABLE other.b RENAME id TO z; ALTER SCHEMA other RENAME TO far",
    "ALTER VIEW short RENAME x TO z",
    "CREATE OR REPLACE VIEW short AS SELECT id, x, 0 AS y FROM a",
    "ALTER TYPE mood RENAME VALUE 'ok' TO 'all right'",
]


@pytest.fixture
def sql() -> Iterator[SqlSession]:
    with phantomdb.open(":memory:") as db:
        session = SqlSession(db.session())
        run(session, SCHEMA)
        yield session


def run(sql: SqlSession, script: str) -> None:
    for statement in script.split(";"):
        sql.execute(statement)


def answer(sql: SqlSession, query: str) -> tuple[list[str], list[str]]:
    result = sql.execute(query)
    return list(result.names), sorted(map(repr, result.fetchall()))


def text_of(sql: SqlSession, query: str) -> str:
    return str(sql.execute(query).fetchall()[0][0])


@pytest.mark.heavy
@pytest.mark.parametrize("path", ["''", "public"])
@pytest.mark.parametrize("migration", MIGRATIONS)
def test_the_shown_query_of_a_view_gives_its_rows(sql: SqlSession, migration: str, path: str) -> None:
    expected = [answer(sql, query) for query in QUERIES]
    for number, query in enumerate(QUERIES):
        sql.execute(f"CREATE VIEW v{number} AS {query}")
    run(sql, f"{migration}; SET search_path = {path}")
    for number, rows in enumerate(expected):
        shown = text_of(sql, f"SELECT pg_get_viewdef('public.v{number}')")
        assert answer(sql, shown) == rows, shown


@pytest.mark.heavy
@pytest.mark.parametrize("kind", ["VIEW", "MATERIALIZED VIEW"])
@pytest.mark.parametrize("migration", MIGRATIONS)
def test_a_view_keeps_its_meaning_when_one_below_is_replaced(sql: SqlSession, migration: str, kind: str) -> None:
    expected = [answer(sql, query) for query in QUERIES]
    for number, query in enumerate(QUERIES):
        sql.execute(f"CREATE {kind} v{number} AS SELECT own.* FROM ({query}) AS own, unit")
    run(sql, f"{migration}; CREATE OR REPLACE VIEW unit AS SELECT 2 AS one")
    for number, rows in enumerate(expected):
        if kind != "VIEW":
            sql.execute(f"REFRESH {kind} v{number}")
        assert answer(sql, f"TABLE v{number}") == rows, QUERIES[number]
        assert answer(sql, text_of(sql, f"SELECT pg_get_viewdef('v{number}')")) == rows, QUERIES[number]


def test_a_view_has_other_names_for_a_table_than_an_older_view_inside_it(sql: SqlSession) -> None:
    sql.execute("ALTER TABLE a RENAME x TO z")
    for sources in ("a, short", "short, a"):
        sql.execute(f"CREATE OR REPLACE VIEW both_names AS SELECT z, x FROM {sources}")
        assert answer(sql, text_of(sql, "SELECT pg_get_viewdef('both_names')")) == answer(sql, "TABLE both_names")


def test_a_view_keeps_both_its_own_and_the_built_in_function_of_a_name(sql: SqlSession) -> None:
    run(
        sql,
        """CREATE FUNCTION upper(int) RETURNS int LANGUAGE sql AS 'SELECT $1 + 1';
        CREATE VIEW loud AS SELECT upper(one) AS n, upper(word) FROM unit, a WHERE id = 1;
        CREATE OR REPLACE VIEW unit AS SELECT 2 AS one""",
    )
    assert sql.execute("TABLE loud").fetchall() == [(3, "OK")]


@pytest.mark.parametrize("renaming", ["id TO key", "id TO y", "x TO y"])
@pytest.mark.parametrize(
    "condition",
    [
        "id IN (SELECT id FROM b)",
        "EXISTS (SELECT * FROM b WHERE b.id = a.id)",
        "EXISTS (SELECT FROM b WHERE y * 2 = x)",
        "id = (SELECT min(id) FROM a)",
    ],
)
def test_a_renamed_column_leaves_the_shown_policy_its_rows(sql: SqlSession, condition: str, renaming: str) -> None:
    run(sql, f"CREATE POLICY own ON a USING ({condition}); ALTER TABLE a RENAME {renaming}")
    shown = text_of(sql, "SELECT qual FROM pg_policies")
    assert sql.execute(f"SELECT word FROM a WHERE {shown}").fetchall() == [("ok",)], shown


@pytest.mark.parametrize(
    "expression",
    [
        "to_jsonb(ROW(1, 2, 3, 'ok')::b)",
        "(ARRAY[[1, 2], [3, 4]])[1][2]",
        "array_fill(7, ARRAY[2, 3])",
        "jsonb_path_exists('{}', '$.a')",
        "'{}'::jsonb @? '$.a'",
        "position(B'1' IN B'01')",
    ],
)
def test_a_call_that_postgresql_has_in_another_form_is_shown_as_written(sql: SqlSession, expression: str) -> None:
    sql.execute(f"ALTER TABLE a ALTER word SET DEFAULT {expression}")
    assert text_of(sql, "SELECT pg_get_expr(adbin, adrelid, true) FROM pg_attrdef") == expression


@pytest.mark.parametrize("migration", [one for one in MIGRATIONS if "VIEW short" in one])
def test_the_shown_policy_follows_the_columns_of_a_view(sql: SqlSession, migration: str) -> None:
    run(sql, f"CREATE POLICY own ON b USING (EXISTS (SELECT * FROM short WHERE x = y * 2)); {migration}")
    shown = text_of(sql, "SELECT qual FROM pg_policies")
    assert sql.execute(f"SELECT id FROM b WHERE {shown}").fetchall() == [(1,)], shown


def test_a_name_that_two_relations_of_a_view_have_means_what_its_search_path_found(sql: SqlSession) -> None:
    run(
        sql,
        """CREATE VIEW other.a AS SELECT x FROM a WHERE id = 1;
        SET search_path = other, public;
        CREATE VIEW public.narrow AS SELECT x FROM a, unit;
        RESET search_path""",
    )
    assert sql.execute(text_of(sql, "SELECT pg_get_viewdef('narrow')")).fetchall() == [(10,)]
    sql.execute("CREATE OR REPLACE VIEW unit AS SELECT 2 AS one")
    assert sql.execute("TABLE narrow").fetchall() == [(10,)]
