"""Extensions are objects that live in a schema, and SQL finds what they bring only there."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

import phantomdb
from phantomdb.core.errors import PhantomError

INSTALLED = "SELECT extname, extnamespace::regnamespace::text FROM pg_extension WHERE extname <> 'plpgsql' ORDER BY 1"


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as opened:
        opened.sql("CREATE SCHEMA extensions")
        yield opened


def state_of(db: phantomdb.Database | phantomdb.Session, text: str) -> str:
    """The SQLSTATE of the statement's error; empty if it succeeds."""
    try:
        db.sql(text)
    except PhantomError as error:
        return error.sqlstate
    return ""


def test_the_functions_that_releases_had_need_no_extension(db: phantomdb.Database) -> None:
    calls = "SELECT digest('a', 'md5'), public.gen_salt('bf'), public.gen_random_uuid(), pg_catalog.uuid_generate_v4()"
    for change in (
        "CREATE TABLE item (id uuid DEFAULT uuid_generate_v4(), token bytea DEFAULT gen_random_bytes(4))",
        "CREATE EXTENSION pgcrypto; CREATE EXTENSION pgcrypto VERSION '0.1'",
        'CREATE EXTENSION "uuid-ossp" SCHEMA nowhere; DROP EXTENSION "uuid-ossp"',
        "ALTER EXTENSION pgcrypto SET SCHEMA extensions; DROP EXTENSION pgcrypto CASCADE",
        "CREATE EXTENSION pgcrypto SCHEMA extensions; DROP SCHEMA extensions",
    ):
        db.sql(f"{change}; {calls}")
    assert len(db.sql("INSERT INTO item DEFAULT VALUES RETURNING token").scalar()) == 4


def test_stored_texts_name_the_schema_that_the_extension_is_in_now(db: phantomdb.Database) -> None:
    assert state_of(db, "SELECT extensions.gen_salt('bf')") == "42883"
    db.sql("""CREATE EXTENSION pgcrypto WITH SCHEMA extensions CASCADE;
        CREATE TABLE item (token bytea DEFAULT extensions.gen_random_bytes(4));
        CREATE VIEW salt AS SELECT extensions.gen_salt('bf') AS salt, extensions.gen_random_uuid() AS id;
        ALTER SCHEMA extensions RENAME TO tools""")
    texts = "SELECT pg_get_expr(adbin, adrelid), pg_get_viewdef('public.salt') FROM pg_attrdef"
    ((default, view),) = db.sql(texts)
    assert default == "tools.gen_random_bytes(4)"
    assert "tools.gen_salt('bf') AS salt, gen_random_uuid()" in view
    assert list(db.sql(INSTALLED)) == [("pgcrypto", "tools")]


def test_an_extension_is_stored_and_copied_with_its_database(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path) as db:
        db.sql("CREATE SCHEMA tools; CREATE EXTENSION pg_trgm SCHEMA tools; CREATE EXTENSION citext SCHEMA pg_catalog")
        db.sql("COMMENT ON EXTENSION citext IS 'noted'; CREATE TABLE citext (a int)")
        db.sql("CREATE DATABASE copied TEMPLATE main; CREATE DATABASE empty")
    with phantomdb.open(tmp_path) as db:
        for name in ("main", "copied"):
            with db.session(name) as session:
                assert list(session.sql(INSTALLED)) == [("citext", "pg_catalog"), ("pg_trgm", "tools")]
                comment = "SELECT obj_description(oid, 'pg_extension') FROM pg_extension WHERE extname = 'citext'"
                assert session.sql(comment).scalar() == "noted"
        with db.session("empty") as session:
            assert list(session.sql(INSTALLED)) == []
        db.sql("DROP DATABASE copied")


@pytest.mark.parametrize(
    ("text", "state"),
    [
        ("CREATE EXTENSION vector", "0A000"),
        ("CREATE EXTENSION ltree", "42710"),
        ("CREATE EXTENSION IF NOT EXISTS ltree SCHEMA nowhere", ""),
        ("CREATE EXTENSION hstore SCHEMA nowhere", "3F000"),
        ("CREATE EXTENSION hstore VERSION '0.1'", "22023"),
        ("CREATE EXTENSION hstore VERSION '1.8' SCHEMA extensions", ""),
        ("CREATE DOMAIN citext AS text; CREATE EXTENSION citext", "42710"),
        ("ALTER EXTENSION ltree UPDATE; ALTER EXTENSION ltree UPDATE TO '1.2'", ""),
        ("ALTER EXTENSION ltree UPDATE TO '9'", "22023"),
        ("ALTER EXTENSION hstore UPDATE", "42704"),
        ("ALTER EXTENSION hstore SET SCHEMA public", "42704"),
        ("ALTER EXTENSION ltree ADD SCHEMA public", "0A000"),
        ("COMMENT ON EXTENSION hstore IS 'x'", "42704"),
        ("DROP EXTENSION hstore", "42704"),
        ("DROP EXTENSION IF EXISTS hstore, ltree, vector; DROP SCHEMA extensions", ""),
        ("DROP SCHEMA extensions", "2BP01"),
    ],
)
def test_statements_about_extensions_have_postgresqls_errors(db: phantomdb.Database, text: str, state: str) -> None:
    db.sql("CREATE EXTENSION ltree SCHEMA extensions")
    assert state_of(db, text) == state
