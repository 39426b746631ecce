"""Clients of PostgreSQL's protocol that write down a history for check_history()."""

from __future__ import annotations

import itertools
import math
import random
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

import psycopg

from tests.support.storage.serializability import Transaction, check_history
from tests.support.waiting import until

KEYS, HOT_KEYS = 60, 6
SMALL = "--memtable-bytes", "262144", "--level0-compaction-count", "2", "--retention-s", "0"
TABLE = "CREATE TABLE list (k int PRIMARY KEY, elements int[], padding bytea)"
ROWS = f"INSERT INTO list SELECT k, '{{}}' FROM generate_series(0, {KEYS - 1}) k"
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

    def run(self, connect: Callable[[], psycopg.Connection], seed: int) -> None:
        chance = random.Random(seed)
        while not self.is_over:
            with suppress(psycopg.OperationalError), connect() as connection:
                while not (self.is_over or connection.closed):
                    self._one(connection, chance)
            time.sleep(0.05)

    def _one(self, connection: psycopg.Connection, chance: random.Random) -> None:
        level, name = chance.choice(("SERIALIZABLE", "SERIALIZABLE", "READ COMMITTED", None, None)), next(self._names)
        one, is_committing = Transaction(name, time.monotonic(), math.inf), False
        try:
            if level is not None:
                connection.execute(f"BEGIN ISOLATION LEVEL {level}")
            for k in chance.sample(range(chance.choice((HOT_KEYS, KEYS))), 1 if level is None else 3):
                key, filling = b"%d" % k, chance.randbytes(chance.choice((900, 1900, 5000)))
                if level != "READ COMMITTED" and chance.random() < 0.6:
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

    def check(self, rows: Iterable[Sequence[Any]]) -> None:
        """`rows`: the keys and elements of all lists in the end."""
        final = {b"%d" % k: tuple(elements) for k, elements in rows}
        applied = [one for one in self.uncertain if any(one.name in final[key] for key in one.appends)]
        check_history(self.committed + applied, final)
