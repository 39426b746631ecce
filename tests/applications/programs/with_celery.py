"""Celery with the database as its broker and as the backend for results: the day sends tasks, which two workers run."""

import logging
import threading
import time

from celery import Celery, chain, group
from celery.result import GroupResult
from common import NAMES, URL, WORD, raises, serve, sql

TASKS = 100
url = URL.replace("postgresql:", "postgresql+psycopg2:")
app = Celery("shop", broker=f"sqla+{url}", backend=f"db+{url}")
app.conf.update(result_extended=True, worker_prefetch_multiplier=1)


@app.task(name="double")
def double(number):
    time.sleep(0.05)  # the other worker looks for tasks once a second
    return 2 * number, NAMES[0]


@app.task(name="flaky", bind=True, throws=(ValueError,))
def flaky(self):
    if not self.request.retries:
        raise self.retry(countdown=0)
    raise ValueError("it never works")


def migrate():
    with app.connection() as connection:
        app.amqp.queues["celery"](connection).declare()
    assert app.AsyncResult("unknown").state == "PENDING"


def work():
    app.set_default()  # for the worker's thread
    logging.basicConfig()
    worker = app.WorkController(hostname=NAMES[0], pool="solo", without_gossip=True, without_mingle=True)
    threading.Thread(target=worker.start, daemon=True).start()
    serve()


def day():
    results = group(double.s(number) for number in range(TASKS))()
    doubled, workers = zip(*results.get(interval=0.1), strict=True)
    assert (doubled, set(workers)) == (tuple(range(0, 2 * TASKS, 2)), {"a", "b"})
    results.save()
    assert len(GroupResult.restore(results.id)) == TASKS
    assert chain(double.s(1), double.si(4))().get(interval=0.1)[0] == 8
    with raises(ValueError):
        flaky.delay().get(interval=0.1)
    results[0].forget()
    assert app.AsyncResult(results[0].id).state == "PENDING"
    [(before,)] = sql("SELECT count(*) FROM celery_taskmeta")
    app.backend.cleanup()
    assert sql("SELECT count(*) FROM celery_taskmeta") == [(before - 100,)]


{"migrate": migrate, "work": work, "day": day}[WORD]()
