"""A stored sample has the same rows before its upgrade, after it, by AS OF, and after a kill in the middle of it."""

from __future__ import annotations

import signal
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest

import phantomdb
from phantomdb.query.catalog.objects import Table
from phantomdb.query.indexes.formats import outdated
from tests.support.paths import TESTS

SAMPLES = [
    path.name.removesuffix(".tar.xz") for path in sorted(TESTS.glob("samples/*.tar.xz")) if "nodes" not in path.name
]
RELATIONS = """SELECT oid::regclass::text FROM pg_class WHERE relkind IN ('r', 'p', 'v', 'm')
    AND relnamespace::regnamespace::text NOT IN ('pg_catalog', 'information_schema')"""
KILLED = """
import itertools, os, signal, sys, phantomdb
from phantomdb.query.upgrade import outdated_keys
rebuild, count = outdated_keys._rebuild, itertools.count(1)

def fatal(*arguments):
    rebuild(*arguments)  # its transaction is still open
    if next(count) == int(sys.argv[2]):
        os.kill(os.getpid(), signal.SIGKILL)

outdated_keys._rebuild = fatal
phantomdb.open(sys.argv[1]).sql("SELECT")
"""


def unpacked(sample: str, folder: Path) -> Path:
    with tarfile.open(TESTS / "samples" / f"{sample}.tar.xz") as archive:
        archive.extractall(folder, **({"filter": "data"} if hasattr(tarfile, "data_filter") else {}))
    return folder / "db"


def contents(db: phantomdb.Database, clause: str = "") -> dict[tuple[str, str], list[str]]:
    """The rows of all tables and views, by database and name."""
    found = {}
    for (database,) in db.sql("SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate").fetchall():
        with db.session(database) as session:
            for (name,) in session.sql(RELATIONS).fetchall():
                found[database, name] = sorted(map(repr, session.sql(f"SELECT * FROM {name} {clause}")))
    return found


def tables_of(db: phantomdb.Database) -> list[Table]:
    return [item for item in db.queries.tables.catalogs.as_of(0).objects.values() if isinstance(item, Table)]


def outdated_keys(db: phantomdb.Database) -> set[tuple[int, int]]:
    return {(table.id, key) for table in tables_of(db) for key in outdated(table)}


@pytest.mark.slow
@pytest.mark.parametrize("sample", SAMPLES)
def test_a_sample_has_its_rows_read_only_upgraded_and_as_of_before(tmp_path: Path, sample: str) -> None:
    folder = unpacked(sample, tmp_path)
    with phantomdb.open(folder, read_only=True) as db:
        stored = contents(db)
        assert len(stored) >= len(tables_of(db))
    with phantomdb.open(folder) as db:
        db.kv.put(b"before", b"the first statement, which upgrades")
        before = db.timestamp
        after = contents(db)
        assert after.keys() == stored.keys()
        assert after == stored or sample == "stems-of-0.4.0"  # its lexemes are computed again
        assert contents(db, f"AS OF SYSTEM TIME {before}") == stored
        db.verify()


@pytest.mark.slow
@pytest.mark.parametrize("number", [1, 3, 6])
def test_an_upgrade_goes_on_after_kill_9(tmp_path: Path, number: int) -> None:
    with phantomdb.open(unpacked("keys-f251e1f", tmp_path / "whole")) as db:
        stored, left = contents(db), outdated_keys(db)  # those with duplicates are left
    folder = unpacked("keys-f251e1f", tmp_path / "killed")
    killed = subprocess.run([sys.executable, "-c", KILLED, folder, str(number)], capture_output=True, check=False)
    assert killed.returncode == -signal.SIGKILL, killed.stderr
    with phantomdb.open(folder, read_only=True) as db:
        assert contents(db) == stored and outdated_keys(db) > left
        db.verify()
    with phantomdb.open(folder) as db:
        assert contents(db) == stored and outdated_keys(db) == left
        db.verify()
