"""A large result by Flight SQL (ADBC) beside connect().sql().arrow(), from one server over loopback TCP, in turns.

    python -m asv_bench.server.flight [--rows 1000000] [--rounds 5]

It prints the best time of each, and the least processor time of client and server together, which depends less on what
else the machine does.
"""

from __future__ import annotations

import tempfile
import time
from collections.abc import Callable

import pyarrow as pa
from adbc_driver_flightsql import dbapi

import phantomdb
from asv_bench.support.clocks import own_s
from asv_bench.support.options import Parser
from asv_bench.support.servers import next_url, running, serve_command

QUERY = "SELECT id, price, name FROM item"


def compare(ways: dict[str, Callable[[], pa.Table]], server: int, rows: int, rounds: int) -> None:
    def used_s() -> float:
        return time.process_time() + own_s(server)

    times: dict[str, list[tuple[float, float]]] = {name: [] for name in ways}
    for _ in range(rounds + 2):  # the first two make the column copy
        for name, read in ways.items():
            began, used = time.perf_counter(), used_s()
            assert read().num_rows == rows
            times[name].append((time.perf_counter() - began, used_s() - used))
    best = {name: [min(column) for column in zip(*taken[2:], strict=True)] for name, taken in times.items()}
    base_wall, base_used = next(iter(best.values()))
    for name, (wall, used) in best.items():
        print(
            f"{name:24} {wall * 1000:7.0f} ms {wall / base_wall:5.2f} x    "
            f"processor {used * 1000:7.0f} ms {used / base_used:5.2f} x"
        )


def main() -> None:
    parser = Parser(__doc__, tiny="--rows 1000 --rounds 1")
    parser.add_argument("--rows", type=int, default=1_000_000)
    parser.add_argument("--rounds", type=int, default=5)
    arguments = parser.parse_args()
    numbers = range(arguments.rows)
    with tempfile.TemporaryDirectory() as folder:
        with phantomdb.open(folder) as db:
            db.sql("CREATE TABLE item (id bigint PRIMARY KEY, price double precision, name text)")
            db.load(
                "item",
                pa.table(
                    {
                        "id": numbers,
                        "price": [number / 2 for number in numbers],
                        "name": [f"name {number % 9973}" for number in numbers],
                    }
                ),
            )
        with running(serve_command(folder, "--node-port=0", "--flight-port=0")) as server:
            _, node, flight = (next_url(server) for _ in range(3))
            with (
                phantomdb.connect(node) as db,
                dbapi.connect(flight, autocommit=True) as connection,
                connection.cursor() as cursor,
            ):
                compare(
                    {
                        "connect().sql().arrow()": lambda: db.sql(QUERY).arrow(),
                        "Flight SQL by ADBC": lambda: cursor.execute(QUERY).fetch_arrow_table(),
                    },
                    server.pid,
                    arguments.rows,
                    arguments.rounds,
                )


if __name__ == "__main__":
    main()
