"""What a commit across groups costs one client, and how long the death of a node holds writes up.

    python -m asv_bench.clusters.commits [times] [recovery] [--commits 300] [--folder DIR]

times      Two clusters of three nodes, one of them sharded, take turns with each commit. The client is at the root's
           leader; a statement by one key goes to its row's leader, as with any client of connect().
recovery   Five nodes. Each in turn coordinates transfers, is killed, and is started again. Clients of another node
           write a row in each group, and each row of the transfers. The figures are those of the slowest.
"""

from __future__ import annotations

import contextlib
import itertools
import statistics
import subprocess
import tempfile
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

import phantomdb
from asv_bench.support.clusters import INSERT, TEXT, Cluster, Session, started
from asv_bench.support.options import Parser
from phantomdb.client.cluster import ask, nodes_at
from phantomdb.client.routes import hash_slot_function
from phantomdb.core.errors import PhantomError

UPDATE = "UPDATE {} SET value = ? WHERE id = ?"
BOTH = "UPDATE {} SET value = ? WHERE id IN (?, ?)"
KINDS = ("a table of the root", "in_root", 1), ("one group", "bench_item", 1), ("two groups", "bench_item", 2)
_values = map(str, itertools.count())


def keys_by_group(cluster: Cluster, count: int) -> list[list[str]]:
    """So many keys of each group."""
    columns, _ = [Session(cluster.leader) for _ in range(2)][1].ask("route", INSERT, ["", TEXT])[2]
    groups = len(ask(nodes_at(cluster.leader), "status")["spread"]["groups"])
    hash_slot, found = hash_slot_function(columns), defaultdict[int, list[str]](list)
    for key in map(str, range(40 * groups * count)):
        found[hash_slot([key]) * groups // 32].append(key)
    return [keys[:count] for _, keys in sorted(found.items())]


# -------------------------------------------------------------------- the time of a commit


def statement(db: Any, table: str, keys: list[str]) -> float:
    text, parameters = (UPDATE if len(keys) == 1 else BOTH).format(table), [next(_values), *keys]
    began = time.perf_counter()
    db.sql(text, parameters)
    return time.perf_counter() - began


def commit(db: Any, table: str, keys: list[str]) -> float:
    """COMMIT alone, after the updates."""
    with db.transaction() as txn:
        for key in keys:
            txn.sql(UPDATE.format(table), [next(_values), key])
        began = time.perf_counter()
    return time.perf_counter() - began


def times(folder: Path, commits: int) -> None:
    with (
        started(folder / "whole", 3, is_sharded=False) as whole,
        started(folder / "spread", 3, is_sharded=True) as spread,
        phantomdb.connect(f"phantomdb://{whole.leader}") as plain,
        phantomdb.connect(f"phantomdb://{spread.leader}") as db,
    ):
        groups = keys_by_group(spread, 8)
        for client in (plain, db):
            client.sql("CREATE TABLE in_root (id text PRIMARY KEY, value text)")
            for table, key in itertools.product(("in_root", "bench_item"), itertools.chain(*groups)):
                client.sql(f"INSERT INTO {table} VALUES (?, '')", [key])
        print("| median | | not sharded | sharded | ratio |\n|---|---|---|---|---|")
        for (name, table, count), measure in itertools.product(KINDS, (commit, statement)):
            rounds = []
            for number in range(commits + commits // 10):
                keys = [groups[(number + step) % len(groups)][number // len(groups) % 8] for step in range(count)]
                rounds.append([measure(client, table, keys) for client in (plain, db)])
            before, after = (statistics.median(side) * 1000 for side in zip(*rounds[-commits:], strict=True))
            print(
                f"| {name} | {'COMMIT' if measure is commit else 'an UPDATE by itself'} | {before:.2f} ms | "
                f"{after:.2f} ms | {after / before:.2f} |"
            )


# -------------------------------------------------------------------- recovery


@contextlib.contextmanager
def repeating(address: str, work: Callable[[Session], object]) -> Iterator[None]:
    """A client that stays at this node, until it dies."""

    def repeat() -> None:
        with contextlib.suppress(PhantomError, OSError, RuntimeError):
            while True:
                work(session)

    session, thread = Session(address), threading.Thread(target=repeat)
    work(session)
    thread.start()
    yield
    thread.join()


def write_all(keys: list[str], session: Session) -> None:
    session.ask(
        "sql", f"UPDATE bench_item SET value = ? WHERE id IN ({', '.join('?' * len(keys))})", [next(_values), *keys]
    )


def until_written(db: Any, key: str, is_killed: threading.Event) -> float:
    """The moment at which this row has taken a write that began after the kill."""
    while True:
        is_last = is_killed.wait(0.4)
        with contextlib.suppress(PhantomError):
            db.sql(UPDATE.format("bench_item"), [next(_values), key])
            if is_last:
                return time.monotonic()


def recovery(folder: Path) -> None:
    with started(folder / "five", 5, is_sharded=True) as cluster, ThreadPoolExecutor(64) as threads:
        others, transferred = map(list, zip(*keys_by_group(cluster, 2), strict=True))
        with phantomdb.connect(f"phantomdb://{cluster.leader}") as db:
            for key in others + transferred:
                db.sql(INSERT, [key, ""])
        print("| killed | writes go on in all groups | its transfers' rows are free |\n|---|---|---|")
        for at, process in enumerate(cluster.processes):
            cluster.until(
                lambda status: (
                    all(node["is_alive"] for node in status["nodes"])
                    and all(
                        group["leader"] and not any(replica["problem"] for replica in group["replicas"])
                        for group in status["spread"]["groups"]
                    )
                ),
                "status",
            )
            addresses = [node["address"] for node in ask(nodes_at(cluster.leader), "status")["nodes"]]
            role, is_killed = ", the root's leader" * (addresses[at] == cluster.leader), threading.Event()
            with phantomdb.connect(f"phantomdb://{addresses[at - 1]}") as db:
                ends = [
                    [threads.submit(until_written, db, key, is_killed) for key in keys]
                    for keys in (others, transferred)
                ]
                with repeating(addresses[at], partial(write_all, transferred)):
                    time.sleep(2)
                    process.kill()
                    killed = time.monotonic()
                    is_killed.set()
                writes_s, free_s = (max(end.result() for end in some) - killed for some in ends)
                print(f"| node {at + 1}{role} | {writes_s:.2f} s | {free_s:.2f} s |")
            process.communicate()
            cluster.processes[at] = again = subprocess.Popen(process.args, stdout=subprocess.PIPE, text=True)
            assert again.stdout
            again.stdout.readline()


def main() -> None:
    parser = Parser(__doc__, tiny="--commits 3")
    parser.add_argument("parts", nargs="*", default=["times", "recovery"], help="times, recovery; by default both")
    parser.add_argument("--commits", type=int, default=300, help="for each median")
    parser.add_argument("--folder", help="for the data; the folder of temporary files")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=options.folder) as folder:
        if "times" in options.parts:
            times(Path(folder), options.commits)
        if "recovery" in options.parts:
            recovery(Path(folder))


if __name__ == "__main__":
    main()
