"""A process that opens a database, inserts a row and ends, beside DuckDB and SQLite.

    python -m asv_bench.embedded.start [--runs 10]

Processor time of the whole process, Python's own start included. The engines take turns, and the best run counts.
"""

from __future__ import annotations

import os
import resource
import subprocess
import sys
import tempfile
from collections.abc import Collection, Sequence

from asv_bench.support.options import Parser

OPEN = {  # a program, up to its function `run`
    "SQLite": "import sqlite3; db = sqlite3.connect({!r}, isolation_level=None); run = db.execute",
    "DuckDB": "import duckdb; db = duckdb.connect({!r}); run = db.execute",
    "PhantomDB": "import phantomdb; db = phantomdb.open({!r}); run = db.sql",
}
CREATE, INSERT = "CREATE TABLE IF NOT EXISTS note (n integer)", "INSERT INTO note VALUES (1)"


def process_s(engine: str, statements: Sequence[str], folder: str) -> float:
    program = [OPEN[engine].format(f"{folder}/{engine}"), *[f"run({text!r})" for text in statements], "db.close()"]
    as_installed = {**os.environ, "PYTHONDONTWRITEBYTECODE": ""}  # the peers' modules have their bytecode, too
    began = resource.getrusage(resource.RUSAGE_CHILDREN)
    subprocess.run([sys.executable, "-c", "; ".join(program)], check=True, env=as_installed)
    ended = resource.getrusage(resource.RUSAGE_CHILDREN)
    return ended.ru_utime + ended.ru_stime - began.ru_utime - began.ru_stime


def least_s(engines: Collection[str], statements: Sequence[str], folder: str, runs: int) -> dict[str, float]:
    rounds = [{engine: process_s(engine, statements, folder) for engine in engines} for _ in range(runs)]
    return {engine: min(times[engine] for times in rounds) for engine in engines}


def main() -> None:
    parser = Parser(__doc__, tiny="--runs 1")
    parser.add_argument("--runs", type=int, default=10)
    runs = parser.parse_args().runs
    print(f"| ms of processor time | {' | '.join(OPEN)} | times DuckDB's |\n|---|---|---|---|---|")
    with tempfile.TemporaryDirectory() as folder:
        for name, statements in ("CREATE TABLE IF NOT EXISTS, INSERT", (CREATE, INSERT)), ("INSERT", (INSERT,)):
            times = least_s(OPEN, statements, folder, runs)
            figures = " | ".join(f"{seconds * 1000:.0f}" for seconds in times.values())
            print(f"| {name} | {figures} | {times['PhantomDB'] / times['DuckDB']:.2f} |")


if __name__ == "__main__":
    main()
