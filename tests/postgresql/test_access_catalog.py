"""Roles, grants and policies show in the system tables as in PostgreSQL, and come back from pg_dump."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path
from typing import Any

import psycopg
import pytest

import phantomdb
from tests.support.postgresql.server import PostgresServer
from tests.support.postgresql.wire import served

ROLES = """CREATE ROLE r_staff; CREATE ROLE r_member IN ROLE r_staff; CREATE ROLE "r Odd" NOINHERIT BYPASSRLS LOGIN;
    GRANT r_member TO "r Odd";"""
RULES = """
    CREATE SCHEMA app; GRANT USAGE ON SCHEMA app TO r_staff;
    ALTER DEFAULT PRIVILEGES IN SCHEMA app GRANT SELECT ON TABLES TO "r Odd";
    CREATE TABLE app.note (id serial PRIMARY KEY, gone int, owner text, secret text); ALTER TABLE app.note DROP gone;
    CREATE VIEW app.mine WITH (security_invoker = true) AS SELECT id, owner FROM app.note;
    GRANT SELECT (id, owner), UPDATE (owner), DELETE ON app.note TO r_member; GRANT INSERT ON app.note TO PUBLIC;
    GRANT SELECT (owner) ON app.mine TO r_staff; GRANT USAGE ON app.note_id_seq TO r_staff;
    CREATE FUNCTION app.one() RETURNS int LANGUAGE sql SECURITY DEFINER AS 'SELECT 1';
    REVOKE ALL ON FUNCTION app.one() FROM PUBLIC; GRANT EXECUTE ON FUNCTION app.one() TO r_member;
    GRANT TRIGGER, REFERENCES (id) ON app.note TO r_staff WITH GRANT OPTION;
    SET ROLE r_member; GRANT TRIGGER, REFERENCES (id) ON app.note TO "r Odd" WITH GRANT OPTION; RESET ROLE;
    ALTER DEFAULT PRIVILEGES IN SCHEMA app GRANT UPDATE ON TABLES TO "r Odd" WITH GRANT OPTION;
    ALTER TABLE app.note ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON app.note USING (owner = current_user);
    CREATE POLICY few ON app.note AS RESTRICTIVE FOR UPDATE TO r_member, r_staff USING (id < 9) WITH CHECK (id > 0)"""
OF_NOTE = "table_schema = 'app' AND grantee ~ '^(r[_ ]|PUBLIC)'"
QUERIES = [
    "SELECT tablename, policyname, permissive, roles, cmd, qual, with_check FROM pg_policies",
    "SELECT polname, polcmd, polpermissive, cardinality(polroles) FROM pg_policy",
    "SELECT rolname, rolsuper, rolinherit, rolcanlogin, rolbypassrls FROM pg_roles WHERE rolname ~ '^r[_ ]'",
    "SELECT pg_get_userbyid(roleid), member::regrole::text FROM pg_auth_members WHERE pg_get_userbyid(roleid) ~ '^r_'",
    "SELECT relname, relacl::text, relrowsecurity FROM pg_class WHERE relnamespace = 'app'::regnamespace",
    "SELECT attname, attacl::text FROM pg_attribute WHERE attacl IS NOT NULL AND attrelid > 16000",
    "SELECT nspacl::text FROM pg_namespace WHERE nspname = 'app'",
    "SELECT proacl::text, prosecdef FROM pg_proc WHERE proname = 'one'",
    "SELECT defaclobjtype, defaclacl::text FROM pg_default_acl",
    "SELECT a.privilege_type, a.grantee = 0 FROM pg_class, aclexplode(relacl) a WHERE relname = 'note'",
    f"SELECT grantee, table_name, privilege_type FROM information_schema.table_privileges WHERE {OF_NOTE}",
    f"""SELECT grantee, table_name, column_name, privilege_type FROM information_schema.column_privileges
        WHERE {OF_NOTE}""",
    "SELECT table_name, column_name FROM information_schema.columns WHERE table_schema = 'app'",
    """SELECT rolname, has_table_privilege(rolname, 'app.note', 'select'), has_table_privilege(oid, 'app.note',
        'DELETE, truncate'), has_any_column_privilege(rolname, 'app.note', 'update'), has_column_privilege(rolname,
        'app.note', 'secret', 'select'), has_column_privilege(rolname, 'app.mine', 'owner', 'select'),
        has_sequence_privilege(rolname, 'app.note_id_seq', 'usage'), has_schema_privilege(rolname, 'app', 'usage'),
        has_function_privilege(rolname, 'app.one()', 'execute'), pg_has_role(rolname, 'r_staff', 'member'),
        pg_has_role(rolname, 'r_staff', 'usage'), has_table_privilege(rolname, 'app.note', 'insert with grant option')
        FROM pg_roles WHERE rolname ~ '^r[_ ]'""",
    """SELECT has_table_privilege('public', 'app.note', 'insert'), row_security_active('app.note'),
        has_table_privilege('app.note', 'update'), has_table_privilege(0::oid, 'select')""",
]


def shown(connection: psycopg.Connection[Any]) -> list[object]:
    """The admin's answers, and a member's."""
    found: list[object] = []
    for role in ("NONE", "r_member"):
        connection.execute(f"SET ROLE {role}")
        found += [
            sorted(str(row).replace("judge", "phantomdb") for row in connection.execute(query.encode()))
            for query in QUERIES
        ]
    return found


def shown_by(db: phantomdb.Database) -> list[object]:
    with served(db) as port, psycopg.connect(host="127.0.0.1", port=port, dbname="main", autocommit=True) as connection:
        return shown(connection)


@pytest.mark.slow
@pytest.mark.heavy
def test_system_tables_equal_postgresqls_also_after_a_dump(postgresql: PostgresServer, tmp_path: Path) -> None:
    with postgresql.connect() as connection, connection.transaction(force_rollback=True):
        connection.execute(ROLES + RULES)
        wanted = shown(connection)
    with phantomdb.open(tmp_path / "first") as db:
        db.sql(ROLES + RULES)
    with phantomdb.open(tmp_path / "first") as db:
        assert shown_by(db) == wanted
        with served(db) as port:
            subprocess.run(
                [
                    postgresql.programs / "pg_dump",
                    "-h",
                    "127.0.0.1",
                    "-p",
                    str(port),
                    "-f",
                    tmp_path / "dump.sql",
                    "main",
                ],
                check=True,
            )
    with phantomdb.open(tmp_path / "second") as db:
        db.sql(ROLES)
    subprocess.run(
        [sys.executable, "-m", "phantomdb.cli", "import", tmp_path / "second", tmp_path / "dump.sql"], check=True
    )
    with phantomdb.open(tmp_path / "second") as db:
        assert shown_by(db) == wanted
