"""`phantomdb serve --workers`, as real processes."""

from __future__ import annotations

import os
import re
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import psycopg

from tests.support.server.served import Client, serving

SHORT_STALL = "from phantomdb.attached import messages; messages.STALL_S = 3.0"


def children_of(process: int) -> set[int]:
    listed = subprocess.check_output(["ps", "-A", "-o", "pid=,ppid="], text=True)
    return {int(pid) for pid, parent in map(str.split, listed.splitlines()) if int(parent) == process}


class Served:
    """A server with workers. They get the connections to a port in turn."""

    def __init__(self, process: subprocess.Popen[str], url: str, folder: Path) -> None:
        assert process.stdout is not None
        found = re.search(r"phantomdb://\S+:(\d+)", process.stdout.readline())
        assert found is not None
        self.process, self.url, self.folder, self.node_url, self.port = process, url, folder, found[0], int(found[1])

    def workers(self) -> set[int]:
        """The ids of its workers' processes."""
        return children_of(self.process.pid)

    def postgres(self) -> psycopg.Connection:
        return psycopg.connect(f"host=127.0.0.1 port={self.port} user=admin dbname=main", autocommit=True)

    def http(self) -> Client:
        return Client(base_url=self.url, timeout=60)

    def metric(self, name: str) -> float:
        """The sum of the samples that begin so."""
        with self.http() as client:
            lines = client.get("/metrics").text.splitlines()
        return sum(float(line.rpartition(" ")[2]) for line in lines if line.startswith(name))


@contextmanager
def with_workers(folder: Path, count: int, *arguments: str | Path, before: str = "") -> Iterator[Served]:
    with serving(folder, "--workers", str(count), "--node-port", "0", *arguments, before=before) as (process, url):
        served = Served(process, url, folder)
        try:
            yield served
        finally:
            for pid in served.workers():  # a stopped one would not notice the owner's end
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
