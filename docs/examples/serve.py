"""A server with something to look at: flights of New York as tables, the world's cities and countries as documents.

    python docs/examples/serve.py [FOLDER] [--port N]

The data is loaded once; the folder keeps it, and all that you change.
"""

from __future__ import annotations

import argparse
import shutil
import time
from pathlib import Path

import cities
import flights_sql as flights

import phantomdb
from phantomdb.server import ServerOptions
from phantomdb.server.run import serve

READY = "sample_is_loaded"  # the table that is created last


def load(folder: Path) -> None:
    """About 410,000 rows and 235,000 documents. Whatever an interrupted run has left is replaced."""
    shutil.rmtree(folder, ignore_errors=True)
    print("Loading flights, airports, weather, planes, cities and countries ...", flush=True)
    began = time.perf_counter()
    with phantomdb.open(folder, durability="interval") as db:
        count, _ = flights.load(db, flights.arrow_tables())
        countries, places = cities.documents()
        cities.load(db, countries, places, iter)
        cities.connect(db, places)
        db.sql(f"CREATE TABLE {READY} (moment timestamptz); INSERT INTO {READY} VALUES (now())")
    print(f"{count + len(countries) + len(places):,} rows and documents in {time.perf_counter() - began:.1f} s")


def is_loaded(folder: Path) -> bool:
    if not folder.exists():
        return False
    with phantomdb.open(folder) as db:
        return bool(db.sql("SELECT 1 FROM information_schema.tables WHERE table_name = ?", (READY,)).fetchall())


def show(url: str) -> None:
    print(
        f"""
PhantomDB is at {url}

Open that address in a browser for the console, or try:

  curl {url}/catalog
  curl {url}/sql -H 'Content-Type: application/json' \\
       -d '{{"sql": "SELECT name, count(*) FROM flights JOIN airlines USING (carrier) GROUP BY 1 ORDER BY 2 DESC"}}'

Ctrl-C ends it.""",
        flush=True,
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("folder", type=Path, nargs="?", default=Path("build/sample"))
    parser.add_argument("--port", type=int, default=8642)
    options = parser.parse_args()
    if not is_loaded(options.folder):
        load(options.folder)
    serve(options.folder, "127.0.0.1", options.port, ServerOptions(), log_level="warning", started=show)


if __name__ == "__main__":
    main()
