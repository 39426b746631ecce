"""What it costs that a majority confirms each read: three nodes with --lease-reads beside three without.

    python -m asv_bench.clusters.reads [--seconds 3] [--clients 32] [--rounds 3] [--folder DIR]

The two clusters take turns, and each figure is the median of the rounds. Clients speak the node's protocol to the
root's leader, each with one call on its way; a read is a SELECT by key, and a write an INSERT.
"""

from __future__ import annotations

import os
import statistics
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from asv_bench.support.clusters import INSERT, Cluster, Session, started
from asv_bench.support.options import Parser

SELECT = "SELECT value FROM bench_item WHERE id = ?"
KEYS = [str(number) for number in range(64)]


class Client(Session):
    def __init__(self, address: str) -> None:
        super().__init__(address)
        self._select = self.ask("sql", SELECT, [KEYS[0]])[10]

    def read(self, number: int) -> None:
        self._calls += 1
        self.link.send([self._calls, "run", self._select, [KEYS[number % len(KEYS)]]])

    def write(self, _number: int) -> None:
        self.insert(os.urandom(8).hex())


def per_second(clients: list[Client], call: Callable[[Client, int], None], seconds: float) -> float:
    for number, client in enumerate(clients):
        call(client, number)
    began, count = time.perf_counter(), 0
    while time.perf_counter() < began + seconds:
        for client in clients:
            client.answer()
            call(client, count := count + 1)
    rate = count / (time.perf_counter() - began)
    for client in clients:
        client.answer()
    return rate


def clients_of(cluster: Cluster, count: int) -> list[Client]:
    leader = cluster.leader
    clients = [Client(leader) for _ in range(count)]
    for key in KEYS:
        clients[0].ask("sql", INSERT, [key, "value"])
    return clients


def main() -> None:
    parser = Parser(__doc__, tiny="--seconds 0.02 --clients 2 --rounds 1")
    parser.add_argument("--seconds", type=float, default=3, help="of each measurement")
    parser.add_argument("--clients", type=int, default=32)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--folder", help="for the data; the folder of temporary files")
    options = parser.parse_args()
    print("| tables | call | clients | leases | majority | majority / leases |\n|---|---|---|---|---|---|")
    for is_sharded in (False, True):
        with (
            tempfile.TemporaryDirectory(dir=options.folder) as name,
            started(Path(name, "leases"), 3, "--lease-reads", is_sharded=is_sharded) as leases,
            started(Path(name, "majority"), 3, is_sharded=is_sharded) as majority,
        ):
            sides = [clients_of(cluster, options.clients) for cluster in (leases, majority)]
            for call in (Client.read, Client.write):
                for count in (1, options.clients):
                    rounds = [
                        [per_second(clients[:count], call, options.seconds) for clients in sides]
                        for _ in range(options.rounds)
                    ]
                    rates = [statistics.median(side) for side in zip(*rounds, strict=True)]
                    figures = [1000 / rate for rate in rates] if count == 1 else rates
                    cells = [f"{figure:.2f} ms" if count == 1 else f"{figure:,.0f}/s" for figure in figures]
                    kind, ratio = "sharded" if is_sharded else "not sharded", figures[1] / figures[0]
                    print(f"| {kind} | {call.__name__} | {count} | {' | '.join(cells)} | {ratio:.2f} |", flush=True)


if __name__ == "__main__":
    main()
