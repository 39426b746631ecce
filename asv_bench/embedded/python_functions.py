"""Python functions in SQL, beside those of sqlite3.

    python -m asv_bench.embedded.python_functions [--rows 200000] [--runs 7]

Nanoseconds of processor time for each row of a table that is in memory, at the best of several runs that alternate
between the engines. Both must give the same answer. A ratio above 1 is faster than SQLite.
"""

from __future__ import annotations

import sqlite3
import time
from collections.abc import Callable
from contextlib import closing
from functools import partial
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc

import phantomdb
from asv_bench.support.options import Parser

TABLE = "CREATE TABLE link (id integer PRIMARY KEY, clicks integer, address text)"


def doubled(number: int) -> int:
    return number * 2


def site(address: str) -> str:
    return address.split("/")[2]


def doubled_batch(numbers: pa.Int64Array) -> pa.Int64Array:
    return pc.multiply(numbers, 2)


class Total:
    def __init__(self) -> None:
        self.total = 0

    def step(self, number: int) -> None:
        self.total += number

    def finalize(self) -> int:
        return self.total


# (line, query, our function, its options, SQLite's function)
LINES: list[tuple[str, str, Any, dict[str, Any], Any]] = [
    ("integers, summed", "SELECT sum(f(clicks)) FROM link", doubled, {}, doubled),
    ("integers, fetched", "SELECT f(clicks) FROM link ORDER BY id", doubled, {}, doubled),
    ("texts, in a filter", "SELECT count(*) FROM link WHERE f(address) = 'site7.org'", site, {}, site),
    ("texts, as groups", "SELECT f(address), count(*) FROM link GROUP BY 1 ORDER BY 1", site, {}, site),
    ("integers, immutable", "SELECT sum(f(clicks)) FROM link", doubled, {"volatility": "immutable"}, doubled),
    (
        "texts, immutable",
        "SELECT count(*) FROM link WHERE f(address) = 'site7.org'",
        site,
        {"volatility": "immutable"},
        site,
    ),
    ("integers, in batches", "SELECT sum(f(clicks)) FROM link", doubled_batch, {}, doubled),
    ("an aggregate", "SELECT f(clicks) FROM link", Total, {}, Total),
]


def timed(run: Callable[[], Any]) -> tuple[float, Any]:
    began_s = time.process_time()
    answer = run().fetchall()
    return time.process_time() - began_s, answer


def main() -> None:
    parser = Parser(__doc__, tiny="--rows 500 --runs 1")
    parser.add_argument("--rows", type=int, default=200_000)
    parser.add_argument("--runs", type=int, default=7)
    arguments = parser.parse_args()
    rows = [(n, n % 1000, f"https://site{n % 100}.org/page/{n}") for n in range(arguments.rows)]
    print(f"{'ns for each row':24}{'PhantomDB':>10}{'SQLite':>10}{'ratio':>8}")
    for line, query, ours, options, theirs in LINES:
        with phantomdb.open(":memory:") as db, closing(sqlite3.connect(":memory:")) as peer:
            db.sql(TABLE)
            db.executemany("INSERT INTO link VALUES (?, ?, ?)", rows)
            peer.execute(TABLE)
            peer.executemany("INSERT INTO link VALUES (?, ?, ?)", rows)
            is_aggregate = isinstance(ours, type)
            (db.create_aggregate if is_aggregate else db.create_function)("f", ours, **options)
            (peer.create_aggregate if is_aggregate else peer.create_function)("f", 1, theirs)
            runs = [(timed(partial(db.sql, query)), timed(partial(peer.execute, query))) for _ in range(arguments.runs)]
        assert all(own[1] == other[1] for own, other in runs), line
        own_ns, other_ns = (min(run[side][0] for run in runs) / len(rows) * 1e9 for side in (0, 1))
        print(f"{line:24}{own_ns:10.0f}{other_ns:10.0f}{other_ns / own_ns:8.2f}")


if __name__ == "__main__":
    main()
