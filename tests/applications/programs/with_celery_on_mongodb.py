"""Celery with MongoDB as its broker and its store of results. Broadcasts go through a capped collection, which each
worker follows with a tailable cursor; the day sends so many that it wraps around."""

import logging
import sys
import time

import pymongo
from celery import Celery, chain, chord
from celery.contrib.testing.worker import start_worker

URL, WORD, *NAMES = sys.argv[1:]
TASKS = 100
CAP_BYTES = 40_000

app = Celery("shop", broker=URL, backend=URL)
app.conf.broker_transport_options = {"polling_interval": 0.05, "ttl": True, "capped_queue_size": CAP_BYTES}
app.conf.result_chord_retry_interval = 0.1
database = pymongo.MongoClient(URL).get_default_database()


@app.task(name="add", bind=True)
def add(self, a, b):
    database.done.insert_one({"task": self.request.id, "worker": NAMES[0]})
    return a + b


@app.task(name="total")
def total(numbers):
    return sum(numbers)


@app.task(name="flaky", bind=True, max_retries=1)
def flaky(self):
    if not self.request.retries:
        raise self.retry(countdown=0)
    while app.AsyncResult(self.request.id).state != "RETRY":  # Celery stores it late, and would replace the result
        time.sleep(0.05)
    return self.request.retries


def migrate():
    """A tailable cursor on an empty collection is dead, so the workers must find a first broadcast."""
    app.control.broadcast("ping")
    assert database["messages.broadcast"].options() == {"capped": True, "size": CAP_BYTES}


def work():
    with start_worker(app, hostname=f"{NAMES[0]}@shop", perform_ping_check=False, loglevel=logging.ERROR):
        print("ready", flush=True)
        sys.stdin.read()


def answering():
    return sorted(name for reply in app.control.ping(timeout=60, limit=2) for name in reply)


def day():
    assert answering() == ["a@shop", "b@shop"]
    results = [add.delay(number, 1) for number in range(TASKS)]
    assert [result.get(interval=0.05) for result in results] == list(range(1, TASKS + 1))
    assert sorted(database.done.distinct("task")) == sorted(result.id for result in results)
    assert database.done.count_documents({}) == TASKS
    assert chain(add.s(1, 2), add.s(3))().get(interval=0.05) == 6
    assert chord(add.s(number, number) for number in range(5))(total.s()).get(interval=0.05) == 20
    assert flaky.delay().get(interval=0.05) == 1

    app.control.revoke("late")
    while not all("late" in ids for ids in app.control.inspect(timeout=60, limit=2).revoked().values()):
        time.sleep(0.1)

    broadcasts = database["messages.broadcast"]
    oldest = broadcasts.find_one()
    while broadcasts.find_one() == oldest:
        for _ in range(10):
            app.control.rate_limit("total", "1000/s")
        assert answering() == ["a@shop", "b@shop"]
    assert database.command("collStats", broadcasts.name)["size"] <= CAP_BYTES
    results[0].forget()
    app.backend.cleanup()
    assert app.AsyncResult(results[0].id).state == "PENDING"


{"migrate": migrate, "work": work, "day": day}[WORD]()
