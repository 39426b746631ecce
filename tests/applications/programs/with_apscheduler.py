"""APScheduler: the day adds jobs to the stores of two workers. Each has its own, since schedulers cannot share one."""

from datetime import UTC, datetime

from apscheduler.jobstores.base import ConflictingIdError
from apscheduler.jobstores.sqlalchemy import SQLAlchemyJobStore
from apscheduler.schedulers.background import BackgroundScheduler
from common import NAMES, URL, WORD, raises, serve, sql, until

JOBS = 100  # of each worker
LATER = datetime(2100, 1, 1, tzinfo=UTC)


def note(number):
    sql("INSERT INTO done VALUES (%s, %s)", number, NAMES[0])


def started(name, *, paused):
    store = SQLAlchemyJobStore(URL.replace("postgresql:", "postgresql+psycopg2:"), tablename=f"jobs_{name}")
    defaults = {"misfire_grace_time": None, "max_instances": 100}
    scheduler = BackgroundScheduler(jobstores={"default": store}, job_defaults=defaults, timezone=UTC)
    scheduler.start(paused=paused)
    return scheduler


def migrate():
    sql("CREATE TABLE IF NOT EXISTS done (number integer, worker text)")
    for name in "ab":
        started(name, paused=True).add_job(note, "date", [0], id="later", run_date=LATER, replace_existing=True)


def work():
    scheduler = started(NAMES[0], paused=False)
    serve(scheduler.wakeup)
    scheduler.shutdown()


def day():
    schedulers = [started(name, paused=True) for name in "ab"]
    for number in range(JOBS):
        for scheduler in schedulers:
            scheduler.add_job(note, args=[number])
    until(lambda: sql("SELECT count(*) FROM done")[0][0] >= 2 * JOBS)
    assert sql("SELECT * FROM done ORDER BY 1, 2") == [(number, name) for number in range(JOBS) for name in "ab"]

    scheduler = schedulers[0]
    with raises(ConflictingIdError):
        scheduler.add_job(note, args=[0], id="later")
    scheduler.pause_job("later")
    assert scheduler.get_job("later").next_run_time is None
    scheduler.add_job(note, "interval", [-1], id="often", seconds=0.2)
    until(lambda: sql("SELECT count(*) FROM done WHERE number = -1")[0][0] >= 3)


{"migrate": migrate, "work": work, "day": day}[WORD]()
