"""A process that has made a second interpreter, as mod_wsgi does, uses a database like any other."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

PROGRAM = """
import os, sys, threading, phantomdb
try:
    import _interpreters as interpreters
except ImportError:
    import _xxsubinterpreters as interpreters
interpreters.destroy(interpreters.create())

def write():
    for _ in range(20_000):
        db.kv.put(os.urandom(8), bytes(500))

with phantomdb.open(sys.argv[1], durability="none", log_segment_bytes=65536, memtable_bytes=1 << 20) as db:
    threads = [threading.Thread(target=write) for _ in range(3)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    print(sum(1 for _ in db.kv.scan()))
"""


@pytest.mark.slow
def test_threads_that_wait_for_a_log_segment_release_only_their_own_gil(tmp_path: Path) -> None:
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM, str(tmp_path / "data")],
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )
    assert (done.returncode, done.stdout) == (0, "60000\n"), done.stderr
