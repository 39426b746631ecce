"""What a job costs in a queue in `db.kv`, as the jobs that are done pile up: it should stay the same.

    python -m asv_bench.embedded.queues --jobs 100000

A job is a put, a read of the first pair, and its removal. The figures are microseconds of processor time for a job, by
fifths of the run, and then for the compaction of all of it.
"""

from __future__ import annotations

import tempfile
import time
from collections.abc import Callable

import phantomdb
from asv_bench.support.options import Parser

PARTS = 5


def key(number: int) -> bytes:
    return b"%09d" % number


REMOVALS: dict[str, Callable[[phantomdb.KeySpace, int], object]] = {
    "delete": lambda keys, number: keys.delete(key(number)),
    "range from the start": lambda keys, number: keys.delete_range(key(0), key(number + 1)),
    "range from the last one": lambda keys, number: keys.delete_range(key(number), key(number + 1)),
}


def costs_us(remove: Callable[[phantomdb.KeySpace, int], object], jobs: int) -> list[float]:
    costs, step = [], jobs // PARTS
    with tempfile.TemporaryDirectory() as folder, phantomdb.open(folder, durability="none") as db:
        for first in range(0, PARTS * step, step):
            began = time.process_time()
            for number in range(first, first + step):
                db.kv.put(key(number), b"job")
                assert db.kv.range_scan(b"", 1) == [(key(number), b"job")]
                remove(db.kv, number)
            costs.append((time.process_time() - began) / step * 1e6)
        began = time.process_time()
        db.kv.compact()
        return [*costs, (time.process_time() - began) / jobs * 1e6]


def main() -> None:
    parser = Parser(__doc__, tiny="--jobs 50")
    parser.add_argument("--jobs", type=int, default=100_000)
    jobs = parser.parse_args().jobs
    for name, remove in REMOVALS.items():
        *costs, compaction = costs_us(remove, jobs)
        print(f"{name:24}", *(f"{cost:8.1f}" for cost in costs), f"  compaction {compaction:.1f}", flush=True)


if __name__ == "__main__":
    main()
