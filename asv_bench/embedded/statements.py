"""Single SQL statements, PhantomDB beside SQLite: both open in one process, taking turns, so that a busy machine slows
both alike.

    python -m asv_bench.embedded.statements               # all, unsynced
    python -m asv_bench.embedded.statements --only "key in" --rounds 15
    python -m asv_bench.embedded.statements --synced      # each commit on disk: "commit", synchronous=FULL
    python -m asv_bench.embedded.statements --cpu         # processor time of the calling thread, on a busy machine

Each statement runs through the DB-API, autocommit unless its name says otherwise. A line has the median of the rounds
for each engine, and of the ratios within a round, with their quartiles. SQLite: a file, WAL, cache 512 MiB.
"""

from __future__ import annotations

import itertools
import json
import random
import sqlite3
import statistics
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

import phantomdb.dbapi
from asv_bench.support.options import Parser

ROWS = 50_000
GROUPS = ROWS // 10
Row = tuple[Any, ...]


class Workload(NamedTuple):
    """`parameters`: of one statement, from a random number of a row and a count that never comes again."""

    text: str
    parameters: Callable[[int, int], Row]
    count: int = 1000  # statements in a round
    in_transaction: bool = False
    for_sqlite: str = ""  # where it has to be said in another way


def item(number: int) -> Row:
    return number, number * 7919 % GROUPS, f"item number {number}", number * 0.5, "x" * 60


INSERT = "INSERT INTO item VALUES (?, ?, ?, ?, ?)"
READS = {
    "key": Workload("SELECT id, grp, name, price FROM item WHERE id = ?", lambda n, _: (n,)),
    "key in a transaction": Workload(
        "SELECT id, grp, name, price FROM item WHERE id = ?", lambda n, _: (n,), 1000, True
    ),
    "index, 10 rows": Workload("SELECT id, name, price FROM item WHERE grp = ?", lambda n, _: (n % GROUPS,)),
    "join by key": Workload(
        "SELECT line.qty, item.name FROM line JOIN item ON item.id = line.item_id WHERE line.id = ?", lambda n, _: (n,)
    ),
    "range of 100": Workload(
        "SELECT id, name, price FROM item WHERE id >= ? ORDER BY id LIMIT 100", lambda n, _: (n % (ROWS - 100),), 200
    ),
    "count and sum of an index range": Workload(
        "SELECT count(*), sum(price) FROM item WHERE grp = ?", lambda n, _: (n % GROUPS,)
    ),
    "aggregate over a key range": Workload(
        "SELECT count(*), avg(price) FROM item WHERE id BETWEEN ? AND ?", lambda n, _: (n, n + 50), 300
    ),
    "max by index": Workload("SELECT max(grp) FROM item WHERE grp < ?", lambda n, _: (n % GROUPS + 1,)),
    "EXISTS": Workload("SELECT EXISTS (SELECT 1 FROM item WHERE grp = ?)", lambda n, _: (n % GROUPS,)),
    "count(*) by index": Workload("SELECT count(*) FROM item WHERE grp = ?", lambda n, _: (n % GROUPS,)),
    "IN of five keys": Workload(
        "SELECT id, name FROM item WHERE id IN (?, ?, ?, ?, ?)", lambda n, _: (n, n // 2, n // 3, n // 5, n // 7)
    ),
    "latest by index": Workload(
        "SELECT id, name FROM item WHERE grp = ? ORDER BY id DESC LIMIT 1", lambda n, _: (n % GROUPS,)
    ),
    "key and a condition": Workload("SELECT name FROM item WHERE id = ? AND price >= ?", lambda n, _: (n, 1.0)),
    "index and a condition": Workload(
        "SELECT id, name FROM item WHERE grp = ? AND price > ?", lambda n, _: (n % GROUPS, 5000.0)
    ),
    "join of an index range": Workload(
        "SELECT item.id, line.qty FROM item JOIN line ON line.item_id = item.id WHERE item.grp = ?",
        lambda n, _: (n % GROUPS,),
        300,
    ),
    "expression of a row": Workload("SELECT price * 2 + grp, upper(name) FROM item WHERE id = ?", lambda n, _: (n,)),
}
WRITES = {
    "insert": Workload(INSERT, lambda _, n: item(ROWS + n)),
    "update": Workload("UPDATE item SET price = ? WHERE id = ?", lambda n, at: (at * 1.5, n)),
    "delete": Workload("DELETE FROM item WHERE id = ?", lambda _, n: (n,)),
    "insert in a transaction": Workload(INSERT, lambda _, n: item(10 * ROWS + n), 1000, True),
    "update in a transaction": Workload(
        "UPDATE item SET price = ? WHERE id = ?", lambda n, at: (at * 1.5, n), 1000, True
    ),
    "update by index in a transaction": Workload(
        "UPDATE item SET price = price + 1 WHERE grp = ?", lambda n, _: (n % GROUPS,), 300, True
    ),
    "upsert": Workload(
        "INSERT INTO line VALUES (?, ?, ?) ON CONFLICT (id) DO UPDATE SET qty = line.qty + 1", lambda n, _: (n, n, 1)
    ),
}
# A collection; for SQLite a table with a key and JSON text.
DOCUMENTS = {
    "document by _id": Workload(
        "SELECT name, age FROM doc WHERE _id = ?",
        lambda n, _: (n,),
        for_sqlite="SELECT json_extract(body, '$.name'), json_extract(body, '$.age') FROM doc WHERE id = ?",
    ),
    "document, inserted": Workload(
        "INSERT INTO doc (_id, name, age, city) VALUES (?, ?, ?, ?)",
        lambda n, at: (ROWS + at, f"name {n}", n, "c1"),
        for_sqlite="INSERT INTO doc VALUES (?1, json_object('_id', ?1, 'name', ?2, 'age', ?3, 'city', ?4))",
    ),
    "document, a field set": Workload(
        "UPDATE doc SET age = ? WHERE _id = ?",
        lambda n, at: (at, n),
        for_sqlite="UPDATE doc SET body = json_set(body, '$.age', ?) WHERE id = ?",
    ),
    "document, a path set": Workload(
        "UPDATE doc SET address.zip = ? WHERE _id = ?",
        lambda n, at: (str(at), n),
        for_sqlite="UPDATE doc SET body = json_set(body, '$.address.zip', ?) WHERE id = ?",
    ),
    "document, a field counted up": Workload(
        "UPDATE doc SET age = age + 1 WHERE _id = ?",
        lambda n, _: (n,),
        for_sqlite="UPDATE doc SET body = json_set(body, '$.age', json_extract(body, '$.age') + 1) WHERE id = ?",
    ),
    "document, removed": Workload(
        "DELETE FROM doc WHERE _id = ?", lambda _, at: (at,), for_sqlite="DELETE FROM doc WHERE id = ?"
    ),
}


def document(number: int) -> dict[str, Any]:
    return {
        "name": f"name {number}",
        "email": f"user{number}@example.com",
        "age": number % 90,
        "score": number * 0.37,
        "city": f"city{number % 50}",
        "tags": ["red", "green", f"t{number % 97}"],
        "active": number % 3 == 0,
        "address": {"street": f"{number % 1000} Long Street", "zip": f"{number:05}"},
    }


class Engine:
    """One of the two, with its tables."""

    def __init__(self, connection: Any, clock: Callable[[], float]) -> None:
        self.execute, self.clock, self.is_sqlite = connection.execute, clock, isinstance(connection, sqlite3.Connection)
        self.close = connection.close
        self.execute(
            "CREATE TABLE item (id INTEGER PRIMARY KEY, grp INTEGER, name TEXT, price DOUBLE PRECISION, note TEXT)"
        )
        self.execute("CREATE INDEX item_grp ON item (grp)")
        self.execute("CREATE TABLE line (id INTEGER PRIMARY KEY, item_id INTEGER, qty INTEGER)")
        self.execute("CREATE INDEX line_item ON line (item_id)")
        self.execute("BEGIN")
        rows = [item(number) for number in range(ROWS)]
        random.Random(1).shuffle(rows)
        connection.executemany(INSERT, rows)
        connection.executemany(
            "INSERT INTO line VALUES (?, ?, ?)",
            [(number, random.Random(number).randrange(ROWS), 1) for number in range(ROWS)],
        )
        if self.is_sqlite:
            self.execute("CREATE TABLE doc (id INTEGER PRIMARY KEY, body TEXT)")
            connection.executemany(
                "INSERT INTO doc VALUES (?, ?)",
                [(number, json.dumps({"_id": number, **document(number)})) for number in range(ROWS)],
            )
        else:
            self.execute("CREATE COLLECTION doc")
            connection.executemany(
                "INSERT INTO doc (_doc) VALUES (?)", [({"_id": number, **document(number)},) for number in range(ROWS)]
            )
        self.execute("COMMIT")
        self.execute("ANALYZE")

    def seconds(self, workload: Workload, rows: list[Row]) -> float:
        """One round."""
        execute, clock = self.execute, self.clock
        text = (workload.for_sqlite if self.is_sqlite else "") or workload.text
        if workload.in_transaction:
            execute("BEGIN")
        is_query = text.startswith("SELECT")
        began = clock()
        if is_query:
            for parameters in rows:
                execute(text, parameters).fetchall()
        else:
            for parameters in rows:
                execute(text, parameters)
        taken = clock() - began
        if workload.in_transaction:
            execute("COMMIT")
        return taken


def engines(folder: Path, is_synced: bool, clock: Callable[[], float]) -> tuple[Engine, Engine]:
    other = sqlite3.connect(folder / "sqlite.db", isolation_level=None, cached_statements=256)
    other.execute("PRAGMA journal_mode=WAL")
    other.execute(f"PRAGMA synchronous={'FULL' if is_synced else 'NORMAL'}")
    other.execute("PRAGMA cache_size=-524288")
    own = phantomdb.dbapi.connect(folder / "phantomdb", durability="commit" if is_synced else "none", autocommit=True)
    return Engine(own, clock), Engine(other, clock)


def measure(own: Engine, other: Engine, workload: Workload, rounds: int) -> str:
    choose, numbers = random.Random(3).randrange, itertools.count()
    rates: list[tuple[float, float]] = []
    for turn in range(rounds + 1):  # the first one makes ready
        rows = [workload.parameters(choose(ROWS), next(numbers)) for _ in range(workload.count)]
        order = (own, other) if turn % 2 else (other, own)
        taken = {engine: engine.seconds(workload, rows) for engine in order}
        if turn:
            rates.append((workload.count / taken[own], workload.count / taken[other]))
    low, middle, high = statistics.quantiles([mine / theirs for mine, theirs in rates], n=4)
    mine, theirs = (statistics.median(column) for column in zip(*rates, strict=True))
    return f"{theirs:10,.0f} {mine:10,.0f}   {middle:5.2f}  ({low:.2f} to {high:.2f})"


def main() -> None:
    parser = Parser(__doc__, tiny="--rounds 2 --statements 5")
    parser.add_argument("--synced", action="store_true")
    parser.add_argument("--cpu", action="store_true")
    parser.add_argument("--only", default="", help="part of the names of the workloads")
    parser.add_argument("--rounds", type=int, default=9)
    parser.add_argument("--statements", type=int, help="in a round, at most")
    arguments = parser.parse_args()
    workloads = {
        name: workload._replace(count=min(workload.count, arguments.statements or workload.count))
        for name, workload in {**({} if arguments.synced else READS), **WRITES, **DOCUMENTS}.items()
        if arguments.only in name and not (arguments.synced and workload.in_transaction)
    }
    clock = time.thread_time if arguments.cpu else time.perf_counter
    with tempfile.TemporaryDirectory() as folder:
        own, other = engines(Path(folder), arguments.synced, clock)
        print(f"{'statements a second':34} {'SQLite':>10} {'PhantomDB':>10}   ratio")
        for name, workload in workloads.items():
            print(f"{name:34}", measure(own, other, workload, arguments.rounds), flush=True)
        own.close()
        other.close()


if __name__ == "__main__":
    main()
