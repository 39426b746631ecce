"""Histories of clients at four workers, while workers and the owner are killed and stopped, with compactions."""

from __future__ import annotations

import itertools
import math
import os
import random
import signal
import threading
import time
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import psycopg
import pytest

import phantomdb
from tests.support.server.workers import SHORT_STALL, Served, with_workers
from tests.support.storage.serializability import Transaction, check_history
from tests.support.waiting import until

pytestmark = pytest.mark.long
KEYS, HOT_KEYS = 60, 6
SMALL = "--memtable-bytes", "262144", "--level0-compaction-count", "2", "--retention-s", "0"
READ = "SELECT elements FROM list WHERE k = %s"
REPLACE = "UPDATE list SET elements = %s::int[], padding = %s WHERE k = %s"
APPEND = "UPDATE list SET elements = elements || %s::int, padding = %s WHERE k = %s RETURNING elements"


class Clients:
    """They append to lists, in transactions and by single statements. At READ COMMITTED they read only what they have
    locked, which is serializable too."""

    def __init__(self) -> None:
        self.committed: list[Transaction] = []
        self.uncertain: list[Transaction] = []
        self._names, self.is_over = itertools.count(1), False

    def run(self, served: Served, seed: int) -> None:
        chance = random.Random(seed)
        while not self.is_over:
            with suppress(psycopg.OperationalError), served.postgres() as connection:
                while not (self.is_over or connection.closed):
                    self._one(connection, chance)
            time.sleep(0.05)

    def _one(self, connection: psycopg.Connection, chance: random.Random) -> None:
        level, name = chance.choice(("SERIALIZABLE", "SERIALIZABLE", "READ COMMITTED", None)), next(self._names)
        one, is_committing = Transaction(name, time.monotonic(), math.inf), False
        try:
            if level is not None:
                connection.execute(f"BEGIN ISOLATION LEVEL {level}")
            for k in chance.sample(range(chance.choice((HOT_KEYS, KEYS))), 1 if level is None else 3):
                key, filling = b"%d" % k, chance.randbytes(chance.choice((900, 1900, 5000)))
                if level == "SERIALIZABLE" and chance.random() < 0.6:
                    [(seen,)] = connection.execute(READ, [k])
                    one.reads[key] = tuple(seen)
                    continue
                one.appends[key], is_committing = (name,), level is None
                if level is not None and chance.random() < 0.5:  # only the lock keeps this from losing an element
                    [(seen,)] = connection.execute(f"{READ} FOR UPDATE", [k])
                    connection.execute(REPLACE, [[*seen, name], filling, k])
                    one.reads[key] = tuple(seen)
                else:
                    [(seen,)] = connection.execute(APPEND, [name, filling, k])
                    one.reads[key] = tuple(seen[:-1])
            if level is not None:
                is_committing = True
                connection.execute("COMMIT")
            self.committed.append(replace(one, returned=time.monotonic()))
        except (psycopg.errors.SerializationFailure, psycopg.errors.DeadlockDetected, psycopg.errors.LockNotAvailable):
            connection.execute("ROLLBACK")
        except psycopg.Error:
            if is_committing:
                self.uncertain.append(one)
            connection.close()

    def go_on(self) -> None:
        count = len(self.committed)
        until(lambda: len(self.committed) > count + 150)


def test_the_history_is_strictly_serializable(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path) as db:
        db.sql("CREATE TABLE list (k int PRIMARY KEY, elements int[], padding bytea)")
        db.sql(f"INSERT INTO list SELECT k, '{{}}' FROM generate_series(0, {KEYS - 1}) k")
    clients = Clients()
    for life in range(2):
        with with_workers(tmp_path, 4, *SMALL, before=SHORT_STALL) as served:
            clients.is_over = False
            threads = [threading.Thread(target=clients.run, args=(served, 8 * life + n)) for n in range(8)]
            for thread in threads:
                thread.start()
            try:
                for how in (signal.SIGKILL, signal.SIGSTOP):
                    clients.go_on()
                    os.kill(lost := min(served.workers()), how)
                    until(lambda: lost not in served.workers())
                for pid in (max(served.workers()), served.process.pid):  # for less than the time that makes a stall
                    clients.go_on()
                    os.kill(pid, signal.SIGSTOP)
                    time.sleep(1)
                    os.kill(pid, signal.SIGCONT)
                clients.go_on()
                assert served.metric("phantomdb_store_compactions_total") > 0
                served.process.kill()
            finally:
                clients.is_over = True
                for thread in threads:
                    thread.join()
    with phantomdb.open(tmp_path) as db:
        db.verify()
        final = {b"%d" % k: tuple(elements) for k, elements in db.sql("SELECT k, elements FROM list")}
    applied = [one for one in clients.uncertain if any(one.name in final[key] for key in one.appends)]
    check_history(clients.committed + applied, final)
