"""What a process loads before it has its first answer: nobody waits for what he does not use.

A failure means that a module is loaded too early. Import it where it is needed: in the function that few call, and
for types under TYPE_CHECKING.
"""

from __future__ import annotations

import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import pytest

# Of our modules: what opens a database, and what a statement without tables takes. Lower them when they fall.
OPENING_MODULES_MAX, STATEMENT_MODULES_MAX = 70, 250

# They take longer to load than a statement to run, or bring such modules along.
HEAVY = {
    "asyncio",
    "bson",
    "duckdb",
    "email",
    "graphql",
    "hashlib",
    "http",
    "importlib.metadata",
    "logging",
    "numpy",
    "pyarrow",
    "pymongo",
    "regex",
    "socket",
    "subprocess",
    "tempfile",
    "zoneinfo",
}

SETUP = """
CREATE TABLE item (id integer PRIMARY KEY, name text NOT NULL, price numeric(10, 2) CHECK (price > 0));
CREATE INDEX ON item (name);
INSERT INTO item VALUES (1, 'cup', 2.5), (2, 'pen', 1)"""


def run(folder: Path, work: str = "") -> set[str]:
    """The modules that a process has loaded when its work is done."""
    program = f"import phantomdb, sys\nwith phantomdb.open('data') as db:\n    {work or 'pass'}\nprint(*sys.modules)"
    done = subprocess.run([sys.executable, "-c", program], cwd=folder, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return set(done.stdout.split())


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    made = tmp_path_factory.mktemp("start")
    run(made, f"db.sql({SETUP!r})")
    return made


def own(loaded: set[str]) -> list[str]:
    return sorted(name for name in loaded if name.startswith("phantomdb."))


def existing(*names: str) -> set[str]:
    """A module that has moved would never be loaded, and the test would prove nothing."""
    assert all(find_spec(name) for name in names)
    return set(names)


def test_opening_loads_little_more_than_the_store(folder: Path) -> None:
    loaded = run(folder)
    assert len(own(loaded)) <= OPENING_MODULES_MAX, own(loaded)
    assert not loaded & (HEAVY | existing("phantomdb.frontends", "phantomdb.query.sessions", "phantomdb.cluster"))


@pytest.mark.parametrize("is_new", [False, True], ids=["with tables", "new"])
def test_a_first_statement_loads_few_modules(folder: Path, tmp_path: Path, is_new: bool) -> None:
    loaded = run(tmp_path if is_new else folder, "assert db.sql('SELECT 1').fetchall() == [(1,)]")
    assert len(own(loaded)) <= STATEMENT_MODULES_MAX, own(loaded)
    assert not loaded & HEAVY


@pytest.mark.parametrize(
    "text",
    [
        "SELECT name FROM item WHERE id = 1",
        "SELECT name, price * 2 FROM item WHERE price > 1 ORDER BY name LIMIT 3",
        "SELECT count(*), max(price) FROM item",
        "INSERT INTO item VALUES (3, 'cap', 7)",
        "UPDATE item SET price = price + 1 WHERE id = 2",
        "DELETE FROM item WHERE name = 'nothing'",
        "CREATE TABLE IF NOT EXISTS item (id integer)",
        "CREATE TABLE note (id integer PRIMARY KEY, text text UNIQUE)",
    ],
)
def test_statements_on_few_rows_load_nothing_heavy(folder: Path, text: str) -> None:
    loaded = run(folder, f"db.sql({text!r})")
    assert not loaded & HEAVY
    assert "phantomdb.query.executors.vector.lowering.plans" not in loaded  # texts for DuckDB


def test_an_insert_of_values_loads_nothing_that_plans_queries(tmp_path: Path) -> None:
    run(tmp_path, "db.sql('CREATE TABLE item (id integer PRIMARY KEY, name text)')")
    unused = existing(
        "phantomdb.query.indexes.registry",
        "phantomdb.query.changes.merges",
        "phantomdb.query.planning.optimizer",
        "phantomdb.query.executors.rows.executor",
        "phantomdb.query.tables.constraints",
        "phantomdb.frontends.sql.binding.from_functions",
        "phantomdb.frontends.sql.binding.updatable_views",
        "phantomdb.frontends.sql.routines.inlining",
    )
    assert not run(tmp_path, "db.sql('INSERT INTO item VALUES (1, ?)', ['cup'])") & {"random", *unused}


def test_a_plain_table_is_defined_without_the_binders_of_indexes(folder: Path) -> None:
    loaded = run(folder, "db.sql('CREATE TABLE IF NOT EXISTS item (id integer)')")
    assert not loaded & existing(
        "phantomdb.frontends.sql.definitions.column_types", "phantomdb.frontends.sql.definitions.indexes"
    )


def test_documents_load_no_other_language(tmp_path: Path) -> None:
    loaded = run(tmp_path, "db.collection('note').insert_one({'a': 1}); db.collection('note').find_one({'a': 1})")
    assert not loaded & {"duckdb", "graphql", "numpy", "pgparse", "pyarrow"}


def test_graphql_loads_no_other_language(folder: Path) -> None:
    loaded = run(folder, "assert db.graphql('{ item { name } }').errors is None")
    assert not loaded & {"bson", "duckdb", "numpy", "pgparse", "pyarrow", "pymongo"}
