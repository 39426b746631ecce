"""What a server with workers spends on a request, and how much of that is the owner's, which all workers share.

    python asv_bench/workers.py [--workers 4] [--scale 10] [--seconds 3] [--runs 3]

The servers are those of pgbench.py, with eight clients. PostgreSQL's time divided by the owner's says how many of
PostgreSQL's cores one owner could match. A GraphQL list then shows what a second worker adds. It needs Linux.
"""

from __future__ import annotations

import argparse
import os
import random
import re
import statistics
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

import graphql_http
import pgbench
from benchmarks.flights_graphql import QUERY, filled

import phantomdb
from phantomdb.client.database import RemoteDatabase

CLIENTS = 8
ROWS, READS = 20_000, 5_000


def own_s(process: int) -> float:
    """The processor time of a process without its children."""
    fields = Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def measure(server: pgbench.Server, script: str, seconds: int) -> tuple[float, float]:
    """Microseconds for each transaction: of all the server's processes, and of its first."""
    before = pgbench.processor_s(server.process), own_s(server.process)
    report = pgbench.pgbench(server, "-n", "-b", script, "-M", "prepared", "-c", str(CLIENTS), "-T", str(seconds))
    time.sleep(0.1)  # for PostgreSQL to collect the processes of the clients
    scale = 1e6 / int(re.findall(r"processed: (\d+)", report)[0])
    return (pgbench.processor_s(server.process) - before[0]) * scale, (own_s(server.process) - before[1]) * scale


def idle_megabytes(server: pgbench.Server) -> float:
    """The memory that the last worker shares with no other process."""
    worker = pgbench.children_of(server.process)[-1]
    return int(re.findall(r"Private_Dirty: +(\d+)", Path(f"/proc/{worker}/smaps_rollup").read_text())[0]) / 1024


def report_servers(folder: Path, options: argparse.Namespace) -> None:
    with ExitStack() as stack:
        servers = [
            pgbench.postgres(stack, folder / "postgres", True),
            pgbench.phantomdb(stack, folder / "alone", True),
            pgbench.phantomdb(stack, folder / "workers", True, ["--workers", str(options.workers)]),
        ]
        print(f"an idle worker: {idle_megabytes(servers[-1]):.0f} MiB\n")
        for server in servers:
            pgbench.pgbench(server, "-i", "-I", "dtGp", "-s", str(options.scale))
        print("| µs a transaction | PostgreSQL | one process | with workers | the owner | cores |")
        print("|---|---|---|---|---|---|")
        for script, name in pgbench.SCRIPTS.items():
            runs = [[measure(server, script, options.seconds) for server in servers] for _ in range(options.runs)]
            postgres, alone, together = (statistics.median(run[place][0] for run in runs) for place in range(3))
            owner = statistics.median(run[2][1] for run in runs)
            cores = f"{postgres / owner:.1f}" if owner else "any"
            print(f"| {name} | {postgres:.0f} | {alone:.0f} | {together:.0f} | {owner:.1f} | {cores} |")


def report_graphql(folder: Path, options: argparse.Namespace) -> None:
    """The rates of a list over HTTP. They share the machine's cores with their clients."""
    with ExitStack() as stack:
        with filled() as source:
            sides = {
                name: (graphql_http.ours(stack, Path(tempfile.mkdtemp(dir=folder)), source, "--workers", count), QUERY)
                for name, count in (("two workers", "2"), ("one worker", "1"))
            }
        print()
        graphql_http.compare(sides, options.runs, options.seconds, [""] * graphql_http.CONNECTIONS)


def read_us(db: phantomdb.Database | RemoteDatabase) -> float:
    keys = random.choices(range(ROWS), k=READS)
    start = time.perf_counter()
    for key in keys:
        db.sql("SELECT v FROM t WHERE k = ?", [key]).fetchone()
    return (time.perf_counter() - start) / READS * 1e6


def report_programs(folder: Path, runs: int) -> None:
    with (
        phantomdb.open(folder / "opened") as opened,
        phantomdb.connect(folder / "served", attach=True) as attached,
        phantomdb.connect(folder / "served") as connected,
    ):
        for db in (opened, attached):
            db.sql("CREATE TABLE t (k int PRIMARY KEY, v text)")
            db.sql(f"INSERT INTO t SELECT n, 'value ' || n FROM generate_series(0, {ROWS - 1}) n")
        times = [[read_us(db) for db in (opened, attached, connected)] for _ in range(runs + 1)]
    print("\n| µs a read by key | open | attached | connect |\n|---|---|---|---|")
    print("| `SELECT` |", " | ".join(f"{min(column):.1f}" for column in zip(*times, strict=True)), "|")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name, default in (("workers", 4), ("scale", 10), ("seconds", 3), ("runs", 3)):
        parser.add_argument(f"--{name}", type=int, default=default)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        report_programs(Path(folder), options.runs)
        report_servers(Path(folder), options)
        report_graphql(Path(folder), options)


if __name__ == "__main__":
    main()
