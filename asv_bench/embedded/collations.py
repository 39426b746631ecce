"""ORDER BY of a million names under a collation, against the same by code point.

python -m asv_bench.embedded.collations [--rows 1000000]
"""

from __future__ import annotations

import random
import time

import pyarrow as pa

import phantomdb
from asv_bench.support.options import Parser

SYLLABLES = "an be ché do el fa gü ha is jo ka lö ma ni or pé ra si to ul va we ya zo".split()
RUNS = 3


def names(count: int) -> list[str]:
    chance = random.Random(1)

    def word() -> str:
        return "".join(chance.choices(SYLLABLES, k=chance.randint(2, 4))).capitalize()

    return [f"{word()} {word()}" for _ in range(count)]


def least_seconds(db: phantomdb.Database, query: str, form: str) -> tuple[float, float]:
    """(elapsed, processor) time of the fastest run."""
    times = []
    for _ in range(RUNS):
        start, used = time.perf_counter(), time.process_time()
        getattr(db.sql(query), form)()
        times.append((time.perf_counter() - start, time.process_time() - used))
    return min(times)


def main(count: int) -> None:
    with phantomdb.open(":memory:") as db:
        db.load("person", pa.table({"name": names(count)}), create=True)
        print(f"{count:,} names: seconds, and processor seconds")
        for form in ("fetchall", "arrow"):
            plain, collated = (
                least_seconds(db, f'SELECT name FROM person ORDER BY name COLLATE "{name}"', form)
                for name in ("C", "de-x-icu")
            )
            print(
                f"{form:9} C {plain[0]:.2f} ({plain[1]:.2f})   de-x-icu {collated[0]:.2f} ({collated[1]:.2f})   "
                f"ratio {collated[0] / plain[0]:.1f} ({collated[1] / plain[1]:.1f})"
            )


if __name__ == "__main__":
    parser = Parser(__doc__, tiny="--rows 1000")
    parser.add_argument("--rows", type=int, default=1_000_000)
    main(parser.parse_args().rows)
