"""The end of a server is in its log with the reason, whatever the level, and its exit status is honest."""

from __future__ import annotations

import json
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

pytestmark = pytest.mark.slow

# Each runs in the server's process; `when_serving` calls a function with the server and its DatabaseHost.
PRELUDE = """
import os, signal, sys, time
from phantomdb import cli
from phantomdb.embedded.database import Database
from phantomdb.core.errors import DiskFull
from phantomdb.server import ending, run

hosts, enter, main_loop = [], run.DatabaseHost.__enter__, ending.Server.main_loop
run.DatabaseHost.__enter__ = lambda host: hosts.append(host) or enter(host)
signal.signal(signal.SIGHUP, signal.SIG_DFL)
signal.signal(signal.SIGINT, signal.default_int_handler)

def when_serving(act):
    ending.Server.main_loop = lambda server: (act(server, hosts[0]), main_loop(server))[1]
"""
FAIL = "when_serving(lambda server, host: host.fail(DiskFull('no room')))\n"


def run(folder: Path, program: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [
            sys.executable,
            "-c",
            f"{PRELUDE}\n{program}\ncli.main()",
            "serve",
            str(folder),
            "--port=0",
            "--log-level=error",
            "--shutdown-timeout-s=0",
        ],
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )


def ends(done: subprocess.CompletedProcess[str]) -> list[dict[str, Any]]:
    return [json.loads(line) for line in done.stderr.splitlines() if '"event":"end"' in line]


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("program", "reason", "status"),
    [
        *[
            (f"when_serving(lambda *_: os.kill(os.getpid(), signal.{name}))", name, 0)
            for name in ("SIGTERM", "SIGINT", "SIGHUP")
        ],
        (FAIL, "no room", 1),
        (FAIL + "Database.close = lambda _: os.kill(os.getpid(), signal.SIGTERM)", "no room", 1),
        (FAIL + "ending.GRACE_S = run.GRACE_S = 2; Database.close = lambda _: time.sleep(600)", "no room", 1),
        ("when_serving(lambda server, _: server.stop())", "without a signal or an error", 1),
        ("when_serving(lambda *_: sys.exit())", "has called exit", 1),
        ("when_serving(lambda _, host: host.fail(KeyError('a secret')))", "an internal error", 1),
    ],
    ids=[
        "SIGTERM",
        "SIGINT",
        "SIGHUP",
        "failure",
        "failure, then SIGTERM",
        "failure, then stuck",
        "no reason",
        "exit",
        "bug",
    ],
)
def test_the_log_and_the_exit_status_tell_why_it_ended(tmp_path: Path, program: str, reason: str, status: int) -> None:
    done = run(tmp_path, program)
    [end] = ends(done)
    assert reason in end["reason"] and end["status"] == done.returncode == status, done.stderr
    assert "a secret" not in json.dumps(end)


@pytest.mark.heavy
def test_a_crash_prints_its_signal(tmp_path: Path) -> None:
    done = run(
        tmp_path,
        "import resource; resource.setrlimit(resource.RLIMIT_CORE, (0, 0))\n"
        "when_serving(lambda *_: signal.raise_signal(signal.SIGBUS))",
    )
    assert done.returncode == -signal.SIGBUS and "Bus error" in done.stderr
