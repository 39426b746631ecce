"""Servers as child processes, on the loopback address."""

from __future__ import annotations

import socket
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


@contextmanager
def running(command: Sequence[str], **options: Any) -> Iterator[subprocess.Popen[str]]:
    """A process that is terminated at the end of the block."""
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, **options) as process:
        try:
            yield process
        finally:
            process.terminate()


def serve_command(folder: Path | str, *options: str) -> list[str]:
    """`phantomdb serve`, with HTTP on a free port."""
    return [sys.executable, "-m", "phantomdb.cli", "serve", str(folder), "--port=0", "--log-level=error", *options]


def next_url(server: subprocess.Popen[str]) -> str:
    """Waits for the next URL that a server prints: HTTP's, then those of the node port and of Flight SQL."""
    assert server.stdout is not None
    if not (line := server.stdout.readline()):
        raise SystemExit("the server has not started")
    return line.split()[-1]
