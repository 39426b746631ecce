"""Threads search while others write, and share the cache of pieces from different snapshots."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor
from random import Random

import pytest

import phantomdb
from phantomdb.query.tables.sharding import shard_tables
from tests.simulator.local_groups import LocalGroups
from tests.support.searches import assert_searches, change, create


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize(
    "is_sharded", [False, pytest.param(True, marks=pytest.mark.own_store("LocalGroups needs the files of the root"))]
)
@pytest.mark.parametrize("cache_bytes", [100_000, 8 << 20])
def test_each_search_agrees_with_its_snapshot(
    request: pytest.FixtureRequest, is_sharded: bool, cache_bytes: int
) -> None:
    done = threading.Event()

    def write(rng: Random) -> None:
        while not done.is_set():
            change(db, rng)

    def search(rng: Random) -> None:
        for _ in range(8):
            transaction = db.transaction(isolation="snapshot")
            assert_searches(transaction, rng)
            change(transaction, rng)
            assert_searches(transaction, rng)
            transaction.rollback()

    with phantomdb.open(":memory:", block_cache_bytes=cache_bytes) as db, ThreadPoolExecutor(5) as threads:
        if is_sharded:
            request.addfinalizer(LocalGroups(db.store).close)
            shard_tables(db.queries.tables)
        create(db, Random(0), "PARTITION BY HASH (id)", 1500)
        writers = [threads.submit(write, Random(seed)) for seed in (1, 2)]
        try:
            list(threads.map(search, map(Random, (3, 4, 5))))
        finally:
            done.set()
        for writer in writers:
            writer.result()
        assert_searches(db, Random(6))
        db.verify()
