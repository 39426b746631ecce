"""Whether more nodes take more transactions: TPC-C's mix on five sharded nodes, beside three that shard nothing.

    python -m asv_bench.clusters.orders [--clients 16] [--rounds 5] [--count 20] [--lease-reads]

Each client has a warehouse and a connection of PostgreSQL's protocol, at the node that leads its rows. Few cores cannot
show a higher rate, so the figure is processor time for one transaction of the cluster, less what the nodes spend at
rest. The clusters take turns, and each ratio is the median of those of the rounds, since a machine's speed drifts.
"""

from __future__ import annotations

import itertools
import re
import statistics
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path
from typing import Any

import psycopg

from asv_bench.support.clusters import Cluster, started
from asv_bench.support.options import Parser
from asv_bench.support.orders import ORDERS, Warehouse, items
from phantomdb.client.cluster import ask, nodes_at

ITEMS, PEOPLE = 200, 10
REST_S = 1.0


def run(link: psycopg.Connection, text: str, *values: object) -> Any:
    cursor = link.execute(text.replace("?", "%s"), values or None, prepare=bool(values))
    return cursor.fetchall() if cursor.description else None


def fill(link: psycopg.Connection, table: str, rows: list[tuple[object, ...]]) -> None:
    with link.cursor().copy(f"COPY {table} FROM STDIN") as copy:
        for row in rows:
            copy.write_row(row)


def homes(cluster: Cluster, link: psycopg.Connection, count: int) -> dict[int, str]:
    """Numbers of warehouses, as many in each shard, with the addresses of their leaders."""
    status = ask(nodes_at(cluster.leader), "status")
    if not status["spread"]:
        return dict.fromkeys(range(count), cluster.leader)
    addresses = {node["node"]: node["address"] for node in status["nodes"]}
    leaders = {group["group"]: addresses[group["leader"]] for group in status["spread"]["groups"]}
    found, numbers = {}, itertools.count()
    for group in itertools.islice(itertools.cycle(leaders), count):
        plans = ((w, str(run(link, f"EXPLAIN SELECT * FROM warehouse WHERE w = {w}"))) for w in numbers)
        found[next(w for w, plan in plans if re.search(rf"group {group}\b", plan))] = leaders[group]
    return found


class Load:
    """A cluster with its clients."""

    def __init__(self, stack: ExitStack, cluster: Cluster, clients: int) -> None:
        def connected(address: str) -> psycopg.Connection:
            return stack.enter_context(closing(psycopg.connect(f"postgresql://{address}/main", autocommit=True)))

        self._cluster, self._warehouses = cluster, list[Warehouse]()
        first = connected(cluster.leader)
        first.execute(ORDERS.format(sharded="PARTITION BY HASH (w)"))
        fill(first, "item", items(ITEMS))
        for w, address in homes(cluster, first, clients).items():
            self._warehouses.append(warehouse := Warehouse(partial(run, link := connected(address)), w, ITEMS, PEOPLE))
            for table, rows in warehouse.rows():
                fill(link, table, rows)
        first.execute("ANALYZE")

    def costs_us(self, level: str, count: int) -> list[float]:
        """What each node spends on a transaction, while each client runs `count`."""

        def work(warehouse: Warehouse) -> None:
            warehouse.db(f"SET default_transaction_isolation = '{level}'")
            for _ in range(count):
                warehouse.next()

        before, began = self._cluster.used_s(), time.monotonic()
        with ThreadPoolExecutor(len(self._warehouses)) as threads:
            list(threads.map(work, self._warehouses))
        after, rests = self._cluster.used_s(), (time.monotonic() - began) / REST_S
        time.sleep(REST_S)
        return [
            (used - first - rests * (rested - used)) * 1e6 / count / len(self._warehouses)
            for first, used, rested in zip(before, after, self._cluster.used_s(), strict=True)
        ]


def main() -> None:
    parser = Parser(__doc__, tiny="--clients 2 --rounds 1 --count 1")
    parser.add_argument("--clients", type=int, default=16)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--count", type=int, default=20, help="of each client's transactions in a round")
    parser.add_argument("--lease-reads", action="store_true")
    options = parser.parse_args()
    flags = ["--lease-reads"] * options.lease_reads
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        three = stack.enter_context(started(Path(folder, "three"), 3, *flags, is_sharded=False))
        five = stack.enter_context(started(Path(folder, "five"), 5, *flags, is_sharded=True))
        five.change("balance", None, None)
        loads = [Load(stack, cluster, options.clients) for cluster in (three, five)]
        print("| level | | three nodes | five, sharded | ratio | its range |\n|---|---|---|---|---|---|")
        for level in ("read committed", "serializable"):
            rounds = [[load.costs_us(level, options.count) for load in loads] for _ in range(options.rounds + 1)][1:]
            for name, measure in (("the busiest node", max), ("all nodes", sum)):
                plain, sharded = ([measure(costs) for costs in side] for side in zip(*rounds, strict=True))
                ratios = [ours / theirs for ours, theirs in zip(sharded, plain, strict=True)]
                print(
                    f"| {level} | {name} | {statistics.median(plain):,.0f} µs | {statistics.median(sharded):,.0f} µs | "
                    f"{statistics.median(ratios):.2f} | {min(ratios):.2f} to {max(ratios):.2f} |",
                    flush=True,
                )


if __name__ == "__main__":
    main()
