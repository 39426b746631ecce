"""Extensions are objects that live in a schema, and SQL finds what they bring only there."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

import phantomdb
from phantomdb.core.errors import PhantomError
from phantomdb.query.catalog.extensions import EXTENSION_OF_TYPE, EXTENSIONS
from phantomdb.query.functions.registry import all_overloads
from phantomdb.query.types.registry import all_types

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
        ("CREATE EXTENSION postgis", "0A000"),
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


USES = [
    ("pg_trgm", "SELECT {}similarity('a', 'b')", "42883"),
    ("unaccent", "SELECT {}unaccent('é')", "42883"),
    ("hstore", "SELECT * FROM {}each('a=>b')", "42883"),
    ("hstore", "SELECT {}hstore('a', 'b')", "42883"),
    ("hstore", "SELECT 'a=>b'::{}hstore", "42704"),
    ("citext", "SELECT '{{a}}'::{}citext[]", "42704"),
    ("citext", "SELECT '{}citext'::regtype", "42704"),
    ("ltree", "SELECT '{}nlevel'::regproc", "42883"),
]


@pytest.mark.slow
@pytest.mark.parametrize(("extension", "text", "missing"), USES)
def test_a_name_is_found_only_in_the_schema_of_its_extension(
    db: phantomdb.Database, extension: str, text: str, missing: str
) -> None:
    def states() -> list[str]:
        return [state_of(session, text.format(schema)) for schema in ("", "extensions.", "public.", "pg_catalog.")]

    with db.session() as session:
        assert states() == [missing] * 4
        session.sql(f"CREATE EXTENSION {extension} SCHEMA extensions")
        assert states() == [missing, "", missing, missing]
        session.sql("SET search_path = public, extensions")
        assert states() == ["", "", missing, missing]
        session.sql(f"ALTER EXTENSION {extension} SET SCHEMA public")
        assert states() == ["", missing, "", missing]
        session.sql(f"DROP EXTENSION {extension}")
        assert states() == [missing] * 4


def test_an_operator_comes_with_its_extension_and_takes_no_call_from_another(db: phantomdb.Database) -> None:
    others = """SELECT '7' % 4, '{"a": 1}' ? 'a', '{"a": 1}' -> 'a', '[1]' @> '1', 'a' || 'b', 'a' ~ 'b'"""
    before = list(db.sql(others))
    with pytest.raises(PhantomError, match="CREATE EXTENSION pg_trgm"):
        db.sql("SELECT 'apples'::text % 'aples'")
    db.sql(
        """CREATE EXTENSION pg_trgm SCHEMA extensions; CREATE EXTENSION hstore; CREATE EXTENSION ltree;
        CREATE EXTENSION citext"""
    )
    assert list(db.sql("SELECT 'apples' % 'aples', 'a' OPERATOR(extensions.%) 'b'")) == [(True, False)]
    assert db.sql("SELECT 'a=>b'::hstore OPERATOR(public.?) ?", ["a"]).scalar() is True
    assert list(db.sql(others)) == before


def test_a_users_own_function_or_type_of_such_a_name_goes_on_working(db: phantomdb.Database) -> None:
    db.sql("""CREATE DOMAIN citext AS text; CREATE TYPE ltree AS ENUM ('a');
        CREATE FUNCTION similarity(text, text) RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN 7; END';
        CREATE FUNCTION each(text) RETURNS SETOF int LANGUAGE sql AS 'SELECT 8';
        CREATE TABLE item (name citext, path ltree, near int DEFAULT similarity('a', 'b'));
        INSERT INTO item VALUES ('Ann', 'a')""")
    query = """SELECT name = 'ann', near, similarity(name, 'b'), public.similarity('a', 'b'), each,
        (SELECT typtype FROM pg_type WHERE oid = 'citext'::regtype), format_type('citext'::regtype, NULL)
        FROM item, each('a')"""
    assert list(db.sql(query)) == [(False, 7, 7, 7, 8, "d", "citext")]
    db.sql("; ".join(f"CREATE EXTENSION {name} SCHEMA extensions" for name in ("citext", "ltree", "pg_trgm", "hstore")))
    with db.session() as session:
        session.sql("SET search_path = public, extensions")
        assert list(session.sql(query)) == [(False, 7, 7, 7, 8, "d", "citext")]
        assert session.sql("SELECT extensions.similarity('a', 'a')").scalar() == 1
    db.sql("DROP EXTENSION citext, ltree, pg_trgm, hstore")


def test_drop_names_the_users_of_an_extension_and_cascade_drops_them(db: phantomdb.Database) -> None:
    db.sql("""CREATE EXTENSION pg_trgm; CREATE EXTENSION hstore;
        CREATE TABLE item (name text CONSTRAINT unlike CHECK (NOT name % 'nobody'), tags hstore[],
            n int CHECK (n % 2 = 0));
        CREATE INDEX searched ON item USING gin (name gin_trgm_ops); INSERT INTO item VALUES ('a', '{a=>b}', 2);
        CREATE VIEW near AS SELECT similarity(name, 'a') FROM item; CREATE VIEW names AS SELECT name, n % 2 FROM item;
        CREATE FUNCTION size(hstore) RETURNS int LANGUAGE sql AS 'SELECT 1'""")
    users = {
        "pg_trgm": "view near, constraint unlike on table item, index searched;",
        "hstore": "function size(hstore), column tags of table item;",
    }
    for extension, named in users.items():
        with pytest.raises(PhantomError, match=re.escape(f"depend on it: {named}")):
            db.sql(f"DROP EXTENSION {extension}")
        db.sql(f"DROP EXTENSION {extension} CASCADE")
    assert list(db.sql("SELECT * FROM item, names")) == [("a", 2, "a", 0)]
    assert list(db.sql("SELECT conname FROM pg_constraint UNION ALL SELECT indexname FROM pg_indexes")) == [
        ("item_n_check",)
    ]


@pytest.mark.slow
def test_the_system_tables_list_what_an_extension_brings_in_its_schema(db: phantomdb.Database) -> None:
    query = """SELECT typname, typnamespace::regnamespace::text, format_type(oid, NULL)
        FROM pg_type WHERE typname ~ 'hstore'
        UNION ALL SELECT proname, pronamespace::regnamespace::text, oid::regproc::text
        FROM pg_proc WHERE proname = 'akeys'"""
    assert list(db.sql(query)) == []
    db.sql("CREATE EXTENSION hstore SCHEMA extensions")
    assert sorted(db.sql(query)) == [
        ("_hstore", "extensions", "extensions.hstore[]"),
        ("akeys", "extensions", "extensions.akeys"),
        ("hstore", "extensions", "extensions.hstore"),
    ]
    members = db.sql("SELECT pg_describe_object(classid, objid, 0) FROM pg_depend WHERE deptype = 'e'")
    assert {("function extensions.akeys(extensions.hstore)",), ("type extensions.hstore",)} <= set(members)


def test_the_table_of_extensions_agrees_with_what_types_and_functions_declare() -> None:
    assert {type_.name: type_.extension for type_ in all_types() if type_.extension} == EXTENSION_OF_TYPE
    assert {overload.extension for overload in all_overloads()} <= {"", *EXTENSIONS}


def test_a_python_function_keeps_its_name_beside_an_extension(db: phantomdb.Database) -> None:
    def similarity(left: str, right: str) -> int:
        return len(left + right)

    db.create_function("similarity", similarity)
    assert db.sql("SELECT similarity('a', 'b')").scalar() == 2
    db.sql("CREATE EXTENSION pg_trgm")
    assert list(db.sql("SELECT similarity('a', 'b'), public.similarity('a', 'a')")) == [(2, 1)]


def test_only_the_admin_changes_extensions(db: phantomdb.Database) -> None:
    db.sql("CREATE EXTENSION ltree")
    with db.session(role="writer") as writer:
        for text in ("CREATE EXTENSION hstore", "ALTER EXTENSION ltree SET SCHEMA extensions", "DROP EXTENSION ltree"):
            assert state_of(writer, text) == "42501"
