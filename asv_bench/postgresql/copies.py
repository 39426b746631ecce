"""A database from nothing, and copies of one, beside PostgreSQL.

    python -m asv_bench.postgresql.copies [--large-mb 5000] [--runs 9] [--only start|test|size]

start   from an empty folder to psycopg's first answer, against initdb, the server's start and the connection
test    a test's own copy of 50 tables and 10,000 rows, against CREATE DATABASE ... TEMPLATE
size    a copy of a large database against one of 5 MB

The times are medians by the clock, since several processes do the work. PostgreSQL (Debian: apt-get install
postgresql) has its default settings for `start`. For `test` it does not sync, as people set it up for tests, and the
faster of its two strategies counts.
"""

from __future__ import annotations

import argparse
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import psycopg

import phantomdb
from asv_bench.support.options import Parser
from asv_bench.support.postgresql import PROGRAMS, postgres
from asv_bench.support.servers import free_port

TABLES, ROWS = 50, 10_000
SEED = [
    f"CREATE TABLE t{number} (id serial PRIMARY KEY, name text NOT NULL, amount integer); "
    f"CREATE INDEX ON t{number} (amount); "
    f"INSERT INTO t{number} (name, amount) SELECT 'name ' || n, n FROM generate_series(1, {ROWS // TABLES}) AS n"
    for number in range(TABLES)
]
QUERY = "SELECT name FROM t7 WHERE id = 7"
VALUE_BYTES = 1000  # of a row in `size`: small enough to stay in the table files
# A program of its own, so that the time includes the import of phantomdb, as a user's does.
FIRST_ANSWER = """
import sys, time, psycopg
began = time.perf_counter()
import phantomdb
with psycopg.connect(phantomdb.url(sys.argv[1])) as connection:
    connection.execute("SELECT 1").fetchone()
    print(time.perf_counter() - began)
"""


@contextmanager
def timed(times: list[float]) -> Iterator[None]:
    began = time.perf_counter()
    yield
    times.append(time.perf_counter() - began)


def line(what: str, ours: list[float], others: list[float]) -> None:
    ours_ms, others_ms = statistics.median(ours) * 1000, statistics.median(others) * 1000
    print(f"| {what} | {ours_ms:,.1f} ms | {others_ms:,.1f} ms | {ours_ms / others_ms:.2f} |", flush=True)


def postgres_from_nothing(folder: Path, times: list[float]) -> None:
    user, port = "nobody" if os.geteuid() == 0 else None, free_port()  # it refuses to run as root
    folder.mkdir()
    if user is not None:
        shutil.chown(folder, user)
    quietly = {"cwd": "/", "user": user, "stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    with ExitStack() as stack, timed(times):
        subprocess.run([PROGRAMS / "initdb", "-D", folder, "-U", "postgres", "--auth=trust"], check=True, **quietly)
        command = [PROGRAMS / "postgres", "-D", folder, "-p", str(port), "-k", folder]
        server = stack.enter_context(subprocess.Popen(command, **quietly))
        stack.callback(server.terminate)
        while server.poll() is None:
            try:
                with psycopg.connect(f"host=127.0.0.1 port={port} user=postgres") as connection:
                    connection.execute("SELECT 1").fetchone()
                return
            except psycopg.OperationalError:
                time.sleep(0.002)
        raise SystemExit("PostgreSQL has not started")


def start(top: Path, options: argparse.Namespace) -> None:
    ours: list[float] = []
    others: list[float] = []
    for run in range(options.runs):
        ours.append(float(subprocess.check_output([sys.executable, "-c", FIRST_ANSWER, top / f"ours-{run}"])))
        postgres_from_nothing(top / f"postgres-{run}", others)
    line("from an empty folder to psycopg's first answer; PostgreSQL", ours, others)


def by_template(target: str, strategy: str, runs: int) -> tuple[list[float], list[float]]:
    """The times of the copy alone, and of the copy with a connection, a query and the removal."""
    alone: list[float] = []
    whole: list[float] = []
    with psycopg.connect(target, autocommit=True) as admin:
        for _ in range(runs):
            with timed(whole):
                with timed(alone):
                    admin.execute(f"CREATE DATABASE own TEMPLATE seed STRATEGY {strategy}")
                with psycopg.connect(target, dbname="own") as connection:
                    connection.execute(QUERY).fetchone()
                admin.execute("DROP DATABASE own")
    return alone, whole


def by_copy(seed: phantomdb.Database, ask: Callable[[phantomdb.Database], object], runs: int) -> list[list[float]]:
    """As by_template()."""
    alone: list[float] = []
    whole: list[float] = []
    for _ in range(runs):
        with timed(whole):
            with timed(alone):
                copy = seed.copy()
            with copy:
                ask(copy)
    return [alone, whole]


def by_psycopg(db: phantomdb.Database) -> None:
    with psycopg.connect(phantomdb.url(db)) as connection:
        connection.execute(QUERY).fetchone()


def test(top: Path, options: argparse.Namespace) -> None:
    runs = 3 * options.runs
    with ExitStack() as stack:
        target = postgres(stack, top / "postgres", syncs=False).target
        with psycopg.connect(target, autocommit=True) as admin:
            admin.execute("CREATE DATABASE seed")
        with psycopg.connect(target, dbname="seed") as connection:
            for text in SEED:
                connection.execute(text)
        strategies = [by_template(target, strategy, runs) for strategy in ("WAL_LOG", "FILE_COPY")]
    alone, whole = (min(times, key=statistics.median) for times in zip(*strategies, strict=True))
    with phantomdb.open(":memory:") as seed:
        for text in SEED:
            seed.sql(text)
        copied, embedded = by_copy(seed, lambda db: db.sql(QUERY).fetchone(), runs)
        _, served = by_copy(seed, by_psycopg, runs)
    line(f"a copy of {TABLES} tables and {ROWS:,} rows; PostgreSQL", copied, alone)
    line("the same with a query and the copy's removal; PostgreSQL", embedded, whole)
    line("the same with the query by psycopg; PostgreSQL", served, whole)


def filled(folder: Path, megabytes: int) -> phantomdb.Database:
    db = phantomdb.open(folder)
    db.ingest((b"%012d" % number, os.urandom(VALUE_BYTES)) for number in range(megabytes * 1_000_000 // VALUE_BYTES))
    return db


def size(top: Path, options: argparse.Namespace) -> None:
    with filled(top / "large", options.large_mb) as large, filled(top / "small", 5) as small:
        for place in ("memory", "a folder"):
            times: dict[phantomdb.Database, list[float]] = {large: [], small: []}
            for _ in range(options.runs):
                for db, taken in times.items():
                    with timed(taken):
                        copy = db.copy() if place == "memory" else db.copy(top / "copy")
                    with copy:
                        assert copy.kv.get(b"%012d" % 7) is not None
                    shutil.rmtree(top / "copy", ignore_errors=True)
            line(f"a copy of {options.large_mb:,} MB in {place}; one of 5 MB", times[large], times[small])


def main() -> None:
    parts = {"start": start, "test": test, "size": size}
    parser = Parser(__doc__, tiny="--large-mb 10 --runs 1")
    parser.add_argument("--large-mb", type=int, default=5000)
    parser.add_argument("--runs", type=int, default=9)
    parser.add_argument("--only", choices=parts)
    options = parser.parse_args()
    print("| what; against what | time | against | ratio |\n|---|---|---|---|")
    for name, measure in parts.items():
        if options.only in (None, name):
            with tempfile.TemporaryDirectory() as top:
                Path(top).chmod(0o755)  # for PostgreSQL's user
                measure(Path(top), options)


if __name__ == "__main__":
    main()
