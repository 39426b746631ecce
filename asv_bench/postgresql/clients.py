"""Programs that share a database, beside PostgreSQL with psycopg: calls a second, in turns, servers at their defaults.

    python -m asv_bench.postgresql.clients [--rows 100000] [--clients 16] [--rounds 3] [--only INSERT]

Each client is a process, and connects by a Unix socket. Besides the best rate of all rounds there is the least
processor time of a call, for its client and the server together: that depends less on what else the machine does.
"""

from __future__ import annotations

import argparse
import multiprocessing
import os
import random
import socket
import struct
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import psycopg

import phantomdb
from asv_bench.support.clocks import processor_s
from asv_bench.support.options import Parser
from asv_bench.support.postgresql import postgres
from phantomdb.client.folder import server_of as server_address

ROUNDS = 3
SELECT = "SELECT name FROM bench_item WHERE id = {}"
NAMES = (
    "SELECT by key",
    "the same in a transaction",
    "INSERT of a row, durable",
    "find_one by _id",
    "find_one by _id, MongoClient",
)
Call = Callable[[int], object]


def phantom_calls(target: str) -> dict[str, Call]:
    db = phantomdb.connect(target)
    items, own = phantomdb.MongoClient(target).main.bench_document, db.collection("bench_document")

    def transaction(number: int) -> object:
        with db.transaction() as txn:
            return txn.sql(SELECT.format("?"), [number]).fetchall()

    return {
        "SELECT by key": lambda number: db.sql(SELECT.format("?"), [number]).fetchall(),
        "the same in a transaction": transaction,
        "INSERT of a row, durable": lambda number: db.sql("INSERT INTO bench_item VALUES (?, ?)", [fresh(), "new"]),
        "find_one by _id": lambda number: own.find_one({"_id": number}),
        "find_one by _id, MongoClient": lambda number: items.find_one({"_id": number}),
    }


def postgres_calls(target: str) -> dict[str, Call]:
    connection = psycopg.connect(target, autocommit=True)

    def transaction(number: int) -> object:
        with connection.transaction():
            return connection.execute(SELECT.format("%s"), [number], prepare=True).fetchall()

    return {
        "SELECT by key": lambda number: connection.execute(SELECT.format("%s"), [number], prepare=True).fetchall(),
        "the same in a transaction": transaction,
        "INSERT of a row, durable": lambda number: connection.execute(
            "INSERT INTO bench_item VALUES (%s, %s)", [fresh(), "new"], prepare=True
        ),
    }


def fresh() -> int:
    return random.randrange(1 << 40, 1 << 62)


def work(
    make: Callable[[str], dict[str, Call]],
    target: str,
    name: str,
    options: argparse.Namespace,
    barrier: Any,
    counts: Any,
) -> None:
    call, count = make(target)[name], 0
    numbers = random.Random(os.getpid())
    for _ in range(20):  # statements are prepared
        call(numbers.randrange(options.rows))
    barrier.wait()
    end, used = time.monotonic() + options.seconds, time.process_time()
    while not count or time.monotonic() < end:
        call(numbers.randrange(options.rows))
        count += 1
    counts.put((count, time.process_time() - used))


def server_of(handle: int) -> int:
    """The process that listens on the other side of a Unix socket."""
    with socket.socket(fileno=os.dup(handle)) as connection:
        return int(struct.unpack("3i", connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0])


def measure(
    make: Callable[[str], dict[str, Call]],
    target: str,
    server: int,
    name: str,
    options: argparse.Namespace,
    clients: int,
) -> tuple[float, float]:
    """Calls a second, and microseconds of processor time for each."""
    barrier = multiprocessing.Barrier(clients + 1)
    counts: Any = multiprocessing.Queue()
    processes = [
        multiprocessing.Process(target=work, args=(make, target, name, options, barrier, counts))
        for _ in range(clients)
    ]
    for process in processes:
        process.start()
    barrier.wait()
    before = processor_s(server)
    results = [counts.get() for _ in processes]
    for process in processes:
        process.join()
    used = processor_s(server) - before + sum(used for _, used in results)
    total = sum(count for count, _ in results)
    return total / options.seconds, used * 1e6 / total


def compare_arrow(options: argparse.Namespace, folder: str, servers: tuple[int, int]) -> None:
    """A table of ten times --rows rows as one of Arrow's: by ADBC, and by connect()."""
    from adbc_driver_postgresql import dbapi

    query, large = "SELECT * FROM bench_large", 10 * options.rows
    columns = "i AS id, 'item ' || i AS name, (i * 0.5)::double precision AS price"
    with psycopg.connect(options.postgres, autocommit=True) as server, phantomdb.connect(folder) as db:
        uri = "postgresql:///?" + urlencode(server.info.get_parameters())
        server.execute(f"CREATE TABLE bench_large AS SELECT {columns} FROM generate_series(1, {large}) AS i")
        db.sql("CREATE TABLE bench_large (id bigint PRIMARY KEY, name text, price double precision)")
        db.load("bench_large", db.sql(f"SELECT {columns} FROM generate_series(1, {large}) AS i").arrow())
        with dbapi.connect(uri) as connection, connection.cursor() as cursor:

            def theirs() -> Any:
                cursor.execute(query)
                return cursor.fetch_arrow_table()

            timings: dict[Any, list[tuple[float, float]]] = {theirs: [], lambda: db.sql(query).arrow(): []}
            for _ in range(options.rounds):
                for (read, times), process in zip(timings.items(), servers, strict=True):
                    used, began = time.process_time() + processor_s(process), time.monotonic()
                    assert read().num_rows == large
                    times.append((time.monotonic() - began, time.process_time() + processor_s(process) - used))
    (their_s, their_time), (our_s, our_time) = (map(min, zip(*times, strict=True)) for times in timings.values())
    print(
        f"| {large:,} rows to Arrow | 1 | {their_s:.2f} s | {our_s:.2f} s | {their_s / our_s:.2f} | "
        f"{their_time:.2f} s | {our_time:.2f} s | {their_time / our_time:.2f} |",
        flush=True,
    )


def compare(options: argparse.Namespace, folder: str, servers: tuple[int, int]) -> None:
    print(f"| {options.rows:,} rows | clients | PostgreSQL | PhantomDB | ratio | processor time | | ratio |")
    print("|---|---|---|---|---|---|---|---|")
    for name in NAMES:
        if options.only not in name:
            continue
        beside = "SELECT by key" if name.startswith("find_one") else name
        for clients in (1, options.clients):
            theirs, ours = [], []
            for _ in range(options.rounds):
                theirs.append(measure(postgres_calls, options.postgres, servers[0], beside, options, clients))
                ours.append(measure(phantom_calls, folder, servers[1], name, options, clients))
            (their_rate, our_rate), (their_time, our_time) = (
                [max(rate for rate, _ in runs) for runs in (theirs, ours)],
                [min(used for _, used in runs) for runs in (theirs, ours)],
            )
            print(
                f"| {name} | {clients} | {their_rate:,.0f}/s | {our_rate:,.0f}/s | {our_rate / their_rate:.2f} | "
                f"{their_time:.0f} us | {our_time:.0f} us | {their_time / our_time:.2f} |",
                flush=True,
            )
    if options.only in "rows to Arrow":
        compare_arrow(options, folder, servers)


def main() -> None:
    parser = Parser(__doc__, tiny="--rows 500 --clients 2 --rounds 1 --seconds 0.05")
    parser.add_argument("--seconds", type=float, default=2.0, help="of a round")
    parser.add_argument("--rows", type=int, default=100_000)
    parser.add_argument("--clients", type=int, default=16)
    parser.add_argument("--rounds", type=int, default=ROUNDS, help="of which the best counts")
    parser.add_argument("--only", default="", help="a part of what is to be measured")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as top, ExitStack() as stack:
        folder, peer = f"{top}/phantomdb", postgres(stack, Path(top, "postgres"), True)
        options.postgres = psycopg.conninfo.make_conninfo(peer.target, host=f"{top}/postgres")
        server = stack.enter_context(psycopg.connect(options.postgres, autocommit=True))
        fill = f"INSERT INTO bench_item SELECT i, 'item ' || i FROM generate_series(0, {options.rows - 1}) AS i"
        server.execute("CREATE TABLE bench_item (id bigint PRIMARY KEY, name text)")
        server.execute(fill)
        server.execute("ANALYZE bench_item")
        with phantomdb.connect(folder) as db:
            db.sql("CREATE TABLE bench_item (id bigint PRIMARY KEY, name text)")
            db.sql(fill)
            db.collection("bench_document").insert_many(
                [{"_id": number, "name": f"item {number}"} for number in range(options.rows)]
            )
            with socket.socket(socket.AF_UNIX) as own:
                own.connect(server_address(folder))
                servers = peer.process, server_of(own.fileno())
            compare(options, folder, servers)


if __name__ == "__main__":
    main()
