"""Clients as in isolation_workload.py, whose transactions mostly stay with one tenant, and so run at its leader.

Arguments: URL LEVELS. The URL names all nodes. Half of the clients speak PostgreSQL's protocol to any of them.

The table is sharded by a tenant that is not in its primary key. The lists of COMMON lie in the root, which such
transactions read under a lease.
"""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from itertools import count
from random import Random
from typing import Any
from urllib.parse import urlsplit

import psycopg

import phantomdb
from phantomdb.core.errors import PhantomError, RetryableConflict
from tests.support.cluster.isolation_workload import NO_EFFECT, numbers, work_until_the_input_ends

COMMON, TENANTS = 0, 6  # a list's id modulo TENANTS is its tenant
LISTS = 500 * TENANTS
USES_OF_A_LIST = 60  # transactions that begin before each tenant's next list comes into use
_numbers, _values = count(), count(1)

Ask = Callable[[str, list[Any]], list[Any]]


class OwnClient:
    def __init__(self, db: Any) -> None:
        self._db = db

    @contextmanager
    def transaction(self, level: str) -> Iterator[Ask]:
        if level == "statement":
            yield lambda text, values: self._db.sql(text, values).fetchall()
        else:
            with self._db.transaction(isolation=level) as txn:
                yield lambda text, values: txn.sql(text, values).fetchall()


class PostgresClient:
    """It goes to some other node when its connection is lost."""

    def __init__(self, url: str, random: Random) -> None:
        key, _, addresses = urlsplit(url).netloc.rpartition("@")
        self._urls = [f"postgresql://app:{key}@{address}/main?connect_timeout=5" for address in addresses.split(",")]
        self._random, self._link = random, None

    def _ask(self, text: str, values: list[Any]) -> list[Any]:
        return self._link.execute(text.replace("?", "%s"), values).fetchall()

    @contextmanager
    def transaction(self, level: str) -> Iterator[Ask]:
        if self._link is None or self._link.closed:
            self._link = psycopg.connect(self._random.choice(self._urls), autocommit=True, tcp_user_timeout=5000)
        if level == "statement":
            yield self._ask
        else:
            self._link.isolation_level = psycopg.IsolationLevel[
                level.replace("snapshot", "repeatable read").replace(" ", "_").upper()
            ]
            with self._link.transaction():
                yield self._ask


def step(ask: Ask, level: str, tenant: int, random: Random, record: dict[str, Any]) -> None:
    key = ((record["number"] // USES_OF_A_LIST + random.randrange(2)) * TENANTS + tenant) % LISTS
    table, row = "common_list" if tenant == COMMON else "tenant_list", "tenant = ? AND id = ?"
    kinds = ["read", "append", *["rewrite"] * (level != "statement"), *["read"] * 4 * (tenant == COMMON)]
    if (kind := random.choice(kinds)) == "read":
        [(items,)] = ask(f"SELECT items FROM {table} WHERE {row}", [tenant, key])
    else:
        record["appends"].append([key, value := next(_values)])
        if kind == "append":
            change, text = "items || ?", f" {value}"
        else:  # at READ COMMITTED only a lock prevents a lost update
            lock = " FOR UPDATE" if level == "read committed" else ""
            [(items,)] = ask(f"SELECT items FROM {table} WHERE {row}{lock}", [tenant, key])
            change, text = "?", f"{items} {value}"
        [(items,)] = ask(f"UPDATE {table} SET items = {change} WHERE {row} RETURNING items", [text, tenant, key])
    record["reads"].append([key, numbers(items)])


def attempt(begin: Callable[[str], AbstractContextManager[Ask]], level: str, random: Random) -> dict[str, Any]:
    record = {"number": next(_numbers), "level": level, "began": time.monotonic(), "reads": [], "appends": []}
    own, may_commit = random.randrange(TENANTS), level == "statement"
    later = random.choices([own, COMMON, random.randrange(TENANTS)], [8, 3, 1], k=random.randint(0, 3))
    try:
        with begin(level) as ask:
            for tenant in [own] if level == "statement" else [own, *later]:
                step(ask, level, tenant, random, record)
                time.sleep(random.choice([0, 0, 0.02]))
            may_commit = True
        record["outcome"] = "committed"
    except PhantomError as error:
        has_no_effect = not may_commit or isinstance(error, RetryableConflict) or error.code in NO_EFFECT
        record |= {"outcome": "aborted" if has_no_effect else "unknown", "error": error.code}
    except psycopg.OperationalError as error:
        has_no_effect = not may_commit or error.sqlstate in ("40001", "40P01", "57P03")
        record |= {"outcome": "aborted" if has_no_effect else "unknown", "error": error.sqlstate or "lost"}
    except Exception as error:
        record |= {"outcome": "unknown", "error": f"unexpected: {error!r}"}
    return record | {"ended": time.monotonic()}


def main(url: str, levels: list[str]) -> None:
    with phantomdb.connect(url) as db:
        for table, clause, which in (("common_list", "", "="), ("tenant_list", "PARTITION BY HASH (tenant)", "<>")):
            db.sql(f"CREATE TABLE {table} (id integer PRIMARY KEY, tenant integer, items text NOT NULL) {clause}")
            db.sql(
                f"INSERT INTO {table} SELECT n, n % {TENANTS}, '' FROM generate_series(0, {LISTS - 1}) AS n "
                f"WHERE n % {TENANTS} {which} {COMMON}"
            )
        clients = [*[OwnClient(db)] * 3, *(PostgresClient(url, Random(seed)) for seed in range(3))]
        work_until_the_input_ends(
            lambda number, random: attempt(clients[number].transaction, random.choice(levels), random)
        )
    with phantomdb.connect(url) as db:
        lists = db.sql("SELECT id, items FROM common_list UNION ALL SELECT id, items FROM tenant_list").fetchall()
        print(json.dumps({"lists": {key: numbers(items) for key, items in lists}}))


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2].split(","))
