"""Clients that append to lists and claim names, and write down what they were told.

Arguments: URL LEVELS [spread]. With the last, the tables are sharded by their ids, so unique names lie in other groups.

They work until the standard input ends. Each line of the output is a transaction as isolation_checker.py reads it, and
the last one is what the database holds then. It uses only what the last release offers.
"""

from __future__ import annotations

import json
import sys
import threading
import time
from collections.abc import Callable
from itertools import count
from random import Random
from typing import Any

import phantomdb
from phantomdb.core.errors import PhantomError, RetryableConflict

CLIENTS = 6
LISTS = 2000
LISTS_AT_A_TIME = 4
USES_OF_A_LIST = 20  # transactions that begin before the next list comes into use
PAUSE_S = 0.02
NO_EFFECT = {"not_leader", "connection_lost", "unique_violation", "group_unavailable"}
_numbers, _values = count(), count(1)


def numbers(items: str) -> list[int]:
    return [int(item) for item in items.split()]


def step(session: Any, level: str, random: Random, record: dict[str, Any]) -> None:
    """One operation. What it is about to write is noted first, and what it has seen afterwards."""
    key = (record["number"] // USES_OF_A_LIST + random.randrange(LISTS_AT_A_TIME)) % LISTS
    kind = random.choice(["read", "read", "append", "claim", *["rewrite"] * (level != "statement")])
    if kind == "claim":
        record["claims"].append(name := record["number"] // 3 + random.randrange(3))
        session.sql("INSERT INTO claim (name, owner) VALUES (?, ?)", [name, record["number"]])
        return
    if kind == "read":
        [(items,)] = session.sql("SELECT items FROM list WHERE id = ?", [key]).fetchall()
    else:
        record["appends"].append([key, value := next(_values)])
        if kind == "append":
            [(items,)] = session.sql(
                "UPDATE list SET items = items || ? WHERE id = ? RETURNING items", [f" {value}", key]
            ).fetchall()
        else:  # at READ COMMITTED only a lock prevents a lost update
            lock = " FOR UPDATE" if level == "read committed" else ""
            [(items,)] = session.sql(f"SELECT items FROM list WHERE id = ?{lock}", [key]).fetchall()
            session.sql("UPDATE list SET items = ? WHERE id = ?", [items := f"{items} {value}", key])
    record["reads"].append([key, numbers(items)])


def attempt(db: Any, level: str, random: Random) -> dict[str, Any]:
    record = {
        "number": next(_numbers),
        "level": level,
        "began": time.monotonic(),
        "reads": [],
        "appends": [],
        "claims": [],
        "outcome": "committed",
    }
    may_commit = level == "statement"
    try:
        if level == "statement":
            step(db, level, random, record)
        else:
            with db.transaction(isolation=level) as txn:
                for _ in range(random.randint(1, 4)):
                    step(txn, level, random, record)
                    time.sleep(random.choice([0] * 9 + [PAUSE_S] * 10 + [0.5] * (random.random() < 0.3)))
                may_commit = True
    except PhantomError as error:
        has_no_effect = not may_commit or isinstance(error, RetryableConflict) or error.code in NO_EFFECT
        record |= {"outcome": "aborted" if has_no_effect else "unknown", "error": error.code}
    except Exception as error:
        record |= {"outcome": "unknown", "error": f"unexpected: {error!r}"}
    return record | {"ended": time.monotonic()}


def work_until_the_input_ends(attempt_of: Callable[[int, Random], dict[str, Any]]) -> None:
    """Has each client make attempts, and prints their records. `attempt_of` gets the client's number."""
    is_over, output = threading.Event(), threading.Lock()

    def work(number: int, random: Random) -> None:
        while not is_over.wait(PAUSE_S):
            record = attempt_of(number, random)
            with output:
                print(json.dumps(record), flush=True)

    threads = [threading.Thread(target=work, args=(number, Random(number))) for number in range(CLIENTS)]
    for thread in threads:
        thread.start()
    sys.stdin.read()
    is_over.set()
    for thread in threads:
        thread.join()


def main(url: str, levels: list[str], clause: str) -> None:
    with phantomdb.connect(url) as db:
        db.sql(f"CREATE TABLE list (id integer PRIMARY KEY, items text NOT NULL){clause}")
        db.sql(f"INSERT INTO list SELECT n, '' FROM generate_series(0, {LISTS - 1}) AS n")
        db.sql(f"CREATE TABLE claim (id serial PRIMARY KEY, name integer UNIQUE, owner integer){clause}")
        work_until_the_input_ends(lambda _, random: attempt(db, random.choice(levels), random))
    with phantomdb.connect(url) as db, db.transaction() as txn:
        print(
            json.dumps(
                {
                    "lists": {key: numbers(items) for key, items in txn.sql("SELECT id, items FROM list")},
                    "claims": [list(row[1:]) for row in txn.sql("SELECT * FROM claim")],
                }
            )
        )


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2].split(","), " PARTITION BY HASH (id)" * (sys.argv[3:] == ["spread"]))
