"""Under gevent, a greenlet that waits for the server lets the others run."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.support.server.relays import GUARD_S, Served

pytestmark = pytest.mark.slow

PROGRAM = """
import os, sys
if sys.argv[2] == "preloaded":                               # as by gunicorn --preload
    import phantomdb
    db = phantomdb.connect(sys.argv[1])
    if child := os.fork():
        sys.exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
import gevent.event, gevent.monkey
gevent.monkey.patch_all()
import phantomdb
if sys.argv[2] != "preloaded":
    db = phantomdb.connect(sys.argv[1])

def add():
    with db.transaction(isolation="read committed") as txn:
        txn.sql("UPDATE item SET n = n + 1 WHERE id = 1")
        gevent.sleep(0.01)

def undone(number):
    db.sql("BEGIN")
    gevent.sleep(0.01)
    db.sql("INSERT INTO item VALUES (?, 0)", [number])
    db.sql("ROLLBACK" if number % 2 else "COMMIT")

changes = db.changes(["item"])
jobs = [gevent.spawn(changes.next), *(gevent.spawn(add) for _ in range(5)), *(gevent.spawn(undone, n) for n in (2, 3))]
gevent.joinall(jobs, raise_error=True)
for error in (None, TimeoutError()):
    try:
        with gevent.Timeout(0.1, error):
            db.sql("SELECT pg_sleep(600)")
    except (gevent.Timeout, TimeoutError):
        print("stopped")
print(db.sql("SELECT length(?)", ["x" * 5_000_000]).scalar(), db.sql("SELECT * FROM item ORDER BY id").fetchall())
"""


@pytest.mark.heavy
@pytest.mark.parametrize("start", ["patched", "preloaded"])
def test_a_waiting_greenlet_does_not_block_the_others(served: Served, start: str) -> None:
    served.database.sql("INSERT INTO item VALUES (1, 0)")
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM, served.url, start],
        capture_output=True,
        text=True,
        timeout=2 * GUARD_S,
        check=False,
    )
    assert done.stdout == "stopped\nstopped\n5000000 [(1, 5), (2, 0)]\n", done.stderr
