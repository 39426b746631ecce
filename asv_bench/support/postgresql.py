"""The installed PostgreSQL, and PhantomDB behind the same protocol, each in a new folder."""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from itertools import product
from pathlib import Path
from typing import NamedTuple

import psycopg

from asv_bench.support.servers import free_port, serve_command

PROGRAMS = max(
    Path("/usr/lib/postgresql").glob("*/bin"), key=lambda folder: float(folder.parent.name), default=Path("/usr/bin")
)
START_S = 60


class Server(NamedTuple):
    process: int
    target: str  # a URL


@contextmanager
def serving(command: list[str], port: int, database: str, user: str | None = None) -> Iterator[Server]:
    target = f"postgresql://postgres@127.0.0.1:{port}/{database}"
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
    command = serve_command(folder, f"--node-port={port}", *([] if syncs else ["--durability=none"]), *options)
    return stack.enter_context(serving(command, port, "main"))


@contextmanager
def side_by_side(*statements: str) -> Iterator[tuple[list[Server], list[psycopg.Connection]]]:
    """Starts PhantomDB and PostgreSQL without syncs, and gives a connection to each that has run the statements."""
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        servers = [start(stack, Path(folder, start.__name__), False) for start in (phantomdb, postgres)]
        connections = [stack.enter_context(psycopg.connect(server.target, autocommit=True)) for server in servers]
        for connection, statement in product(connections, statements):
            connection.execute(statement)
        yield servers, connections
