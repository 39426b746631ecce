"""A large statement locks its own rows and no others, also when the keys of its locks have spilled to disk."""

from __future__ import annotations

import random
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, nullcontext, suppress
from itertools import count
from pathlib import Path
from typing import Any

import pytest

import phantomdb
from phantomdb.core._ext.storage.transactions import TransactionKeySpace
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage import ingest
from phantomdb.core.storage.limits import MAX_READ_KEYS
from phantomdb.core.storage.transactions import KeyTransaction
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.tables.sharding import shard_tables
from tests.simulator.local_groups import LocalGroups
from tests.support.lock_schedules import WAITING_LEVELS, Client
from tests.support.storage.serializability import Transaction, check_history
from tests.support.waiting import PATIENCE_S

pytestmark = [pytest.mark.slow, pytest.mark.variants("workers")]

ROWS = 8000  # those of one tenant exceed the memory for writes, and their keys that for locks
SETUP = f"""
CREATE TABLE mail (id int PRIMARY KEY, tenant int, n int, body text) {{}};
CREATE TABLE reply (id int PRIMARY KEY, mail int REFERENCES mail);
INSERT INTO mail SELECT 2 * i, i % 2, 0, repeat('x', 200) FROM generate_series(1, {ROWS}) i
"""
OWN = 4, ROWS, 2 * ROWS  # the first, a middle and the last row of tenant 0; two below each is one of tenant 1
SHARDED = pytest.param(True, id="sharded", marks=pytest.mark.own_store("has groups in this process"))


@pytest.fixture
def db(tmp_path: Path) -> Iterator[phantomdb.Database]:
    with phantomdb.open(tmp_path / "db", memtable_bytes=256 << 10, durability="none") as opened:
        yield opened


@pytest.fixture(params=[pytest.param(False, id="plain"), SHARDED])
def clients(db: phantomdb.Database, request: pytest.FixtureRequest) -> Iterator[tuple[Client, Client]]:
    with closing(LocalGroups(db.store, 2)) if request.param else nullcontext(), ThreadPoolExecutor(2) as pool:
        if request.param:
            shard_tables(db.queries.tables)
        db.sql(SETUP.format("PARTITION BY HASH (id)" * request.param))
        yield Client(db, pool), Client(db, pool)


def change(row: int) -> str:
    return f"UPDATE mail SET n = n + 10 WHERE id = {row}"


def reply(row: int) -> str:
    return f"INSERT INTO reply VALUES ({row}, {row})"


@pytest.mark.parametrize("level", WAITING_LEVELS)
def test_a_large_update_stops_only_the_writers_of_its_rows(clients: tuple[Client, Client], level: str) -> None:
    one, two = clients
    one(f"BEGIN ISOLATION LEVEL {level}", "UPDATE mail SET n = n + 1 WHERE tenant = 0")
    for row in OWN:
        assert two.is_stopped(change(row))
        two.passes(change(row - 2), f"INSERT INTO mail VALUES ({row - 1}, 1, 0, '')", reply(row))
    waiting = two.waiting(change(OWN[1]))
    one("COMMIT")
    waiting.result(PATIENCE_S)
    assert one("SELECT tenant, sum(n) FROM mail GROUP BY 1 ORDER BY 1") == [(0, ROWS // 2 + 10), (1, 30)]


def test_a_savepoint_gives_back_the_spilled_locks_after_it_and_no_others(clients: tuple[Client, Client]) -> None:
    one, two = clients
    one("BEGIN", "UPDATE mail SET n = 1 WHERE tenant = 0", "SAVEPOINT half")
    for _ in range(2):
        one("DELETE FROM mail")
        assert all(two.is_stopped(reply(row)) and two.is_stopped(change(row - 2)) for row in OWN)
        one("ROLLBACK TO half")
        assert all(two.is_stopped(change(row)) for row in OWN)
        assert not any(two.is_stopped(reply(row), change(row - 2)) for row in OWN)


def test_a_large_statement_waits_for_a_row_and_runs_again(clients: tuple[Client, Client]) -> None:
    one, two = clients
    two("BEGIN", change(OWN[1]))
    waiting = one.waiting("UPDATE mail SET n = n + 1 WHERE tenant = 0")
    two("COMMIT")
    waiting.result(PATIENCE_S)
    assert one("SELECT sum(n), max(n) FROM mail") == [(ROWS // 2 + 10, 11)]


def test_a_range_that_is_read_meets_spilled_locks_only_if_it_has_one(clients: tuple[Client, Client]) -> None:
    one, two = clients
    one("CREATE INDEX ON reply (mail)", "BEGIN", "INSERT INTO reply SELECT id, id FROM mail WHERE tenant = 0")
    for row in OWN:
        assert two.is_stopped(f"DELETE FROM mail WHERE id = {row}")
        two.passes(f"DELETE FROM mail WHERE id = {row - 2}")


@pytest.mark.own_store("looks at the files")
def test_the_locks_of_many_small_statements_spill_and_their_files_go(db: phantomdb.Database, tmp_path: Path) -> None:
    with KeyTransaction(db.store, ROWS_PREFIX, "read committed") as transaction:
        for number in range(3000):  # their writes fit into memory
            transaction.kv.put(b"%08d" % number, b"")
            assert transaction.validate_and_lock()
        assert list((tmp_path / "db").glob("*.run"))
        assert db.store.engine.holder(b"t00000007") and not db.store.engine.holder(b"t00000007x")
    db.flush()
    assert not list((tmp_path / "db").glob("*.run"))


@pytest.mark.own_store("steps into the commit")
def test_no_row_can_be_locked_between_the_validation_of_a_large_commit_and_its_end(
    db: phantomdb.Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupted(*arguments: Any) -> Any:
        stopped.extend(other.is_stopped(change(row)) for row in (OWN[1], OWN[1] - 2))
        return tombstones(*arguments)

    db.sql(SETUP.format(""))
    stopped, tombstones = list[bool](), ingest._tombstones
    monkeypatch.setattr(ingest, "_tombstones", interrupted)
    with ThreadPoolExecutor(1) as pool:
        other = Client(db, pool)
        pool.submit(db.sql, "UPDATE mail SET n = 1 WHERE tenant = 0").result()
    assert stopped == [True, False]


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("others_key", "is_undone", "commits"),
    [(b"%08d+" % 5, False, True), (b"%08d" % 5, False, False), (b"%08d" % 5, True, False)],
    ids=["another key", "a written key", "a key whose write was undone"],
)
def test_keys_that_were_read_and_written_are_validated_one_by_one(
    tmp_path: Path, others_key: bytes, is_undone: bool, commits: bool
) -> None:
    """As an INSERT does. More than MAX_READ_KEYS would become a range, unless they leave the read set."""
    with phantomdb.open(tmp_path, durability="none") as db:
        transaction = db.transaction()
        transaction.kv.put(b"first", b"")
        with suppress(ZeroDivisionError), transaction.savepoint():
            for number in range(MAX_READ_KEYS + 10 if commits else MAX_READ_KEYS // 5):
                transaction.kv.get(key := b"%08d" % number)
                transaction.kv.put(key, b"")
            if is_undone:
                raise ZeroDivisionError
        db.kv.put(others_key, b"theirs")
        with suppress(RetryableConflict):
            transaction.commit()
        assert (db.kv.get(b"first") is not None) == commits


@pytest.mark.heavy
@pytest.mark.parametrize("transactions", [30, pytest.param(600, marks=pytest.mark.long)])
def test_a_history_of_large_and_small_transactions_is_serializable(db: phantomdb.Database, transactions: int) -> None:
    """Each appends to the lists that it reads, so that all levels owe it that. The large ones lock keys between."""
    lists, numbers, history = [b"%06d" % (500 * number) for number in range(6)], count(1), list[Transaction]()

    def elements(value: bytes | None) -> tuple[int, ...]:
        return tuple(map(int, (value or b"").split()))

    def attempt(chooser: random.Random, seed: int) -> None:
        name, began = next(numbers), time.monotonic()
        isolation = chooser.choice(("serializable", "snapshot", "read committed"))
        with KeyTransaction(db.store, None, isolation) as transaction:
            space = TransactionKeySpace(transaction.core, ROWS_PREFIX)
            found = {key: space.get(key) for key in chooser.sample(lists, 2)}
            space.write({key: (value or b"") + b" %d" % name for key, value in found.items()})
            space.write((b"%06d/%d" % (number, seed), bytes(200)) for number in range(3000 * (seed < 2)))
            if not transaction.validate_and_lock():
                raise RetryableConflict
        reads = {key: elements(value) for key, value in found.items()}
        history.append(Transaction(name, began, time.monotonic(), 0, reads, dict.fromkeys(found, (name,))))

    def work(seed: int) -> None:
        chooser, done = random.Random(seed), 0
        while done < transactions:
            with suppress(RetryableConflict):
                attempt(chooser, seed)
                done += 1
            time.sleep(chooser.random() / 30 * (seed >= 2))

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(work, range(4)))
    with KeyTransaction(db.store, ROWS_PREFIX) as last:
        check_history(history, {key: elements(last.kv.get(key)) for key in lists})
