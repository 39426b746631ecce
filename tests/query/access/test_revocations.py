"""A REVOKE holds or fails, also for the built-in roles, which need no grants for tables."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.query.errors import InsufficientPrivilege, InvalidGrantOperation

LEVELS = "reader", "writer", "analyst", "clerk"


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql("""
        CREATE TABLE card (id serial PRIMARY KEY, number text); INSERT INTO card (number) VALUES ('4111');
        CREATE TYPE mood AS ENUM ('calm');
        CREATE FUNCTION plain(n integer) RETURNS integer LANGUAGE sql IMMUTABLE AS 'SELECT n';
        CREATE ROLE analyst IN ROLE reader; CREATE ROLE clerk IN ROLE writer""")
        yield database


def add_definers(db: phantomdb.Database) -> None:
    db.sql("""
    CREATE FUNCTION peek(n integer) RETURNS integer LANGUAGE sql STABLE SECURITY DEFINER AS 'SELECT n';
    CREATE FUNCTION cards() RETURNS SETOF card LANGUAGE sql STABLE SECURITY DEFINER AS 'TABLE card';
    CREATE FUNCTION card_hint(c card) RETURNS text LANGUAGE sql STABLE SECURITY DEFINER AS 'SELECT c.number';
    CREATE FUNCTION step(a integer, b integer) RETURNS integer LANGUAGE sql SECURITY DEFINER AS 'SELECT b';
    CREATE FUNCTION wrapped(n integer) RETURNS integer LANGUAGE sql STABLE AS 'SELECT peek(n)';
    CREATE PROCEDURE run() LANGUAGE sql SECURITY DEFINER AS 'SELECT 1';
    CREATE OPERATOR ### (FUNCTION = step, LEFTARG = integer, RIGHTARG = integer)""")


@pytest.mark.parametrize("role", [*LEVELS, "admin"])
@pytest.mark.parametrize(
    "text",
    [
        "REVOKE SELECT ON card FROM {}",
        "REVOKE ALL ON card FROM PUBLIC, {}",
        "REVOKE SELECT (number) ON card FROM {}",
        "REVOKE SELECT ON ALL TABLES IN SCHEMA public FROM {}",
        "REVOKE SELECT ON SEQUENCE card_id_seq FROM {}",
        "REVOKE USAGE ON SCHEMA public FROM {}",
        "REVOKE EXECUTE ON FUNCTION plain FROM {}",
        "REVOKE ALL ON ALL FUNCTIONS IN SCHEMA public FROM {}",
        "REVOKE TEMPORARY ON DATABASE main FROM {}",
        "ALTER DEFAULT PRIVILEGES REVOKE SELECT ON TABLES FROM {}",
        "ALTER DEFAULT PRIVILEGES IN SCHEMA public REVOKE EXECUTE ON FUNCTIONS FROM {}",
    ],
)
def test_revoking_what_needs_no_grant_fails_with_advice(db: phantomdb.Database, text: str, role: str) -> None:
    with pytest.raises(InvalidGrantOperation, match=f'cannot revoke .*"{role}"') as caught:
        db.sql(text.format(role))
    assert caught.value.sqlstate == "0LP01" and caught.value.detail


@pytest.mark.parametrize(
    "text",
    [
        "REVOKE DELETE ON card FROM writer",
        "REVOKE TRUNCATE ON card FROM clerk",
        "REVOKE CREATE ON SCHEMA public FROM writer",
        "REVOKE CONNECT ON DATABASE main FROM reader",
        "REVOKE USAGE ON TYPE mood FROM writer",
        "REVOKE USAGE ON LANGUAGE plpgsql FROM reader",
        "ALTER DEFAULT PRIVILEGES REVOKE USAGE ON TYPES FROM writer",
        "REVOKE reader FROM writer",
        "ALTER GROUP writer DROP USER writer",
    ],
)
def test_other_revocations_that_would_not_hold_fail(db: phantomdb.Database, text: str) -> None:
    with pytest.raises(InvalidGrantOperation, match="cannot revoke"):
        db.sql(text)


def test_revocations_that_hold_succeed(db: phantomdb.Database) -> None:
    db.sql("""GRANT INSERT, SELECT ON card TO analyst WITH GRANT OPTION;
    REVOKE INSERT ON card FROM reader, analyst; REVOKE GRANT OPTION FOR SELECT ON card FROM analyst;
    REVOKE reader FROM analyst; REVOKE SELECT ON card FROM analyst;
    ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC, reader;
    CREATE FUNCTION later() RETURNS integer LANGUAGE sql AS 'SELECT 1'""")
    for role, text in (("analyst", "TABLE card"), ("reader", "SELECT later()")):
        with pytest.raises(InsufficientPrivilege), db.session(role=role) as session:
            session.sql(text)


@pytest.mark.parametrize("role", LEVELS)
def test_a_function_that_is_revoked_from_public_takes_a_grant(db: phantomdb.Database, role: str) -> None:
    with db.session(role=role) as session:
        for change, is_allowed in (
            ("SELECT 1", True),
            (f"REVOKE EXECUTE ON FUNCTION plain FROM PUBLIC, {role}", False),
            (f"GRANT EXECUTE ON FUNCTION plain TO {role}", True),
            (f"REVOKE EXECUTE ON FUNCTION plain FROM {role}", False),
        ):
            db.sql(change)
            for _ in range(3):  # repeated statements take shortcuts
                assert (session.graphql("{ plain(n: 1) }").errors is None) is is_allowed
                if is_allowed:
                    assert session.sql("SELECT plain(id) FROM card WHERE id = 1").scalar() == 1
                    continue
                with pytest.raises(InsufficientPrivilege, match="function plain"):
                    session.sql("SELECT plain(id) FROM card WHERE id = 1")


@pytest.mark.parametrize("role", LEVELS)
def test_a_definer_takes_a_grant_however_it_is_called(db: phantomdb.Database, role: str) -> None:
    add_definers(db)
    statements = [
        "SELECT peek(1)",
        "SELECT * FROM cards()",
        "SELECT c.card_hint FROM card c",
        "SELECT wrapped(1)",
        "SELECT 1 ### 2",
        "CALL run()",
        "DO $$ BEGIN PERFORM peek(1); END $$",
        "DO $$ DECLARE n integer := peek(1); BEGIN END $$",
        "DO $$ BEGIN EXECUTE 'SELECT peek(1)'; END $$",
    ]
    requests = ["{ peek(n: 1) }", "{ cards { id } }", "{ card { hint } }", "{ wrapped(n: 1) }"]
    with db.session(role=role) as session:
        for text in statements:
            with pytest.raises(InsufficientPrivilege, match=r"for (function|procedure)"):
                session.sql(text)
        assert all(session.graphql(text).errors for text in requests)
        assert session.sql("SELECT has_function_privilege('peek(integer)', 'execute')").scalar() is False
        db.sql(f"GRANT EXECUTE ON ALL ROUTINES IN SCHEMA public TO {role}")
        for text in statements:
            session.sql(text)
        assert not any(session.graphql(text).errors for text in requests)


@pytest.mark.parametrize("role", ["writer", "clerk"])
@pytest.mark.parametrize(
    ("definition", "use"),
    [
        ("CREATE TEMP VIEW t AS SELECT peek(1)", "TABLE t"),
        ("CREATE TEMP VIEW t AS SELECT wrapped(1); TABLE t", "TABLE t"),
        ("CREATE TEMP TABLE t (n integer DEFAULT peek(1))", "INSERT INTO t DEFAULT VALUES"),
        ("CREATE TEMP TABLE t (n integer CHECK (peek(n) > 0))", "INSERT INTO t VALUES (1)"),
        ("CREATE TEMP TABLE t AS SELECT peek(1)", "INSERT INTO t SELECT peek(1)"),
        ("CREATE TEMP TABLE t AS SELECT 1 n; ALTER TABLE t ADD m integer DEFAULT peek(1)", "INSERT INTO t VALUES (1)"),
        ("CREATE TEMP TABLE t AS SELECT 1 n; ALTER TABLE t ALTER n TYPE bigint USING peek(n)", "SELECT peek(1)"),
    ],
)
def test_a_temporary_definition_is_no_way_to_a_definer(
    db: phantomdb.Database, role: str, definition: str, use: str
) -> None:
    add_definers(db)
    with db.session(role=role) as session, pytest.raises(InsufficientPrivilege, match="function peek"):
        session.sql(definition)
    db.sql(f"GRANT EXECUTE ON FUNCTION peek TO {role}")
    with db.session(role=role) as session:
        session.sql(f"{definition}; {use}")
        db.sql(f"REVOKE EXECUTE ON FUNCTION peek FROM {role}")
        with pytest.raises(InsufficientPrivilege, match="function peek"):
            session.sql(use)


@pytest.mark.parametrize("role", ["writer", "clerk"])
def test_a_writer_cannot_run_a_definer_as_a_trigger_of_its_own(db: phantomdb.Database, role: str) -> None:
    db.sql("""CREATE FUNCTION purge() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER
        AS 'BEGIN DELETE FROM public.card; RETURN NEW; END'""")
    with db.session(role=role) as session, pytest.raises(InsufficientPrivilege):
        session.sql("CREATE TEMP TABLE t (n integer); CREATE TRIGGER go AFTER INSERT ON t EXECUTE FUNCTION purge()")


def test_a_definer_that_a_reader_lacks_takes_nothing_else_from_it(db: phantomdb.Database) -> None:
    add_definers(db)
    db.sql("CREATE VIEW peeked AS SELECT peek(id) AS id FROM card; CREATE VIEW ids AS SELECT id FROM card")
    now = db.sql("SELECT clock_timestamp()").scalar().isoformat()
    with db.session(role="reader") as reader:
        assert reader.sql("TABLE peeked").fetchall() == [(1,)]
        assert reader.sql("EXPLAIN TABLE card").fetchall()
        assert reader.graphql("query @explain { card { id } }").errors is None
        assert reader.graphql(f'{{ ids(asOf: "{now}") {{ id }} }}').data == {"ids": [{"id": 1}]}


@pytest.mark.parametrize("role", LEVELS)
def test_what_public_loses_of_a_database_or_language_readers_and_writers_lose(
    db: phantomdb.Database, role: str
) -> None:
    db.collection("log").insert_one({"_id": 1})
    with db.session(role=role) as session:
        calls = [
            lambda: session.sql("SELECT number FROM card WHERE id = 1").scalar(),
            lambda: session.sql("SELECT count(*) FROM pg_class").scalar(),
            lambda: session.collection("log").find_one({"_id": 1}),
            lambda: session.changes(["card"]).close() or True,
        ]
        if role in ("writer", "clerk"):
            calls += [
                lambda: session.collection("log").insert_one({}),
                lambda: session.collection("new").insert_one({}),
                lambda: session.sql("SELECT nextval('card_id_seq')").scalar(),
            ]
        assert all(call() for call in calls * 3)
        db.sql("DROP TABLE IF EXISTS new; REVOKE ALL ON DATABASE main FROM PUBLIC")
        for call in calls:
            with pytest.raises(InsufficientPrivilege):
                call()
        assert session.graphql("{ card { id } }").errors
        db.sql(f"GRANT CONNECT ON DATABASE main TO {role}; REVOKE USAGE ON LANGUAGE plpgsql FROM PUBLIC")
        assert all(call() for call in calls)
        with pytest.raises(InsufficientPrivilege, match="language plpgsql"):
            session.sql("DO $$ BEGIN END $$")
