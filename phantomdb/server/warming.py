"""Does before a server is ready what its first statements would otherwise do.

A program that opens a database loads each part when it first needs it, so that it starts quickly. A server's clients
would wait for that, all at once after a restart.
"""

from __future__ import annotations

import gc
import pkgutil
from contextlib import suppress
from importlib import import_module
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from phantomdb.embedded.database import Database

_PACKAGES = (
    "phantomdb.core",
    "phantomdb.query",
    "phantomdb.embedded",
    "phantomdb.cluster.fragments",
    "phantomdb.cluster.searches",
    "phantomdb.files",
    "phantomdb.frontends",
    "phantomdb.server.node",
    "pgparse",
)
# Of these, the parts that they load themselves will do. Arrow and DuckDB load pandas, if it is installed, with the
# first value that they get from Python.
_MODULES = ("phantomdb.cluster.placement", "duckdb", "pandas", "regex", "Stemmer")


def warm_up() -> None:
    """Loads the engine and the frontends, and makes the rows of built-in types and functions, which drivers read when
    they connect. It touches no database."""
    for name in _PACKAGES:
        import_all(name)
    for name in _MODULES:
        with suppress(ImportError):
            import_module(name)
    from phantomdb.frontends.sql import system
    from phantomdb.query.catalog import codec
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.objects import DEFAULT_DATABASE

    codec.prepare_classes()
    for table in system.all_tables().values():
        if table.common is not None:
            table.rows(system.VirtualContext(Catalog(), DEFAULT_DATABASE), ())
    # All this stays to the end, so no later collection needs to visit it.
    gc.collect()
    gc.freeze()


def start_duckdb(database: Database) -> None:
    """Starts the database's instance of DuckDB, and has it read an Arrow table once. A query over a sharded table would
    otherwise wait for that on each node that has run none yet."""
    import duckdb
    import pyarrow as pa

    # What fails here, such as a limit on memory, must stop only the statements that need DuckDB.
    with suppress(duckdb.Error), database.queries.vector.work() as connection:
        table = connection.put(0, pa.table({"n": [1]}))
        connection.run(f"FROM {table}", (), ()).read_all()


def import_all(name: str) -> None:
    with suppress(ImportError):  # it needs an optional package; whoever asks for the feature is told so
        for inner in pkgutil.iter_modules(getattr(import_module(name), "__path__", ()), f"{name}."):
            import_all(inner.name)
