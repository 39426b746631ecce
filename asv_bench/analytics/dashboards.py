"""A GROUP BY over a table that changes, beside DuckDB on its own table.

    python -m asv_bench.analytics.dashboards [--rows N]

Both engines have the same rows in a file, and take turns; a figure is the median of the runs, in milliseconds. Each
ratio is against DuckDB's time on its table at rest. The last lines give the cost of the copy for a writer of single
rows, and the first query after the database is opened again.
"""

from __future__ import annotations

import contextlib
import random
import statistics
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

import duckdb

import phantomdb
from asv_bench.support.options import Parser
from phantomdb.core.support import machine

GROUP = "SELECT grp, count(*), sum(price) FROM item GROUP BY grp"
TABLE = "CREATE TABLE item (id bigint PRIMARY KEY, grp integer, price double precision, name text)"
ROWS = "SELECT i AS id, (i % 50)::int AS grp, (i * 7 % 1000)::double AS price, 'item ' || i AS name FROM range({}) t(i)"
UPDATE = "UPDATE item SET price = price + 1 WHERE id = ?"
UPDATES_PER_SECOND = 2000


def timed(work: Callable[[], Any]) -> float:
    began = time.perf_counter()
    work()
    return (time.perf_counter() - began) * 1000


@contextlib.contextmanager
def updates(update: Callable[[], Any]) -> Iterator[list[float]]:
    """Calls `update` at a steady rate in another thread. The list gets the rate that was reached."""
    is_over, rate = threading.Event(), list[float]()

    def run() -> None:
        began, count = time.perf_counter(), 0
        while not is_over.wait(0.002):
            while count < (time.perf_counter() - began) * UPDATES_PER_SECOND and not is_over.is_set():
                update()
                count += 1
        rate.append(count / (time.perf_counter() - began))

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield rate
    finally:
        is_over.set()
        thread.join()


def measure(folder: str, row_count: int, runs: int) -> None:
    peer = duckdb.connect(f"{folder}/peer.duckdb", config={"threads": machine.processor_count()})
    peer.execute(f"{TABLE}; INSERT INTO item {ROWS.format(row_count)}; CHECKPOINT").fetchall()
    db, choose = phantomdb.open(f"{folder}/db", durability="none"), random.Random(1).randrange
    db.sql(TABLE)
    db.load("item", peer.sql("SELECT * FROM item").to_arrow_table())

    def update() -> None:
        db.sql(UPDATE, [choose(row_count)])

    def query() -> list[Any]:
        return db.sql(GROUP).fetchall()

    def compare(label: str, before: Callable[[], Any], around: Callable[[], Any] = contextlib.nullcontext) -> None:
        own, other, rates = [], [], []
        for _ in range(runs // 10):
            other += [timed(lambda: peer.execute(GROUP).fetchall()) for _ in range(10)]
            with around() as rate:
                for _ in range(10):
                    before()
                    own.append(timed(query))
            rates += rate or []
        ours, theirs = statistics.median(own), statistics.median(other)
        reached = f"  at {statistics.median(rates):,.0f} updates/s" if rates else ""
        print(f"{label:<44}{ours:8.1f}{theirs:8.1f}{ours / theirs:7.2f} x{reached}")

    def writes() -> float:
        began = time.process_time()
        for _ in range(50_000):
            update()
        return (time.process_time() - began) * 20

    print(f"first query, from the rows {timed(query):.0f} ms; second, which makes the copy {timed(query):.0f} ms")
    while not db.stats()["column_copies"]:
        query()
    assert sorted(query()) == sorted(peer.execute(GROUP).fetchall())
    print(f"{'':<44}{'ours':>8}{'DuckDB':>8}")
    compare("at rest", lambda: None)
    compare("right after an UPDATE of one row", update)
    compare(f"with {UPDATES_PER_SECOND:,} updates a second going on", lambda: None, lambda: updates(update))
    with_copy = writes()
    db.close()
    db = phantomdb.open(f"{folder}/db", durability="none")
    print(f"first query after opening {timed(query):.0f} ms, second {timed(query):.0f} ms")
    db.close()
    db = phantomdb.open(f"{folder}/db", durability="none", column_cache_bytes=0)
    writes()
    print(f"processor time of an UPDATE: {with_copy:.1f} us while a copy follows, {writes():.1f} us without one")
    db.close()


def main() -> None:
    parser = Parser(__doc__, tiny="--rows 100000 --runs 10")
    parser.add_argument("--rows", type=int, default=1_000_000)
    parser.add_argument("--runs", type=int, default=50)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        measure(folder, arguments.rows, max(10, arguments.runs))


if __name__ == "__main__":
    main()
