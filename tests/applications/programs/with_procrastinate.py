"""Procrastinate: the day defers jobs, which two workers note in a table. The schema comes from all its migrations."""

import asyncio
import logging
from pathlib import Path

import procrastinate
from common import NAMES, URL, WORD, raises, serve

JOBS = 200
logging.getLogger("procrastinate.blueprints").setLevel(logging.ERROR)  # it warns of an app in __main__
app = procrastinate.App(connector=procrastinate.PsycopgConnector(conninfo=URL))


async def note(task, number):
    insert = "INSERT INTO done VALUES (DEFAULT, %(task)s, %(number)s, %(worker)s)"
    await app.connector.execute_query_async(insert, task=task, number=number, worker=NAMES[0])


@app.task(name="mail", pass_context=True)
async def mail(context, number):
    await note(context.job.lock or "mail", number)


@app.task(name="flaky", pass_context=True, retry=2)
async def flaky(context, number):
    if not context.job.attempts:
        raise RuntimeError("not yet")
    await note("flaky", number)


@app.periodic(cron="* * * * * *")
@app.task(name="tick")
async def tick(timestamp):
    await note("tick", timestamp)


async def migrate():
    if not await app.check_connection_async():
        async with app.connector.pool.connection() as connection:
            for file in sorted(Path(app.schema_manager.get_migrations_path()).glob("*.sql")):
                await connection.execute(file.read_text())
                await connection.commit()
            await connection.execute("CREATE TABLE done (id serial, task text, number bigint, worker text)")


async def work():
    running = asyncio.create_task(app.run_worker_async(concurrency=2, fetch_job_polling_interval=0.5))
    await asyncio.wait([running, asyncio.create_task(asyncio.to_thread(serve))], return_when="FIRST_COMPLETED")
    running.cancel()
    await asyncio.wait([running])


async def day():
    jobs = app.job_manager
    retried = await flaky.defer_async(number=7)
    for number in range(JOBS):
        await mail.configure(priority=number % 3).defer_async(number=number)
    await mail.configure(lock="serial").batch_defer_async(*({"number": number} for number in range(20)))

    async def done(task):
        select = "SELECT * FROM done WHERE task = %(task)s ORDER BY id"
        return await app.connector.execute_query_all_async(select, task=task)

    for task, count in {"mail": JOBS, "serial": 20, "flaky": 1, "tick": 1}.items():
        while len(await done(task)) < count:
            await asyncio.sleep(0.1)
    assert sorted(row["number"] for row in await done("mail")) == list(range(JOBS))
    assert {row["worker"] for row in await done("mail")} == {"a", "b"}
    assert [row["number"] for row in await done("serial")] == list(range(20))
    while not await jobs.list_jobs_async(id=retried, status="succeeded"):
        await asyncio.sleep(0.1)

    later = mail.configure(queueing_lock="once", schedule_in={"days": 1})
    postponed = await later.defer_async(number=0)
    with raises(procrastinate.exceptions.AlreadyEnqueued):
        await later.defer_async(number=0)
    assert await jobs.cancel_job_by_id_async(postponed)
    assert not list(await jobs.get_stalled_jobs(seconds_since_heartbeat=3600))
    before = {queue["name"]: queue for queue in await jobs.list_queues_async()}
    assert before["default"]["cancelled"] == 1
    await jobs.delete_old_jobs(nb_hours=before["past"]["succeeded"] // 60 - 10, queue="past")
    (after,) = await jobs.list_queues_async(queue="past")
    assert 600 <= before["past"]["succeeded"] - after["succeeded"] < 700


async def main():
    async with app.open_async():
        await {"migrate": migrate, "work": work, "day": day}[WORD]()


asyncio.run(main())
