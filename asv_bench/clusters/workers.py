"""What a node with workers spends on a transaction, and how much of that is its owner's, which all workers share.

    python -m asv_bench.clusters.workers [--workers 2] [--clients 8] [--scale 4] [--seconds 3] [--runs 3]

Clients of pgbench ask one of three nodes, which do not sync. The figures are microseconds of processor time at
that node: without workers, of all its processes with workers, and of its owner. In a sharded cluster the accounts lie
in the groups, and the clients ask the root's leader. It needs Linux.
"""

from __future__ import annotations

import argparse
import statistics
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import psycopg

from asv_bench.postgresql import pgbench
from asv_bench.server.workers import measure
from asv_bench.support.clusters import Cluster, started
from asv_bench.support.options import Parser
from asv_bench.support.postgresql import Server


def leader_and_follower(cluster: Cluster) -> list[Server]:
    leader = cluster.addresses.index(cluster.leader)
    return [
        Server(cluster.processes[place].pid, f"postgresql://postgres@{cluster.addresses[place]}/main")
        for place in (leader, leader - 1)
    ]


def fill(server: Server, scale: int) -> None:
    pgbench.pgbench(server, "-i", "-I", "dtp")
    with psycopg.connect(server.target, autocommit=True) as connection:
        connection.execute("ALTER TABLE pgbench_accounts PARTITION BY HASH (aid)")
    pgbench.pgbench(server, "-i", "-I", "G", "-s", str(scale))


def rows(folder: Path, options: argparse.Namespace, *, is_sharded: bool) -> Iterator[str]:
    with ExitStack() as stack:
        clusters = [
            stack.enter_context(
                started(folder / f"{is_sharded}{count}", 3, "--durability=none", *count, is_sharded=is_sharded)
            )
            for count in ([], [f"--workers={options.workers}"])
        ]
        for cluster in clusters:
            fill(leader_and_follower(cluster)[0], options.scale)
        places = zip(*map(leader_and_follower, clusters), strict=True)
        for place, servers in zip(["sharded"] if is_sharded else ["leader", "follower"], places, strict=False):
            for script, name in pgbench.SCRIPTS.items():
                runs = [
                    [measure(server, script, options.seconds, options.clients) for server in servers]
                    for _ in range(options.runs)
                ]
                alone, together = (statistics.median(run[side][0] for run in runs) for side in range(2))
                owner = statistics.median(run[1][1] for run in runs)
                yield f"| {place}, {name} | {alone:,.0f} | {together:,.0f} | {owner:,.1f} | {owner / together:.0%} |"


def main() -> None:
    parser = Parser(__doc__, tiny="--scale 1 --seconds 1 --runs 1")
    for name, default in (("workers", 2), ("clients", 8), ("scale", 4), ("seconds", 3), ("runs", 3)):
        parser.add_argument(f"--{name}", type=int, default=default)
    options = parser.parse_args()
    print("| µs a transaction | one process | with workers | the owner | its share |\n|---|---|---|---|---|")
    with tempfile.TemporaryDirectory() as folder:
        for is_sharded in (False, True):
            for row in rows(Path(folder), options, is_sharded=is_sharded):
                print(row, flush=True)


if __name__ == "__main__":
    main()
