"""What groups cost a node of five: processor time when idle, bytes, and the pause after a kill -9.

    python -m asv_bench.clusters.groups [--megabytes 1000] [--rest 80] [--idle 10] [--kills 3] [--folder DIR]
    python -m asv_bench.clusters.groups --grow --megabytes 60 [--row-bytes 5000] [--commit-bytes 2000000]

Rows have random bytes, so that nothing is saved by compression. Bytes are those that whole folders take on the disk,
logs included. A copy is what one closed database with the same rows takes.

With --grow three nodes are loaded and then become five. The exit status is 1 if these hold more than 3.5 copies at
rest, or if the fullest node has not become lighter.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import subprocess
import tempfile
import time
from collections import Counter
from pathlib import Path

import phantomdb
from asv_bench.support.clusters import Cluster, started
from asv_bench.support.options import Parser
from phantomdb.client.cluster import ask_once, nodes_at
from phantomdb.core.errors import PhantomError

KINDS = (".table", ".values", ".log")
COPIES_MAX = 3.5  # on five nodes at rest, with three replicas of each group
SETTLE_S = 6.0  # until groups are quiet, or have the leaders of the map again


def bytes_by_kind(folder: Path) -> Counter[str]:
    sizes: Counter[str] = Counter()
    for file in folder.rglob("*"):
        with contextlib.suppress(FileNotFoundError):  # a compaction has removed it
            sizes[file.suffix if file.suffix in KINDS else "other"] += file.stat().st_blocks * 512
    return sizes


def print_copies(when: str, nodes: Path, copy_bytes: int) -> tuple[float, float]:
    """Returns the copies on the fullest node, and on all nodes."""
    sizes = [*map(bytes_by_kind, nodes.iterdir())]
    total = sum(sizes, Counter[str]())
    fullest, copies = max(map(Counter.total, sizes)) / copy_bytes, total.total() / copy_bytes
    parts = ", ".join(f"{total[kind] / 1e6:,.1f} MB {kind}" for kind in (*KINDS, "other"))
    print(f"{when}: {fullest:.2f} copies on the fullest node, {copies:.2f} on all {len(sizes)} ({parts})", flush=True)
    return fullest, copies


def load(target: str, options: argparse.Namespace) -> None:
    rows, rows_a_commit = options.megabytes * 10**6 // options.row_bytes, options.commit_bytes // options.row_bytes
    with phantomdb.connect(target) if "://" in target else phantomdb.open(target) as db:
        db.sql("CREATE TABLE blob (id bigint PRIMARY KEY, data bytea) PARTITION BY HASH (id)")
        for first in range(0, rows, rows_a_commit):
            keys = list(range(first, min(rows, first + rows_a_commit)))
            db.sql(
                "INSERT INTO blob SELECT * FROM unnest(?::bigint[], ?::bytea[])",
                [keys, [os.urandom(options.row_bytes) for _ in keys]],
            )


def load_and_rest(folder: Path, cluster: Cluster, options: argparse.Namespace) -> tuple[int, float]:
    """Returns the bytes of one copy, and the copies on the fullest node at rest."""
    load(f"{folder}/one", options)
    copy_bytes = bytes_by_kind(folder / "one").total()
    load(f"phantomdb://{cluster.leader}", options)
    print_copies("after the load", folder / "nodes", copy_bytes)
    time.sleep(options.rest)
    return copy_bytes, print_copies(f"{options.rest:g} s later", folder / "nodes", copy_bytes)[0]


def grow(folder: Path, options: argparse.Namespace) -> bool:
    """Returns whether growing has given room."""
    with started(folder / "nodes", 3, is_sharded=True) as cluster:
        copy_bytes, fullest_before = load_and_rest(folder, cluster, options)
        for _ in range(2):
            cluster.add_node()
        cluster.until(lambda status: len(status["spread"]["groups"]) == 8, "status")
        cluster.change("balance", False, None)
        print_copies("after the last move", folder / "nodes", copy_bytes)
        time.sleep(options.rest)
        fullest, copies = print_copies(f"{options.rest:g} s later", folder / "nodes", copy_bytes)
    return copies <= COPIES_MAX and fullest < fullest_before


def idle_shares(cluster: Cluster, seconds: float) -> list[float]:
    time.sleep(SETTLE_S)
    before = cluster.used_s()
    time.sleep(seconds)
    after = cluster.used_s()
    return [(end - start) / seconds for start, end in zip(before, after, strict=True)]


def pause_after_kill(cluster: Cluster, addresses: list[str], index: int) -> float:
    """Seconds until the root and all groups have leaders on other nodes. The node is then started again."""
    process, survivors = cluster.processes[index], nodes_at(",".join(addresses[:index] + addresses[index + 1 :]))
    with phantomdb.connect(f"phantomdb://{addresses[index]}") as db:  # no group is quiet, and leases are fresh
        db.sql("INSERT INTO bench_item SELECT gen_random_uuid()::text, '' FROM generate_series(1, 100)")
    began = time.monotonic()
    process.kill()
    while True:
        with contextlib.suppress(PhantomError):
            status = ask_once(survivors, "status")
            if not {None, index + 1} & {status["leader"], *(group["leader"] for group in status["spread"]["groups"])}:
                break
        time.sleep(0.02)
    pause_s = time.monotonic() - began
    process.wait()
    cluster.processes[index] = process = subprocess.Popen(process.args, stdout=subprocess.PIPE, text=True)
    assert process.stdout
    addresses[index] = [process.stdout.readline() for _ in range(2)][1].strip().rpartition("//")[2]
    time.sleep(SETTLE_S)
    return pause_s


def main() -> None:
    parser = Parser(__doc__, tiny="--megabytes 1 --rest 0 --idle 0.1 --kills 1")
    parser.add_argument("--megabytes", type=int, default=1000)
    parser.add_argument("--row-bytes", type=int, default=1000)
    parser.add_argument("--commit-bytes", type=int, default=2_000_000)
    parser.add_argument("--grow", action="store_true", help="from three nodes to five")
    parser.add_argument("--rest", type=float, default=80, help="seconds after the load: longer than retention_s")
    parser.add_argument("--idle", type=float, default=10, help="seconds")
    parser.add_argument("--kills", type=int, default=3, choices=range(6), help="the first is the root's leader")
    parser.add_argument("--folder", help="for the data; the folder of temporary files")
    options = parser.parse_args()
    if options.grow:
        with tempfile.TemporaryDirectory(dir=options.folder) as name:
            raise SystemExit(0 if grow(Path(name), options) or options.tiny else 1)
    with (
        tempfile.TemporaryDirectory(dir=options.folder) as name,
        started(Path(name, "nodes"), 5, is_sharded=True) as cluster,
    ):
        addresses = [node["address"] for node in ask_once(nodes_at(cluster.leader), "status")["nodes"]]
        if options.idle:
            print("idle, of a core:", ", ".join(f"{share:.1%}" for share in idle_shares(cluster, options.idle)))
        if options.megabytes:
            load_and_rest(Path(name), cluster, options)
        pauses = [pause_after_kill(cluster, addresses, index) for index in range(options.kills)]
        if pauses:
            print("new leaders after kill -9:", ", ".join(f"{pause_s:.2f} s" for pause_s in pauses))


if __name__ == "__main__":
    main()
