"""What groups cost a node of five: processor time when idle, bytes, and the pause after a kill -9.

    python asv_bench/groups.py [--megabytes 1000] [--rest 80] [--idle 10] [--kills 3] [--folder DIR]

Rows have 1,000 random bytes, so that nothing is saved by compression. Bytes are those of whole folders, logs included.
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

from scaling import Cluster, processor_time, started

import phantomdb
from phantomdb.client.cluster import ask_once, nodes_at
from phantomdb.core.errors import PhantomError

KINDS = (".table", ".values", ".log")
ROWS_A_COMMIT = 2000
SETTLE_S = 6.0  # until groups are quiet, or have the leaders of the map again


def bytes_by_kind(folder: Path) -> Counter[str]:
    sizes: Counter[str] = Counter()
    for file in folder.rglob("*"):
        with contextlib.suppress(FileNotFoundError):  # a compaction has removed it
            sizes[file.suffix if file.suffix in KINDS else "other"] += file.stat().st_blocks * 512
    return sizes


def print_bytes(when: str, nodes: Path, one: int) -> None:
    fullest = max(map(bytes_by_kind, nodes.iterdir()), key=Counter.total)
    parts = ", ".join(f"{fullest[kind] / 1e6:,.0f} MB {kind}" for kind in KINDS)
    print(
        f"the fullest node {when}: {parts}; against one closed database {fullest.total() / one:.2f} x, "
        f"without logs {(fullest.total() - fullest['.log']) / one:.2f} x"
    )


def load(target: str, megabytes: int) -> None:
    with phantomdb.connect(target) if "://" in target else phantomdb.open(target) as db:
        db.sql("CREATE TABLE blob (id bigint PRIMARY KEY, data bytea) PARTITION BY HASH (id)")
        for first in range(0, megabytes * 1000, ROWS_A_COMMIT):
            keys = list(range(first, first + ROWS_A_COMMIT))
            db.sql(
                "INSERT INTO blob SELECT * FROM unnest(?::bigint[], ?::bytea[])",
                [keys, [os.urandom(1000) for _ in keys]],
            )


def idle_shares(cluster: Cluster, seconds: float) -> list[float]:
    time.sleep(SETTLE_S)
    before = list(map(processor_time, cluster.processes))
    time.sleep(seconds)
    after = map(processor_time, cluster.processes)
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
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--megabytes", type=int, default=1000)
    parser.add_argument("--rest", type=float, default=80, help="seconds after the load: longer than retention_s")
    parser.add_argument("--idle", type=float, default=10, help="seconds")
    parser.add_argument("--kills", type=int, default=3, choices=range(6), help="the first is the root's leader")
    parser.add_argument("--folder", help="for the data; the folder of temporary files")
    options = parser.parse_args()
    with (
        tempfile.TemporaryDirectory(dir=options.folder) as name,
        started(Path(name, "five"), 5, is_spread=True) as cluster,
    ):
        addresses = [node["address"] for node in ask_once(nodes_at(cluster.leader), "status")["nodes"]]
        if options.idle:
            print("idle, of a core:", ", ".join(f"{share:.1%}" for share in idle_shares(cluster, options.idle)))
        if options.megabytes:
            load(f"phantomdb://{cluster.leader}", options.megabytes)
            load(f"{name}/one", options.megabytes)
            one = bytes_by_kind(Path(name, "one")).total()
            print_bytes("after the load", Path(name, "five"), one)
            time.sleep(options.rest)
            print_bytes(f"{options.rest:g} s later", Path(name, "five"), one)
        pauses = [pause_after_kill(cluster, addresses, index) for index in range(options.kills)]
        if pauses:
            print("new leaders after kill -9:", ", ".join(f"{pause_s:.2f} s" for pause_s in pauses))


if __name__ == "__main__":
    main()
