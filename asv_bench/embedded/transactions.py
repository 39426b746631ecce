"""Three statements by key in one transaction: a block of db.transaction(), db.run(), and BEGIN in the thread's session.

    python -m asv_bench.embedded.transactions

Microseconds without syncs, after open() and after connect(): the best of many short rounds, taken in turns.
"""

from __future__ import annotations

import tempfile
import timeit
from collections.abc import Callable
from functools import partial
from typing import Any

import phantomdb
from asv_bench.support.options import Parser

COUNT = 100


def transfer(where: Any) -> None:
    where.sql("SELECT balance FROM account WHERE id = ?", [1]).scalar()
    where.sql("UPDATE account SET balance = balance - 1 WHERE id = ?", [1])
    where.sql("UPDATE account SET balance = balance + 1 WHERE id = ?", [2])


def in_block(db: Any) -> None:
    with db.transaction() as txn:
        transfer(txn)


def after_begin(db: Any) -> None:
    db.sql("BEGIN")
    transfer(db)
    db.sql("COMMIT")


FORMS: dict[str, Callable[[Any], object]] = {
    "db.transaction()": in_block,
    "db.run()": lambda db: db.run(transfer),
    "BEGIN": after_begin,
}


def measure(way: str, db: Any, rounds: int) -> None:
    db.sql("DROP TABLE IF EXISTS account; CREATE TABLE account (id bigint PRIMARY KEY, balance bigint)")
    db.sql("INSERT INTO account VALUES (1, 0), (2, 0)")
    times_s = [[timeit.timeit(partial(form, db), number=COUNT) for form in FORMS.values()] for _ in range(rounds)]
    for name, column in zip(FORMS, zip(*times_s, strict=True), strict=True):
        print(f"{way:10}{name:20}{min(column) / COUNT * 1e6:8.1f} µs")


def main() -> None:
    parser = Parser(__doc__, tiny="--rounds 1")
    parser.add_argument("--rounds", type=int, default=30)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, phantomdb.open(folder, durability="none") as db:
        measure("open", db, options.rounds)
        with phantomdb.connect(phantomdb.url(db, "phantomdb")) as client:
            measure("connect", client, options.rounds)


if __name__ == "__main__":
    main()
