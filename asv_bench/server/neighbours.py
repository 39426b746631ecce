"""How much one slow statement delays the reads by key of other connections, by each way into a server.

    python -m asv_bench.server.neighbours [--seconds 2]

The slow statement runs in the readers' server, and then, as a control for the core that it takes, in a second one.
The table has the median of a read beside it, and in parentheses that of the control.
"""

from __future__ import annotations

import http.client
import json
import statistics
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from typing import NamedTuple

import psycopg
import pymongo

import phantomdb
from asv_bench.support.options import Parser
from asv_bench.support.servers import free_port, next_url, running, serve_command

ROWS = 20_000
PAUSE_S = 0.002  # between two reads
TABLE = f"""CREATE TABLE post (id integer PRIMARY KEY, title text, at timestamp);
    INSERT INTO post SELECT n, 'post ' || n, timestamp '2024-01-01' + n * interval '1 h'
    FROM generate_series(1, {ROWS}) n"""
SLOW = {
    "a PL/pgSQL loop": "DO $$ DECLARE s bigint := 0; BEGIN FOR i IN 1..300000 LOOP s := s + i % 7; END LOOP; END $$",
    "a query of the row executor": "SELECT max(to_char(at + id * interval '1 day', 'Day DD')) FROM post",
}
Read = Callable[[int], object]


class Server(NamedTuple):
    http_port: int
    node_port: int

    def connect(self) -> psycopg.Connection:
        return psycopg.connect(f"postgresql://anybody@127.0.0.1:{self.node_port}/main", autocommit=True)


@contextmanager
def serving() -> Iterator[Server]:
    server = Server(free_port(), free_port())
    with tempfile.TemporaryDirectory() as folder:
        ports = [f"--port={server.http_port}", f"--node-port={server.node_port}"]
        with running(serve_command(folder, *ports)) as process:
            next_url(process)  # its ports listen
            with server.connect() as connection:
                connection.execute(TABLE)
            yield server


def readers(stack: ExitStack, server: Server) -> dict[str, Read]:
    postgres = stack.enter_context(server.connect())
    own = stack.enter_context(phantomdb.connect(f"phantomdb://127.0.0.1:{server.node_port}"))
    mongo = stack.enter_context(pymongo.MongoClient("127.0.0.1", server.node_port)).main.note
    mongo.insert_many({"_id": key, "title": f"note {key}"} for key in range(1, ROWS + 1))
    web = stack.enter_context(closing(http.client.HTTPConnection("127.0.0.1", server.http_port)))

    def by_graphql(key: int) -> object:
        body = {"query": "query ($id: Int!) { postById(id: $id) { title } }", "variables": {"id": key}}
        web.request("POST", "/graphql", json.dumps(body).encode(), {"Content-Type": "application/json"})
        return json.load(web.getresponse())["data"]["postById"]

    return {
        "psycopg": lambda key: postgres.execute("SELECT title FROM post WHERE id = %s", [key]).fetchone(),
        "`connect`": lambda key: own.sql("SELECT title FROM post WHERE id = ?", [key]).fetchone(),
        "PyMongo": lambda key: mongo.find_one({"_id": key}),
        "GraphQL over HTTP": by_graphql,
    }


@contextmanager
def repeating(server: Server, statement: str) -> Iterator[None]:
    is_over = threading.Event()

    def repeat() -> None:
        while not is_over.is_set():
            connection.execute(statement)

    with server.connect() as connection, ThreadPoolExecutor(1) as threads:
        connection.execute(statement)
        running = threads.submit(repeat)
        try:
            yield
        finally:
            is_over.set()
        running.result()


def median_ms(read: Read, seconds: float) -> float:
    times: list[float] = []
    end = time.monotonic() + seconds
    while not times or time.monotonic() < end:
        began = time.perf_counter()
        assert read(1 + len(times) % ROWS)
        times.append(1e3 * (time.perf_counter() - began))
        time.sleep(PAUSE_S)
    return statistics.median(times)


def main() -> None:
    parser = Parser(__doc__, tiny="--seconds 0")
    parser.add_argument("--seconds", type=float, default=2, help="of each measurement")
    seconds = parser.parse_args().seconds
    with ExitStack() as stack:
        server, control = stack.enter_context(serving()), stack.enter_context(serving())
        reads = readers(stack, server)
        for read in reads.values():
            read(1)
        print("| ms for a read beside |", " | ".join(reads), "|\n" + "|---" * (1 + len(reads)) + "|")
        for name, statement in SLOW.items():
            medians = []
            for busy in (server, control):
                with repeating(busy, statement):
                    medians.append([median_ms(read, seconds) for read in reads.values()])
            cells = (f"{beside:.2f} ({apart:.2f})" for beside, apart in zip(*medians, strict=True))
            print(f"| {name} |", " | ".join(cells), "|", flush=True)


if __name__ == "__main__":
    main()
