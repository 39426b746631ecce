"""What the tutorials and scripts for PostgreSQL say about roles, as they say it."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb.query.enforcement.reach import reach_of
from phantomdb.query.errors import FeatureNotSupported, InsufficientPrivilege, QueryError


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql("CREATE ROLE app; CREATE ROLE ro; CREATE SCHEMA own AUTHORIZATION app")
        database.session(role="app").sql("CREATE TABLE own.t (id serial PRIMARY KEY); INSERT INTO own.t DEFAULT VALUES")
        yield database


def rows(session: Any, text: str) -> list[tuple[Any, ...]]:
    return list(session.sql(text).fetchall())


def refusal(session: Any, text: str) -> InsufficientPrivilege:
    with pytest.raises(InsufficientPrivilege) as error:
        rows(session, text)
    return error.value


def test_a_role_reads_all_data(db: phantomdb.Database) -> None:
    ro = db.session(role="ro")
    db.sql("""
        GRANT pg_read_all_data TO ro; CREATE VIEW v AS TABLE own.t; CREATE TABLE c (id integer PRIMARY KEY);
        INSERT INTO c VALUES (1); CREATE FUNCTION f() RETURNS integer SECURITY DEFINER RETURN 1""")
    assert rows(ro, "SELECT t.id, v.id, last_value FROM own.t, v, own.t_id_seq") == [(1, 1, 1)]
    assert ro.graphql("{ c { id } }").data == {"c": [{"id": 1}]}
    assert ro.collection("c").count_documents({}) == 1
    for text in ("DELETE FROM own.t", "SELECT nextval('own.t_id_seq')", "SELECT f()", "CREATE TABLE own.u ()"):
        refusal(ro, text)
    reached = next(one for one in reach_of(db.session().catalog, "ro").objects if one.name == "public.c")
    assert reached.privileges[0].through == ["pg_read_all_data"]
    db.sql("ALTER TABLE own.t ENABLE ROW LEVEL SECURITY")
    assert rows(ro, "TABLE own.t") == []
    db.sql("REVOKE pg_read_all_data FROM ro")
    refusal(ro, "TABLE v")


def test_a_role_writes_all_data(db: phantomdb.Database) -> None:
    db.sql("CREATE ROLE loader IN ROLE pg_write_all_data; CREATE ROLE idle NOINHERIT IN ROLE pg_write_all_data")
    loader = db.session(role="loader")
    loader.sql("DELETE FROM own.t; INSERT INTO own.t DEFAULT VALUES")
    assert rows(db, "TABLE own.t") == [(2,)]
    for text in ("TABLE own.t", "DELETE FROM own.t RETURNING id", "TRUNCATE own.t", "DROP TABLE own.t"):
        refusal(loader, text)
    refusal(db.session(role="idle"), "DELETE FROM own.t")


def test_privileges_of_a_predefined_role_reach_its_members(db: phantomdb.Database) -> None:
    db.sql("CREATE TABLE queue (a int); CREATE ROLE watcher IN ROLE pg_monitor; GRANT SELECT ON queue TO pg_monitor")
    assert rows(db.session(role="watcher"), "TABLE queue") == []
    refusal(db.session(role="ro"), "TABLE queue")
    db.sql("REVOKE ALL ON queue FROM pg_monitor")
    refusal(db.session(role="watcher"), "TABLE queue")


def test_predefined_roles_are_only_granted(db: phantomdb.Database) -> None:
    for text in (
        "DROP ROLE pg_monitor",
        "ALTER ROLE pg_monitor LOGIN",
        "GRANT app TO pg_monitor",
        "CREATE SCHEMA s AUTHORIZATION pg_monitor",
        "SET ROLE pg_monitor",
    ):
        with pytest.raises(QueryError):
            db.sql(text)
    with pytest.raises(QueryError):
        db.session(role="pg_read_all_data").sql("TABLE own.t")
    refusal(db.session(role="app"), "GRANT pg_read_all_data TO app")
    db.sql("GRANT pg_monitor TO ro")
    assert rows(db, "SELECT pg_has_role('ro', 'pg_read_all_stats', 'usage')") == [(True,)]
    of_nobody = "SELECT has_table_privilege(0::oid, 'own.t', 'select'), has_schema_privilege(0::oid, 'public', 'usage')"
    assert rows(db, of_nobody) == [(False, True)]
    readers = "SELECT rolname FROM pg_roles WHERE rolname ~ '^pg_' AND has_table_privilege(oid, 'own.t', 'select')"
    assert rows(db, readers) == [("pg_read_all_data",)]
    assert rows(db, "SELECT groname FROM pg_group WHERE 'ro'::regrole::oid = ANY (grolist)") == [("pg_monitor",)]


def test_postgres_is_the_admin_unless_a_role_has_that_name(db: phantomdb.Database) -> None:
    db.sql("""
        GRANT ALL ON SCHEMA public TO postgres; GRANT app TO postgres GRANTED BY postgres; REVOKE app FROM postgres;
        CREATE SCHEMA s AUTHORIZATION postgres; ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO postgres;
        GRANT CONNECT ON DATABASE postgres TO ro; REASSIGN OWNED BY app TO postgres; DROP ROLE app""")
    assert rows(db, "SELECT tableowner FROM pg_tables WHERE tablename = 't'") == [("phantomdb",)]
    db.sql("CREATE ROLE postgres; GRANT SELECT ON own.t TO postgres")
    assert rows(db, "SELECT has_table_privilege('postgres', 'own.t', 'select')") == [(True,)]


def test_default_privileges_end_with_their_schema(db: phantomdb.Database) -> None:
    db.session(role="app").sql("""
        ALTER DEFAULT PRIVILEGES IN SCHEMA own GRANT SELECT ON TABLES TO ro; DROP SCHEMA own CASCADE;
        ALTER DEFAULT PRIVILEGES GRANT INSERT ON TABLES TO app""")
    assert rows(db, "SELECT * FROM pg_default_acl") == []  # pg_dump would look for the schema
    db.sql("DROP ROLE ro, app")


def test_the_catalog_tells_what_a_role_has(db: phantomdb.Database) -> None:
    for source in ("sequences", "schemata WHERE schema_name = 'own'"):
        query = f"SELECT count(*) FROM information_schema.{source}"
        assert [rows(db.session(role=role), query) for role in ("app", "ro")] == [[(1,)], [(0,)]]
    db.sql("GRANT SELECT, INSERT ON own.t TO ro")
    uses = "SELECT refobjid::regrole::text, deptype::text FROM pg_shdepend WHERE objid = 'own.t'::regclass ORDER BY 1"
    assert rows(db, uses) == [("app", "o"), ("ro", "a")]


def test_comments_and_settings_are_stored(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path) as db:
        db.sql("CREATE ROLE app; COMMENT ON ROLE app IS 'the shop'; ALTER DATABASE main SET my.a = 'b'")
    with phantomdb.open(tmp_path) as db:
        assert rows(db, "SELECT shobj_description('app'::regrole, 'pg_authid')") == [("the shop",)]
        assert rows(db, "SELECT description FROM pg_shdescription") == [("the shop",)]
        assert rows(db, "SELECT setconfig FROM pg_db_role_setting") == [(["my.a=b"],)]
        refusal(db.session(role="app"), "COMMENT ON ROLE app IS 'mine'")


def test_what_holds_anyway_is_taken(db: phantomdb.Database) -> None:
    db.sql("""
        CREATE DATABASE shop WITH OWNER = app TABLESPACE = pg_default CONNECTION LIMIT = -1 IS_TEMPLATE = False;
        ALTER DATABASE shop WITH ALLOW_CONNECTIONS true CONNECTION LIMIT -1;
        GRANT USAGE ON SCHEMA information_schema TO ro; GRANT SELECT ON ALL TABLES IN SCHEMA pg_catalog TO ro;
        GRANT SELECT ON pg_stat_database, own.t TO ro""")
    assert rows(db, "SELECT has_table_privilege('ro', 'own.t', 'select')") == [(True,)]
    for text in (
        "ALTER DATABASE shop ALLOW_CONNECTIONS false",
        "REVOKE SELECT ON pg_class FROM PUBLIC",
        "GRANT UPDATE ON pg_catalog.pg_class TO ro",
    ):
        with pytest.raises(FeatureNotSupported):
            db.sql(text)


def test_a_refusal_tells_what_to_grant(db: phantomdb.Database) -> None:
    db.sql("CREATE FUNCTION f() RETURNS integer RETURN 1")
    ro = db.session(role="ro")
    assert "GRANT EXECUTE" in str(refusal(ro, "SELECT f()").detail)
    for text in ("CREATE TEMP TABLE x ()", "CREATE TABLE x ()", "CREATE SCHEMA x"):
        db.sql(str(refusal(ro, text).detail).partition(" by ")[2].rstrip("."))
        ro.sql(text)
        ro.sql("DISCARD TEMP")


def test_each_database_has_its_own_size(db: phantomdb.Database) -> None:
    db.sql("CREATE DATABASE shop OWNER app; CREATE DATABASE empty")
    app = db.session("shop", role="app")
    app.sql("CREATE TABLE big AS SELECT repeat('x', 1000) FROM generate_series(1, 200)")
    db.sql("CREATE TABLE secret (a integer)")
    sizes = "SELECT pg_database_size(datname) > 100000, pg_database_size(oid) = 0 FROM pg_database ORDER BY datname"
    assert rows(db, sizes) == [(False, True), (False, False), (True, False)]
    assert rows(app, sizes) == [(False, True), (None, None), (True, False)]
    refusal(db.session(role="app"), sizes)


@pytest.mark.parametrize("view", ["role_table_grants", "role_column_grants", "table_privileges"])
def test_an_admin_of_any_name_finds_what_it_has_granted(db: phantomdb.Database, view: str) -> None:
    """Tools for migrations compare these rows with the grants that they want."""
    db.sql("CREATE TABLE t (a int); CREATE ROLE guest; GRANT SELECT ON t TO guest")
    text = f"SELECT DISTINCT grantee FROM information_schema.{view} WHERE grantor = current_user ORDER BY 1"
    for user in ("ann", "bob"):
        assert rows(db.session(user=user), text) == [(user,), ("guest",)]
