"""Whether more nodes take more writes: five nodes with a sharded table, beside three that shard nothing.

    python -m asv_bench.clusters.scaling [--seconds 4] [--rounds 3] [--clients 64,256] [--folder DIR]
    python -m asv_bench.clusters.scaling --elastic [--rows 200000]

Few cores cannot show a higher rate. But a cluster of machines is as fast as its busiest node, so the figure is that
node's processor time for one INSERT of the cluster. Clients are one process, as in etcd.py. Each sends its INSERT to
the node that the call "route" names, as those of connect() do.

With --elastic three nodes become five, and three again, while four clients move money between accounts by run().
The fifth node splits the four groups into eight.
"""

from __future__ import annotations

import json
import os
import random
import select
import statistics
import sys
import tempfile
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import Any

import phantomdb
from asv_bench.support.clusters import INSERT, TEXT, Cluster, Session, started
from asv_bench.support.options import Parser
from phantomdb.client.routes import hash_slot_function
from phantomdb.core.errors import PhantomError
from phantomdb.server.listening import take_all_files


class Load:
    """So many clients, each of which inserts a row, waits for the answer, and inserts the next."""

    def __init__(self, leader: str, clients: int) -> None:
        columns, self._leaders = [Session(leader) for _ in range(2)][1].ask("route", INSERT, ["", TEXT])[2]
        self._hash_slot = hash_slot_function(columns) if self._leaders else lambda _: 0
        self._leaders = self._leaders or [leader]
        self._clients, self._poller = clients, select.epoll()
        with ThreadPoolExecutor(32) as threads:
            self._idle = {address: list(threads.map(Session, [address] * clients)) for address in set(self._leaders)}
        self._sessions = {
            session.link.socket.fileno(): (session, idle) for idle in self._idle.values() for session in idle
        }
        for handle in self._sessions:
            self._poller.register(handle, select.EPOLLIN)

    def _send(self) -> None:
        key = os.urandom(8).hex()
        self._idle[self._leaders[self._hash_slot([key])]].pop().insert(key)

    def run(self, seconds: float) -> int:
        """Returns the number of rows."""
        end, count, waiting = time.monotonic() + seconds, 0, self._clients
        for _ in range(waiting):
            self._send()
        while waiting:
            for handle, _ in self._poller.poll():
                session, idle = self._sessions[handle]
                session.answer()
                idle.append(session)
                count += 1
                if time.monotonic() < end:
                    self._send()
                else:
                    waiting -= 1
        return count


def measure(cluster: Cluster, load: Load, seconds: float) -> tuple[float, float, float]:
    """Microseconds for an INSERT at the busiest node and at all nodes, and the rate."""
    before, began = cluster.used_s(), time.monotonic()
    count = load.run(seconds)
    used = [end - start for end, start in zip(cluster.used_s(), before, strict=True)]
    return max(used) / count * 1e6, sum(used) / count * 1e6, count / (time.monotonic() - began)


class Transfers:
    """Each thread that calls work() is a client."""

    def __init__(self, url: str, rows: int) -> None:
        self._url, self._rows, self.is_over = url, rows, threading.Event()
        self.times: list[float] = []
        self._failures: list[PhantomError] = []

    def _transfer(self, txn: Any) -> None:
        for amount in (-1, 1):
            txn.sql("UPDATE bench_account SET money = money + ? WHERE id = ?", [amount, random.randint(1, self._rows)])

    def work(self) -> None:
        with phantomdb.connect(self._url) as db:
            while not self.is_over.wait(0.02):
                began = time.monotonic()
                try:
                    db.run(self._transfer)
                except PhantomError as error:
                    print(error, file=sys.stderr)
                    self._failures.append(error)
                self.times.append(time.monotonic() - began)

    def take(self) -> tuple[int, int, float, float]:
        """Since the last call: how many calls of run() ended, how many failed, their p99 and the longest."""
        times, failures, self.times, self._failures = self.times, self._failures, [], []
        return len(times), len(failures), statistics.quantiles(times, n=100, method="inclusive")[98], max(times)


def grow_and_shrink(cluster: Cluster, rows: int, seconds: float) -> None:
    def grow() -> None:
        for _ in range(2):
            cluster.add_node()
        cluster.until(lambda status: len(status["spread"]["groups"]) == 8, "status")
        cluster.change("balance", False, None)

    def shrink() -> None:
        for order, node in (("drain", 4), ("drain", 5), ("remove", 4), ("remove", 5)):
            cluster.change(order, node)

    def rest() -> None:
        time.sleep(2 * seconds)

    url = f"phantomdb://{cluster.leader}"
    with phantomdb.connect(url) as db, ThreadPoolExecutor(4) as threads:
        db.sql("CREATE TABLE bench_account (id int PRIMARY KEY, money int, note text) PARTITION BY HASH (id)")
        for first in range(1, rows + 1, 10_000):
            db.sql(
                "INSERT INTO bench_account SELECT n, 0, repeat(md5(n::text), 8) FROM generate_series(?, ?) n",
                [first, min(rows, first + 9_999)],
            )
        transfers, at_rest = Transfers(url, rows), 0.0
        clients = [threads.submit(transfers.work) for _ in range(4)]

        def take_at_least(count: int) -> tuple[int, int, float, float]:
            while len(transfers.times) < count and not any(map(Future.done, clients)):
                time.sleep(0.1)
            for client in filter(Future.done, clients):
                client.result()
            return transfers.take()

        try:
            take_at_least(100)
            print("| nodes | time | `run()` | failed | p99 | against rest | longest |\n|---|---|---|---|---|---|---|")
            for name, phase in (("3", rest), ("3 to 5", grow), ("5", rest), ("5 to 3", shrink), ("3", rest)):
                began = time.monotonic()
                phase()
                count, failed, p99, longest = take_at_least(2)
                at_rest = at_rest or p99
                print(
                    f"| {name} | {time.monotonic() - began:.0f} s | {count:,} | {failed} | {p99 * 1e3:.0f} ms | "
                    f"{p99 / at_rest:.1f} | {longest * 1e3:,.0f} ms |"
                )
        finally:
            transfers.is_over.set()
        for client in clients:
            client.result()
        if (total := db.sql("SELECT sum(money) FROM bench_account").fetchone()[0]) != 0:
            raise RuntimeError(f"the money has changed by {total}")


def main() -> None:
    parser = Parser(__doc__, tiny="--seconds 0.5 --rounds 1 --clients 4 --rows 500")
    parser.add_argument("--seconds", type=float, default=4, help="of each measurement")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--clients", default="64,256")
    parser.add_argument("--folder", help="for the data; the folder of temporary files")
    parser.add_argument("--elastic", action="store_true", help="3, 5, 3 nodes under load")
    parser.add_argument("--rows", type=int, default=200_000, help="that move with --elastic")
    options = parser.parse_args()
    take_all_files()
    if options.elastic:
        with (
            tempfile.TemporaryDirectory(dir=options.folder) as folder,
            started(Path(folder, "spread"), 3, is_sharded=True) as cluster,
        ):
            grow_and_shrink(cluster, options.rows, options.seconds)
        return
    with (
        tempfile.TemporaryDirectory(dir=options.folder) as folder,
        started(Path(folder, "whole"), 3, is_sharded=False) as whole,
        started(Path(folder, "spread"), 5, is_sharded=True) as spread,
    ):
        print("| clients | | three nodes | five, sharded | ratio |\n|---|---|---|---|---|")
        for clients in json.loads(f"[{options.clients}]"):
            loads = [(cluster, Load(cluster.leader, clients)) for cluster in (whole, spread)]
            for _, load in loads:
                load.run(options.seconds / 4)
            rounds = [
                [measure(cluster, load, options.seconds) for cluster, load in loads] for _ in range(options.rounds)
            ]
            for at, (name, unit) in enumerate((("the busiest node", " µs"), ("all nodes", " µs"), ("rate", "/s"))):
                three, five = (statistics.median(results[side][at] for results in rounds) for side in (0, 1))
                print(f"| {clients} | {name} | {three:,.0f}{unit} | {five:,.0f}{unit} | {five / three:.2f} |")


if __name__ == "__main__":
    main()
