"""What a process loads before it has its first answer: nobody waits for what he does not use.

A module that a test complains of is loaded too early. Import it where it is needed: in the function that few call, and
for types under TYPE_CHECKING. One that every statement needs belongs into the lists.
"""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

# By package. What opens a database, and what else a statement without tables takes; frontends.sql looks after itself.
OPENING = {
    "": "_cython core",
    "core": "_ext catalog database errors instance methods options roles storage support thread_sessions transactions",
    "core._ext": "rows storage values",
    "core._ext.rows": "work_limit",
    "core._ext.values": "giving_up",
    "core._ext.storage": """
        budget census constants control cursors disk engine guard hashing keys keyspace log memtable replicas routed
        sstable status transactions tree value_log""",
    "core._ext.storage.cursors": "gaps merge read_cursor scan tombstones",
    "core._ext.storage.disk": "bridge files folders",
    "core._ext.storage.log": "cut reader recovery replay segments writer",
    "core._ext.storage.memtable": "arena memtable sort",
    "core._ext.storage.replicas": "quorum",
    "core._ext.storage.sstable": "block cache compression cursor frames reader table writer",
    "core._ext.storage.transactions": """
        intents key_transaction lock_owners own_rows read_set runs spilled spilled_keys transaction validation
        write_set""",
    "core._ext.storage.tree": "compaction handover retention view",
    "core._ext.storage.value_log": "values",
    "core.catalog": "keys upkeep",
    "core.storage": """
        background consumers file_names limits locks manifest picker reserve snapshots store store_files stored_options
        term timestamps transactions tree writability""",
    "core.storage.locks": "holder modes table",
    "core.support": """blocks clock declarations generators hints machine resource savepoints shortcuts standard_files
        stopping structs system thread_locals""",
}
STATEMENT = {
    "": "frontends",
    "core": "activity context frontends functions memory plans query tables types values version",
    "core._ext": "kernels plans rows sessions text values",
    "core._ext.kernels": "numerics",
    "core._ext.plans": "gathering walks",
    "core._ext.rows": """
        call_checks common_rows counters result_fields row_collectors row_expressions row_operators row_reader
        large_values rows_fields runs spilling undecoded work_limit writes""",
    "core._ext.rows.large_values": "reading",
    "core._ext.rows.runs": "change_counts plans statements",
    "core._ext.rows.spilling": "codec holding keyed sorter spool",
    "core._ext.sessions": "backend_runs session_fields statement_statistics",
    "core._ext.text": "deep_calls parse_trees sql_text",
    "core._ext.values": "document field_path giving_up json_order key_tuple key_values numeric objects record scalars",
    "core.activity": "backends history",
    "core.catalog": """catalog codec dependencies extensions kinds maps newer objects resolved sequences signatures
        storage""",
    "core.catalog.resolved": "holders",
    "core.errors": "statements",
    "core.functions": "index json properties registry",
    "core.functions.json": "twins",
    "core.memory": "account",
    "core.plans": "builder collations conditions evaluate facts fields locks members plan recursion rewrite set_calls",
    "core.query": "engine execution fast functions live planning query_executor repetition result rows sessions",
    "core.query.fast": "control dependencies needs parameters plans prepared statements",
    "core.query.live": "queries",
    "core.query.planning": "known_fields optimizer",
    "core.query.planning.optimizer": (
        "common constants effects fields keys lists nulls pruning pushdown subqueries walks"
    ),
    "core.query.rows": "ahead common constants executor gates parts",
    "core.query.sessions": """
        call_stack definitions earlier_view identity routines runner services session settings state
        transaction_state""",
    "core.storage.locks": "advisory",
    "core.support": """bounded budgets cancellation encodings long_calls nesting pattern
        watchdog""",
    "core.tables": "collections deferred_triggers layout_cache rows subscription temporary",
    "core.types": "index polymorphic registry",
    "core.values": "coercion dynamic_types numbers order_bytes ordering outputs parameters time_zones",
}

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


def named(*lists: dict[str, str]) -> set[str]:
    return {
        f"phantomdb.{package}.{name}".replace("..", ".")
        for found in lists
        for package, names in found.items()
        for name in names.split()
    }


def test_opening_loads_only_the_listed_modules(folder: Path) -> None:
    loaded = run(folder)
    assert {name for name in loaded if name.startswith("phantomdb.")} <= named(OPENING)
    assert not loaded & HEAVY


@pytest.mark.parametrize("is_new", [False, True], ids=["with tables", "new"])
def test_a_first_statement_loads_only_the_listed_modules(folder: Path, tmp_path: Path, is_new: bool) -> None:
    loaded = run(tmp_path if is_new else folder, "assert db.sql('SELECT 1').fetchall() == [(1,)]")
    own = {name for name in loaded if name.startswith("phantomdb.") and not name.startswith("phantomdb.frontends.sql")}
    assert own <= named(OPENING, STATEMENT)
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
    assert "phantomdb.core.query.vector.lowering.plans" not in loaded  # texts for DuckDB


def test_an_insert_of_values_loads_nothing_that_plans_queries(tmp_path: Path) -> None:
    run(tmp_path, "db.sql('CREATE TABLE item (id integer PRIMARY KEY, name text)')")
    unused = {
        "core.indexes": "registry",
        "core.query": "changes.merges planning.optimizer rows.executor",
        "core.tables": "constraints",
        "frontends.sql": "binding.from_functions binding.updatable_views routines.inlining",
    }
    assert not run(tmp_path, "db.sql('INSERT INTO item VALUES (1, ?)', ['cup'])") & {"random", *named(unused)}


def test_a_plain_table_is_defined_without_the_binders_of_indexes(folder: Path) -> None:
    loaded = run(folder, "db.sql('CREATE TABLE IF NOT EXISTS item (id integer)')")
    assert not loaded & named({"frontends.sql.definitions": "column_types indexes"})


def test_documents_load_no_other_language(tmp_path: Path) -> None:
    loaded = run(tmp_path, "db.collection('note').insert_one({'a': 1}); db.collection('note').find_one({'a': 1})")
    assert not loaded & {"duckdb", "graphql", "numpy", "pgparse", "pyarrow"}


def test_graphql_loads_no_other_language(folder: Path) -> None:
    loaded = run(folder, "assert db.graphql('{ item { name } }').errors is None")
    assert not loaded & {"bson", "duckdb", "numpy", "pgparse", "pyarrow", "pymongo"}
