"""PGQueuer: the day enqueues jobs, which two workers note in a table."""

import asyncio
from datetime import timedelta

import asyncpg
from common import NAMES, URL, WORD, serve
from pgqueuer import AsyncpgDriver, PgQueuer, Queries, RetryRequested

JOBS = 200


async def migrate():
    connection = await asyncpg.connect(URL)
    queries = Queries(AsyncpgDriver(connection))
    await (queries.upgrade() if await queries.schema_is_installed() else queries.install())
    await connection.execute("CREATE TABLE IF NOT EXISTS done (kind text, payload text, worker text)")
    await connection.close()


async def work():
    pool = await asyncpg.create_pool(URL, min_size=2, max_size=5)
    queuer = PgQueuer.from_asyncpg_pool(pool)

    async def note(kind, payload):
        await pool.execute("INSERT INTO done VALUES ($1, $2, $3)", kind, payload, NAMES[0])

    @queuer.entrypoint("mail")
    async def mail(job):
        await note("mail", job.payload.decode())

    @queuer.entrypoint("report", concurrency_limit=2)
    async def report(job):
        await note("report", job.payload.decode())

    @queuer.entrypoint("flaky")
    async def flaky(job):
        if job.attempts == 0:
            raise RetryRequested(timedelta(0), "not yet")
        await note("flaky", job.payload.decode())

    @queuer.schedule("tick", "* * * * * *")
    async def tick(_schedule):
        await note("tick", "")

    running = asyncio.create_task(queuer.run(dequeue_timeout=timedelta(seconds=0.2), batch_size=5))
    await asyncio.wait([running, asyncio.create_task(asyncio.to_thread(serve))], return_when="FIRST_COMPLETED")
    queuer.shutdown.set()
    await running


async def day():
    connection = await asyncpg.connect(URL)
    queries = Queries(AsyncpgDriver(connection))
    wanted = [("mail", str(number)) for number in range(JOBS)]
    wanted += [(kind, str(number)) for kind in ("report", "flaky") for number in range(10)]
    kinds, payloads = [kind for kind, _ in wanted], [payload.encode() for _, payload in wanted]
    ids = await queries.enqueue(kinds, payloads, [number % 3 for number in range(len(wanted))])
    later = {"execute_after": timedelta(days=1), "dedupe_key": "once", "on_conflict": "skip"}
    (postponed,) = await queries.enqueue("mail", b"tomorrow", **later)
    assert await queries.enqueue("mail", b"tomorrow", **later) == [None]

    async def is_done():
        is_empty = sum(statistics.count for statistics in await queries.queue_size()) == 1
        return is_empty and await connection.fetchval("SELECT count(*) FROM done WHERE kind = 'tick'")

    async with asyncio.timeout(600):
        while not await is_done():
            await asyncio.sleep(0.1)
    done = await connection.fetch("SELECT * FROM done WHERE kind <> 'tick'")
    assert sorted((row["kind"], row["payload"]) for row in done) == sorted(wanted)
    assert {row["worker"] for row in done} == {"a", "b"}
    assert {status for _, status in await queries.job_status(ids)} == {"successful"}

    assert [job.id for job in await queries.browse_queue()] == [postponed]
    await queries.mark_job_as_cancelled([postponed])
    assert await queries.job_status([postponed]) == [(postponed, "canceled")]
    await queries.aggregate_logs()
    statistics = await queries.log_statistics(None)
    assert sum(entry.count for entry in statistics if entry.status == "successful") == len(wanted)
    hour = timedelta(hours=1)
    assert await queries.job_duration_percentiles(hour) and await queries.throughput_timeseries(hour)
    assert await queries.stale_jobs(hour) == []
    await queries.clear_queue_log()
    await connection.close()


asyncio.run({"migrate": migrate, "work": work, "day": day}[WORD]())
