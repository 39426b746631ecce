"""Searches by index, beside the installed PostgreSQL: both as servers, through psycopg with prepared statements.

    python -m asv_bench.postgresql.indexes [--rows 100000] [--only TEXT]

Each line has the median time of a query as the client sees it, and the server's processor time for it, over queries
with different values. The servers take turns, so that other work on the machine meets both alike.
"""

from __future__ import annotations

import datetime
import hashlib
import ipaddress
import itertools
import json
import statistics
import time
from collections.abc import Callable
from typing import NamedTuple

import psycopg

from asv_bench.support.clocks import processor_s
from asv_bench.support.options import Parser
from asv_bench.support.postgresql import side_by_side

TURN = 200  # queries of one server, before the other's


class Line(NamedTuple):
    """`value`: of the column in row n, as an expression of SQL. `arguments`: those that find row n."""

    name: str
    column: str
    value: str
    index: str
    condition: str
    arguments: Callable[[int], list[str]]
    row_count: int = 1


def address(n: int) -> str:
    return str(ipaddress.IPv4Address("10.0.0.0") + n)


def moment(seconds: int) -> datetime.datetime:
    return datetime.datetime.fromtimestamp(seconds, datetime.UTC)


LINES = [
    Line(
        "one row by `@>` of jsonb",
        "jsonb",
        "jsonb_build_object('k', n, 'kind', 'k' || n % 10, 'tags', jsonb_build_array(n % 100, 'all'))",
        "gin (v)",
        "v @> %s::jsonb",
        lambda n: [json.dumps({"k": n, "tags": ["all"]})],
    ),
    Line(
        "one row by `@>` of an array",
        "int[]",
        "ARRAY[n, -1 - n % 10, -100 - n % 1000]",
        "gin (v)",
        "v @> %s::int[]",
        lambda n: [f"{{{n},{-1 - n % 10}}}"],
    ),
    Line(
        "one row by `LIKE '%x%'`",
        "text",
        "md5(n::text)",
        "gin (v gin_trgm_ops)",
        "v LIKE %s",
        lambda n: [f"%{hashlib.md5(str(n).encode()).hexdigest()[8:20]}%"],
    ),
    Line(
        "one row by an overlapping `int4range`",
        "int4range",
        "int4range(10 * n, 10 * n + 3 + n % 8)",
        "gist (v)",
        "v && %s::int4range",
        lambda n: [f"[{10 * n + 1},{10 * n + 5})"],
    ),
    Line(
        "one row by an overlapping `tstzrange`",
        "tstzrange",
        "tstzrange(to_timestamp(3600 * n), to_timestamp(3600 * n + 900 * (1 + n % 4)))",
        "gist (v)",
        "v && %s::tstzrange",
        lambda n: [f"[{moment(3600 * n + 300)},{moment(3600 * n + 1800)})"],
    ),
    Line(
        "five rows by a range of `inet`",
        "inet",
        "('10.' || n / 65536 || '.' || n / 256 % 256 || '.' || n % 256)::inet",
        "btree (v)",
        "v BETWEEN %s::inet AND %s::inet",
        lambda n: [address(n), address(n + 4)],
        5,
    ),
]


def build(connection: psycopg.Connection, line: Line, rows: int) -> float:
    """Fills the table, and returns the seconds that its index takes."""
    connection.execute(f"DROP TABLE IF EXISTS t; CREATE TABLE t (id int PRIMARY KEY, v {line.column})")
    connection.execute(f"INSERT INTO t SELECT n, {line.value} FROM generate_series(1, {rows}) n")
    began = time.perf_counter()
    connection.execute(f"CREATE INDEX ON t USING {line.index}")
    seconds = time.perf_counter() - began
    connection.execute("VACUUM ANALYZE t")
    return seconds


def query(connection: psycopg.Connection, line: Line, n: int) -> float:
    arguments, began = line.arguments(n), time.perf_counter()
    found = connection.execute(f"SELECT id FROM t WHERE {line.condition}", arguments, prepare=True).fetchall()
    seconds = time.perf_counter() - began
    assert len(found) == line.row_count and (n,) in found, (line.name, n, found)
    return seconds


def main() -> None:
    parser = Parser(__doc__, tiny="--rows 500 --queries 16")
    parser.add_argument("--queries", type=int, default=4000)
    parser.add_argument("--rows", type=int, default=100_000)
    parser.add_argument("--only", default="", help="the lines that have this text")
    options = parser.parse_args()
    warming = options.queries // 8
    with side_by_side("CREATE EXTENSION pg_trgm") as (servers, connections):
        print("| PhantomDB / PostgreSQL | query, µs | processor, µs | CREATE INDEX, s |\n|---|---|---|---|")
        for line in LINES:
            if options.only not in line.name:
                continue
            builds = [f"{build(connection, line, options.rows):.1f}" for connection in connections]
            numbers = [1 + turn * 7919 % (options.rows - line.row_count) for turn in range(warming + options.queries)]
            for n, connection in itertools.product(numbers[:warming], connections):
                query(connection, line, n)
            before = [processor_s(server.process) for server in servers]
            times: list[list[float]] = [[] for _ in connections]
            for start in range(warming, len(numbers), TURN):
                for own, connection in zip(times, connections, strict=True):
                    own += [query(connection, line, n) for n in numbers[start : start + TURN]]
            used = [processor_s(server.process) - earlier for server, earlier in zip(servers, before, strict=True)]
            medians = [f"{statistics.median(own) * 1e6:.0f}" for own in times]
            cells = medians, [f"{seconds / options.queries * 1e6:.0f}" for seconds in used], builds
            print(f"| {line.name} | {' | '.join(map(' / '.join, cells))} |")


if __name__ == "__main__":
    main()
