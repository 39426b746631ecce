"""Users' operators in stored definitions, dumps and clients. A script compares their answers with PostgreSQL's."""

from __future__ import annotations

import subprocess
from pathlib import Path

import psycopg
import pytest

import phantomdb
from phantomdb.query.errors import (
    DependentObjects,
    FeatureNotSupported,
    InsufficientPrivilege,
    UndefinedFunction,
)
from tests.support.postgresql.server import PostgresServer

OPERATORS = """
    CREATE SCHEMA ops; SET search_path = public, ops;
    CREATE FUNCTION matched_by(text, text) RETURNS bool IMMUTABLE RETURN $2 ~ $1;
    CREATE FUNCTION joined(text, text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1 || $2; END';
    CREATE FUNCTION differs(int, text) RETURNS bool IMMUTABLE RETURN $1::text <> $2;
    CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN new; END';
    CREATE OPERATOR ops.~<< (FUNCTION = matched_by, LEFTARG = text, RIGHTARG = text);
    CREATE OPERATOR ops.+ (FUNCTION = joined, LEFTARG = text, RIGHTARG = text);
    CREATE OPERATOR ops.!~~ (FUNCTION = differs, LEFTARG = int, RIGHTARG = text);
    CREATE OPERATOR ops.<> (FUNCTION = differs, LEFTARG = int, RIGHTARG = text);
    CREATE TABLE t (id int PRIMARY KEY, a text); INSERT INTO t VALUES (1, 'ä'), (2, 'b')
"""
USES = [
    "CREATE VIEW v AS SELECT id + 1 AS n, 'ö' + a + a AS b FROM t WHERE id NOT LIKE '2' AND id!=a",
    "CREATE VIEW w AS SELECT a FROM t WHERE (a OPERATOR(+) '') ~<< ANY (SELECT 'b')",
    "CREATE MATERIALIZED VIEW m AS SELECT a + a AS b FROM t",
    "CREATE INDEX ON t ((a + 'x'))",
    "ALTER TABLE t ADD CHECK (a + a <> '')",
    "CREATE POLICY p ON t USING (EXISTS (SELECT WHERE a + a = 'bb'))",
    "CREATE TRIGGER k BEFORE INSERT ON t FOR EACH ROW WHEN (new.a + 'x' = '') EXECUTE FUNCTION keep()",
    "CREATE DOMAIN d AS text CHECK (VALUE + 'x' <> 'x')",
]
EVERYTHING = ";".join([OPERATORS, *USES])
QUERY, ROWS = "SELECT * FROM public.v, public.w", [(2, "öää", "b")]


@pytest.mark.slow
@pytest.mark.parametrize("use", USES)
def test_a_definition_depends_on_its_operator(db: phantomdb.Database, use: str) -> None:
    db.sql(f"{OPERATORS}; {use}")
    with pytest.raises(DependentObjects):
        db.sql("DROP OPERATOR + (text, text)")
    db.sql("DROP FUNCTION joined CASCADE; INSERT INTO t VALUES (3, '')")


@pytest.mark.slow
def test_operators_work_after_reopening_and_in_a_copy(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path) as db:
        db.sql(EVERYTHING)
    with phantomdb.open(tmp_path) as db:
        assert db.sql(QUERY).fetchall() == ROWS
        db.sql("CREATE DATABASE copy TEMPLATE main")
        db.sql("DROP SCHEMA ops CASCADE")
        with db.session("copy") as copy:
            assert copy.sql(f"{QUERY} WHERE a OPERATOR(ops.~<<) 'b'").fetchall() == ROWS
            with pytest.raises(DependentObjects):
                copy.sql("DROP OPERATOR ops.+ (text, text)")


@pytest.mark.slow
def test_a_dump_restores_operators_here_and_in_postgresql(
    db: phantomdb.Database, port: int, programs: Path, postgresql: PostgresServer
) -> None:
    db.sql(f"{EVERYTHING}; ALTER SCHEMA ops RENAME TO moved; COMMENT ON OPERATOR moved.+ (text, text) IS 'joins'")
    db.sql("CREATE DATABASE restored")
    with postgresql.connect() as judge:
        judge.execute("CREATE DATABASE with_operators")
        theirs = f"host={judge.info.host} port={judge.info.port} user=judge dbname=with_operators"
    ours = f"host=127.0.0.1 port={port} user=phantomdb dbname="
    dump = subprocess.check_output([programs / "pg_dump", "--no-owner", "--no-privileges", f"{ours}main"])
    assert b"'joins'" in dump
    for target in (f"{ours}restored", theirs):
        subprocess.run([programs / "psql", "-Xq", "-vON_ERROR_STOP=1", target], input=dump, check=True)
        with psycopg.connect(target) as client:
            assert client.execute(QUERY).fetchall() == ROWS
        assert b"joins" in subprocess.check_output([programs / "psql", "-Xc", r"\do moved.*", target])


def test_each_kind_of_client_passes_operands(db: phantomdb.Database, port: int) -> None:
    db.sql(OPERATORS.replace("ops.", ""))
    text = "SELECT a + ? FROM t WHERE a ~<< ANY (?)"
    with (
        phantomdb.connect(f"phantomdb://127.0.0.1:{port}") as remote,
        psycopg.connect(f"postgresql://phantomdb@127.0.0.1:{port}/main", autocommit=True) as client,
    ):
        for end in "wxyz":  # a repeated statement takes other paths
            assert (
                db.sql(text, [end, ["abc"]]).fetchall()
                == remote.sql(text, [end, ["abc"]]).fetchall()
                == client.execute(text.replace("?", "%s"), [end, ["abc"]], prepare=True).fetchall()
                == client.execute(f"SELECT a + '{end}' FROM t WHERE a ~<< ANY (ARRAY['b{end}'])").fetchall()
                == [(f"b{end}",)]
            )
        db.sql("DROP OPERATOR + (text, text)")
        with pytest.raises(UndefinedFunction):
            remote.sql(text, ["x", ["abc"]])


def test_an_operator_needs_the_right_to_execute_its_function(db: phantomdb.Database) -> None:
    db.sql(f"{EVERYTHING}; CREATE ROLE app; GRANT ALL ON SCHEMA ops TO app; GRANT SELECT ON t TO app")
    texts = (
        "SELECT 'a' OPERATOR(ops.+) 'b'",
        "CREATE OPERATOR ops.## (FUNCTION = joined, LEFTARG = text, RIGHTARG = text)",
    )
    with db.session(role="app") as app:
        for text in (*texts, "DROP OPERATOR ops.+ (text, text) CASCADE"):
            with pytest.raises(InsufficientPrivilege):
                app.sql(text)
        db.sql("GRANT EXECUTE ON FUNCTION joined TO app; ALTER TABLE t ENABLE ROW LEVEL SECURITY")
        app.sql(";".join(texts))
        assert app.sql("SELECT a FROM t").fetchall() == [("b",)]
        db.sql("ALTER OPERATOR ops.+ (text, text) OWNER TO app")
        app.sql("DROP OPERATOR ops.## (text, text); COMMENT ON OPERATOR ops.+ (text, text) IS 'mine'")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("CREATE OPERATOR = (FUNCTION = matched_by, LEFTARG = text, RIGHTARG = text)", "built-in operator"),
        ("CREATE OPERATOR pg_temp.## (FUNCTION = joined, LEFTARG = text, RIGHTARG = text)", "temporary"),
        ("CREATE OPERATOR FAMILY f USING btree", "OPERATOR FAMILY"),
        ("ALTER OPERATOR + (text, text) SET SCHEMA public", "SET SCHEMA"),
        ("CREATE VIEW v AS SELECT id NOT IN (a, a) FROM t", "in DDL"),
        ("ALTER TABLE t ADD CHECK (a ~<< ANY ('{a}'))", "check constraints"),
        ("SELECT random()::text ~<< ANY ('{a}')", "volatile"),
        ("SELECT 'a' ~<< ANY (array_agg(a) OVER ()) FROM t", "window"),
    ],
)
def test_what_operators_cannot_do_is_refused_by_name(db: phantomdb.Database, text: str, message: str) -> None:
    db.sql(OPERATORS)
    with pytest.raises(FeatureNotSupported, match=message):
        db.sql(text)
