"""What programs do all day, beside SQLite: values in the text of statements, statements that are new, pages, changes of
many rows, a cold start.

    python -m asv_bench.embedded.everyday [--rows 200000] [--only TEXT]

Rates per second of processor time, so that other work on the machine matters little. Both engines run in one process,
in turns; the better of two rounds counts. A ratio above 1 is faster than SQLite.
"""

from __future__ import annotations

import resource
import sqlite3
import tempfile
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any

import phantomdb
from asv_bench.embedded.start import CREATE, INSERT, least_s
from asv_bench.support.options import Parser

WORDS = "alpha beta gamma delta epsilon zeta eta theta iota kappa".split()
ROWS_IN_TEXT = 500
Run = Callable[..., Any]  # (text, parameters) -> rows, or None
Line = tuple[str, Callable[[], float]]  # what is measured, and how often a second it can be done


def processor_time() -> float:
    usage = resource.getrusage(resource.RUSAGE_SELF)
    return usage.ru_utime + usage.ru_stime


def rate_within(seconds: float, call: Callable[[int], object]) -> float:
    """Calls a second; each call has a number of its own."""
    count, began = 0, processor_time()
    while processor_time() - began < seconds:
        call(count)
        count += 1
    return count / (processor_time() - began)


def once(call: Callable[[], object], rows: float) -> float:
    began = processor_time()
    call()
    return rows / (processor_time() - began)


def sqlite(path: str) -> tuple[Run, Callable[[], None]]:
    connection = sqlite3.connect(path, isolation_level=None)
    for pragma in ("journal_mode=WAL", "synchronous=NORMAL", "cache_size=-262144"):
        connection.execute(f"PRAGMA {pragma}")
    return lambda text, parameters=(): connection.execute(text, parameters).fetchall(), connection.close


def ours(path: str) -> tuple[Run, Callable[[], None]]:
    db = phantomdb.open(path, durability="none")

    def run(text: str, parameters: Sequence[Any] = ()) -> Any:
        result = db.sql(text, parameters)
        return result.fetchall() if result.has_rows else None

    return run, db.close


def filled(run: Run, table: str, rows: int, row: Callable[[int], str]) -> None:
    for start in range(0, rows, ROWS_IN_TEXT):
        run(f"INSERT INTO {table} VALUES " + ", ".join(map(row, range(start, start + ROWS_IN_TEXT))))


def lines(run: Run, rows: int, seconds: float) -> Iterator[Line]:
    """In their order: each finds what those before it have left."""
    rate = partial(rate_within, seconds)
    run("CREATE TABLE t (id integer PRIMARY KEY, n integer, amount double precision, word text, note text)")
    run("CREATE TABLE o (id integer PRIMARY KEY, t integer, k integer)")

    def item(i: int) -> str:
        return f"({i}, {i * 7919 % 1000}, {i / 8}, '{WORDS[i % 10]}', 'note {i * 31 % 977} {WORDS[i % 7]}')"

    def new_join(i: int) -> None:
        run(
            f"SELECT a.word AS w{i}, count(*) FROM t a JOIN o b ON b.t = a.id WHERE a.id < 50 AND b.k = {i % 50} "
            "GROUP BY a.word ORDER BY 2 DESC LIMIT 3"
        )

    def grouped(i: int) -> None:
        run("UPDATE t SET n = n + 1 WHERE id = ?", [i])
        run("SELECT word, sum(amount) FROM t GROUP BY word")

    def keys(i: int) -> str:
        return ", ".join(str((i * 97 + j * 13) % rows) for j in range(50))

    yield "INSERT of 500 rows as text, rows", lambda: once(lambda: filled(run, "t", rows, item), rows)
    filled(run, "o", rows // 4, lambda i: f"({i}, {i * 13 % rows}, {i % 50})")
    yield "CREATE INDEX, rows", lambda: once(lambda: run("CREATE INDEX t_n ON t (n)"), rows)
    yield (
        "SELECT by key, number in the text",
        lambda: rate(lambda i: run(f"SELECT word, amount FROM t WHERE id = {i * 7919 % rows}")),
    )
    yield (
        "SELECT by index, texts in the text",
        lambda: rate(lambda i: run(f"SELECT id FROM t WHERE n = {i % 1000} AND word = '{WORDS[i % 10]}'")),
    )
    yield (
        "UPDATE by key, values in the text",
        lambda: rate(lambda i: run(f"UPDATE t SET note = 'new {i}' WHERE id = {i * 7919 % rows}")),
    )
    yield (
        "INSERT of a row, values in the text",
        lambda: rate(lambda i: run(f"INSERT INTO o VALUES ({rows + i}, {i}, 1)")),
    )
    yield "a join that is new each time", lambda: rate(new_join)
    yield (
        "IN list of 50 numbers in the text",
        lambda: rate(lambda i: run(f"SELECT id, word FROM t WHERE id IN ({keys(i)})")),
    )
    yield (
        "first page: ORDER BY key DESC LIMIT 20",
        lambda: rate(lambda _: run("SELECT id, word FROM t ORDER BY id DESC LIMIT 20")),
    )
    yield (
        "page 500: ORDER BY key LIMIT 20 OFFSET 10000",
        lambda: rate(lambda _: run("SELECT id, word FROM t ORDER BY id LIMIT 20 OFFSET 10000")),
    )
    yield "count(*) with a filter", lambda: rate(lambda i: run("SELECT count(*) FROM t WHERE amount > ?", [i]))
    yield (
        "LIKE '%x%' over all rows",
        lambda: rate(lambda i: run("SELECT count(*) FROM t WHERE note LIKE ?", [f"%{i % 90 + 10} a%"])),
    )
    yield (
        "top 10 by a column without index",
        lambda: rate(lambda i: run("SELECT id, amount FROM t WHERE n <> ? ORDER BY amount DESC LIMIT 10", [i])),
    )
    yield "group-by right after an UPDATE", lambda: rate(grouped)
    yield "all rows into Python, rows", lambda: rows * rate(lambda _: run("SELECT * FROM t"))
    yield "UPDATE of all rows, rows", lambda: rows * rate(lambda _: run("UPDATE t SET amount = amount + 1"))
    yield (
        "CREATE TABLE",
        lambda: rate(lambda i: run(f"CREATE TABLE new_{i} (id integer PRIMARY KEY, a text, b integer)")),
    )
    yield "DELETE of a tenth, rows", lambda: once(lambda: run("DELETE FROM t WHERE id % 10 = 3"), rows / 10)


def main() -> None:
    parser = Parser(__doc__, tiny="--rows 2000 --seconds 0.005")
    parser.add_argument("--seconds", type=float, default=0.4, help="for which a rate is measured")
    parser.add_argument("--rows", type=int, default=200_000, help="a multiple of 2000")
    parser.add_argument("--only", default="", help="lines with this text; those that fill the tables run anyway")
    options = parser.parse_args()
    rates: dict[str, dict[str, float]] = {}
    needed = ("INSERT of 500", "CREATE INDEX")
    with tempfile.TemporaryDirectory() as folder:
        for turn in range(2):
            for engine, connect in (("SQLite", sqlite), ("PhantomDB", ours)):
                run, close = connect(f"{folder}/{engine}{turn}")
                for name, measure in lines(run, options.rows, options.seconds):
                    if options.only in name or name.startswith(needed):
                        known = rates.setdefault(name, {})
                        known[engine] = max(known.get(engine, 0.0), measure())
                close()
        starts = least_s(("SQLite", "PhantomDB"), (CREATE, INSERT), folder, runs=4)
        rates["start, open, INSERT, end"] = {engine: 1 / seconds for engine, seconds in starts.items()}
    print(f"| per second of processor time, {options.rows:,} rows | SQLite | PhantomDB | ratio |\n|---|---|---|---|")
    for name, known in rates.items():
        print(
            f"| {name} | {known['SQLite']:,.1f} | {known['PhantomDB']:,.1f} "
            f"| {known['PhantomDB'] / known['SQLite']:.2f} |"
        )


if __name__ == "__main__":
    main()
