"""docs/guides/web-apps.md with real processes: nothing is lost or done twice, and few tries are needed."""

from __future__ import annotations

import re
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx
import pytest

import phantomdb
from tests.support.pages import PYTHON_BLOCK
from tests.support.paths import ROOT, environment

pytestmark = pytest.mark.slow

WEB, QUEUE = PYTHON_BLOCK.findall((ROOT / "docs" / "guides" / "web-apps.md").read_text("utf-8"))
WORKERS = 4
# Each try adds a byte to a file.
COUNTED = """
import os
from phantomdb.client import database


class Counted(database.RemoteTransaction):
    def __init__(self, *arguments, **named):
        with open("tries", "ab") as file:
            file.write(b"x")
        super().__init__(*arguments, **named)


database.RemoteTransaction = Counted
"""


def started(folder: Path, *arguments: str) -> subprocess.Popen[str]:
    return subprocess.Popen(
        [sys.executable, *arguments],
        cwd=folder,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        env=environment(folder),
    )


@pytest.fixture
def url(tmp_path: Path) -> Iterator[str]:
    """Of the web application with its workers."""
    (tmp_path / "bank.py").write_text(COUNTED + WEB, "utf-8")
    with started(
        tmp_path, "-m", "uvicorn", "bank:app", "--workers", str(WORKERS), "--port", "0", "--no-access-log"
    ) as server:
        try:
            assert server.stdout is not None
            lines = iter(server.stdout.readline, "")
            found = next(found for line in lines if (found := re.search(r"http://[\d.:]+", line)))
            for _ in range(WORKERS):
                next(line for line in lines if "startup complete" in line)
            yield found[0]
        finally:
            server.terminate()
            server.communicate()


@pytest.mark.heavy
def test_web_workers_lose_no_transfer_and_rarely_retry(url: str, tmp_path: Path) -> None:
    with httpx.Client(base_url=url, timeout=60) as client:
        for number in range(4):
            client.post(f"/accounts/{number}", params={"balance": 1000}).raise_for_status()

        def transfer(number: int) -> int:
            answer = client.post("/transfers", params={"source": number % 4, "target": (number + 1) % 4, "amount": 1})
            return answer.status_code

        with ThreadPoolExecutor(16) as threads:
            assert set(threads.map(transfer, range(400))) == {200}
        assert client.post("/transfers", params={"source": 1, "target": 0, "amount": 2000}).status_code == 409
    with phantomdb.connect(tmp_path / "bank") as db:
        assert db.sql("SELECT sum(balance), count(*) FROM account").fetchall() == [(4000, 4)]
    assert (tmp_path / "tries").stat().st_size <= 1.05 * 401


@pytest.mark.heavy
def test_queue_workers_do_each_job_once_and_rarely_retry(tmp_path: Path) -> None:
    setup = QUEUE.partition('db.sql("INSERT')[0]
    # Each waits after its first job until all have done one, so that a slow start leaves none without work.
    loop = "print(db.run(work), flush=True)\ninput()\ncount = 1\nwhile db.run(work):\n    count += 1\nprint(count)\n"
    (tmp_path / "worker.py").write_text(COUNTED + setup + loop, "utf-8")
    with phantomdb.connect(tmp_path / "jobs") as db:
        db.sql("CREATE TABLE job (id bigserial PRIMARY KEY, text text NOT NULL, result text)")
        db.sql("INSERT INTO job (text) SELECT 'job ' || i FROM generate_series(1, 300) AS i")
        workers = [started(tmp_path, "worker.py") for _ in range(WORKERS)]
        assert [worker.stdout.readline() for worker in workers] == ["True\n"] * WORKERS
        for worker in workers:
            print(file=worker.stdin, flush=True)
        assert sum(int(worker.communicate()[0]) for worker in workers) == 300
        assert db.sql("SELECT count(*) FROM job WHERE result = upper(text)").scalar() == 300
    assert (tmp_path / "tries").stat().st_size <= 1.05 * (300 + WORKERS)
