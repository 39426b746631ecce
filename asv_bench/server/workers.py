"""What a server with workers spends on a request, and how much of that is the owner's, which all workers share.

    python -m asv_bench.server.workers [--workers 4] [--scale 10] [--seconds 3] [--runs 3]

The servers are those of pgbench.py, with eight clients. PostgreSQL's time divided by the owner's says how many of
PostgreSQL's cores one owner could match. A GraphQL list then shows what a second worker adds. It needs Linux.
"""

from __future__ import annotations

import argparse
import random
import re
import statistics
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

import phantomdb
from asv_bench.benchmarks.flights_graphql import QUERY, filled
from asv_bench.graphql import over_http
from asv_bench.postgresql import pgbench
from asv_bench.support import postgresql
from asv_bench.support.clocks import children_of, own_s, processor_s
from asv_bench.support.options import Parser
from phantomdb.client.database import RemoteDatabase

CLIENTS = 8
ROWS, READS = 20_000, 5_000


def measure(server: postgresql.Server, script: str, seconds: int, clients: int = CLIENTS) -> tuple[float, float]:
    """Microseconds for each transaction: of all the server's processes, and of its first."""
    before = processor_s(server.process), own_s(server.process)
    report = pgbench.pgbench(server, "-n", "-b", script, "-M", "prepared", "-c", str(clients), "-T", str(seconds))
    time.sleep(0.1)  # for PostgreSQL to collect the processes of the clients
    scale = 1e6 / int(re.findall(r"processed: (\d+)", report)[0])
    return (processor_s(server.process) - before[0]) * scale, (own_s(server.process) - before[1]) * scale


def idle_megabytes(server: postgresql.Server) -> float:
    """The memory that the last worker shares with no other process."""
    worker = children_of(server.process)[-1]
    return int(re.findall(r"Private_Dirty: +(\d+)", Path(f"/proc/{worker}/smaps_rollup").read_text())[0]) / 1024


def report_servers(folder: Path, options: argparse.Namespace) -> None:
    with ExitStack() as stack:
        servers = [
            postgresql.postgres(stack, folder / "postgres", True),
            postgresql.phantomdb(stack, folder / "alone", True),
            postgresql.phantomdb(stack, folder / "workers", True, ["--workers", str(options.workers)]),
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
                name: (over_http.ours(stack, Path(tempfile.mkdtemp(dir=folder)), source, "--workers", count), QUERY)
                for name, count in (("two workers", "2"), ("one worker", "1"))
            }
        print()
        over_http.compare(sides, options.runs, options.seconds, [""] * over_http.CONNECTIONS)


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
    parser = Parser(__doc__, tiny="--workers 2 --scale 1 --seconds 1 --runs 1")
    for name, default in (("workers", 4), ("scale", 10), ("seconds", 3), ("runs", 3)):
        parser.add_argument(f"--{name}", type=int, default=default)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        report_programs(Path(folder), options.runs)
        report_servers(Path(folder), options)
        report_graphql(Path(folder), options)


if __name__ == "__main__":
    main()
