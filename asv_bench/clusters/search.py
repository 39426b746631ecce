"""What a search of a sharded table costs: trips, bytes between nodes, and processor time.

    python -m asv_bench.clusters.search [--rows 20000] [--groups 4]

The groups are stores in this process, so the time is that of all nodes together, without a network. Each search runs
in the groups, and for comparison on the statement's node, which then fetches and caches the entries.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import closing
from unittest.mock import patch

import numpy as np
import pyarrow as pa

import phantomdb
from asv_bench.support.options import Parser
from phantomdb.core.storage.sharding.pushdown import ShardedRanges
from phantomdb.query.tables.sharding import shard_tables
from tests.simulator.local_groups import LocalGroups

DIMENSIONS, TOPICS, WORDS, TEXT_WORDS, RUNS = 384, 100, 5000, 30, 30
SCHEMA = f"""CREATE EXTENSION vector;
    CREATE TABLE doc (id int PRIMARY KEY, body text, v vector({DIMENSIONS})) PARTITION BY HASH (id);
    CREATE INDEX ON doc USING bm25 (body) WITH (text_config = 'simple'); CREATE INDEX ON doc USING hnsw (v)"""
SEARCHES = {
    "all of three words": "SELECT id FROM doc WHERE to_tsvector('simple', body) @@ plainto_tsquery('simple', ?)",
    "best ten by BM25": "SELECT id FROM doc ORDER BY body <@> ? LIMIT 10",
    "nearest ten": "SELECT id FROM doc ORDER BY v <-> ? LIMIT 10",
}


class CountingGroups(LocalGroups):
    def read(self, requests: Sequence[tuple[int, bytes]]) -> list[bytes]:
        answers = super().read(requests)
        self.requests["bytes"] += sum(map(len, answers)) + sum(len(request) for _, request in requests)
        return answers


class Rows:
    """Words by Zipf's law, and vectors around topics."""

    def __init__(self) -> None:
        self._random, self._count = np.random.default_rng(0), 0
        self.topics = self._random.standard_normal((TOPICS, DIMENSIONS)).astype("f4")

    def add(self, db: phantomdb.Database, count: int) -> None:
        random = self._random
        words = (WORDS ** random.random((count, TEXT_WORDS))).astype(int)
        vectors = self.topics[random.integers(TOPICS, size=count)] + random.standard_normal((count, DIMENSIONS), "f4")
        columns = {
            "id": np.arange(self._count, self._count + count),
            "body": [" ".join(f"w{word}" for word in text) for text in words],
            "v": pa.FixedSizeListArray.from_arrays(pa.array(vectors.ravel()), DIMENSIONS),
        }
        db.load("doc", pa.table(columns))
        self._count += count


def measure(db: phantomdb.Database, groups: LocalGroups, rows: Rows, way: str) -> None:
    def forget() -> None:
        rows.add(db, 1)  # a node keeps the rows that it has fetched as long as the snapshot is the same
        for store in (db.store, *groups.stores.values()):
            store.engine.piece_cache = None

    states: dict[str, Callable[[], None]] = {
        "nothing cached": forget,
        "after a write": lambda: rows.add(db, 1),
        "no writes": lambda: None,
    }
    for name, text in SEARCHES.items():
        arguments = [rows.topics[run] if "<->" in text else f"w3 w20 w{100 + run}" for run in range(RUNS)]
        for state, prepare in states.items():
            for argument in arguments:
                db.sql(text, [argument]).fetchall()
            sums, seconds = Counter[str](), 0.0
            for argument in arguments:
                prepare()
                groups.requests.clear()
                start = time.thread_time()
                db.sql(text, [argument]).fetchall()
                seconds += time.thread_time() - start
                sums += groups.requests
            costs = f"{sums['trip'] / RUNS:5.1f} trips {sums['bytes'] / RUNS / 1000:7.1f} kB"
            print(f"{way:14} {name:19} {state:15} {costs} {1000 * seconds / RUNS:6.2f} ms")


def main() -> None:
    parser = Parser(__doc__, tiny="--rows 300 --groups 2")
    parser.add_argument("--rows", type=int, default=20_000)
    parser.add_argument("--groups", type=int, default=4)
    options, rows = parser.parse_args(), Rows()
    with phantomdb.open(":memory:") as db, closing(CountingGroups(db.store, options.groups)) as groups:
        shard_tables(db.queries.tables)
        db.sql(SCHEMA)
        for start in range(0, options.rows, 1000):
            rows.add(db, min(1000, options.rows - start))
        db.sql("ANALYZE")
        measure(db, groups, rows, "in the groups")
        with patch.object(ShardedRanges, "of", lambda *_: None):
            measure(db, groups, rows, "on one node")


if __name__ == "__main__":
    main()
