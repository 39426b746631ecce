"""Scans leave out the sources that only have replaced versions, and still see every row."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.core.storage.limits import KV_PREFIX
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.store import Store

COUNT = 1500  # more than a scan must read to leave a watermark


def opened(**options: Any) -> Store:
    return Store.open("/db", Options(file_system=MemoryFileSystem(), durability="none", **options))


def rows(value: bytes, numbers: range = range(COUNT)) -> dict[bytes, bytes]:
    return {b"%05d" % number: value for number in numbers}


def write_table(db: Store, changes: Any) -> None:
    db.kv.write(changes)
    db.flush()


@pytest.mark.parametrize("reverse", [False, True])
def test_replaced_tables_are_not_read_again(reverse: bool) -> None:
    with opened() as db:
        for value in (b"a", b"b", b"c"):
            write_table(db, rows(value * 2000))  # far more blocks than a scan adds to the cache

        def block_reads() -> int:
            before = db.stats()["block_reads"]
            assert dict(db.kv.scan(reverse=reverse)) == rows(b"c" * 2000)
            return db.stats()["block_reads"] - before

        first = block_reads()
        assert block_reads() < first / 2.5


def test_a_row_whose_deletion_is_left_out_stays_deleted() -> None:
    """The bottom level has the old row and the loaded ones; the deletion is in level 0, which is left out."""
    with opened() as db:
        db.kv.put(b"z", b"old")
        db.compact()
        write_table(db, {b"z": None})
        db.ingest(KV_PREFIX, rows(b"a").items())
        for _ in range(2):
            assert dict(db.kv.scan()) == rows(b"a")


def test_older_snapshots_and_wider_ranges_see_older_rows() -> None:
    with opened() as db:
        write_table(db, {**rows(b"a"), b"z": b"a"})
        with db.snapshot() as old:
            write_table(db, rows(b"b"))
            assert dict(db.kv.scan(b"0", b"9")) == rows(b"b")
            assert dict(old.scan(b"0", b"9")) == rows(b"a")
            assert dict(db.kv.scan(b"0")) == {**rows(b"b"), b"z": b"a"}


def test_a_scan_that_ends_early_or_reads_own_writes_says_nothing_about_other_rows() -> None:
    with opened() as db:
        write_table(db, {**rows(b"a"), b"z": b"a"})
        write_table(db, rows(b"b"))
        assert dict(db.kv.scan(limit=COUNT)) == rows(b"b")
        txn = db.transaction()
        txn.kv.delete(b"z")
        assert dict(txn.kv.scan()) == rows(b"b")
        txn.rollback()
        with db.transaction() as txn:
            assert dict(txn.kv.scan()) == {**rows(b"b"), b"z": b"a"}


def test_rows_stay_when_a_compaction_drops_their_timestamps() -> None:
    with opened(retention_s=0) as db:
        write_table(db, rows(b"a"))
        write_table(db, rows(b"b"))
        assert dict(db.kv.scan()) == rows(b"b")
        db.kv.put(b"00000", b"b")
        assert dict(db.kv.scan()) == rows(b"b")
        db.compact()
        assert dict(db.kv.scan()) == rows(b"b")


ACTIONS = st.lists(
    st.tuples(
        st.sampled_from(("replace", "replace", "put", "delete", "cut", "load", "flush", "compact", "snapshot", "own")),
        st.integers(0, 3),
    ),
    max_size=14,
)


@pytest.mark.slow
@pytest.mark.heavy
@settings(max_examples=40, deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(ACTIONS, st.sampled_from((1, 3)), st.sampled_from((0, 60)))
def test_any_history_equals_a_dictionary(actions: list[tuple[str, int]], partitions: int, retention_s: int) -> None:
    with opened(partitions=partitions, retention_s=retention_s) as db:
        model, snapshots = rows(b"first", range(COUNT + 300)), []
        write_table(db, model)
        for step, (action, number) in enumerate(actions):
            value, key = b"%d" % step, b"%05d" % (number * 550)
            if action in ("replace", "load"):
                changes = rows(value, range(COUNT + 100 * number))
                db.kv.write(changes) if action == "replace" else db.ingest(KV_PREFIX, changes.items())
                model |= changes
            elif action == "put":
                db.kv.put(key, value)
                model[key] = value
            elif action == "delete":
                db.kv.delete(key)
                model.pop(key, None)
            elif action == "cut":
                db.kv.delete_range(b"%05d" % COUNT, b"9")
                model = {key: value for key, value in model.items() if key < b"%05d" % COUNT}
            elif action == "snapshot":
                snapshots.append((db.snapshot(), dict(model)))
            elif action == "own":
                txn = db.transaction()
                txn.kv.put(key, value)
                assert dict(txn.kv.scan()) == {**model, key: value}
                txn.rollback()
            else:
                getattr(db, action)()
            for space, expected in [(db.kv, model), *snapshots]:
                assert dict(space.scan(reverse=number == 0)) == expected
                assert dict(space.scan(b"00100", b"01400")) == {
                    key: value for key, value in expected.items() if b"00100" <= key < b"01400"
                }
        for snapshot, _ in snapshots:
            snapshot.close()
