"""pgbench against PhantomDB and PostgreSQL, in turns: transactions a second, and the server's processor time for each.

    python asv_bench/pgbench.py [--scale 10] [--seconds 10] [--runs 3] [--no-sync]

PostgreSQL (Debian: apt-get install postgresql) runs in a temporary folder. Both servers listen on 127.0.0.1, have their
default settings, and sync each commit unless --no-sync is given. A failed transaction ends the run.
"""

from __future__ import annotations

import argparse
import os
import re
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from itertools import product
from pathlib import Path
from typing import NamedTuple

import psycopg

PROGRAMS = max(Path("/usr/lib/postgresql").glob("*/bin"), key=lambda folder: float(folder.parent.name))
SCRIPTS = {"select-only": "`-S`", "tpcb-like": "TPC-B"}
START_S = 60


class Server(NamedTuple):
    process: int
    target: str  # as libpq takes it


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


@contextmanager
def serving(command: list[str], port: int, database: str, user: str | None = None) -> Iterator[Server]:
    target = f"host=127.0.0.1 port={port} user=postgres dbname={database}"
    with subprocess.Popen(command, cwd="/", user=user, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            deadline = time.monotonic() + START_S
            while subprocess.run([PROGRAMS / "pg_isready", "-q", "-d", target], check=False).returncode:
                if process.poll() is not None or time.monotonic() > deadline:
                    raise SystemExit(f"{command[0]} has not started")
                time.sleep(0.2)
            yield Server(process.pid, target)
        finally:
            process.terminate()


def postgres(stack: ExitStack, folder: Path, syncs: bool, settings: Sequence[str] = ()) -> Server:
    user, port = "nobody" if os.geteuid() == 0 else None, free_port()  # it refuses to run as root
    folder.mkdir()
    if user is not None:
        folder.parent.chmod(0o755)
        shutil.chown(folder, user)
    subprocess.run(
        [PROGRAMS / "initdb", "-D", folder, "-U", "postgres", "--auth=trust", "--encoding=UTF8", "--no-sync"],
        check=True,
        cwd="/",
        user=user,
        capture_output=True,
    )
    options = [f"--{setting}" for setting in (f"fsync={syncs}", *settings)]
    return stack.enter_context(
        serving(
            [str(PROGRAMS / "postgres"), "-D", str(folder), "-p", str(port), "-k", str(folder), *options],
            port,
            "postgres",
            user,
        )
    )


def phantomdb(stack: ExitStack, folder: Path, syncs: bool, options: Sequence[str] = ()) -> Server:
    port = free_port()
    return stack.enter_context(
        serving(
            [
                sys.executable,
                "-m",
                "phantomdb.cli",
                "serve",
                str(folder),
                "--port",
                "0",
                "--node-port",
                str(port),
                "--log-level",
                "error",
                *([] if syncs else ["--durability", "none"]),
                *options,
            ],
            port,
            "main",
        )
    )


@contextmanager
def side_by_side(*statements: str) -> Iterator[tuple[list[Server], list[psycopg.Connection]]]:
    """Starts PhantomDB and PostgreSQL without syncs, and gives a connection to each that has run the statements."""
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        servers = [start(stack, Path(folder, start.__name__), False) for start in (phantomdb, postgres)]
        connections = [stack.enter_context(psycopg.connect(server.target, autocommit=True)) for server in servers]
        for connection, statement in product(connections, statements):
            connection.execute(statement)
        yield servers, connections


def children_of(process: int) -> list[int]:
    children: list[int] = []
    with suppress(OSError):  # the process has ended
        for thread in Path(f"/proc/{process}/task").iterdir():
            with suppress(OSError):  # the thread has ended
                children += map(int, (thread / "children").read_text().split())
    return children


def processor_s(process: int) -> float:
    """Of a process and all its children, those that have ended, too."""
    try:
        ticks = sum(map(int, Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()[11:15]))
    except OSError:
        return 0.0
    return ticks / os.sysconf("SC_CLK_TCK") + sum(map(processor_s, children_of(process)))


def pgbench(server: Server, *arguments: str) -> str:
    done = subprocess.run(
        [PROGRAMS / "pgbench", *arguments, server.target], capture_output=True, text=True, check=False
    )
    if done.returncode or re.search(r"failed transactions: [1-9]", done.stdout):
        raise SystemExit(done.stdout + done.stderr)
    return done.stdout


def measure(server: Server, script: str, mode: str, clients: int, seconds: int) -> tuple[float, float]:
    """(transactions a second, microseconds of the server for each)"""
    before = processor_s(server.process)
    report = pgbench(server, "-n", "-b", script, "-M", mode, "-c", str(clients), "-T", str(seconds))
    time.sleep(0.1)  # for PostgreSQL to collect the processes of the clients
    count, rate = (float(re.findall(pattern, report)[0]) for pattern in (r"processed: (\d+)", r"tps = ([\d.]+)"))
    return rate, (processor_s(server.process) - before) / count * 1e6


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name, default in (("scale", 10), ("seconds", 10), ("runs", 3)):
        parser.add_argument(f"--{name}", type=int, default=default)
    parser.add_argument("--no-sync", action="store_true")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        servers = [start(stack, Path(folder, start.__name__), not options.no_sync) for start in (postgres, phantomdb)]
        for server in servers:
            pgbench(server, "-i", "-s", str(options.scale))
        print("| pgbench | mode | clients | PostgreSQL | PhantomDB | ratio | processor time, µs | |")
        print("|---|---|---|---|---|---|---|---|")
        for script, mode, clients in product(SCRIPTS, ("prepared", "simple"), (1, 8)):
            runs = [
                [measure(server, script, mode, clients, options.seconds) for server in servers]
                for _ in range(options.runs)
            ]
            (theirs, their_us), (ours, our_us) = (
                map(statistics.median, zip(*figures, strict=True)) for figures in zip(*runs, strict=True)
            )
            print(
                f"| {SCRIPTS[script]} | {mode} | {clients} | {theirs:,.0f} | {ours:,.0f} | {ours / theirs:.2f} | "
                f"{their_us:.0f} | {our_us:.0f} |",
                flush=True,
            )


if __name__ == "__main__":
    main()
