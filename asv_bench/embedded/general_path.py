"""A statement by key on each of its ways: with `?`, with `:name`, and with the fast paths off. The last is the general
path, which FOR UPDATE and many statements of functions take.

    python -m asv_bench.embedded.general_path

Microseconds of processor time through the DB-API, without syncs: the best of many short rounds, taken in turns.
"""

from __future__ import annotations

import os
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, closing

import phantomdb.dbapi
from asv_bench.support.options import Parser

ROWS, COUNT = 1000, 200
STATEMENTS = {"SELECT": "SELECT name FROM item WHERE id = {}", "UPDATE": "UPDATE item SET n = n + 1 WHERE id = {}"}
WAYS = {"?": ("?", "on"), ":name": (":id", "on"), "fast paths off": ("?", "off")}


def connected(folder: str, shortcuts: str) -> phantomdb.dbapi.Connection:
    os.environ["PHANTOMDB_SHORTCUTS"] = shortcuts
    connection = phantomdb.dbapi.connect(folder, autocommit=True, durability="none")
    connection.execute("CREATE TABLE item (id bigint PRIMARY KEY, name text, n integer)")
    connection.execute("INSERT INTO item SELECT id, 'name', 0 FROM generate_series(1, ?) id", [ROWS])
    return connection


def round_of(connection: phantomdb.dbapi.Connection, text: str, *, is_inside: bool) -> Callable[[], float]:
    rows = [{"id": key} if ":" in text else (key,) for key in range(1, COUNT + 1)]
    cursor, is_query = connection.cursor(), text.startswith("SELECT")

    def run() -> float:
        if is_inside:
            cursor.execute("BEGIN")
        began_s = time.thread_time()
        for parameters in rows:
            cursor.execute(text, parameters)
            if is_query:
                cursor.fetchall()
        took_s = time.thread_time() - began_s
        if is_inside:
            cursor.execute("COMMIT")
        return took_s / COUNT * 1e6

    return run


def main() -> None:
    parser = Parser(__doc__, tiny="--rounds 1")
    parser.add_argument("--rounds", type=int, default=40)
    options = parser.parse_args()
    with ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        connections = {
            mode: stack.enter_context(closing(connected(f"{folder}/{mode}", mode))) for mode in ("on", "off")
        }
        print(f"{'µs':26}" + "".join(f"{way:>16}" for way in WAYS))
        for name, text in STATEMENTS.items():
            for is_inside in (False, True):
                ways = [
                    round_of(connections[mode], text.format(mark), is_inside=is_inside) for mark, mode in WAYS.values()
                ]
                rounds = [[run() for run in ways] for _ in range(options.rounds)]
                line = name + " in a transaction" * is_inside
                print(f"{line:26}" + "".join(f"{min(times):16.1f}" for times in zip(*rounds, strict=True)))


if __name__ == "__main__":
    main()
