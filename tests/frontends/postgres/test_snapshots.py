"""pg_export_snapshot() and SET TRANSACTION SNAPSHOT."""

from __future__ import annotations

import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import psycopg
import pytest
from psycopg import errors

import phantomdb

Connect = Callable[..., psycopg.Connection[Any]]


def exported(client: psycopg.Connection[Any], level: str = "REPEATABLE READ") -> str:
    """Begins a transaction, and returns the statement that imports its snapshot."""
    client.execute(f"BEGIN ISOLATION LEVEL {level}")
    return f"SET TRANSACTION SNAPSHOT '{client.execute('SELECT pg_export_snapshot()').fetchall()[0][0]}'"


@pytest.mark.parametrize("level", ["REPEATABLE READ", "SERIALIZABLE"])
def test_both_sessions_read_the_exported_state(db: phantomdb.Database, connect: Connect, level: str) -> None:
    db.sql("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0)")
    exporter, importer = connect(), connect()
    statement = exported(exporter, level)
    db.sql("UPDATE t SET n = 1; INSERT INTO t VALUES (2, 1)")
    importer.execute(f"BEGIN ISOLATION LEVEL {level}; {statement}; LOCK t IN ACCESS SHARE MODE")
    for client in (exporter, importer):
        assert client.execute("TABLE t").fetchall() == [(1, 0)]
    with pytest.raises(errors.SerializationFailure):
        importer.execute("UPDATE t SET n = n + 10; COMMIT")


def test_only_the_snapshot_of_an_open_transaction_is_imported(db: phantomdb.Database, connect: Connect) -> None:
    db.sql("CREATE DATABASE other")
    exporter, importer = connect(), connect()
    statement = exported(exporter)
    for client in (exporter, importer, other := connect(dbname="other")):
        client.execute("SET default_transaction_isolation = 'repeatable read'")
    made_up = statement[:-2] + ("1" if statement[-2] == "0" else "0") + "'"
    for client, text, error in (
        (importer, f"BEGIN; {made_up}", errors.InvalidParameterValue),
        (importer, "BEGIN; SET TRANSACTION SNAPSHOT 'x'", errors.InvalidParameterValue),
        (importer, f"BEGIN; SELECT 1; {statement}", errors.ActiveSqlTransaction),
        (importer, f"BEGIN ISOLATION LEVEL READ COMMITTED; {statement}", errors.FeatureNotSupported),
        (importer, statement, errors.FeatureNotSupported),
        (importer, "BEGIN; SAVEPOINT a; SELECT pg_export_snapshot()", errors.ActiveSqlTransaction),
        (other, f"BEGIN; {statement}", errors.FeatureNotSupported),
        (exporter, f"COMMIT; BEGIN; {statement}", errors.InvalidParameterValue),
    ):
        with pytest.raises(error):
            client.execute(text)
        client.execute("ROLLBACK")


@pytest.mark.slow
def test_pg_dump_works_with_jobs(db: phantomdb.Database, port: int, programs: Path, tmp_path: Path) -> None:
    db.sql("""
        CREATE DATABASE copy; CREATE EXTENSION unaccent; CREATE EXTENSION earthdistance CASCADE;
        CREATE TEXT SEARCH CONFIGURATION plain (COPY = simple);
        ALTER TEXT SEARCH CONFIGURATION plain ALTER MAPPING FOR word WITH unaccent, simple;
        CREATE TABLE a (id uuid DEFAULT uuidv7(), name text, language regconfig DEFAULT 'plain');
        CREATE INDEX ON a USING gin (to_tsvector('plain', name)); INSERT INTO a (name) VALUES ('Crème');
        CREATE TABLE b (at point, place earth); INSERT INTO b VALUES ('(1,2)', ll_to_earth(0, 0))""")
    url, folder = f"postgresql://any@127.0.0.1:{port}", tmp_path / "dump"
    subprocess.run([programs / "pg_dump", "--jobs=2", "-Fd", "-f", folder, f"{url}/main"], check=True)
    subprocess.run([programs / "pg_restore", "--exit-on-error", "-d", f"{url}/copy", folder], check=True)
    script = subprocess.run([programs / "pg_restore", "-f", "-", folder], check=True, capture_output=True).stdout
    assert b"FOR word WITH public.unaccent, simple" in script  # PostgreSQL restores without a search path
    found = db.session("copy").sql("SELECT to_tsvector(language, name), at, latitude(place) FROM a, b")
    assert found.fetchall() == [("'creme':1", "(1,2)", 0)]
