"""Real processes, really killed: SIGKILL at a random moment, reopen, and all that was acknowledged is there.

child   writes, and reports each acknowledged commit through a pipe   <- the kernel keeps what was reported
parent  waits a little, kills, reads the pipe to its end, opens the database, compares
"""

from __future__ import annotations

import random
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import pytest

from phantomdb.core.errors import DatabaseLocked
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.store import Store
from tests.support.storage.killing import kill_after
from tests.support.storage.sweep import SMALL

THREADS = 3
KEYS = 8  # of each thread; all hold the same number in a whole commit

CHILD = """
import os, sys, threading
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.store import Store

directory, options, how, threads, keys, first = {directory!r}, {options!r}, {how!r}, {threads}, {keys}, {first!r}
db = Store.open(directory, Options(**options))

def work(number):
    step = first[number]
    while True:
        step += 1
        value = b"%d" % step + b"." * (step * 37 % 300)
        pairs = [(b"%d-%d" % (number, i), value) for i in range(keys)]
        if how == "put":
            for key, _ in pairs:                         # in this order: a prefix of the keys may be one ahead
                db.kv.put(key, value)
        elif how == "write":
            db.kv.write(pairs)
        else:
            with db.transaction() as txn:
                for key, _ in pairs:
                    txn.kv.put(key, value)
        os.write(1, b"%d %d\\n" % (number, step))

for i in range(threads - 1):
    threading.Thread(target=work, args=(i,), daemon=True).start()
work(threads - 1)
"""


def start(
    directory: Path, options: dict[str, Any], how: str, threads: int, first: list[int]
) -> subprocess.Popen[bytes]:
    code = CHILD.format(directory=str(directory), options=options, how=how, threads=threads, keys=KEYS, first=first)
    return subprocess.Popen([sys.executable, "-c", code], stdout=subprocess.PIPE, stderr=subprocess.PIPE)


def acknowledged_in(said: bytes, threads: int, before: list[int]) -> list[int]:
    steps = list(before)
    for line in said.split(b"\n")[:-1]:
        number, step = map(int, line.split())
        assert step == steps[number] + 1
        steps[number] = step
    return steps


def check(directory: Path, options: dict[str, Any], how: str, acknowledged: list[int]) -> list[int]:
    """The steps found, which go beyond the acknowledged ones by one at most."""
    steps, key_count = [], 0
    with Store.open(directory, Options(**options)) as db:
        for number, least in enumerate(acknowledged):
            values = [db.kv.get(b"%d-%d" % (number, i)) or b"0" for i in range(KEYS)]
            found = [int(value.rstrip(b".")) for value in values]
            assert all(least <= step <= least + 1 for step in found), f"{found} found, {least} acknowledged"
            if how != "put":
                assert len(set(found)) == 1, f"half a commit: {found}"
            assert found == sorted(found, reverse=True)
            assert all(value.count(b".") == step * 37 % 300 for value, step in zip(values, found, strict=True) if step)
            steps.append(found[-1] if how == "put" else found[0])
            key_count += sum(step > 0 for step in found)  # a thread may be killed before its first commit
        assert len(list(db.kv.scan())) == key_count
    return steps


def rounds(directory: Path, how: str, threads: int, count: int, **options: Any) -> None:
    options = {**SMALL, "value_threshold_bytes": 200, **options}
    choose = random.Random(f"{how} {threads} {options}")
    steps = [0] * threads
    for number in range(count):
        child = start(directory, options, how, threads, steps)
        try:
            if number == 0:
                time.sleep(0.05)
            said = kill_after(child, choose.random() * 0.4)
        finally:
            child.kill()
            child.wait()
        steps = check(directory, options, how, acknowledged_in(said, threads, steps))
    assert sum(steps) > 0


CASES = [
    ("put", 1, {"durability": "none"}),
    ("write", 1, {"durability": "commit"}),
    ("write", THREADS, {"durability": "interval", "sync_interval_ms": 5}),
    ("transaction", THREADS, {"durability": "commit", "partitions": 4}),
    ("transaction", 2, {"durability": "none", "partitions": 4}),
]


@pytest.mark.slow
@pytest.mark.parametrize("how, threads, options", CASES)
def test_kill_9_loses_nothing_acknowledged(tmp_path: Path, how: str, threads: int, options: dict[str, Any]) -> None:
    rounds(tmp_path / "db", how, threads, 3, **options)


@pytest.mark.long
@pytest.mark.parametrize("how, threads, options", CASES)
def test_many_kills_lose_nothing_acknowledged(tmp_path: Path, how: str, threads: int, options: dict[str, Any]) -> None:
    rounds(tmp_path / "db", how, threads, 60, **options)


def test_the_lock_of_a_dead_process_does_not_block(tmp_path: Path) -> None:
    child = start(tmp_path, SMALL, "put", 1, [0])
    try:
        assert child.stdout is not None and child.stdout.readline()
        with pytest.raises(DatabaseLocked, match=str(child.pid)):
            Store.open(tmp_path)
    finally:
        child.kill()
        child.communicate()
    with Store.open(tmp_path, Options(**SMALL)) as db:
        assert db.kv.get(b"0-0") is not None
