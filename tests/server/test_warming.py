"""A server has loaded what statements need before the first of them comes."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.server.served import serving

PROGRAM = """
import io
import sys
import phantomdb
from phantomdb.query.catalog import codec
from phantomdb.server.warming import warm_up

warm_up()
with phantomdb.open(":memory:") as db:
    before, shapes = set(sys.modules), codec._shape.cache_info().misses
    db.sql("CREATE TABLE item (id serial PRIMARY KEY, at timestamptz DEFAULT now(), price numeric CHECK (price > 0))")
    db.sql("INSERT INTO item (price) VALUES (1) ON CONFLICT DO NOTHING")
    db.sql("SELECT to_char(at, 'YYYY'), sum(price) FROM item GROUP BY 1").fetchall()
    db.sql("SELECT typname, proname FROM pg_type JOIN pg_proc p ON p.oid = typreceive").fetchall()
    db.sql("SELECT regexp_split_to_array('a b', ' +'), to_tsvector('english', 'apples')").fetchall()
    db.sql("COPY item (price) FROM ? (FORMAT csv, FORCE_NULL (price))", [io.BytesIO(b"2")])
    assert codec._shape.cache_info().misses == shapes
    small = {*sys.stdlib_module_names, "pyarrow"}
    print([name for name in set(sys.modules) - before if name.partition(".")[0] not in small])
"""
SEARCHES = """
import phantomdb
from phantomdb.server.warming import warm_up

warm_up()
with phantomdb.open(":memory:") as db:
    db.sql("CREATE EXTENSION hstore; CREATE EXTENSION ltree")
    for type_, form in {"jsonb": "[%s]", "hstore": "a=>%s", "ltree": "a.%s", "int[]": "{%s}"}.items():
        db.sql(f"CREATE TABLE t AS SELECT format('{form}', n)::{type_} AS v FROM generate_series(1, 1000) n")
        db.sql("CREATE INDEX ON t USING gin (v)")
        plan = db.sql(f"EXPLAIN SELECT * FROM t WHERE v @> '{form % 7}'::{type_}").fetchall()
        assert "search by @>" in str(plan), (type_, plan)
        db.sql("DROP TABLE t")
"""


@pytest.mark.slow
@pytest.mark.heavy
def test_statements_after_the_warm_up_load_no_package() -> None:
    done = subprocess.run([sys.executable, "-W", "error", "-c", PROGRAM], capture_output=True, text=True, check=True)
    assert (done.stdout.strip(), done.stderr) == ("[]", "")


@pytest.mark.slow
@pytest.mark.heavy
def test_indexes_get_their_types_operator_classes_after_the_warm_up() -> None:
    """It loads the modules of the classes in another order than a program does."""
    done = subprocess.run([sys.executable, "-c", SEARCHES], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(("flag", "is_started"), [("--warm-up", True), ("--no-warm-up", False)])
def test_a_warm_server_has_started_duckdb_when_it_is_ready(tmp_path: Path, flag: str, is_started: bool) -> None:
    mark = tmp_path / "started"
    noting = f"""
import duckdb, pathlib
connect = duckdb.connect
duckdb.connect = lambda *given, **named: pathlib.Path({str(mark)!r}).touch() or connect(*given, **named)"""
    with serving(tmp_path / "db", flag, before=noting):
        assert mark.exists() == is_started
