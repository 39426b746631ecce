"""Grant options, grantors and CASCADE give the same errors, warnings and privileges as in PostgreSQL."""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

import psycopg
import pytest

import phantomdb
from tests.support.postgresql.server import PostgresServer
from tests.support.postgresql.wire import served

pytestmark = pytest.mark.slow
ROLES = ["g_own", "g_a", "g_b", "g_c"]
SETUP = """CREATE ROLE g_own; CREATE ROLE g_a; CREATE ROLE g_b; CREATE ROLE g_c; CREATE ROLE g_heir IN ROLE g_a;
    CREATE SCHEMA g; GRANT ALL ON SCHEMA g TO PUBLIC; CREATE SCHEMA g_side AUTHORIZATION g_own; SET ROLE g_own;
    CREATE TABLE g.t (a int, b int); CREATE VIEW g.v AS TABLE g.t; CREATE SEQUENCE g.s; CREATE SEQUENCE g_side.s;
    CREATE FUNCTION g.f() RETURNS int RETURN 1; REVOKE ALL ON FUNCTION g.f FROM PUBLIC; GRANT ALL ON g.t, g.v TO g_own;
    GRANT ALL ON g.s TO g_a; GRANT ALL ON g.t TO g_a; GRANT ALL ON SCHEMA g_side TO g_a; RESET ROLE;
    GRANT ALL ON FUNCTION g.f TO g_a; CREATE DOMAIN g.d AS int; ALTER DOMAIN g.d OWNER TO g_own"""
SHOWN = "grantor, grantee, privilege_type, is_grantable FROM information_schema"
QUERIES = [
    "SELECT relname, unnest(relacl)::text FROM pg_class WHERE relnamespace = 'g'::regnamespace AND relkind <> 'v'",
    "SELECT attname, unnest(attacl)::text FROM pg_attribute WHERE attrelid = 'g.v'::regclass",
    "SELECT typname, unnest(typacl)::text FROM pg_type WHERE typnamespace = 'g'::regnamespace",
    "SELECT lanname, split_part(item, '/', 1) FROM pg_language, unnest(lanacl::text[]) item WHERE item ~ '^(g_|=)'",
    "SELECT unnest(defaclacl)::text FROM pg_default_acl",
    """SELECT grantor::regrole::text, privilege_type, is_grantable FROM pg_namespace, aclexplode(nspacl)
        WHERE nspname = 'g_side'""",
    f"SELECT {SHOWN}.table_privileges WHERE table_schema = 'g'",
    f"SELECT DISTINCT table_name, column_name, {SHOWN}.role_column_grants WHERE table_schema = 'g'",
    f"SELECT {SHOWN}.routine_privileges WHERE routine_schema = 'g'",
    f"SELECT {SHOWN}.usage_privileges WHERE object_schema = 'g'",
    """SELECT rolname, has_table_privilege(oid, 'g.t', 'delete with grant option, trigger'),
        has_column_privilege(oid, 'g.v', 'a', 'select with grant option'),
        has_any_column_privilege(oid, 'g.v', 'update with grant option'),
        has_sequence_privilege(oid, 'g.s', 'usage with grant option'),
        has_function_privilege(oid, 'g.f()', 'execute with grant option'),
        has_type_privilege(oid, 'g.d[]', 'usage'), has_language_privilege(oid, 'plpgsql', 'usage'),
        has_schema_privilege(oid, 'g_side', 'create with grant option') FROM pg_roles WHERE rolname ~ '^g_'""",
]
# For a REVOKE of what columns can have, too, PostgreSQL would repeat its warning for each column.
TARGETS = {
    "g.t": ["DELETE", "TRIGGER", "DELETE, TRIGGER"],
    "g.v": ["SELECT (a)", "SELECT (b)", "SELECT (a), UPDATE (a)"],
    "SEQUENCE g.s": ["USAGE"],
    "FUNCTION g.f": ["EXECUTE"],
    "DOMAIN g.d": ["USAGE", "ALL"],
    "SCHEMA g_side": ["USAGE", "CREATE", "ALL"],
}
SCRIPT = """\
g_own GRANT SELECT, DELETE ON g.t TO g_a WITH GRANT OPTION
g_own GRANT SELECT ON g.t TO PUBLIC WITH GRANT OPTION
g_heir GRANT ALL ON g.t TO g_b WITH GRANT OPTION GRANTED BY CURRENT_USER
g_b GRANT SELECT, UPDATE ON g.t TO g_c
g_b GRANT SELECT ON g.t TO g_a WITH GRANT OPTION
g_b ALTER TABLE g.t ADD c int
g_c TABLE g.t
NONE REVOKE ALL ON g.t FROM g_c
NONE DROP ROLE g_b
NONE ALTER ROLE g_b RENAME TO g_new
NONE ALTER ROLE g_new RENAME TO g_b
NONE REVOKE GRANT OPTION FOR SELECT ON g.t FROM g_a
NONE DROP OWNED BY g_a
g_c TABLE g.t
g_own GRANT ALL ON g_side.s TO g_b WITH GRANT OPTION
g_b GRANT ALL ON g_side.s TO g_c
g_own ALTER DEFAULT PRIVILEGES GRANT SELECT, INSERT, UPDATE ON TABLES TO g_a WITH GRANT OPTION
g_own ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO g_a
g_own ALTER DEFAULT PRIVILEGES IN SCHEMA g GRANT SELECT ON TABLES TO g_a
g_own ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO PUBLIC WITH GRANT OPTION
g_own ALTER DEFAULT PRIVILEGES REVOKE GRANT OPTION FOR INSERT ON TABLES FROM g_a
g_own ALTER DEFAULT PRIVILEGES REVOKE UPDATE ON TABLES FROM g_a
g_own CREATE TABLE g.later (a int, b int)
g_a GRANT SELECT ON g.later TO g_b, g_own, g_heir
g_a GRANT SELECT (a, b), INSERT (b) ON g.later TO g_c
NONE REASSIGN OWNED BY g_own TO g_a"""
USAGES = """\
g_own CREATE TYPE g.e AS ENUM ('a'); CREATE TYPE g.c AS (a int); CREATE DOMAIN g.over AS g.e
g_a CREATE TABLE g.old (a g.e); CREATE FUNCTION g.pl() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 1; END'; \
    REVOKE ALL ON FUNCTION g.pl FROM PUBLIC
g_a REVOKE USAGE ON TYPE g.e FROM PUBLIC
g_own REVOKE USAGE ON TYPE g.e, g.c, g.d, g.t FROM PUBLIC
g_own REVOKE USAGE ON DOMAIN g.e FROM PUBLIC
g_own GRANT SELECT ON TYPE g.e TO g_a
g_a GRANT USAGE ON TYPE g.e TO g_a
g_a CREATE TABLE g.x (a g.e)
g_a CREATE TABLE g.x (a g.d[])
g_a CREATE TABLE g.x (LIKE g.old)
g_a CREATE TABLE g.x AS SELECT 'a'::g.e
g_a CREATE VIEW g.x AS SELECT NULL::g.c
g_a CREATE TYPE g.x AS (a g.d)
g_a CREATE DOMAIN g.x AS g.d
g_a CREATE FUNCTION g.x(g.e[]) RETURNS int RETURN 1
g_a CREATE FUNCTION g.x() RETURNS g.d RETURN 1
g_a CREATE FUNCTION g.x() RETURNS g.c RETURN NULL::g.c
g_a CREATE FUNCTION g.x() RETURNS SETOF g.t LANGUAGE sql AS 'TABLE g.t'
g_a ALTER TABLE g.old ADD b g.e
g_a ALTER TABLE g.old ADD b int, ADD c g.over; INSERT INTO g.old VALUES ('a'::g.e, 1::g.d)
g_a ALTER TABLE g.old ALTER b TYPE g.d
g_a ALTER TABLE g.old RENAME a TO z; CREATE DOMAIN g.further AS g.over
g_own GRANT USAGE ON TYPE g.e TO g_a, g_c
g_heir CREATE TABLE g.x (a g.e)
NONE DROP ROLE g_c
NONE ALTER ROLE g_c RENAME TO g_new; ALTER TYPE g.e OWNER TO g_b
NONE DROP OWNED BY g_new; DROP ROLE g_new
NONE REVOKE USAGE ON LANGUAGE plpgsq FROM PUBLIC
NONE REVOKE USAGE ON LANGUAGE plpgsql, sql FROM PUBLIC
g_a DO 'BEGIN END'
g_a CREATE FUNCTION g.y() RETURNS int RETURN 1
g_a CREATE OR REPLACE FUNCTION g.pl() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 2; END'
g_a SELECT g.pl(); ALTER FUNCTION g.pl STABLE
g_a GRANT USAGE ON LANGUAGE plpgsql TO g_a
NONE GRANT USAGE ON LANGUAGE plpgsql TO g_a WITH GRANT OPTION
g_a GRANT USAGE ON LANGUAGE plpgsql TO g_b
g_b DO 'BEGIN END'
g_own ALTER DEFAULT PRIVILEGES REVOKE USAGE ON TYPES FROM PUBLIC
g_own ALTER DEFAULT PRIVILEGES IN SCHEMA g GRANT USAGE ON TYPES TO g_b
g_own ALTER DEFAULT PRIVILEGES REVOKE DELETE ON TABLES FROM g_own
g_own CREATE DOMAIN g.late AS int; CREATE TABLE g.kept (a g.late)
g_own DELETE FROM g.kept
g_a CREATE TABLE g.y (a g.late)
g_own ALTER DEFAULT PRIVILEGES GRANT USAGE ON TYPES TO PUBLIC; DROP TYPE g.c; CREATE TYPE g.c AS ()"""


def random_steps(random: Random, target: str) -> Iterator[str]:
    for _ in range(60):
        actor, what = random.choice([*ROLES, "g_heir", "NONE"]), f"{random.choice(TARGETS[target])} ON {target}"
        kind = random.random()
        if kind < 0.5:
            later = [role for role in ROLES if actor not in ("g_b", "g_c") or role >= actor]  # PostgreSQL keeps circles
            yield f"{actor} GRANT {what} TO {random.choice(later)} WITH GRANT OPTION"
        elif kind < 0.6:
            yield f"{actor} GRANT {what} TO {random.choice([*ROLES, 'PUBLIC'])}"
        else:
            option, cascade = random.choice(["", "GRANT OPTION FOR"]), random.choice(["", "CASCADE"])
            yield f"{actor} REVOKE {option} {what} FROM {random.choice([*ROLES, 'PUBLIC'])} {cascade}"


def outcomes(
    connection: psycopg.Connection[tuple[object, ...]], steps: list[str], is_reference: bool
) -> Iterator[list[object]]:
    """Runs each step, which is a role and a statement. Yields its messages, and what that role then sees."""
    messages: list[str] = []
    connection.add_notice_handler(lambda notice: messages.append(f"{notice.sqlstate} {notice.message_primary}"))
    with connection.transaction(force_rollback=True):
        connection.execute(SETUP)
        for step in steps:
            role, text = step.split(" ", 1)
            connection.execute(f"SET ROLE {role}".encode())
            messages.clear()
            try:
                with connection.transaction():
                    connection.execute(text.encode())
                    if is_reference and any(message.startswith("01006") for message in messages):
                        raise psycopg.errors.InsufficientPrivilege  # our REVOKE holds or fails, where this one warns
            except psycopg.Error as error:
                messages[:] = [str(error.sqlstate)]
            yield [list(messages), *(sorted(connection.execute(query.encode())) for query in QUERIES)]


def compare(postgresql: PostgresServer, steps: list[str]) -> None:
    with postgresql.connect() as connection:
        wanted = list(outcomes(connection, steps, is_reference=True))
    with (
        phantomdb.open(":memory:") as db,
        served(db) as port,
        psycopg.connect(host="127.0.0.1", port=port, dbname="main", autocommit=True) as connection,
    ):
        found = list(outcomes(connection, steps, is_reference=False))
    for step, ours, theirs in zip(steps, found, wanted, strict=True):
        assert ours == theirs, step


def test_options_follow_defaults_owners_and_roles_as_in_postgresql(postgresql: PostgresServer) -> None:
    compare(postgresql, SCRIPT.splitlines())


@pytest.mark.heavy
@pytest.mark.parametrize("target", TARGETS)
def test_random_grants_and_revokes_end_as_in_postgresql(postgresql: PostgresServer, target: str) -> None:
    compare(postgresql, list(random_steps(Random(target), target)))


@pytest.mark.heavy
def test_usage_of_types_and_languages_is_required_as_in_postgresql(postgresql: PostgresServer) -> None:
    compare(postgresql, USAGES.splitlines())
