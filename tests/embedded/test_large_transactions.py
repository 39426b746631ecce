"""Transactions that write more than their memory takes: they are whole or absent, read their own writes, and conflict
with others as small ones do."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

import phantomdb
from phantomdb.core._ext.storage.concurrency import set_file_keys
from phantomdb.core.errors import RetryableConflict, StorageError
from phantomdb.core.storage.filesystems import FaultyFileSystem, MemoryFileSystem
from phantomdb.embedded.database import Database
from tests.support.blocks import outside

pytestmark = pytest.mark.variants("workers")

SMALL: dict[str, Any] = {
    "memtable_bytes": 256 << 10,
    "table_bytes": 64 << 10,
    "block_bytes": 1024,
    "log_segment_bytes": 64 << 10,
    "retention_s": 60,
    "value_threshold_bytes": 512,
    "durability": "none",
}
COUNT = 20_000  # some ten times as much as the memory takes
PARTITIONS = pytest.mark.parametrize("partitions", [1, 3])


def opened(disk: Any = None, **options: Any) -> Database:
    return phantomdb.open("/db", file_system=disk or MemoryFileSystem(), **{**SMALL, **options})


def key(number: int) -> bytes:
    return b"%06d" % number


def runs(disk: MemoryFileSystem) -> list[str]:
    return [name for name in disk.list_dir("/db") if name.endswith(".run")]


def fill(txn: Any, numbers: range, value: bytes = b"new") -> None:
    for number in numbers:
        txn.kv.put(key(number), value)


@pytest.mark.slow
@PARTITIONS
@pytest.mark.own_store("looks at the files on a disk in memory")
def test_a_large_transaction_appears_at_once(partitions: int) -> None:
    disk = MemoryFileSystem()
    expected = {key(number): b"new" for number in range(COUNT)}
    with opened(disk, partitions=partitions) as db:
        db.kv.put(key(5), b"old")
        db.kv.put(key(COUNT + 5), b"old")
        before = db.timestamp
        with db.transaction() as txn:
            fill(txn, range(COUNT))
            assert runs(disk) or partitions > 1  # of which each has memory
            assert dict(outside(db.kv.scan)) == {key(5): b"old", key(COUNT + 5): b"old"}
            assert txn.kv.get(key(17)) == b"new" and txn.kv.get(key(COUNT)) is None
            txn.kv.put(key(1), b"twice")
            txn.kv.put(b"large", b"L" * 5000)
            txn.kv.delete(key(2))
            txn.kv.delete(key(COUNT + 5))
            expected |= {key(1): b"twice", b"large": b"L" * 5000}
            del expected[key(2)]
            assert dict(txn.kv.scan()) == expected
            assert list(txn.kv.scan(reverse=True, limit=3)) == sorted(expected.items(), reverse=True)[:3]
            assert [row[0] for row in txn.kv.scan(start=key(9000), limit=3)] == [key(9000), key(9001), key(9002)]
        assert db.timestamp > before and txn.commit_timestamp == db.timestamp
        assert dict(db.kv.scan()) == expected
        with db.kv.snapshot(before) as then:
            assert dict(then.scan()) == {key(5): b"old", key(COUNT + 5): b"old"}
        db.kv.put(key(1), b"later")
        db.verify()
        db.compact()
        assert dict(db.kv.scan()) == expected | {key(1): b"later"}
    assert runs(disk) == []
    with opened(disk) as db:
        assert dict(db.kv.scan()) == expected | {key(1): b"later"}


def test_savepoints_undo_large_writes() -> None:
    disk = MemoryFileSystem()
    with opened(disk) as db:
        db.kv.put(key(3), b"old")
        with db.transaction() as txn:
            fill(txn, range(5000), b"first")
            with pytest.raises(KeyError), txn.savepoint():
                fill(txn, range(COUNT), b"undone")
                assert txn.kv.get(key(7)) == b"undone"
                raise KeyError
            assert txn.kv.get(key(7)) == b"first" and txn.kv.get(key(COUNT - 1)) is None
            assert len(list(txn.kv.scan())) == 5000
            fill(txn, range(100), b"second")
        assert dict(db.kv.scan()) == {key(number): b"second" if number < 100 else b"first" for number in range(5000)}
        txn = db.transaction()
        fill(txn, range(COUNT), b"undone")
        txn.rollback()
        del txn
        assert len(list(db.kv.scan())) == 5000
        with db.transaction() as txn:  # nothing is left of it
            with pytest.raises(KeyError), txn.savepoint():
                fill(txn, range(COUNT), b"undone")
                raise KeyError
        assert db.kv.get(key(7)) == b"second"


def test_a_large_transaction_deletes_a_range() -> None:
    with opened() as db:
        db.kv.write([(key(number), b"old") for number in range(3000)])
        with db.transaction() as txn:
            fill(txn, range(1000, COUNT))
            txn.kv.delete_range(key(0), key(2000))
            txn.kv.put(key(500), b"after")
            expected = {key(500): b"after"} | {key(number): b"new" for number in range(2000, COUNT)}
            assert dict(txn.kv.scan()) == expected
        assert dict(db.kv.scan()) == expected
        db.compact()
        assert dict(db.kv.scan()) == expected


@pytest.mark.parametrize("isolation", ["serializable", "snapshot"])
def test_a_large_transaction_is_refused_on_a_conflict(isolation: Any) -> None:
    with opened() as db:
        txn = db.transaction(isolation=isolation)
        txn.kv.get(key(3))
        fill(txn, range(COUNT))
        db.kv.put(key(3), b"theirs")
        with pytest.raises(RetryableConflict):
            txn.commit()
        assert dict(db.kv.scan()) == {key(3): b"theirs"}
        txn = db.transaction(isolation=isolation)
        fill(txn, range(COUNT))
        db.kv.put(b"other", b"theirs")  # nothing that it has read or written
        txn.commit()
        assert len(list(db.kv.scan())) == COUNT + 1


def test_large_statements_work_at_read_committed() -> None:
    with opened() as db:
        db.sql("CREATE TABLE visit (id integer PRIMARY KEY, page integer)")
        db.sql("CREATE INDEX ON visit (page)")
        db.sql("INSERT INTO visit SELECT n, 1 FROM generate_series(1, 5000) AS s (n)")
        with db.transaction(isolation="read committed") as txn:
            txn.sql("UPDATE visit SET page = 2 WHERE id <= 4000")
            outside(db.sql, "INSERT INTO visit VALUES (9000, 7)")  # behind all that it has changed
            txn.sql("UPDATE visit SET page = page + 1")
            pages = "SELECT page, count(*) FROM visit GROUP BY page ORDER BY page"
            assert txn.sql(pages).fetchall() == [(2, 1000), (3, 4000), (8, 1)]
        assert db.sql(pages).fetchall() == [(2, 1000), (3, 4000), (8, 1)]


def test_a_feed_delivers_a_large_transaction_as_one_batch() -> None:
    with opened() as db:
        db.kv.put(key(1), b"old")
        start = db.timestamp
        feed = db.watch(start, timeout_s=120)
        with db.transaction() as txn:
            fill(txn, range(COUNT))
            txn.kv.delete(key(1))
        db.kv.put(b"last", b"")
        batch, after = next(feed), next(feed)
        feed.close()
        assert batch.timestamp == txn.commit_timestamp and [change.key for change in after.changes] == [b"last"]
        assert {change.key: change.value for change in batch.changes} == {
            key(number): None if number == 1 else b"new" for number in range(COUNT)
        }


@pytest.mark.parametrize("mode", ["lost", "kept", "torn"])
@pytest.mark.own_store("looks at the files on a disk in memory")
def test_a_power_cut_leaves_all_or_nothing(mode: Any) -> None:
    disk = MemoryFileSystem()
    db = opened(disk, durability="commit")
    db.kv.put(b"before", b"")
    txn = db.transaction()
    fill(txn, range(COUNT))
    assert runs(disk)
    images = [disk.crash_image(mode)]
    txn.commit()
    images.append(disk.crash_image(mode))
    db.close()
    for image, count in zip(images, (1, COUNT + 1), strict=True):
        with opened(image) as db:
            assert len(list(db.kv.scan())) == count and runs(image) == []


STEPS = st.lists(
    st.tuples(
        st.sampled_from(("fill", "delete", "range", "mark", "back", "first", "commit")),
        st.integers(0, 9),
        st.integers(0, 9),
    ),
    max_size=14,
)


@pytest.mark.slow
@settings(max_examples=25, deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(STEPS)
def test_any_history_equals_a_dictionary(steps: list[tuple[str, int, int]]) -> None:
    with opened() as db:
        model: dict[bytes, bytes] = {}
        own, txn = dict(model), db.transaction()
        marks: list[tuple[Any, dict[bytes, bytes]]] = []
        for number, (step, low, high) in enumerate(steps):
            numbers = range(low * 300, (high + 1) * 300)
            if step == "fill":
                fill(txn, numbers, b"%d" % number)
                own |= dict.fromkeys(map(key, numbers), b"%d" % number)
            elif step == "delete":
                for one in map(key, numbers):
                    txn.kv.delete(one)
                    own.pop(one, None)
            elif step == "range":
                txn.kv.delete_range(key(low * 300), key(high * 300))
                own = {one: value for one, value in own.items() if not key(low * 300) <= one < key(high * 300)}
            elif step == "mark":
                marks.append((txn.core.mark(), dict(own)))
            elif step == "back" and marks:
                mark, own = marks.pop()
                txn.core.rollback_to(mark)
            elif step == "first":
                assert list(txn.kv.scan(limit=2)) == sorted(own.items())[:2]
                assert list(txn.kv.scan(limit=2, reverse=True)) == sorted(own.items(), reverse=True)[:2]
                assert txn.kv.get(key(high)) == own.get(key(high))
            elif step == "commit":
                assert dict(txn.kv.scan()) == own
                txn.commit()
                model, txn = dict(own), db.transaction()
                marks.clear()
                assert dict(db.kv.scan()) == model
        assert dict(txn.kv.scan()) == own
        txn.rollback()
        assert dict(db.kv.scan()) == model


def test_delete_range_reports_a_run_that_cannot_be_read() -> None:
    """Whichever read fails: if delete_range() returns, the transaction's own writes in the range are gone."""
    for reads in range(100):
        disk = FaultyFileSystem(MemoryFileSystem())
        with opened(disk) as db:
            txn = db.transaction()
            fill(txn, range(COUNT // 2))
            disk.fail("pread", ".run", after=reads)
            try:
                txn.kv.delete_range()
            except StorageError:
                continue
            else:
                assert not disk.failures
                disk.heal()
                assert reads and not list(txn.kv.scan())
                return
            finally:
                txn.rollback()
    raise AssertionError("delete_range() never got through")


def test_the_last_write_of_the_largest_key_is_read_after_a_spill(db: phantomdb.Database) -> None:
    with db.transaction() as transaction:
        transaction.kv.put(b"area-z", b"first")
        transaction.kv.put(b"area-z", b"last")
        transaction.kv.write({b"area-%05d" % n: bytes(60) for n in range(12_000)})
        assert transaction.kv.get(b"area-z") == b"last"
        assert list(transaction.kv.scan(b"area-y")) == [(b"area-z", b"last")]


@pytest.mark.slow
def test_the_last_write_of_a_key_is_read_after_a_spill_of_many_tables() -> None:
    names = [b"%04d" % number for number in range(12)]  # each has the prefix of another table or index
    with opened() as db, db.transaction() as txn:
        for value in (b"first", b"last"):
            txn.kv.write(dict.fromkeys(names, value))
        fill(txn, range(COUNT // 2, COUNT))
        assert {txn.kv.get(name) for name in names} == {b"last"}


@pytest.mark.slow
@pytest.mark.own_store("looks at the files on a disk in memory")
def test_a_run_of_many_files_is_joined_as_one() -> None:
    disk, before = MemoryFileSystem(), set_file_keys(500)
    numbers = [number * 7919 % (2 * COUNT) for number in range(2 * COUNT)]
    try:
        with opened(disk) as db, db.transaction() as txn:
            for number in numbers:
                txn.kv.put(key(number), b"first")
            assert len(runs(disk)) >= len(numbers) // 1000
            with pytest.raises(ZeroDivisionError), txn.savepoint():
                fill(txn, range(COUNT), b"undone")
                raise ZeroDivisionError
            fill(txn, range(0, 2 * COUNT, 2), b"second")
            expected = {key(number): b"first" if number % 2 else b"second" for number in numbers}
            assert dict(txn.kv.scan()) == expected
            assert all(txn.kv.get(name) == value for name, value in expected.items())
    finally:
        set_file_keys(before)
