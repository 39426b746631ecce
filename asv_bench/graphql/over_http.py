"""The list of 100 flights over HTTP with 16 connections: PhantomDB beside PostGraphile on PostgreSQL, in turns.

    python -m asv_bench.graphql.over_http [--runs 5] [--seconds 3]

PostgreSQL (Debian: apt-get install postgresql) runs in a temporary folder, to which npm brings PostGraphile. Both have
the same 20,000 flights of nycflights13 and give the same fields. Each server is one process, and PostgreSQL has its own
beside PostGraphile's. The one that is not measured has nothing to do.
"""

from __future__ import annotations

import asyncio
import json
import os
import statistics
import subprocess
import tempfile
import time
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

import httpx

import phantomdb
from asv_bench.benchmarks.flights_graphql import QUERY, TABLES, filled
from asv_bench.support.options import Parser
from asv_bench.support.postgresql import PROGRAMS, postgres
from asv_bench.support.servers import free_port, next_url, running, serve_command

CONNECTIONS = 16
PEER = "postgraphile@4"  # version 5 needs a newer Node.js than Debian 12 has
PEER_QUERY = """{ allFlights(first: 100, orderBy: ID_ASC) { nodes { id month day number miles
    airlineByAirlineId { name } airportByOriginId { name lat lon } airportByTargetId { name lat lon } } } }"""
TABLE_NAMES = ("airline", "airport", "flight")


def psql(url: str, text: str) -> None:
    subprocess.run([PROGRAMS / "psql", "-q", "-v", "ON_ERROR_STOP=1", "-d", url, "-c", text], check=True)


def peer_database(stack: ExitStack, folder: Path) -> str:
    """The URL of an empty database of PostgreSQL."""
    return postgres(stack, folder / "postgres", True, ["shared_buffers=256MB"]).target


def with_flights(url: str, folder: Path, source: phantomdb.Database) -> str:
    psql(url, TABLES)
    for table in TABLE_NAMES:
        copied = folder / f"{table}.csv"
        source.sql(f"COPY {table} TO '{copied}' (FORMAT csv)")
        psql(url, f"\\copy {table} from '{copied}' (format csv)")
    psql(url, "VACUUM ANALYZE")
    return url


def postgraphile(stack: ExitStack, folder: Path, database_url: str, *more: str, plugins: Sequence[str] = ()) -> str:
    subprocess.run(
        ["npm", "install", "--silent", "--no-audit", "--no-fund", "--prefix", folder, PEER, *plugins], check=True
    )
    port = free_port()
    command = [
        str(folder / "node_modules" / ".bin" / "postgraphile"),
        "-c",
        database_url,
        "-p",
        str(port),
        "-n",
        "127.0.0.1",
        "--disable-query-log",
        "--disable-graphiql",
        "--max-pool-size",
        str(CONNECTIONS),
        *more,
    ]
    stack.enter_context(running(command, env=os.environ | {"NODE_ENV": "production"}, cwd=folder))
    url = f"http://127.0.0.1:{port}/graphql"
    for _ in range(300):
        with suppress(httpx.HTTPError):
            httpx.post(url, json={"query": "{ __typename }"}, timeout=60)
            break
        time.sleep(0.1)
    return url


def ours(stack: ExitStack, folder: Path, source: phantomdb.Database, *options: str) -> str:
    with phantomdb.open(folder / "db") as db:
        db.sql(TABLES)
        for table in TABLE_NAMES:
            db.load(table, source.sql(f"SELECT * FROM {table}").arrow())
    return next_url(stack.enter_context(running(serve_command(folder / "db", *options)))) + "/graphql"


class Client(asyncio.Protocol):
    """One connection that asks again as soon as it has the whole answer."""

    def __init__(self, request: bytes, times_s: list[float]) -> None:
        self._request, self._times_s = request, times_s
        self._transport: asyncio.WriteTransport | None = None
        self._missing = 0

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.WriteTransport)
        self._transport = transport
        self._ask()

    def _ask(self) -> None:
        assert self._transport is not None
        self._asked = time.perf_counter()
        self._transport.write(self._request)

    def data_received(self, data: bytes) -> None:
        if not self._missing:
            head, _, rest = data.partition(b"\r\n\r\n")
            assert b" 200 " in head[:16], data
            size = next(line for line in head.lower().split(b"\r\n") if line.startswith(b"content-length:"))
            self._missing = int(size.partition(b":")[2]) - len(rest)
        else:
            self._missing -= len(data)
        if not self._missing:
            self._times_s.append(time.perf_counter() - self._asked)
            self._ask()


async def load(url: str, query: str, seconds: float, headers: Sequence[str]) -> list[float]:
    """How long each answer took. `headers`: further lines for each connection."""
    parts, body = urlsplit(url), json.dumps({"query": query}).encode()
    requests = [
        (
            f"POST /graphql HTTP/1.1\r\nHost: {parts.netloc}\r\nContent-Type: application/json\r\n{more}"
            f"Accept: application/json\r\nContent-Length: {len(body)}\r\n\r\n"
        ).encode()
        + body
        for more in headers
    ]
    times_s: list[float] = []
    loop = asyncio.get_running_loop()
    open_ = [
        await loop.create_connection(partial(Client, request, times_s), parts.hostname, parts.port)
        for request in requests
    ]
    await asyncio.sleep(seconds)
    while not times_s and not any(transport.is_closing() for transport, _ in open_):  # a very short run
        await asyncio.sleep(0.01)
    for transport, _ in open_:
        transport.abort()
    return times_s


def compare(sides: dict[str, tuple[str, str]], runs: int, seconds: float, headers: Sequence[str]) -> None:
    """Loads the sides in turns, and prints their figures. `sides`: (URL, query) by name, ours first."""
    rates: dict[str, list[float]] = {side: [] for side in sides}
    latest: dict[str, list[float]] = {}
    for run in range(-1, runs):  # the first warms up
        for side, (url, query) in sides.items():
            latest[side] = sorted(asyncio.run(load(url, query, seconds, headers)))
            if run >= 0:
                rates[side].append(len(latest[side]) / seconds)
    print("| | answers a second | median | p99 | ratio |\n|---|---|---|---|---|")
    *_, last = rates.values()
    for side, own in rates.items():
        times_ms = [1000 * time_s for time_s in latest[side]]
        ratio = statistics.median(a / b for a, b in zip(own, last, strict=True))
        print(
            f"| {side} | {statistics.median(own):,.0f} | {statistics.median(times_ms):.1f} ms "
            f"| {times_ms[int(len(times_ms) * 0.99)]:.1f} ms | {ratio:.2f} |"
        )


def main() -> None:
    parser = Parser(__doc__, tiny="--runs 1 --seconds 0.2")
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=3)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        folder = Path(name)
        with filled() as source:
            peer_url = postgraphile(stack, folder, with_flights(peer_database(stack, folder), folder, source))
            our_url = ours(stack, folder, source)
        sides = {"PhantomDB": (our_url, QUERY), "PostGraphile": (peer_url, PEER_QUERY)}
        answers = {
            side: httpx.post(url, json={"query": query}, timeout=60).json() for side, (url, query) in sides.items()
        }
        assert not any("errors" in answer for answer in answers.values()), answers
        flights = answers["PhantomDB"]["data"]["flight"]
        assert [list(flight.values())[:5] for flight in flights] == [
            list(flight.values())[:5] for flight in answers["PostGraphile"]["data"]["allFlights"]["nodes"]
        ]
        compare(sides, options.runs, options.seconds, [""] * CONNECTIONS)


if __name__ == "__main__":
    main()
