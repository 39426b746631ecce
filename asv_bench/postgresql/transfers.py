"""What it costs to move a table in and out by SELECT and COPY, against PostgreSQL.

    python -m asv_bench.postgresql.transfers [--rows 100000] [REGEX]

It prints the server's nanoseconds of processor time for a row, in the fastest of three runs, for the lines that match.
Both servers must send the same bytes, and hold the same rows after a load. It needs Linux.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from functools import partial

import psycopg

from asv_bench.support.clocks import processor_s
from asv_bench.support.options import Parser
from asv_bench.support.postgresql import Server, side_by_side

RUNS = 3
TABLES = {
    "orders": (
        "id bigint PRIMARY KEY, customer int, state text, total numeric(12, 2), placed timestamptz, remark text",
        """n, n * 31 % 9973, 'state ' || n % 4, n * 131 % 40000 * 0.01,
        timestamptz '2025-01-01Z' + n * interval '864 s',
        CASE WHEN n % 4 = 0 THEN 'Leave it at door ' || n || ', please' END""",
    ),
    "readings": (
        "id int PRIMARY KEY, sensor varchar(20), value float8, day date, at timestamp, is_good boolean",
        """n, 'sensor ' || n % 500, n / 8.0, date '2020-01-01' + n % 2000,
        timestamp '2024-01-01' + n * interval '1 min', n % 3 > 0""",
    ),
    "events": (
        "id int PRIMARY KEY, token uuid, payload jsonb, tags text[], amount numeric",
        """n, md5(n::text)::uuid, jsonb_build_object('path', '/shop/' || n, 'ms', n * 17 % 900, 'mobile', n % 3 = 0),
        ARRAY['tag' || n % 97, 'a b', 'n' || n], n * 0.125""",
    ),
}


def select(table: str, is_binary: bool, connection: psycopg.Connection) -> None:
    connection.pgconn.exec_params(f"SELECT * FROM {table}".encode(), [], result_format=is_binary)


def copy_out(table: str, form: str, connection: psycopg.Connection) -> bytes:
    with connection.cursor().copy(f"COPY {table} TO STDOUT (FORMAT {form})") as copy:
        return b"".join(copy)


def have_same_rows(table: str, form: str, connections: Sequence[psycopg.Connection]) -> bool:
    return len({copy_out(f"(SELECT * FROM {table} ORDER BY id)", form, one) for one in connections}) == 1


def copy_in(form: str, data: bytes, connection: psycopg.Connection) -> None:
    with connection.cursor().copy(f"COPY loaded FROM STDIN (FORMAT {form})") as copy:
        copy.write(data)


def least_s(
    server: Server, connection: psycopg.Connection, work: Callable[[psycopg.Connection], object], before: Sequence[str]
) -> float:
    times = []
    for _ in range(RUNS):
        for statement in before:
            connection.execute(statement)
        start = processor_s(server.process)
        work(connection)
        times.append(processor_s(server.process) - start)
    return min(times)


def main(wanted: str, rows: int) -> None:
    setup = [
        f"CREATE TABLE {table} ({columns}); INSERT INTO {table} SELECT {values} FROM generate_series(1, {rows}) n"
        for table, (columns, values) in TABLES.items()
    ]
    with side_by_side("SET timezone = 'UTC'", *setup, "VACUUM") as (servers, connections):

        def measure(name: str, work: Callable[[psycopg.Connection], object], *before: str) -> bool:
            if not re.search(wanted, name):
                return False
            ours, theirs = (
                least_s(*pair, work, before) / rows * 1e9 for pair in zip(servers, connections, strict=True)
            )
            print(f"{ours:9.0f} {theirs:10.0f} {ours / theirs:5.1f}  {name}", flush=True)
            return True

        print("PhantomDB PostgreSQL ratio")
        for table, (columns, _) in TABLES.items():
            measure(f"{table}: SELECT text", partial(select, table, False))
            measure(f"{table}: SELECT binary", partial(select, table, True))
            for form in ("text", "csv", "binary"):
                data = copy_out(table, form, connections[1])
                if measure(f"{table}: COPY TO {form}", partial(copy_out, table, form)):
                    assert have_same_rows(table, form, connections)
                anew = "DROP TABLE IF EXISTS loaded", f"CREATE TABLE loaded ({columns})"
                if measure(f"{table}: COPY FROM {form}", partial(copy_in, form, data), *anew):
                    assert have_same_rows("loaded", form, connections)


if __name__ == "__main__":
    parser = Parser(__doc__, tiny="--rows 20")
    parser.add_argument("regex", nargs="?", default="")
    parser.add_argument("--rows", type=int, default=100_000)
    options = parser.parse_args()
    main(options.regex, options.rows)
