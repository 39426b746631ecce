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
KEYS = 60
SMALL = "--memtable-bytes", "262144", "--level0-compaction-count", "2", "--retention-s", "0"
APPEND = "UPDATE list SET elements = elements || %s::int, padding = %s WHERE k = %s RETURNING elements"


class Clients:
    """They append to lists. At READ COMMITTED they read only what they have locked, which is serializable too."""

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
        is_serializable, name = chance.random() < 0.6, next(self._names)
        one, is_committing = Transaction(name, time.monotonic(), math.inf), False
        try:
            connection.execute(f"BEGIN ISOLATION LEVEL {'SERIALIZABLE' if is_serializable else 'READ COMMITTED'}")
            for k in chance.sample(range(KEYS), 3):
                if is_serializable and chance.random() < 0.6:
                    [(seen,)] = connection.execute("SELECT elements FROM list WHERE k = %s", [k]).fetchall()
                    one.reads[b"%d" % k] = tuple(seen)
                else:
                    filling = chance.randbytes(chance.choice((900, 1900, 5000)))
                    [(seen,)] = connection.execute(APPEND, [name, filling, k])
                    one.reads[b"%d" % k], one.appends[b"%d" % k] = tuple(seen[:-1]), (name,)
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
