"""Empty jobs of an App: their rate beside PGQueuer and Procrastinate on PostgreSQL, their latency, and their remains.

    python -m asv_bench.postgresql.jobs --jobs 20000

rate      a backlog is worked off by one process, until the last outcome is stored. All commits are synced. A peer gets
          the best of several sizes of batch, or degrees of concurrency
latency   from the call that commits a job to the job's first line, after a pause, embedded and on three nodes
growth    processor time and space for each fifth of 5 * --jobs. `retention_s` is 1, so that old versions can go
"""

from __future__ import annotations

import logging
import statistics
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import asyncpg
import procrastinate
import uvloop
from pgqueuer import AsyncpgDriver, PgQueuer, Queries
from pgqueuer.types import QueueExecutionMode

import phantomdb
from asv_bench.support.options import Parser
from asv_bench.support.postgresql import postgres
from tests.support.cluster.servers import Server, are_equal, eventually, spread

PARTS = 5
PER_COMMIT = 100  # jobs, while the growth is measured
PROCRASTINATES_SHARE = 20  # it gets this fraction of the jobs, or its runs would take minutes
app = phantomdb.App()


@app.job
def blocking(db: phantomdb.AnySession, number: int) -> None: ...


@app.job
async def awaited(db: phantomdb.AsyncSession, number: int) -> None: ...


@app.job
def timed(db: phantomdb.AnySession, sent_s: float) -> None:
    db.sql("INSERT INTO latency VALUES (?)", [time.monotonic() - sent_s])  # one clock serves all processes of Linux


def enqueue(db: phantomdb.Database, job: Callable[..., object], count: int) -> None:
    with db.transaction() as transaction:
        for number in range(count):
            app.enqueue(transaction, job, number=number)


def wait(db: phantomdb.Database) -> None:
    app.wait_until_idle(db, 600)
    assert not db.sql("SELECT count(*) FROM job.queue").scalar()


def our_rate(folder: Path, job: Callable[..., object], count: int) -> float:
    with phantomdb.open(folder) as db:
        app.prepare(db)
        enqueue(db, job, count)
        with app.running(db):
            began = time.perf_counter()
            wait(db)
            return count / (time.perf_counter() - began)


async def pgqueuer_rate(url: str, count: int, batch: int) -> float:
    async with asyncpg.create_pool(url, min_size=5) as pool, pool.acquire() as connection:
        queries, queuer = Queries(AsyncpgDriver(connection)), PgQueuer.from_asyncpg_pool(pool)
        await queries.install()

        @queuer.entrypoint("empty")
        async def empty(job: object) -> None: ...

        await queries.enqueue(["empty"] * count, [b"%d" % number for number in range(count)], [0] * count)
        await connection.execute("ANALYZE")
        began = time.perf_counter()
        await queuer.qm.run(batch_size=batch, mode=QueueExecutionMode.drain)
        rate = count / (time.perf_counter() - began)
        assert not await queries.queue_size()
        await queries.uninstall()
        return rate


async def procrastinate_rate(url: str, count: int, concurrency: int) -> float:
    peer = procrastinate.App(connector=procrastinate.PsycopgConnector(conninfo=url))

    @peer.task(name="empty")
    async def empty(number: int) -> None: ...

    async with peer.open_async():
        if not await peer.check_connection_async():
            await peer.schema_manager.apply_schema_async()
        await empty.batch_defer_async(*({"number": number} for number in range(count)))
        began = time.perf_counter()
        await peer.run_worker_async(concurrency=concurrency, wait=False, install_signal_handlers=False)
        rate = count / (time.perf_counter() - began)
        assert not list(await peer.job_manager.list_jobs_async(status="todo"))
        return rate


def rates(folder: Path, count: int) -> None:
    logging.getLogger("procrastinate").setLevel(logging.ERROR)  # it warns of an app in __main__
    with ExitStack() as stack:
        url, few = postgres(stack, folder / "postgres", syncs=True).target, max(1, count // PROCRASTINATES_SHARE)
        peers = {
            "PGQueuer": max(uvloop.run(pgqueuer_rate(url, count, batch)) for batch in (10, 100, 1000)),
            "Procrastinate": max(uvloop.run(procrastinate_rate(url, few, tasks)) for tasks in (10, 100)),
        }
    for name, rate in peers.items():
        print(f"{name:22}{rate:8.0f} jobs/s")
    for job in blocking, awaited:
        rate = max(our_rate(folder / f"{job.__name__}{run}", job, count) for run in range(3))
        print(f"PhantomDB, {job.__name__:11}{rate:8.0f} jobs/s  {rate / max(peers.values()):.1f} times the faster peer")


def show_latency(name: str, db: phantomdb.AnyDatabase, count: int) -> None:
    db.sql("DROP TABLE IF EXISTS latency; CREATE TABLE latency (seconds float8)")
    commits_ms = []
    for number in range(count + 1):
        time.sleep(0.03)
        app.enqueue(db, timed, sent_s=(sent_s := time.monotonic()))
        commits_ms.append(1000 * (time.monotonic() - sent_s))
        time.sleep(0.03)  # before it asks, which would disturb
        eventually(lambda: db.sql("SELECT count(*) FROM latency").scalar() > number)  # noqa: B023
    times_ms = [1000 * seconds for (seconds,) in db.sql("TABLE latency")][1:]
    median, high = statistics.median(times_ms), statistics.quantiles(times_ms, n=10)[-1]
    commit = statistics.median(commits_ms)
    print(f"latency, {name:13}{median:8.1f} ms, 9 of 10 within {high:.1f}; the commit alone {commit:.1f}", flush=True)


def latencies(folder: Path, count: int) -> None:
    with phantomdb.open(folder / "latency", app=app) as db:
        show_latency("embedded", db, count)
    with ExitStack() as stack:
        nodes: list[Server] = []
        for name in "123":
            joined = ("--join", nodes[0].address) if nodes else ()
            nodes.append(Server(folder / name, "--app", f"{__spec__.name}:app", *joined))
            stack.callback(nodes[-1].kill)
        eventually(lambda: are_equal(nodes[0], 3))
        with phantomdb.connect(nodes[0].url) as db:
            show_latency("three nodes", db, count)
            spread(nodes[0])
            show_latency("sharded", db, count)


def space_of(folder: Path) -> str:
    """The log is recycled whenever the memtable is full, so it goes up and down."""
    tables, log = (sum(path.stat().st_blocks for path in folder.glob(name)) // 2 for name in ("*.table", "*.log"))
    return f"tables {tables} KiB, log {log} KiB"


def growth(folder: Path, count: int) -> None:
    folder, commits = folder / "growth", max(1, count // PER_COMMIT)
    with phantomdb.open(folder, app=app, retention_s=1) as db:
        for part in range(1, PARTS + 1):
            began = time.process_time()
            for _ in range(commits):
                enqueue(db, blocking, PER_COMMIT)
                wait(db)
            cost_us = (time.process_time() - began) / commits / PER_COMMIT * 1e6
            print(f"{part * commits * PER_COMMIT:8} jobs {cost_us:7.0f} µs each, {space_of(folder)}")
        time.sleep(1)
        db.kv.put(b"a commit moves the horizon", b"")
        db.compact()
        print(f"after a compaction, {space_of(folder)}")


def main() -> None:
    parser = Parser(__doc__, tiny="--jobs 20 --pauses 2")
    parser.add_argument("--jobs", type=int, default=20_000)
    parser.add_argument("--pauses", type=int, default=50)
    parser.add_argument("--only", choices=["rate", "latency", "growth"])
    options = parser.parse_args()
    parts = {"rate": (rates, options.jobs), "latency": (latencies, options.pauses), "growth": (growth, options.jobs)}
    for name, (measure, count) in parts.items():
        if options.only in (None, name):
            with tempfile.TemporaryDirectory() as folder:
                measure(Path(folder), count)


if __name__ == "__main__":
    main()
