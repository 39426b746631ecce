"""Large work on sharded tables: a first GROUP BY, and a transaction whose coordinator gets kill -9.

    python -m asv_bench.clusters.large group-by [--rows 1000000] [--nodes 3] [--rounds 5] [--folder DIR]
    python -m asv_bench.clusters.large transaction [--megabytes 500] [--folder DIR]

The first compares the processor time of all nodes with that of one server. The second kills the coordinator once while
it sends its pieces, and once right after the decision. Its rows have 1,000 random bytes; memory is the peak of resident
bytes since a node started.
"""

from __future__ import annotations

import contextlib
import os
import re
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, TypeVar

import phantomdb
from asv_bench.support.clusters import Cluster, started
from asv_bench.support.options import Parser
from phantomdb.core.errors import PhantomError

T = TypeVar("T")
GROUP_BY = "SELECT region, count(*), sum(amount) FROM sale GROUP BY region"
ROWS_A_STATEMENT = 2000
ROWS_A_COMMIT = 20_000
REST_S = 2.5
REST_SHARE = 0.03  # of a core, for a node at rest


def used_s(cluster: Cluster) -> float:
    return sum(cluster.used_s())


def measured(cluster: Cluster, work: Callable[[], T]) -> tuple[T, float, float]:
    """Its result, the processor time of all nodes for it, and what they use in as much time without it."""
    before, began = used_s(cluster), time.monotonic()
    result = work()
    after = used_s(cluster)
    time.sleep(time.monotonic() - began)
    return result, after - before, used_s(cluster) - after


def await_rest(cluster: Cluster) -> None:
    """Waits for the flushes and compactions that follow a load."""
    while measured(cluster, lambda: time.sleep(REST_S))[1] > REST_SHARE * REST_S * len(cluster.processes):
        pass


def first_group_by(folder: Path, nodes: int, rows: int, *, rests: bool) -> tuple[float, float]:
    """The processor time of all nodes for their first query, and their use at rest in as much time."""
    with (
        started(folder, nodes, is_sharded=nodes > 1) as cluster,
        phantomdb.connect(f"phantomdb://{cluster.leader}") as db,
    ):
        db.sql("CREATE TABLE sale (id bigint PRIMARY KEY, region int, amount bigint) PARTITION BY HASH (id)")
        for first in range(1, rows + 1, ROWS_A_COMMIT):
            db.sql(
                "INSERT INTO sale SELECT n, n % 50, n FROM generate_series(?, ?) n",
                [first, min(rows, first + ROWS_A_COMMIT - 1)],
            )
        if rests:
            await_rest(cluster)
        groups, first_s, at_rest_s = measured(cluster, lambda: db.sql(GROUP_BY).fetchall())
        if sum(total for _, _, total in groups) != rows * (rows + 1) // 2:
            raise RuntimeError("the sums are wrong")
        return first_s, at_rest_s


def compare_group_by(folder: str | None, nodes: int, rows: int, rounds: int, *, rests: bool) -> None:
    """Prints the medians of one server and of a cluster, which take turns."""
    results: dict[int, list[tuple[float, float]]] = {1: [], nodes: []}
    for count in list(results) * rounds:
        with tempfile.TemporaryDirectory(dir=folder) as data:
            results[count].append(first_group_by(Path(data, "nodes"), count, rows, rests=rests))
    alone = statistics.median(used for used, _ in results[1])
    print("| nodes | the query | ratio | as long at rest |\n|---|---|---|---|")
    for count, times in results.items():
        used, at_rest = map(statistics.median, zip(*times, strict=True))
        print(f"| {count} | {used:.3f} s | {used / alone:.2f} | {at_rest:.3f} s |")


def figure_of(process: subprocess.Popen[str], file: str, name: str) -> int:
    return int(re.findall(rf"{name}:\s+(\d+)", Path(f"/proc/{process.pid}/{file}").read_text())[0])


def write_blobs(url: str, rows: int) -> None:
    with phantomdb.connect(url) as db, contextlib.suppress(PhantomError), db.transaction() as transaction:
        for first in range(0, rows, ROWS_A_STATEMENT):
            keys = list(range(first, min(rows, first + ROWS_A_STATEMENT)))
            transaction.sql(
                "INSERT INTO blob SELECT * FROM unnest(?::bigint[], ?::bytea[])",
                [keys, [os.urandom(1000) for _ in keys]],
            )
        transaction.kv.put(b"decided", b"yes")  # unlike the rows, it shows without a wait


def rows_in(db: Any) -> int:
    while True:
        with contextlib.suppress(PhantomError):  # the groups elect, and finish what is decided
            return int(db.sql("SELECT count(*) FROM blob").fetchone()[0])
        time.sleep(1)


def killed_transaction(folder: Path, megabytes: int, *, is_decided: bool) -> str:
    with (
        started(folder, 3, is_sharded=True) as cluster,
        ThreadPoolExecutor(1) as threads,
        phantomdb.connect(f"phantomdb://{cluster.leader}") as db,
    ):
        db.sql("CREATE TABLE blob (id bigint PRIMARY KEY, data bytea) PARTITION BY HASH (id)")
        *others, coordinator = cluster.processes
        written = figure_of(others[0], "io", "wchar")
        writer = threads.submit(write_blobs, f"phantomdb://{cluster.addresses[-1]}", megabytes * 1000)
        while not (
            db.kv.get(b"decided") if is_decided else figure_of(others[0], "io", "wchar") - written > megabytes * 500_000
        ):
            if writer.done() and not (is_decided and db.kv.get(b"decided")):
                raise RuntimeError(f"the transaction ended before the kill: {writer.result()}")
            time.sleep(0.005)
        peak, spilled = figure_of(coordinator, "status", "VmHWM"), figure_of(coordinator, "io", "wchar")
        coordinator.kill()
        if spilled < figure_of(others[0], "io", "wchar"):
            raise RuntimeError("the transaction ran at another node")
        if (count := rows_in(db)) != megabytes * 1000 * is_decided:
            raise RuntimeError(f"{count} rows are there")
        most = max(figure_of(process, "status", "VmHWM") for process in others)
        return f"{count:,} | {peak * 1024 / 1e6:.0f} MB | {most * 1024 / 1e6:.0f} MB"


def main() -> None:
    parser = Parser(__doc__, tiny="--rows 1000 --rounds 1 --megabytes 40")
    parser.add_argument("what", nargs="?", default="group-by", choices=("group-by", "transaction"))
    parser.add_argument("--rows", type=int, default=1_000_000)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--rounds", type=int, default=5, help="of the GROUP BY, each with new nodes")
    parser.add_argument("--megabytes", type=int, default=500)
    parser.add_argument("--folder", help="for the data; the folder of temporary files")
    options = parser.parse_args()
    if options.what == "group-by":
        compare_group_by(options.folder, options.nodes, options.rows, options.rounds, rests=not options.tiny)
        return
    print("| killed | rows afterwards | memory of the coordinator | of the fullest other node |\n|---|---|---|---|")
    for when, is_decided in (("while it sends its pieces", False), ("after the decision", True)):
        with tempfile.TemporaryDirectory(dir=options.folder) as folder:
            print(
                f"| {when} | {killed_transaction(Path(folder, 'nodes'), options.megabytes, is_decided=is_decided)} |",
                flush=True,
            )


if __name__ == "__main__":
    main()
