"""A database shows no definition of another, and is not dropped under its users."""

import pytest

import phantomdb
from phantomdb.frontends.sql.system import activity
from phantomdb.query.errors import QueryError
from tests.support.tables.notes import ids, state_of


@pytest.fixture
def db():
    with phantomdb.open(":memory:") as db:
        db.sql("CREATE ROLE bob; CREATE DATABASE shop; REVOKE CONNECT ON DATABASE shop FROM PUBLIC")
        with db.session("shop") as shop:
            shop.sql("""CREATE SCHEMA hush; CREATE TYPE "a hush" AS ENUM ('hush'); CREATE TYPE hush_c AS (hush int);
                CREATE TABLE hush_t (hush serial PRIMARY KEY) PARTITION BY LIST (hush);
                CREATE TABLE hush_p PARTITION OF hush_t DEFAULT; CREATE VIEW hush_v AS SELECT 'hush';
                CREATE FUNCTION hush_f(hush text = 'hush') RETURNS hush_c RETURN NULL::hush_c;
                CREATE OPERATOR hush.!! (RIGHTARG = text, FUNCTION = hush_f); COMMENT ON TABLE hush_t IS 'hush'""")
        yield db


@pytest.mark.slow
def test_no_function_of_an_oid_tells_of_another_database(db):
    others = {"oid": "$1::oid", "integer": "1", "smallint": "1::int2", "boolean": "true", "text": "'pg_class'"}
    listed = db.sql("""SELECT proname, oidvectortypes(proargtypes) FROM pg_proc
        WHERE 26 = ANY(proargtypes) AND prorettype <> 'bool'::regtype
        AND proname ~ '^_?pg_|descr|format|val$'""").fetchall()
    calls = [f"{name}({', '.join(others.get(one, 'NULL') for one in types.split(', '))})" for name, types in listed]
    calls += [f"$1::oid::reg{kind}::text" for kind in "class type namespace proc procedure oper operator".split()]
    calls += [
        f"pg_{verb}_object('pg_{table}'::regclass, $1::oid, 0)"
        for verb in ("describe", "identify")
        for table in "class type proc namespace operator rewrite".split()
    ]
    calls += ["pg_relation_size($1::oid)", "pg_get_viewdef($1::int::text)"]

    tables = {"class": "rel", "type": "typ", "proc": "pro", "namespace": "nsp", "operator": "opr"}
    text = " UNION ".join(
        f"SELECT oid FROM pg_{name} WHERE {short}name ~ '^(a )?hush|!!'" for name, short in tables.items()
    )
    numbers = [number for (number,) in db.session("shop").sql(text).fetchall()]

    def tells(session, call):
        for number in numbers:
            try:
                answer = session.sql(f"SELECT {call}", [number]).fetchall()
            except QueryError as error:
                answer = error
            if "hush" in str(answer).lower():
                return True
        return False

    with db.session("shop") as shop, db.session(role="bob") as bob:
        assert sum(tells(shop, call) for call in calls) > 25
        assert [call for call in calls if tells(bob, call)] == []


@pytest.mark.slow
@pytest.mark.parametrize(
    "query",
    [
        "prosrc FROM pg_proc",
        "* FROM information_schema.views",
        "* FROM pg_class WHERE relname = 'hush_t'",
        "pg_get_viewdef('hush_v')",
        "pg_get_viewdef(n::oid) FROM generate_series(16396, 16460) n",
        'enum_range(NULL::"a hush")',
        "(NULL::hush_t).*",
    ],
)
def test_a_session_in_a_closed_database_reads_no_definitions(db, query):
    with db.session("shop", role="bob") as bob:
        db.sql("GRANT CONNECT ON DATABASE shop TO bob")
        bob.sql(f"SELECT {query}")
        db.sql("REVOKE CONNECT ON DATABASE shop FROM bob")
        assert state_of(bob, f"SELECT {query}") == "42501"


def test_a_database_in_use_is_dropped_only_by_one_who_may_force_it(db, monkeypatch):
    monkeypatch.setattr(activity, "LEAVING_S", 0)
    db.sql("ALTER DATABASE shop OWNER TO bob")
    with db.session("shop") as shop:
        shop.sql("BEGIN; SELECT 1")
        assert state_of(db, "DROP DATABASE shop") == "55006"
        assert state_of(db, "ALTER DATABASE shop RENAME TO other") == "0A000"
        for role in ("bob", "writer"):
            assert state_of(db.session(role=role), "DROP DATABASE shop WITH (FORCE)") == "42501"
        assert ids(shop, "SELECT 1") == [1]
        db.sql("DROP DATABASE shop WITH (FORCE)")
        assert state_of(shop, "TABLE hush_t") == "57P01"
