"""Spark, Ray, Dask and Polars read a bank under transfers, each in a process of its own."""

from __future__ import annotations

import sys

import pytest

from tests.support.server.flight import ACCOUNTS, ROOT, SPARK_JOB, TOTAL, run, transfers
from tests.support.server.protocols import Server

pytestmark = pytest.mark.long(split=True)


@pytest.mark.parametrize("engine", ["sail", "jvm"])
def test_spark_reads_one_moment_and_writes_rows(server: Server, engine: str) -> None:
    server.db.sql("CREATE TABLE numbers (id bigint PRIMARY KEY)")
    with transfers(server.db):
        printed = run(
            SPARK_JOB,
            engine,
            server.flight,
            server.keys["admin"],
            engine="pyspark" * (engine == "jvm"),
            SPARK_LOCAL_IP="127.0.0.1",
            PYSPARK_PYTHON=sys.executable,  # or its workers would be the `python3` of PATH
        )
    assert printed.splitlines() == [f"sum {TOTAL} {ACCOUNTS}"] * 3
    assert server.db.sql("SELECT min(id), count(*) FROM numbers").fetchone() == (80, 10)
    queries = [" ".join(text.split()) for (text,) in server.db.sql("SELECT query FROM pg_stat_statements")]
    assert any(
        text.startswith('SELECT * FROM (SELECT "id" AS "ID" FROM') and 'WHERE "ID" ' in text for text in queries
    ), "it is pushed down"


@pytest.mark.parametrize("name", ["polars", "dask", "ray"])
def test_each_engines_example_reads_the_whole_sum(server: Server, name: str) -> None:
    with transfers(server.db):
        printed = run(
            ROOT / "docs" / "examples" / "partitions" / f"with_{name}.py",
            server.flight,
            engine="ray" * (name == "ray"),
            PHANTOMDB_KEY=server.keys["reader"],
        )
    assert printed.splitlines()[-1] == f"{ACCOUNTS} accounts hold {TOTAL}"
