"""A statement's plan outlives the definitions of other tables, and no others. So do those inside a function."""

from __future__ import annotations

import itertools
import random
from collections.abc import Iterator, Sequence
from contextlib import ExitStack

import pytest

import phantomdb
from phantomdb.core.errors import PhantomError
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.frontends.sql.routines.embedded import EmbeddedStatement
from phantomdb.frontends.sql.statements import Statements
from tests.support.spies import calls_of

pytestmark = [pytest.mark.slow, pytest.mark.one_worker("looks at the plans of one process")]

START = """CREATE SCHEMA early; CREATE ROLE clerk; GRANT USAGE ON SCHEMA early TO clerk;
    CREATE TABLE item (id serial PRIMARY KEY, n int); INSERT INTO item (n) VALUES (1), (2), (2);
    CREATE TABLE other (id int PRIMARY KEY, n int); INSERT INTO other VALUES (1, 2);
    CREATE TABLE shape (a int); CREATE VIEW boxed AS SELECT NULL::shape AS s;
    CREATE VIEW seen AS SELECT id, n FROM other; GRANT SELECT ON item, other, seen TO clerk;
    CREATE TYPE mood AS ENUM ('sad'); CREATE SEQUENCE counter;
    CREATE FUNCTION named() RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT to_jsonb(ROW(1)::shape)::text';
    CREATE FUNCTION counted() RETURNS bigint STABLE LANGUAGE sql AS 'SELECT count(*) FROM other';
    CREATE FUNCTION empty() RETURNS shape LANGUAGE plpgsql AS 'DECLARE r public.shape; BEGIN r.a := 1; RETURN r; END'"""
QUERIES = [
    "SELECT * FROM item ORDER BY 1",
    "SELECT * FROM item WHERE id = 2",
    "SELECT id FROM item WHERE n = 2 ORDER BY 1 FOR UPDATE",
    "SELECT item.id FROM item LEFT JOIN other ON other.id = item.n ORDER BY 1",
    "SELECT id FROM item WHERE n IN (SELECT n FROM other) ORDER BY 1",
    "SELECT * FROM seen WHERE n = 2",
    "SELECT counted()",
    "SELECT named(), sqrt(4)",
    "SELECT enum_range(NULL::mood), 'sad'::mood",
    "SELECT * FROM spare",
    "SELECT (NULL::shape).*",
    "SELECT (s).* FROM boxed",
    "SELECT last_value FROM item_id_seq",
    "SELECT 'spare'::regclass::oid, to_regclass('other')::oid",
    "SELECT to_regtype('spare')::oid, pg_get_serial_sequence('item', 'id')",
    "SELECT '{spare}'::regclass[]::oid[]",
    "SELECT '{spare}'::regtype[]::text",
    "SELECT count(*) FROM information_schema.columns WHERE table_name = 'spare'",
    "SELECT relname, pg_table_is_visible(oid) FROM pg_class WHERE relnamespace > 99 AND relkind = 'r' ORDER BY 1, 2",
    "SELECT pg_get_indexdef(indexrelid) FROM pg_index WHERE indrelid = 'other'::regclass ORDER BY 1",
    "WITH gone AS (DELETE FROM other WHERE id = 7 RETURNING id) SELECT count(*) FROM gone",
    "SELECT * FROM empty()",
]
EXPRESSIONS = [
    "'spare'::regclass::oid",
    "'other'::regclass::oid",
    "to_jsonb(ROW(1)::shape)",
    "to_jsonb(empty())",
    "to_jsonb(kept)",
    "sqrt(4) + counted()",
    "nextval('counter') = currval('counter'::text)",
    "(SELECT sum(n) FROM other)",
]
BODIES = [
    *[f"FOR r IN {query} LOOP RETURN NEXT to_jsonb(r); END LOOP;" for query in QUERIES],
    *[f"RETURN NEXT {expression};" for expression in EXPRESSIONS],
]
CALLS = [f"SELECT * FROM body_{number}()" for number in range(len(BODIES))]
DEFINITIONS = [
    "CREATE TABLE spare (a int)",
    "ALTER TABLE spare ADD b int",
    "ALTER TABLE spare RENAME TO kept",
    "ALTER TABLE kept RENAME TO spare",
    "DROP TABLE spare",
    "CREATE TABLE spare (c date)",
    "CREATE TABLE early.item AS SELECT 9 AS id, 2 AS n",
    "CREATE TABLE early.other AS SELECT 1 AS id, 1 AS n FROM generate_series(1, 2)",
    "CREATE TABLE early.shape (z text)",
    "CREATE SEQUENCE early.item_id_seq",
    "ALTER SCHEMA early RENAME TO late",
    "ALTER SCHEMA late RENAME TO early",
    "CREATE FUNCTION early.sqrt(int) RETURNS int LANGUAGE sql AS 'SELECT 0'",
    "DROP TABLE early.item",
    "DROP TABLE early.other",
    "DROP TABLE early.shape",
    "CREATE TEMP TABLE scratch (a int)",
    "CREATE TEMP TABLE other AS SELECT 3 AS id, 2 AS n",
    "DROP TABLE pg_temp.other; CREATE TEMP TABLE other AS SELECT 4 AS id, 4.5 AS n",
    "CREATE TEMP TABLE shape (y date); CREATE TEMP SEQUENCE counter",
    "DISCARD TEMP",
    "DROP SEQUENCE public.counter; CREATE SEQUENCE public.counter",
    "ALTER TABLE item ADD more int DEFAULT 5",
    "ALTER TABLE item DROP more",
    "DROP VIEW boxed",
    "ALTER TABLE shape ADD b int",
    "ALTER TABLE shape DROP b",
    "CREATE FUNCTION early.counted() RETURNS bigint LANGUAGE sql AS 'SELECT 77::bigint'",
    "ALTER TYPE mood RENAME VALUE 'sad' TO 'calm'",
    "CREATE INDEX by_n ON other (n)",
    "DROP INDEX by_n; UPDATE other SET n = 3 - n",
    "ALTER TABLE public.other ADD UNIQUE (n)",
    "ALTER TABLE public.other DROP CONSTRAINT other_n_key; INSERT INTO public.other VALUES (5, 2), (6, 2)",
    "ALTER TABLE public.other DROP CONSTRAINT other_pkey; INSERT INTO public.other VALUES (1, 2)",
    "ALTER TABLE public.other ENABLE ROW LEVEL SECURITY",
    "ALTER TABLE public.other DISABLE ROW LEVEL SECURITY",
    "REVOKE SELECT ON public.item FROM clerk",
    "GRANT SELECT ON public.item TO clerk",
    "CREATE OR REPLACE VIEW public.seen AS SELECT id, n FROM public.item",
    "CREATE OR REPLACE VIEW public.seen AS SELECT id, n FROM public.other",
]
_numbers = itertools.count()


@pytest.fixture
def sql(db: phantomdb.Database) -> Iterator[SqlSession]:
    db.sql(START)
    for number, body in enumerate(BODIES):
        db.sql(
            f"CREATE FUNCTION body_{number}() RETURNS SETOF text LANGUAGE plpgsql "
            f"AS $$ DECLARE r record; kept shape := ROW(1); BEGIN {body} END $$"
        )
    with db.session() as session:
        session.frontend("sql").execute("SET search_path = early, public")
        yield session.frontend("sql")


def outcome(sql: SqlSession, text: str) -> Sequence[object]:
    is_inside = sql.session.in_transaction
    if is_inside:
        sql.execute("SAVEPOINT s")
    try:
        result = sql.execute(text)
        return result.names, result.types, result.fetchall() if result.has_rows else None
    except PhantomError as error:
        if is_inside:
            sql.execute("ROLLBACK TO s")
        return [type(error)]


def require_new_answers(sql: SqlSession, role: str, definition: str) -> None:
    """No plan is cached for a search path with a further schema."""
    sql.execute(f"SET ROLE {role}; SET search_path = early, public, missing{next(_numbers)}")
    expected = {text: outcome(sql, text) for text in QUERIES + CALLS}
    sql.execute("SET search_path = early, public")
    assert {text: outcome(sql, text) for text in QUERIES + CALLS} == expected, definition
    sql.execute("RESET ROLE")


@pytest.mark.heavy
@pytest.mark.parametrize("role", ["NONE", "clerk"])
def test_a_repeated_query_answers_as_a_new_one_after_each_definition(sql: SqlSession, role: str) -> None:
    require_new_answers(sql, role, START)
    for definition in DEFINITIONS:
        sql.execute(definition)
        require_new_answers(sql, role, definition)


@pytest.mark.heavy
@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
def test_the_same_holds_in_transactions_and_after_their_rollback(sql: SqlSession, level: str) -> None:
    draw = random.Random(level)
    for _ in range(6):
        sql.execute(f"BEGIN ISOLATION LEVEL {level}")
        for definition in draw.choices(DEFINITIONS, k=3):
            outcome(sql, definition)
            require_new_answers(sql, draw.choice(["NONE", "NONE", "clerk"]), definition)
        sql.execute(end := draw.choice(["COMMIT", "ROLLBACK"]))
        require_new_answers(sql, "NONE", end)


@pytest.mark.parametrize("text", [QUERIES[1], QUERIES[4], QUERIES[5], QUERIES[17]])
def test_the_definition_of_another_table_leaves_the_plan(sql: SqlSession, text: str) -> None:
    def plans() -> tuple[object, object]:
        query = sql.bind(sql._plans.statements(text)[0]).statement
        return query, sql.session.executor.prepared.of(query, sql.session.catalog)  # type: ignore[arg-type]

    before = plans()
    sql.execute("CREATE TABLE spare (id serial PRIMARY KEY); CREATE INDEX ON spare (id)")
    assert all(
        (one is other) is sql.session.engine.shortcuts.are_on for one, other in zip(before, plans(), strict=True)
    )


CHANGES = [
    "INSERT INTO other VALUES (8, 2) RETURNING *",
    "INSERT INTO seen VALUES (8, 2) RETURNING *",
    "INSERT INTO item (id, n) VALUES (9, (SELECT max(n) FROM other)) RETURNING *",
    "INSERT INTO other VALUES (1, 1) ON CONFLICT (id) DO UPDATE SET n = counted() RETURNING *",
    "INSERT INTO spare DEFAULT VALUES RETURNING *",
    "UPDATE other SET id = 11 WHERE id = 1 RETURNING *, to_jsonb(ROW(1)::shape)",
    "UPDATE item SET n = 'spare'::regclass::int FROM seen WHERE seen.id = item.id RETURNING item.n",
    "DELETE FROM other WHERE id = 1 RETURNING *",
    "DELETE FROM other WHERE id IN (SELECT id FROM other FOR UPDATE) RETURNING *",
    "WITH gone AS (DELETE FROM other RETURNING id) SELECT count(*) FROM gone",
    "MERGE INTO other USING item ON item.id = other.id WHEN MATCHED THEN DELETE",
]
OF_CHILDREN = [
    "GRANT ALL ON item, other, seen TO clerk",
    "CREATE TABLE child (id int PRIMARY KEY REFERENCES other ON DELETE CASCADE); INSERT INTO child VALUES (1)",
    "CREATE TABLE grandchild (id int REFERENCES child); INSERT INTO grandchild VALUES (1)",
    "DROP TABLE grandchild, child",
]


@pytest.mark.heavy
@pytest.mark.parametrize("role", ["NONE", "clerk"])
def test_a_repeated_change_does_what_a_new_one_does_after_each_definition(sql: SqlSession, role: str) -> None:
    texts = CHANGES.copy()
    for number, change in enumerate(CHANGES[:-1]):
        body = f"DECLARE r record; BEGIN FOR r IN {change} LOOP RETURN NEXT to_jsonb(r); END LOOP; END"
        sql.execute(f"CREATE FUNCTION public.change_{number}() RETURNS SETOF text LANGUAGE plpgsql AS $${body}$$")
        texts.append(f"SELECT * FROM change_{number}()")

    def undone(text: str) -> Sequence[object]:
        sql.execute("BEGIN")
        found = outcome(sql, text)
        sql.execute("ROLLBACK")
        return found

    # Those of temporary objects come last, since the session then keeps no plans of its own.
    for definition in sorted(OF_CHILDREN + DEFINITIONS, key=lambda text: "TEMP" in text):
        sql.execute(definition)
        sql.execute(f"SET ROLE {role}; SET search_path = early, public, missing{next(_numbers)}")
        expected = {text: undone(text) for text in texts}
        sql.execute("SET search_path = early, public")
        assert {text: undone(text) for text in texts} == expected, definition
        sql.execute("RESET ROLE")


@pytest.mark.parametrize("text", [CHANGES[0], CHANGES[5], CHANGES[9]])
def test_the_definition_of_another_table_leaves_the_binding_of_a_change(sql: SqlSession, text: str) -> None:
    statement = sql._plans.statements(text)[0]
    before = sql.bind(statement).statement
    sql.execute("CREATE TABLE spare (id serial PRIMARY KEY)")
    assert (sql.bind(statement).statement is before) is sql.session.engine.shortcuts.are_on


def test_a_function_that_creates_a_temporary_table_keeps_its_other_plans(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    db.sql(START)
    db.sql("""CREATE FUNCTION report(low int) RETURNS bigint LANGUAGE plpgsql AS $$ DECLARE total bigint; BEGIN
        CREATE TEMP TABLE scratch ON COMMIT DROP AS SELECT * FROM item WHERE n >= low;
        SELECT sum(n) INTO total FROM other WHERE id >= low;
        total := coalesce(total, 0) * 10;
        RETURN total + (SELECT count(*) FROM scratch); END $$""")
    with ExitStack() as stack:
        sessions = [stack.enter_context(db.session()).frontend("sql") for _ in range(8)]
        assert sessions[0].execute("SELECT report(1)").fetchall() == [(23,)]
        bindings = calls_of(monkeypatch, EmbeddedStatement, "_bound_plan")
        for session in sessions:
            assert session.execute("SELECT report(2)").fetchall() == [(2,)]
    unrelated = {call[0].statement.text for call in bindings if "scratch" not in call[0].statement.text}
    assert len(unrelated) == (0 if sessions[0].session.engine.shortcuts.are_on else 2)


def test_parameters_get_the_types_of_the_table_that_hides_another(sql: SqlSession) -> None:
    def types() -> list[str]:
        text = "SELECT 1 FROM item WHERE n = $1"
        return list(map(str, Statements(sql.session).prepare(sql._plans.statements(text)[0], [])[1]))

    assert types() == ["integer"]
    sql.execute("CREATE TABLE spare (a int)")
    assert types() == ["integer"]
    sql.execute("CREATE TABLE early.item (n date)")
    assert types() == ["date"]


def test_a_call_follows_the_table_whose_rows_its_function_returns(sql: SqlSession) -> None:
    sql.execute("CREATE TABLE public.plain (a int)")
    sql.execute("CREATE FUNCTION shaped() RETURNS plain LANGUAGE plpgsql AS 'DECLARE r plain; BEGIN RETURN r; END'")
    assert sql.execute("SELECT * FROM shaped()").names == ("a",)
    sql.execute("ALTER TABLE plain ADD b int")
    assert sql.execute("SELECT * FROM shaped()").names == ("a", "b")
