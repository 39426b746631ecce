"""The list of 100 flights over HTTP with 16 connections: PhantomDB beside PostGraphile on PostgreSQL, in turns.

    python asv_bench/graphql_http.py [--runs 5] [--seconds 3]

PostgreSQL (Debian: apt-get install postgresql) runs in a temporary folder, to which npm brings PostGraphile. Both have
the same 20,000 flights of nycflights13 and give the same fields. Each server is one process, and PostgreSQL has its own
beside PostGraphile's. The one that is not measured has nothing to do.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

import httpx
from benchmarks.flights_graphql import QUERY, TABLES, filled

import phantomdb

CONNECTIONS = 16
PEER = "postgraphile@4"  # version 5 needs a newer Node.js than Debian 12 has
PEER_QUERY = """{ allFlights(first: 100, orderBy: ID_ASC) { nodes { id month day number miles
    airlineByAirlineId { name } airportByOriginId { name lat lon } airportByTargetId { name lat lon } } } }"""
TABLE_NAMES = ("airline", "airport", "flight")


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port: int = probe.getsockname()[1]
        return port


@contextmanager
def running(command: list[str], **options: object) -> Iterator[subprocess.Popen[str]]:
    with subprocess.Popen(  # type: ignore[call-overload]
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, **options
    ) as process:
        try:
            yield process
        finally:
            process.terminate()


def postgres_programs() -> Path:
    return Path(subprocess.run(["pg_config", "--bindir"], capture_output=True, text=True, check=True).stdout.strip())


def psql(url: str, text: str) -> None:
    subprocess.run([postgres_programs() / "psql", "-q", "-v", "ON_ERROR_STOP=1", "-d", url, "-c", text], check=True)


def postgres(stack: ExitStack, folder: Path) -> str:
    """The URL of an empty database."""
    programs = postgres_programs()
    data, port = folder / "postgres", free_port()
    data.mkdir()
    other_user = {"user": "nobody"} if os.geteuid() == 0 else {}  # it will not run as root
    if other_user:
        shutil.chown(data, "nobody")
        folder.chmod(0o755)
    subprocess.run(
        [programs / "initdb", "-D", data, "-U", "postgres", "--auth=trust"],
        check=True,
        cwd="/",
        stdout=subprocess.DEVNULL,
        **other_user,
    )  # type: ignore[call-overload]
    stack.enter_context(
        running(
            [
                str(programs / "postgres"),
                "-D",
                str(data),
                "-p",
                str(port),
                "-k",
                str(data),
                "-c",
                "shared_buffers=256MB",
            ],
            cwd="/",
            **other_user,
        )
    )
    url = f"postgres://postgres@127.0.0.1:{port}/postgres"
    for _ in range(100):
        if subprocess.run([programs / "pg_isready", "-q", "-d", url], check=False).returncode == 0:
            break
        time.sleep(0.1)
    return url


def with_flights(url: str, folder: Path, source: phantomdb.Database) -> str:
    psql(url, TABLES)
    for table in TABLE_NAMES:
        copied = folder / f"{table}.csv"
        source.sql(f"COPY {table} TO '{copied}' (FORMAT csv)")
        psql(url, f"\\copy {table} from '{copied}' (format csv)")
    psql(url, "VACUUM ANALYZE")
    return url


def postgraphile(stack: ExitStack, folder: Path, database_url: str, *more: str) -> str:
    subprocess.run(["npm", "install", "--silent", "--no-audit", "--no-fund", "--prefix", folder, PEER], check=True)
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
    serve = [sys.executable, "-m", "phantomdb.cli", "serve", str(folder / "db"), "--port", "0", "--log-level", "error"]
    process = stack.enter_context(running([*serve, *options]))
    assert process.stdout is not None
    return process.stdout.readline().split()[-1] + "/graphql"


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
    for side, own in rates.items():
        times_ms = [1000 * time_s for time_s in latest[side]]
        print(
            f"{side:13} {statistics.median(own):7.0f} answers/s   median {statistics.median(times_ms):.1f} ms"
            f"   p99 {times_ms[int(len(times_ms) * 0.99)]:.1f} ms"
        )
    ratio = statistics.median(a / b for a, b in zip(*rates.values(), strict=True))
    print(f"{' / '.join(sides)}: {ratio:.2f}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=3)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        folder = Path(name)
        with filled() as source:
            peer_url = postgraphile(stack, folder, with_flights(postgres(stack, folder), folder, source))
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
