"""What a migration of a sharded table costs the cluster and the table's writers.

    python -m asv_bench.clusters.migrations bytes [--megabytes 100] [--folder DIR]
    python -m asv_bench.clusters.migrations backup [--megabytes 100] [--folder DIR]
    python -m asv_bench.clusters.migrations sharding [--megabytes 1000] [--command] [--folder DIR]
    python -m asv_bench.clusters.migrations app [--rows 60000] [--folder DIR]

The first counts the bytes that three nodes send, as `ss` reports them, less what they send in as much time at rest. An
index has the bytes of its keys and values. The second counts them for a base of scheduled backups. The third shards a
table of the root while two clients write single rows, by ALTER TABLE or with --command by `cluster shard`. It reports
their longest wait, and that of some seconds before. The fourth reports the same for an App's migration that adds a
column and fills it: in one server, on three nodes, and sharded.
"""

from __future__ import annotations

import random
import re
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import httpx

import phantomdb
from asv_bench.support.clusters import Cluster, started
from asv_bench.support.options import Parser
from phantomdb.app.migration_files import Migration
from phantomdb.app.migrations import migrate
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.interface import AnyDatabase
from phantomdb.query.catalog.keys import ROWS_PREFIX, id_range

ROW_BYTES = 800
ROWS_A_COMMIT = 2000
TENANTS = 100
SETTLE_S = 1.0  # replicas outside a commit's majority get it later
TABLE = "CREATE TABLE page (tenant int, id int, n int, parent int, body text, PRIMARY KEY (tenant, id))"
CLAUSE = "PARTITION BY HASH (tenant)"
FILL = f"""INSERT INTO page SELECT n % {TENANTS}, n, n, n, (SELECT string_agg(md5((n * 25 + i)::text), '')
               FROM generate_series(1, {ROW_BYTES // 32}) i) FROM generate_series(?, ?) n"""
WRITE = "UPDATE page SET n = n + 1 WHERE tenant = ? AND id = ?"
BACKFILL = "ALTER TABLE page ADD code text; UPDATE page SET code = upper(body)"
STATEMENTS = [
    "SELECT count(*) FROM page WHERE n < 0",
    "ALTER TABLE page ADD CHECK (n >= 0)",
    "ALTER TABLE page ALTER n SET NOT NULL",
    "ALTER TABLE page ADD FOREIGN KEY (tenant, parent) REFERENCES page",
    "CREATE INDEX ON page (tenant, n) WHERE n % 10 = 0",
    "CREATE INDEX ON page (tenant, parent)",
    "UPDATE page SET n = n + 1 WHERE n % 1000 = 1",
    "DELETE FROM page WHERE n % 1000 = 7",
    "UPDATE page SET n = n + 10",
    "DELETE FROM page",
]


def fill(db: AnyDatabase, rows: int) -> None:
    for first in range(0, rows, ROWS_A_COMMIT):
        db.sql(FILL, [first, min(rows, first + ROWS_A_COMMIT) - 1])


def sent_bytes(cluster: Cluster) -> int:
    """Over the connections that the nodes have open."""
    pids = {str(process.pid) for process in cluster.processes}
    listed = subprocess.run(["ss", "-HOtinp"], capture_output=True, text=True, check=True).stdout
    return sum(int(sent) for pid, sent in re.findall(r"pid=(\d+).* bytes_sent:(\d+)", listed) if pid in pids)


def bytes_of(cluster: Cluster, work: Callable[[], object]) -> int:
    before, began = sent_bytes(cluster), time.monotonic()
    work()
    time.sleep(SETTLE_S)
    after = sent_bytes(cluster)
    time.sleep(time.monotonic() - began)
    return max(0, after - before - (sent_bytes(cluster) - after))


def index_bytes(text: str, rows: int) -> int:
    """Builds the index in a database of this process, over the same rows without their bodies."""
    with phantomdb.open(":memory:") as db:
        db.sql(f"{TABLE}; INSERT INTO page SELECT n % {TENANTS}, n, n, n FROM generate_series(0, {rows - 1}) n; {text}")
        table = db.queries.tables.catalogs.as_of(0).find_table("main", "public", "page")
        entries = KeySpace(db.store.engine, ROWS_PREFIX).scan(*id_range(table.indexes[0].id))
        return sum(len(key) + len(value) for key, value in entries)


def count_bytes(folder: Path, rows: int) -> None:
    with started(folder, 3, is_sharded=True) as cluster, phantomdb.connect(f"phantomdb://{cluster.leader}") as db:
        db.sql(f"{TABLE} {CLAUSE}")
        fill(db, rows)
        for text in ("ANALYZE", STATEMENTS[0]):  # the planner's samples, and the ends of the load
            bytes_of(cluster, partial(db.sql, text))
        print("| statement | bytes | ÷ the table's | ÷ the index's |\n|---|---|---|---|")
        for text in STATEMENTS:
            sent = bytes_of(cluster, partial(db.sql, text))
            of_index = f"{sent / index_bytes(text, rows):.1f}" if text.startswith("CREATE INDEX") else ""
            print(f"| `{text}` | {sent:,} | {sent / (rows * ROW_BYTES):.4f} | {of_index} |", flush=True)


def count_backup_bytes(folder: Path, rows: int) -> None:
    def take_base() -> None:
        known = len(httpx.post(url).json()["bases"])
        while (state := httpx.get(url).json())["is_base_running"] or len(state["bases"]) == known:
            time.sleep(SETTLE_S / 2)

    with started(folder, 3, f"--backup-to={folder / 'place'}", is_sharded=True) as cluster:
        url = f"{cluster.urls[cluster.addresses.index(cluster.leader)]}/backups"
        with phantomdb.connect(f"phantomdb://{cluster.leader}") as db:
            db.sql(f"{TABLE} {CLAUSE}")
            fill(db, rows)
        bytes_of(cluster, take_base)  # it first uploads the commits of the load
        sent = bytes_of(cluster, take_base)
        print(f"| a base: bytes | ÷ the table's |\n|---|---|\n| {sent:,} | {sent / (rows * ROW_BYTES):.4f} |")


def write_until(address: str, rows: int, is_over: threading.Event) -> list[float]:
    """Returns the seconds of each write."""
    times, choose = [], random.Random(address)
    with phantomdb.connect(f"phantomdb://{address}") as db:
        while not is_over.wait(0.01):
            row, began = choose.randrange(rows), time.monotonic()
            db.sql(WRITE, [row % TENANTS, row])
            times.append(time.monotonic() - began)
    return times


def beside_writers(cluster: Cluster, rows: int, work: Callable[[], object]) -> tuple[float, list[float]]:
    """Returns the seconds of the work, and those of all writes until a little after it."""
    is_over = threading.Event()
    with ThreadPoolExecutor() as threads:
        writers = [threads.submit(write_until, address, rows, is_over) for address in cluster.addresses[:2]]
        try:
            time.sleep(SETTLE_S)
            began = time.monotonic()
            work()
            work_s = time.monotonic() - began
            time.sleep(SETTLE_S)
        finally:
            is_over.set()
    return work_s, [time_s for writer in writers for time_s in writer.result()]


def time_writers(folder: Path, rows: int, *, is_command: bool) -> None:
    with (
        started(folder, 3, is_sharded=not is_command) as cluster,
        phantomdb.connect(f"phantomdb://{cluster.leader}") as db,
    ):
        db.sql(f"{TABLE} {CLAUSE if is_command else ''}")
        fill(db, rows)
        _, usual = beside_writers(cluster, rows, partial(time.sleep, 5 * SETTLE_S))
        command = partial(cluster.until, lambda progress: progress["phase"] == "spread", "spread", None)
        work_s, times = beside_writers(
            cluster, rows, command if is_command else partial(db.sql, f"ALTER TABLE page {CLAUSE}")
        )
        if db.sql("SELECT count(*), sum(n - id) FROM page").fetchone() != (rows, len(usual) + len(times)):
            raise RuntimeError("rows or writes are lost")
        if "Groups" not in str(db.sql("EXPLAIN SELECT * FROM page").fetchall()):
            raise RuntimeError("the table is not sharded")
        print("| table | sharded in | writes meanwhile | the longest | the longest before |\n|---|---|---|---|---|")
        size = f"{rows * ROW_BYTES / 1e6:.0f} MB"
        print(f"| {size} | {work_s:.1f} s | {len(times)} | {max(times):.2f} s | {max(usual):.2f} s |")


def time_backfill(folder: Path, rows: int, count: int, *, is_sharded: bool) -> None:
    with (
        started(folder, count, is_sharded=is_sharded) as cluster,
        phantomdb.connect(f"phantomdb://{cluster.leader}") as db,
    ):
        db.sql(f"{TABLE} {CLAUSE}")
        db.sql(f"INSERT INTO page SELECT n % {TENANTS}, n, n, n, md5(n::text) FROM generate_series(0, {rows - 1}) n")
        _, usual = beside_writers(cluster, rows, partial(time.sleep, SETTLE_S))
        steps = migrate(db, [Migration(1, Path("1.sql"), BACKFILL)])
        work_s, times = beside_writers(cluster, rows, partial(list, steps))
        if db.sql("SELECT count(code), sum(n - id) FROM page").fetchone() != (rows, len(usual) + len(times)):
            raise RuntimeError("rows or writes are lost")
        nodes = f"{count}, sharded" if is_sharded else count
        print(f"| {nodes} | {work_s:.2f} s | {max(times):.2f} s | {max(usual):.2f} s |", flush=True)


def main() -> None:
    parser = Parser(__doc__, tiny="--megabytes 2 --rows 200")
    parser.add_argument("what", nargs="?", default="bytes", choices=("bytes", "backup", "sharding", "app"))
    parser.add_argument("--rows", type=int, default=60_000, help="of the table that an App migrates")
    parser.add_argument("--megabytes", type=int, help="of the table")
    parser.add_argument("--command", action="store_true", help="shard by `cluster shard`")
    parser.add_argument("--folder", help="for the data; the folder of temporary files")
    options = parser.parse_args()
    rows = (options.megabytes or (1000 if options.what == "sharding" else 100)) * 1_000_000 // ROW_BYTES
    with tempfile.TemporaryDirectory(dir=options.folder) as folder:
        if options.what == "bytes":
            count_bytes(Path(folder, "nodes"), rows)
        elif options.what == "backup":
            count_backup_bytes(Path(folder, "nodes"), rows)
        elif options.what == "app":
            print("| nodes | the migration | the longest write | the longest before |\n|---|---|---|---|")
            for number, (count, is_sharded) in enumerate([(1, False), (3, False), (3, True)]):
                time_backfill(Path(folder, str(number)), options.rows, count, is_sharded=is_sharded)
        else:
            time_writers(Path(folder, "nodes"), rows, is_command=options.command)


if __name__ == "__main__":
    main()
