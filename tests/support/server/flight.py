"""A bank under transfers, and clients of it."""

from __future__ import annotations

import os
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from random import Random
from typing import Any

from adbc_driver_flightsql import dbapi

from tests.support.needs import missing, need
from tests.support.paths import ROOT
from tests.support.waiting import PATIENCE_S, until

ACCOUNTS, TOTAL = 1000, 100_000
SPARK_JOB = Path(__file__).with_name("spark_job.py")
BANK = f"""CREATE TABLE account (id integer PRIMARY KEY, balance bigint NOT NULL) PARTITION BY HASH (id);
           INSERT INTO account SELECT n, {TOTAL // ACCOUNTS} FROM generate_series(1, {ACCOUNTS}) n"""


def transfer(db: Any, random: Random) -> None:
    source, target = random.sample(range(1, ACCOUNTS + 1), 2)
    db.sql(
        "UPDATE account SET balance = balance + CASE id WHEN $1 THEN -$3 ELSE $3 END WHERE id IN ($1, $2)",
        [source, target, random.randint(1, 50)],
    )


@contextmanager
def transfers(db: Any) -> Iterator[Callable[[], None]]:
    """Moves money until the block ends. The function returns once some more has been moved."""
    has_ended, done = threading.Event(), [0]

    def work() -> None:
        random = Random(1)
        while not has_ended.wait(0.002):
            transfer(db, random)
            done[0] += 1

    def go_on() -> None:
        wanted = done[0] + 3
        until(lambda: done[0] >= wanted or working.done())

    with ThreadPoolExecutor(1) as pool:
        working = pool.submit(work)
        try:
            yield go_on
        finally:
            has_ended.set()
        working.result()


@contextmanager
def adbc(url: str, key: str, *, autocommit: bool = True, **headers: object) -> Iterator[tuple[Any, Any]]:
    """(connection, cursor); `headers` are ours, without their prefix."""
    options = {
        f"adbc.flight.sql.rpc.call_header.phantomdb-{name.replace('_', '-')}": str(value)
        for name, value in headers.items()
    }
    with (
        dbapi.connect(url, {"username": "any", "password": key, **options}, autocommit=autocommit) as connection,
        connection.cursor() as cursor,
    ):
        yield connection, cursor


def run(program: Path, *arguments: str, engine: str = "", **variables: str) -> str:
    """What it prints. `engine`: a package of `make engines` that it needs."""
    if engine:
        folder = Path(os.environ.get("PHANTOMDB_ENGINES", ROOT / "build" / "engines"), engine)
        need("installation")
        if not folder.is_dir():
            missing("what `make engines` installs")
        variables["PYTHONPATH"] = os.pathsep.join(filter(None, [str(folder), os.environ.get("PYTHONPATH")]))
    done = subprocess.run(
        [sys.executable, program, *arguments],
        env=os.environ | variables,
        capture_output=True,
        text=True,
        timeout=10 * PATIENCE_S,
        check=False,
    )
    assert done.returncode == 0, done.stderr[-5000:]
    return done.stdout
