"""Locks in an embedded database: the schedules that a cluster runs too, and those that look into a session."""

from __future__ import annotations

import math
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from tests.support.lock_schedules import SCHEDULES, SETUP, Client, Clients
from tests.support.waiting import PATIENCE_S

globals().update(SCHEDULES)


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), durability="none") as made:
        made.sql(SETUP)
        yield made
        assert made.verify()


@pytest.fixture
def client(db: phantomdb.Database) -> Iterator[Clients]:
    with ThreadPoolExecutor(4) as pool:
        yield lambda: Client(db, pool)
        db.store.term.locks.close()  # ends the waits of a test that has failed


@pytest.fixture
def one(client: Clients) -> Client:
    return client()


@pytest.fixture
def two(client: Clients) -> Client:
    return client()


def test_a_single_read_queues_behind_a_definition_and_then_sees_it(client: Clients) -> None:
    reader, definer, late = client(), client(), client()
    read = "SELECT * FROM account WHERE id = 1"
    late(read, read, read)
    reader("BEGIN", read)
    definition = definer.waiting("ALTER TABLE account DROP balance CASCADE")
    queued = late.waiting(read)
    assert reader.passes(read, "UPDATE account SET balance = 0", read) == [(1, 101, 0)]
    assert reader("SELECT mode, granted FROM pg_locks WHERE relation = 'account'::regclass ORDER BY granted, mode") == [
        ("AccessExclusiveLock", False),
        ("AccessShareLock", False),
        ("AccessShareLock", True),
        ("RowExclusiveLock", True),
    ]
    assert reader(f"SELECT pg_blocking_pids({late.session.backend.number})") == [([definer.session.backend.number],)]
    reader("COMMIT")
    definition.result(PATIENCE_S)
    assert queued.result(PATIENCE_S) == [(1, 101)]


def test_a_lock_timeout_of_zero_is_no_limit(one: Client) -> None:
    assert one("SHOW lock_timeout") == [("0",)] and one.session.settings.lock_timeout_s == math.inf
    assert one("RESET lock_timeout", "SHOW lock_timeout") == [("10s",)] and one.session.settings.lock_timeout_s == 10


def test_attaching_a_partition_with_a_foreign_key_lets_a_writer_read_the_parent(one: Client, two: Client) -> None:
    """As pg-boss creates a queue while its maintenance runs."""
    one("CREATE TABLE job (account integer, n integer) PARTITION BY LIST (account)")
    for number in (1, 2):
        two("BEGIN", "DELETE FROM job")
        one("BEGIN", f"CREATE TABLE job{number} (account integer REFERENCES account, n integer)")
        attaching = one.waiting(f"ALTER TABLE job ATTACH PARTITION job{number} FOR VALUES IN ({number})")
        assert two.passes("SELECT count(*) FROM account") == [(2,)]
        two("COMMIT")
        attaching.result(PATIENCE_S)
        one("COMMIT")
    two("BEGIN", "TABLE account")
    dropping = one.waiting("ALTER TABLE entry DROP CONSTRAINT entry_account_fkey")  # a key that ends still waits
    two("COMMIT")
    dropping.result(PATIENCE_S)
