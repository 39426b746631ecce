"""A definition keeps what its names and constants meant when it was made. Expected values are PostgreSQL 15's."""

from __future__ import annotations

import tarfile
from collections.abc import Iterator
from pathlib import Path

import pytest

import phantomdb
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.frontends.sql.syntax.parse import split
from phantomdb.query.errors import CheckViolation, DependentObjects
from tests.support.tables.notes import state_of

TENANTS = "".join(
    f"""CREATE SCHEMA {name}; SET search_path = {name}; CREATE TABLE bill (spare int, title text);
    INSERT INTO bill VALUES (0, '{name}');
    CREATE FUNCTION newest() RETURNS text BEGIN ATOMIC SELECT lower(max(title)::varchar) FROM bill; END;"""
    for name in ("east", "west")
)


@pytest.fixture
def sql() -> Iterator[SqlSession]:
    with phantomdb.open(":memory:") as db:
        yield SqlSession(db.session())


def run(sql: SqlSession, script: str) -> list[object]:
    """Returns the first column of the last statement."""
    return [row[0] for row in [sql.execute(statement.text) for statement in split(script)][-1].fetchall()]


def test_a_body_means_the_same_for_a_caller_with_another_search_path(sql: SqlSession) -> None:
    run(sql, f"{TENANTS} CREATE FUNCTION lower(varchar) RETURNS text RETURN 'caught'")
    assert run(sql, "SELECT east.newest()") == run(sql, "SET search_path = ''; SELECT east.newest()") == ["east"]


def test_a_body_stays_resolved_in_a_copy_and_after_a_restart(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path) as db:
        run(SqlSession(db.session()), f"{TENANTS} CREATE DATABASE copy TEMPLATE main")
    with phantomdb.open(tmp_path) as db:
        for name in ("copy", "main"):
            script = "ALTER TABLE east.bill RENAME title TO t; ALTER TABLE east.bill RENAME TO b; SELECT east.newest()"
            assert run(SqlSession(db.session(name)), script) == ["east"]


@pytest.mark.parametrize("drop", ["DROP TABLE bill", "ALTER TABLE bill DROP title"])
def test_a_body_depends_on_what_it_names(sql: SqlSession, drop: str) -> None:
    run(sql, f"{TENANTS} ALTER TABLE bill DROP spare")
    with pytest.raises(DependentObjects, match="function newest"):
        run(sql, drop)
    assert run(sql, f"{drop} CASCADE; SELECT count(*) FROM pg_proc WHERE proname = 'newest'") == [1]


@pytest.mark.parametrize(
    "script",
    [
        "CREATE VIEW v AS SELECT '1/2/2024'::timestamptz AS t FROM unit; @; TABLE v",
        "CREATE VIEW v AS SELECT lower('[1/2/2024,)'::tstzrange) FROM unit; @; TABLE v",
        "CREATE VIEW v AS SELECT now() FROM unit WHERE false UNION SELECT '1/2/2024'; @; TABLE v",
        "CREATE FUNCTION f() RETURNS timestamptz RETURN '1/2/2024'; @; SELECT f()",
        """CREATE TABLE t (at timestamptz); CREATE PROCEDURE p() BEGIN ATOMIC
            INSERT INTO t VALUES ('1/2/2024'), ('1/2/2024'); END; @; CALL p(); SELECT DISTINCT at FROM t""",
        """CREATE TABLE t (at timestamptz CHECK (at = '1/2/2024')); INSERT INTO t VALUES ('1/2/2024'); @;
            ALTER TABLE t ALTER at TYPE timestamptz(0); UPDATE t SET at = at RETURNING at""",
    ],
)
def test_a_constant_keeps_its_value_under_other_settings(sql: SqlSession, script: str) -> None:
    run(sql, "CREATE VIEW unit AS SELECT 1 AS n; SET TimeZone = 'Asia/Tokyo'; SET DateStyle = 'DMY'")
    found = run(sql, script.replace("@", "RESET ALL; CREATE OR REPLACE VIEW unit AS SELECT 2 AS n"))
    assert found == run(sql, "SELECT '2024-01-31 15:00+00'::timestamptz")


@pytest.mark.slow
@pytest.mark.parametrize("value", ["'bill'::regclass", "'bill[]'::regtype", "'newest()'::regprocedure", "same('bill')"])
def test_a_constant_keeps_the_object_that_it_names(sql: SqlSession, value: str) -> None:
    run(sql, f"{TENANTS} CREATE FUNCTION same(regclass) RETURNS regclass RETURN $1")
    run(sql, f"CREATE VIEW v AS SELECT {value}::oid AS n; CREATE FUNCTION f() RETURNS oid RETURN {value}::oid")
    (number,) = run(sql, "TABLE v")
    for change in (
        "SET search_path = east",
        "ALTER TABLE west.bill RENAME TO b; ALTER FUNCTION west.newest RENAME TO g",
    ):
        assert run(sql, f"{change}; TABLE west.v UNION ALL SELECT west.f()") == [number] * 2


def test_a_policy_is_shown_with_the_schema_that_each_name_was_found_in(sql: SqlSession) -> None:
    run(sql, f"{TENANTS} CREATE TABLE east.note (title text); INSERT INTO east.note VALUES ('east'), ('west'), ('')")
    run(
        sql,
        "CREATE POLICY p ON east.note USING (title NOT IN (SELECT title FROM bill UNION SELECT title FROM east.bill))",
    )
    (shown,) = run(sql, "SET search_path = ''; SELECT qual FROM pg_policies")
    assert run(sql, f"SELECT title FROM east.note WHERE {shown}") == [""]


def test_a_view_of_a_collection_keeps_the_fields_of_its_star(sql: SqlSession) -> None:
    run(sql, "CREATE COLLECTION c; INSERT INTO c (_id, b) VALUES (1, 2); CREATE VIEW v AS SELECT * FROM c")
    run(sql, "INSERT INTO c (_id, a) VALUES (2, 3); ALTER TABLE c RENAME TO d")
    assert run(sql, "SELECT pg_get_viewdef('v')") == [" SELECT d._id, d.b, d._doc FROM d;"]


@pytest.mark.parametrize(("written", "shown"), [("'0'", "'0'::numeric"), ("'1.5'", "1.5"), ("0", "0")])
def test_the_default_of_a_numeric_is_shown_without_the_columns_scale(sql: SqlSession, written: str, shown: str) -> None:
    run(sql, f"CREATE TABLE t (n numeric(10, 2) DEFAULT {written})")
    assert run(sql, "SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef") == [shown]
    assert run(sql, "INSERT INTO t DEFAULT VALUES RETURNING scale(n)") == [2]


@pytest.mark.parametrize("user", ["DOMAIN d AS code", "DOMAIN d AS code[]", "VIEW v AS SELECT 1::code + 1 AS n"])
def test_a_domain_is_not_dropped_from_under_its_user(sql: SqlSession, user: str) -> None:
    run(sql, f"CREATE DOMAIN code AS int; CREATE {user}")
    with pytest.raises(DependentObjects):
        run(sql, "DROP DOMAIN code")


def test_the_checks_of_a_domain_reach_the_domains_over_it(sql: SqlSession) -> None:
    run(sql, "CREATE DOMAIN code AS int; CREATE DOMAIN short AS code CONSTRAINT c CHECK (VALUE < 9)")
    run(sql, "CREATE TABLE t (a short); ALTER DOMAIN code ADD CONSTRAINT c CHECK (VALUE > 0)")
    with pytest.raises(CheckViolation):
        run(sql, "INSERT INTO t VALUES (0)")
    run(sql, "ALTER DOMAIN code DROP CONSTRAINT c; INSERT INTO t VALUES (0)")
    for statement in ("INSERT INTO t VALUES (9)", "ALTER DOMAIN code ADD CHECK (VALUE > 0)"):
        with pytest.raises(CheckViolation):
            run(sql, statement)


def test_the_function_of_an_aggregate_may_begin_with_an_underscore(sql: SqlSession) -> None:
    run(sql, "CREATE FUNCTION _cardinality(int[]) RETURNS int RETURN -1")
    run(sql, "CREATE AGGREGATE odd(int) (SFUNC = array_append, STYPE = _int4, FINALFUNC = _cardinality)")
    assert run(sql, "SELECT odd(1)") == [-1]


def test_the_stored_sample_keeps_its_meanings_and_revokes(tmp_path: Path) -> None:
    with tarfile.open(Path(__file__).parents[3] / "samples" / "resolved-format-6.tar.xz") as archive:
        archive.extractall(tmp_path, **({"filter": "data"} if hasattr(tarfile, "data_filter") else {}))
    with phantomdb.open(tmp_path / "db") as db, db.session(role="clerk") as clerk:
        assert db.store.format == 6
        db.sql("ALTER TABLE shop.bill RENAME TO invoice; ALTER INDEX shop.bill_pkey RENAME TO by_id")
        assert db.sql("TABLE shop.watched").fetchall() == [("shop.invoice", "shop.code")]
        assert db.sql("SELECT later, key FROM report").fetchall() == [(1, "shop.by_id")]
        assert state_of(db, "DROP DOMAIN shop.code") == "2BP01"
        assert state_of(clerk, "TABLE report") == "42501"
        db.sql("GRANT EXECUTE ON FUNCTION shop.since TO clerk")
        assert clerk.sql("SELECT later FROM report").scalar() == 1


def test_a_constant_keeps_meaning_its_index() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("""CREATE SCHEMA s; SET search_path = s; CREATE TABLE t (a int); CREATE INDEX i ON t (a);
            CREATE VIEW public.v AS SELECT 'i'::regclass::text;
            CREATE FUNCTION public.f() RETURNS text RETURN 'i'::regclass::text;
            RESET search_path; CREATE TABLE i (a int)""")
        for change, name in [
            ("ALTER TABLE s.t RENAME TO u", "s.i"),
            ("ALTER INDEX s.i RENAME TO j", "s.j"),
            ("ALTER SCHEMA s RENAME TO z", "z.j"),
            ("ALTER TABLE z.u SET SCHEMA public", "j"),
        ]:
            assert db.sql(f"{change}; SELECT *, f() FROM v").fetchall() == [(name, name)]
            assert f"{name}'::regclass" in db.sql("SELECT pg_get_viewdef('v')").scalar()


@pytest.mark.parametrize(
    ("default", "value"),
    [("'0'::numeric(10,2)", "0.00"), ("1.555::numeric(10,2)", "1.56"), ("'abcd'::character varying(3)", "abc")],
)
def test_a_default_is_shown_with_the_modifiers_of_its_cast(default: str, value: str) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql(f"CREATE TABLE t (a text DEFAULT {default})")
        assert db.sql("SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef").scalar() == default
        assert db.sql("INSERT INTO t DEFAULT VALUES RETURNING a").scalar() == value


def test_a_whole_row_follows_the_columns_of_its_table() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("""CREATE TABLE t (a int, spare int); CREATE ROLE r; GRANT SELECT ON t TO r;
            CREATE FUNCTION fits(t) RETURNS bool LANGUAGE plpgsql AS 'BEGIN RETURN $1.a > 0; END';
            ALTER TABLE t ADD CHECK (fits(t)), ENABLE ROW LEVEL SECURITY; ALTER TABLE t DROP spare;
            CREATE POLICY p ON t USING (to_jsonb(t) ->> 'hidden' IS NULL);
            CREATE VIEW below AS SELECT t FROM t; CREATE VIEW above AS SELECT to_jsonb(t) FROM below;
            CREATE FUNCTION every() RETURNS SETOF t BEGIN ATOMIC SELECT * FROM t; END;
            ALTER TABLE t ADD b bool; ALTER TABLE t RENAME b TO hidden; INSERT INTO t VALUES (1, true)""")
        assert db.sql("TABLE above").scalar() == {"a": 1, "hidden": True}
        assert db.sql("SELECT * FROM public.every()").fetchall() == [(1, True)]
        assert state_of(db, "INSERT INTO t VALUES (0)") == "23514"
        assert db.sql("SET ROLE r; TABLE t").fetchall() == []


def test_a_label_is_renamed_inside_a_constant_row() -> None:
    with phantomdb.open(":memory:") as db:
        db.sql("""CREATE TYPE e AS ENUM ('a'); CREATE TYPE pair AS (one e, many e[], plain text);
            CREATE VIEW v AS SELECT '(a,{a},a)'::pair::text; ALTER TYPE e RENAME VALUE 'a' TO 'b'""")
        assert db.sql("TABLE v").scalar() == "(b,{b},a)"
        assert "(b,{b},a)" in db.sql("SELECT pg_get_viewdef('v')").scalar()


@pytest.mark.parametrize("test", ["= 'ab'", "IN ('ab', 'c')", "LIKE 'a%'", "NOT IN (SELECT 'c'::citext)"])
def test_a_dump_has_the_schema_of_a_comparison_of_citext(test: str) -> None:
    with phantomdb.open(":memory:") as db:
        db.sql(f"CREATE EXTENSION citext; CREATE VIEW v AS SELECT 'Ab'::citext {test}")
        assert test in db.sql("SELECT pg_get_viewdef('v')").scalar()
        dumped = db.sql("SET search_path = ''; SELECT pg_get_viewdef('public.v')").scalar()
        assert "OPERATOR(public." in dumped and db.sql(dumped).scalar() is True


@pytest.mark.parametrize(
    "test", ["BETWEEN 'a' AND 'b'", "IS DISTINCT FROM 'a'", "LIKE 'a' ESCAPE '!'", "IS NULL OR (c, 1) = ('a', 1)"]
)
def test_a_dump_warns_of_a_comparison_of_citext_that_cannot_have_a_schema(sql: SqlSession, test: str) -> None:
    run(sql, f"CREATE EXTENSION citext; CREATE TABLE t (c citext); CREATE VIEW v AS SELECT c {test} FROM t")
    assert run(sql, "SELECT pg_get_viewdef('v')") and not sql.notices
    run(sql, "SET search_path = ''; SELECT pg_get_viewdef('public.v')")
    assert "heeds case" in "".join(sql.notices)


@pytest.mark.parametrize(
    ("change", "table", "name"),
    [
        ("ADD doc int DEFAULT 7", "doc", "doc"),
        ("ADD b int DEFAULT 7; ALTER TABLE doc RENAME b TO doc", "doc", "doc"),
        ("ADD b int DEFAULT 7; ALTER TABLE doc RENAME TO b", "b", "b"),
    ],
)
def test_a_whole_row_does_not_become_a_column_of_its_name(sql: SqlSession, change: str, table: str, name: str) -> None:
    run(
        sql,
        f"""CREATE TABLE doc (n int CHECK (coalesce((to_jsonb(doc) ->> 'n')::int, 0) < 9)); CREATE ROLE r;
        INSERT INTO doc VALUES (1), (2); GRANT SELECT ON doc TO r; ALTER TABLE doc ENABLE ROW LEVEL SECURITY;
        CREATE POLICY p ON doc USING (coalesce(to_jsonb(doc) ->> 'n', '1') = '1');
        CREATE VIEW v AS SELECT doc, (doc).n, to_jsonb(doc) j FROM doc WHERE n = 1;
        CREATE FUNCTION f() RETURNS jsonb RETURN (SELECT to_jsonb(doc) FROM doc WHERE n = 1);
        ALTER TABLE doc {change}""",
    )
    shown = run(sql, "SELECT pg_get_viewdef('v')")[0]
    run(sql, f"CREATE VIEW restored AS {shown}")
    for query in ("f()", "j FROM v", "to_jsonb(doc) FROM v", "j FROM restored", "to_jsonb(doc) FROM restored"):
        assert run(sql, f"SELECT {query}") == [{"n": 1, name: 7}]
    check = run(sql, "SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conname LIKE 'doc%check'")[0]
    run(sql, f"CREATE SCHEMA s; CREATE TABLE s.{table} (n int, {name} int, {check})")
    for target in (table, f"s.{table}"):
        with pytest.raises(CheckViolation):
            run(sql, f"INSERT INTO {target} VALUES (50)")
    assert run(sql, f"SET ROLE r; SELECT n FROM {table}") == [1]


@pytest.mark.parametrize(
    ("constant", "change", "expected"),
    [
        ("ARRAY['b']::e[]", "ALTER TYPE e RENAME VALUE 'b' TO 'c'; ALTER TYPE e ADD VALUE 'b'", "{c}"),
        ("ARRAY[['b', NULL]]::e[]", "ALTER TYPE e RENAME VALUE 'b' TO 'c'", "{{c,NULL}}"),
        ("ARRAY['2024-01-01']::timestamptz[]", "RESET TimeZone", '{"2023-12-31 15:00:00+00"}'),
        ("ARRAY['03/04/2024']::date[]", "RESET DateStyle", "{2024-04-03}"),
        ("ARRAY['bill']::regclass[]", "SET search_path = west", "{east.bill}"),
        ("'{bill,NULL}'::regclass[]", "SET search_path = west", "{east.bill,NULL}"),
        ("'{bill}'::regclass[]", "ALTER TABLE bill RENAME TO paid", "{paid}"),
    ],
)
def test_the_constants_of_an_array_keep_their_meaning(
    sql: SqlSession, constant: str, change: str, expected: str
) -> None:
    run(
        sql,
        f"""{TENANTS} SET search_path = east; SET TimeZone = 'Asia/Tokyo'; SET DateStyle = 'ISO, DMY';
        CREATE TYPE e AS ENUM ('a', 'b'); CREATE VIEW v AS SELECT ({constant})::text;
        CREATE FUNCTION f() RETURNS text RETURN ({constant})::text; CREATE TABLE t (a text DEFAULT {constant});
        {change}""",
    )
    shown = run(sql, "SELECT pg_get_viewdef('east.v')")[0]
    for statement in ("TABLE east.v", "SELECT east.f()", "INSERT INTO east.t DEFAULT VALUES RETURNING a", shown):
        assert run(sql, str(statement)) == [expected], statement


@pytest.mark.parametrize("key", ["(id)", "ON CONSTRAINT t_pkey"])
def test_a_body_is_resolved_before_the_key_of_its_upsert_exists_as_in_a_dump(sql: SqlSession, key: str) -> None:
    script = f"""SET check_function_bodies = off; CREATE TABLE t (id int);
        CREATE FUNCTION f() RETURNS void BEGIN ATOMIC INSERT INTO t VALUES (1) ON CONFLICT {key} DO NOTHING; END;
        ALTER TABLE t ADD PRIMARY KEY (id); ALTER TABLE t RENAME TO old; CREATE TABLE t (id int);
        SELECT f(), f(); TABLE old"""
    assert run(sql, script) == [1]
