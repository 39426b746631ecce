"""The headline figures, which the chart of benchmarks.md shows, and the commands behind its tables.

Each figure is a ratio to a peer in the same run, so asv can follow it on a machine whose speed drifts.
"""

from __future__ import annotations

import re
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

ARGUMENTS = {  # by script
    "postgresql.pgbench": "--seconds 2 --modes prepared",
    "postgresql.routines": "--seconds 0.5",
    "embedded.applications": "orders",
    "embedded.everyday": "--rows 100000",
    "analytics.tpch": "--scale 1",
    "peers.documents": "--runs 5 --wait 2 --max-foreign inf",
    "graphql.backend": "--seconds 3",
    "graphql.over_http": "--seconds 2",
    "peers.search": "vectors --engines phantomdb --runs 1 --budget 1",
    "peers.kv": "--phases main --scale 0.2 --wait 2 --max-foreign inf",
    "clusters.etcd": "--seconds 2",
    "clusters.scaling": "--seconds 2",
}


class Headline(NamedTuple):
    peer: str
    script: str
    row: str  # its first cells
    compares_times: bool = False  # and not rates

    def speed(self, text: str) -> float:
        """PhantomDB's speed as a multiple of the peer's, from a text with the script's tables."""
        for header, *lines in tables(text):
            names = [name.strip() for name in header.split("|")]
            for line in lines:
                if line.startswith(f"| {self.row} |"):
                    ratio = float(line.split("|")[names.index("ratio")])
                    return 1 / ratio if self.compares_times else ratio
        raise LookupError(f"the tables of {self.script} have no row {self.row!r}")


HEADLINES = {
    "pgbench, reads, 8 clients": Headline("PostgreSQL", "postgresql.pgbench", "`-S` | prepared | 8"),
    "pgbench, TPC-B, 8 clients": Headline("PostgreSQL", "postgresql.pgbench", "TPC-B | prepared | 8"),
    "a list by GraphQL over HTTP": Headline("PostGraphile", "graphql.over_http", "PhantomDB"),
    "TPC-C's mix, no sync": Headline("SQLite", "embedded.applications", "orders: the mix"),
    "a process that writes one row": Headline("SQLite", "embedded.everyday", "start, open, INSERT, end"),
    "TPC-H, scale 1, repeated": Headline("DuckDB", "analytics.tpch", "sum of 22 queries", compares_times=True),
    "YCSB A, no sync": Headline("best of 3 stores", "peers.kv", "ycsb_a"),
    "put into 3 nodes, 64 clients": Headline("etcd", "clusters.etcd", "put of 256 B | 64"),
}


def tables(text: str) -> list[list[str]]:
    """The lines of each Markdown table."""
    return [table.splitlines() for table in re.findall(r"(?:^\|.*\n)+", text, re.MULTILINE)]


def output_of(script: str, *more: str) -> str:
    """Runs a script outside the clone, so that it imports the installed phantomdb: under asv, another commit's."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "asv_bench").symlink_to(Path(__file__).resolve().parents[1])
        command = [sys.executable, "-m", f"asv_bench.{script}", *ARGUMENTS[script].split(), *more]
        return subprocess.check_output(command, cwd=folder, text=True)


class Headlines:
    """The inverse of the chart's bars, since asv takes a rise for a regression."""

    params = list(HEADLINES)
    param_names = ["workload"]
    unit = "times the peer's time"
    timeout = 900

    def track_time_against_peer(self, name: str) -> float:
        headline = HEADLINES[name]
        return 1 / headline.speed(output_of(headline.script))
