"""The bounded cache: what it evicts, alone and among threads."""

from __future__ import annotations

import sys
from concurrent.futures import ThreadPoolExecutor

from phantomdb.query.support.bounded import Bounded


def test_the_oldest_entry_is_evicted() -> None:
    cache = Bounded[str, int](2)
    assert [cache.put(key, number) for number, key in enumerate("abac")] == [0, 1, 2, 3]
    assert cache == {"a": 2, "c": 3}


def test_threads_keep_the_cache_within_its_bound() -> None:
    cache = Bounded[int, int](10)
    interval_s = sys.getswitchinterval()
    sys.setswitchinterval(1e-6)
    try:
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda start: [cache.put(key, key) for key in range(start, 100_000, 4)], range(4)))
    finally:
        sys.setswitchinterval(interval_s)
    assert 0 < len(cache) <= 10
