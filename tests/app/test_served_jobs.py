"""Jobs in a server with workers and on three nodes, sharded or not: through kill -9, elections and a release."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from datetime import timedelta
from pathlib import Path
from typing import Any

import httpx
import pytest

import phantomdb
from phantomdb.client.cluster import ask, nodes_at
from tests.support.cluster.servers import Server, are_equal, eventually, spread, status
from tests.support.waiting import PATIENCE_S

pytestmark = [pytest.mark.slow, pytest.mark.heavy]
# Each start of `hold` leaves a file, and the job then runs while the file `hold` exists.
OLD = """
import datetime, os, pathlib, time
import phantomdb
app = phantomdb.App(migrations="steps")

@app.job(concurrency=2, retries=0)
def hold(db, number: int):
    pathlib.Path(f"started-{number}-{os.getpid()}-{time.monotonic_ns()}").touch()
    while pathlib.Path("hold").exists():
        time.sleep(0.05)
    db.sql("INSERT INTO done VALUES (?) ON CONFLICT DO NOTHING", [number])

@app.job(cron="* * * * * *")
async def clock(db: phantomdb.AsyncSession, tick: datetime.datetime):
    await db.sql("INSERT INTO tick VALUES (?) ON CONFLICT DO NOTHING", [tick])

@app.mutation(roles=["visitor"])
def book(context: phantomdb.Context, number: int) -> None:
    context.sql("INSERT INTO booking VALUES (?)", [number])
    context.enqueue(hold, number=number)
"""
NEW = f"""{OLD}
@app.job
async def newer(db: phantomdb.AsyncSession):
    await db.sql("INSERT INTO done VALUES (-1) ON CONFLICT DO NOTHING")
"""
TABLES = """CREATE TABLE booking (id int PRIMARY KEY) PARTITION BY HASH (id);
    CREATE TABLE done (id int PRIMARY KEY) PARTITION BY HASH (id); CREATE TABLE tick (at timestamptz PRIMARY KEY);
    CREATE ROLE visitor; GRANT INSERT ON booking TO visitor"""
# A tick that is enqueued twice fails here, and the ticks stop.
AUDIT = """CREATE TABLE enqueued (arguments text PRIMARY KEY);
    CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN INSERT INTO enqueued VALUES (NEW.arguments::text); RETURN NEW; END';
    CREATE TRIGGER audit AFTER INSERT ON job.queue FOR EACH ROW WHEN (NEW.name = 'clock') EXECUTE FUNCTION audit()"""
Start = Callable[..., Server]


@pytest.fixture
def start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Start]:
    monkeypatch.chdir(tmp_path)
    Path("steps").mkdir()
    for name, text in {"old.py": OLD, "new.py": NEW, "steps/1.sql": TABLES, "hold": ""}.items():
        Path(name).write_text(text)
    with ExitStack() as stack:

        def started(name: str, *arguments: str) -> Server:
            server = Server(tmp_path / name, "--app", "old:app", *arguments)
            stack.callback(lambda: server.process.stdout.closed or server.kill())
            return server

        yield started


def book(server: Server, number: int) -> None:
    request = {"query": f"mutation {{ book(number: {number}) }}"}
    answer = httpx.post(
        f"{server.http}/graphql", json=request, headers={"PhantomDB-Role": "visitor"}, timeout=PATIENCE_S
    )
    assert answer.json() == {"data": {"book": True}}


def column(db: Any, query: str) -> list[Any]:
    return [value for (value,) in db.sql(query)]


def starts() -> list[tuple[int, int]]:
    """The number and the process of each."""
    return sorted((int(path.name.split("-")[1]), int(path.name.split("-")[2])) for path in Path().glob("started-*"))


def wait_for_ticks(db: Any, seconds: int) -> None:
    """Until there is a tick so far ahead, and none before it is missing."""
    moment = eventually(lambda: db.sql("SELECT now()").scalar()) + timedelta(seconds=seconds)
    whole = "SELECT max(at) > ? AND count(*) = 1 + extract(epoch FROM max(at) - min(at)) FROM tick"
    eventually(lambda: db.sql(whole, [moment]).scalar())


def lead(server: Server, number: int) -> None:
    eventually(lambda: status(server)["leader"] == number or not ask(nodes_at(server.address), "transfer", number))


def require_done(db: Any, numbers: range) -> None:
    Path("hold").unlink()
    eventually(lambda: column(db, "TABLE done ORDER BY id") == list(numbers))
    wait_for_ticks(db, 0)
    eventually(lambda: not column(db, "SELECT id FROM job.queue WHERE name <> 'clock' OR failed_at IS NOT NULL"))


def test_jobs_of_a_server_with_workers_outlast_a_kill(start: Start) -> None:
    server = start("data", "--workers", "2")
    for number in range(4):
        book(server, number)
    eventually(lambda: len(starts()) == 2)
    server.kill()
    server.start()
    with phantomdb.connect(server.url) as db:
        require_done(db, range(4))
    assert [number for number, _ in starts()] == [0, 0, 1, 1, 2, 3]


@pytest.mark.parametrize(("is_sharded", "workers"), [(True, "0"), pytest.param(False, "1", marks=pytest.mark.long)])
def test_a_cluster_keeps_limits_and_ticks_through_an_election_a_kill_and_a_release(
    start: Start, is_sharded: bool, workers: str
) -> None:
    first = start("1", "--workers", workers)
    nodes = [first, *(start(name, "--join", first.address, "--workers", workers) for name in "23")]
    eventually(lambda: are_equal(first, 3))
    if is_sharded:
        spread(first)
    with phantomdb.connect("phantomdb://" + ",".join(node.address for node in nodes)) as db:
        db.sql(AUDIT)
        for number in range(6):
            book(nodes[number % 3], number)
        (process,) = {process for _, process in eventually(lambda: len(starts()) == 2 and starts())}
        (holder,) = [node for node in nodes if node.process.pid == process]
        lead(first, 1 + nodes.index(holder))
        lead(first, 1 + (nodes.index(holder) + 1) % 3)
        wait_for_ticks(db, 5)  # longer than the others leave the lock to it
        assert starts() == [(0, process), (1, process)]
        lead(first, 1 + nodes.index(holder))
        holder.kill()
        eventually(lambda: [number for number, _ in starts()] == [0, 0, 1, 1])
        other = next(node for node in nodes if node is not holder)
        holder.start("--app", "new:app", "--join", other.address, "--workers", workers)  # the leader lacks `newer`
        eventually(lambda: db.sql("INSERT INTO job.queue (name) VALUES ('newer')").row_count)
        require_done(db, range(-1, 6))
