"""What ten times as much costs: `python -m asv_bench.embedded.growth [--size N] [--seconds S] [kind ...]`.

Each kind of work is done with N things, ten times as many, and a hundred times. A line gives the processor time of
each size, in milliseconds, and the factor from one to the next. Where time grows as the job does that is 10; what is
above 12 is marked, and the exit status is then 1. `--seconds` ends a kind before a size that would take longer.

A figure is the best of several runs in one process, with all its threads: work that is put off to the background
counts.
"""

from __future__ import annotations

import gc
import json
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any

import phantomdb
from asv_bench.support.options import Parser
from phantomdb import Database

MOST = 12.0  # ... and a little for what a clock shows
RUNS = 3  # of the small sizes, and of one that seems to have grown too much
Work = Callable[[], Any]
KINDS: dict[str, Callable[[Database, int], Work]] = {}


def kind(function: Callable[[Database, int], Work]) -> Callable[[Database, int], Work]:
    """A function that prepares a size and gives the work. Its docstring is the name."""
    KINDS[str(function.__doc__).rstrip(".")] = function
    return function


def visits(db: Database, count: int) -> None:
    db.sql("CREATE TABLE visit (id integer PRIMARY KEY, page integer, who text)")
    db.sql("CREATE INDEX ON visit (page)")
    for start in range(0, count, 50_000):
        db.sql(
            "INSERT INTO visit SELECT n, n % 1000, 'visitor ' || n FROM generate_series(?::int, ?::int) AS s (n)",
            [start, min(start + 50_000, count) - 1],
        )


# -------------------------------------------------------------------- one transaction


@kind
def keys_with_reads(db: Database, count: int) -> Work:
    """kv, one transaction: a write, then the first key, each time."""

    def work() -> None:
        with db.transaction() as txn:
            for number in range(count):
                txn.kv.put(b"%09d" % number, b"value")
                next(iter(txn.kv.scan(limit=1)))
            txn.rollback()

    return work


@kind
def keys_taken(db: Database, count: int) -> Work:
    """kv, one transaction: takes the first of a queue until it is empty."""
    db.kv.write([(b"%09d" % number, b"a job") for number in range(count)])

    def work() -> None:
        with db.transaction() as txn:
            for _ in range(count):
                txn.kv.delete(next(iter(txn.kv.scan(limit=1)))[0])
            txn.rollback()

    return work


@kind
def savepoints(db: Database, count: int) -> Work:
    """SQL, one transaction: a savepoint, a row, a look at it, and back."""
    db.sql("CREATE TABLE job (id integer PRIMARY KEY, state text)")

    def work() -> None:
        with db.transaction() as txn:
            for number in range(count):
                txn.sql("INSERT INTO job VALUES (?, 'kept')", [2 * number])
                txn.sql("SAVEPOINT here")
                txn.sql("INSERT INTO job VALUES (?, 'undone')", [2 * number + 1])
                txn.sql("SELECT state FROM job WHERE id = ?", [2 * number]).fetchone()
                txn.sql("ROLLBACK TO here")
            txn.rollback()

    return work


@kind
def update_all(db: Database, count: int) -> Work:
    """SQL: UPDATE of all rows."""
    visits(db, 10 * count)
    return lambda: db.sql("UPDATE visit SET page = page + 1")


@kind
def copy_all(db: Database, count: int) -> Work:
    """SQL: CREATE TABLE AS, and DROP."""
    visits(db, 10 * count)

    def work() -> None:
        db.sql("CREATE TABLE copy AS SELECT * FROM visit")
        db.sql("DROP TABLE copy")

    return work


# -------------------------------------------------------------------- a queue, long used


@kind
def queue_by_keys(db: Database, count: int) -> Work:
    """kv: takes the first of a queue until it is empty."""

    def work() -> None:
        db.kv.write([(b"%09d" % number, b"a job") for number in range(count)])
        for _ in range(count):
            db.kv.delete(next(iter(db.kv.scan(limit=1)))[0])

    return work


@kind
def queue_by_sql(db: Database, count: int) -> Work:
    """SQL: DELETE of the first open job with SKIP LOCKED, until there is none."""
    db.sql("CREATE TABLE job (id integer PRIMARY KEY, state text)")

    def work() -> None:
        db.sql("INSERT INTO job SELECT n, 'open' FROM generate_series(1, ?::int) AS s (n)", [count])
        for _ in range(count):
            db.sql("DELETE FROM job WHERE id = (SELECT id FROM job ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED)")

    return work


@kind
def queue_of_documents(db: Database, count: int) -> Work:
    """Documents: find_one_and_delete of the first, until there is none."""
    jobs = db.collection("job")

    def work() -> None:
        jobs.insert_many([{"_id": number} for number in range(count)])
        for _ in range(count):
            jobs.find_one_and_delete({}, sort=[("_id", 1)])

    return work


# -------------------------------------------------------------------- results, lists, schemas


@kind
def results(db: Database, count: int) -> Work:
    """SQL: SELECT of all rows."""
    visits(db, 10 * count)
    return lambda: db.sql("SELECT id, page, who FROM visit").fetchall()


@kind
def groups(db: Database, count: int) -> Work:
    """SQL: GROUP BY over all rows, ordered."""
    visits(db, 10 * count)
    return lambda: db.sql("SELECT who, count(*) FROM visit GROUP BY who ORDER BY who LIMIT 10").fetchall()


@kind
def lists(db: Database, count: int) -> Work:
    """SQL: IN with a list of so many numbers."""
    visits(db, 10_000)
    text = f"SELECT count(*) FROM visit WHERE page IN ({', '.join(map(str, range(count)))})"
    return lambda: db.sql(text).scalar()


@kind
def elements(db: Database, count: int) -> Work:
    """SQL: elements of one long array as rows."""
    db.sql("CREATE TABLE list (id integer PRIMARY KEY, items jsonb)")
    db.sql("INSERT INTO list VALUES (1, ?)", [json.dumps(list(range(count)))])
    return lambda: db.sql("SELECT count(*) FROM list, jsonb_array_elements(items)").scalar()


@kind
def schemas(db: Database, count: int) -> Work:
    """GraphQL: the first request over so many tables (a tenth)."""
    for number in range(max(count // 10, 1)):
        db.sql(f"CREATE TABLE table{number} (id integer PRIMARY KEY, name text)")

    def work() -> None:
        db.sql("COMMENT ON TABLE table0 IS 'changed'")
        assert db.graphql("{ table0 { id } }").data == {"table0": []}

    return work


@kind
def functions(db: Database, count: int) -> Work:
    """SQL: so many CREATE FUNCTION (a tenth)."""

    def work() -> None:
        with db.transaction() as txn:
            for number in range(max(count // 10, 1)):
                txn.sql(f"CREATE FUNCTION f{number}(a int) RETURNS int LANGUAGE sql AS 'SELECT abs(a)'")
            txn.rollback()

    return work


@kind
def documents(db: Database, count: int) -> Work:
    """Documents: insert_many, and update_many of all."""
    things = db.collection("thing")

    def work() -> None:
        things.delete_many({})
        things.insert_many([{"_id": number, "size": number, "tags": ["a", "b"]} for number in range(count)])
        things.update_many({}, {"$inc": {"size": 1}})

    return work


# -------------------------------------------------------------------- figures


def sizes(make: Callable[[Database, int], Work], first: int, seconds: float) -> Iterator[float]:
    """Milliseconds of processor time for each size."""
    took = 0.0
    for power in range(3):
        if took * 10 > seconds:
            return
        with tempfile.TemporaryDirectory() as folder, phantomdb.open(folder, durability="none") as db:
            work, best = make(db, first * 10**power), float("inf")
            for _ in range(RUNS):
                gc.collect()
                began = time.process_time()
                work()
                best = min(best, time.process_time() - began)
                if took >= 0.1 and best <= MOST * took:  # one slow run beside the best of three is no proof of growth
                    break
            took = best
        yield took * 1000


def main() -> int:
    parser = Parser(__doc__, tiny="--size 2")
    parser.add_argument("kinds", nargs="*", help="words of their names; all without")
    parser.add_argument("--size", type=int, default=1000)
    parser.add_argument("--seconds", type=float, default=20.0)
    options = parser.parse_args()
    above = 0
    print(
        f"{'processor time, ms':78}" + "".join(f"{options.size * 10**power:>10,}" for power in range(3)) + "   factors"
    )
    for name, make in KINDS.items():
        if options.kinds and not any(word.lower() in name.lower() for word in options.kinds):
            continue
        times = list(sizes(make, options.size, options.seconds))
        factors = [after / before for before, after in zip(times, times[1:], strict=False)]
        above += any(factor > MOST for factor in factors)
        print(
            f"{name:78}"
            + "".join(f"{took:10.1f}" for took in times)
            + " " * 10 * (3 - len(times))
            + "   "
            + "  ".join(f"{factor:.1f}{' ABOVE 12' if factor > MOST else ''}" for factor in factors),
            flush=True,
        )
    print(f"{above} grow faster than the job" if above else "all grow as the job does")
    return 1 if above and not options.tiny else 0


if __name__ == "__main__":
    sys.exit(main())
