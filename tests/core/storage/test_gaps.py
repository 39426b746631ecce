"""Ranges in which there is nothing any more are jumped over, and what comes there is seen."""

from __future__ import annotations

import threading
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.core.storage.limits import KV_PREFIX
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.store import Store
from tests.support.blocks import outside

COUNT = 1000  # several times what a reader passes before it asks for a gap


def opened(**options: Any) -> Store:
    return Store.open(
        "/db", Options(file_system=MemoryFileSystem(), durability="none", **{"memtable_bytes": 256 << 10, **options})
    )


def key(number: int) -> bytes:
    return b"%05d" % number


def emptied(db: Store, numbers: range) -> None:
    db.kv.write([(key(number), b"") for number in numbers])
    db.kv.write([(key(number), None) for number in numbers])


@pytest.mark.parametrize("reverse", [False, True])
def test_what_is_put_into_a_gap_is_seen(reverse: bool) -> None:
    with opened() as db:
        db.kv.write([(b"a", b"1"), (b"z", b"1")])
        emptied(db, range(COUNT))

        def between() -> list[bytes]:
            return [found for found, _ in db.kv.scan(b"0", b"b", reverse=reverse)]

        for number in (500, 10, 990, 0, 999):
            for _ in range(3):  # passes, learns, jumps
                assert between() == [b"a"]
            db.kv.put(key(number), b"new")
            assert set(between()) == {key(number), b"a"}
            with db.transaction() as txn:
                assert {found for found, _ in txn.kv.scan(b"0", b"b", reverse=reverse)} == {key(number), b"a"}
            db.kv.delete(key(number))


def test_an_old_snapshot_sees_what_was_there() -> None:
    with opened() as db:
        db.kv.write([(key(number), b"") for number in range(COUNT)])
        with db.snapshot() as old, db.transaction() as txn:
            assert txn.kv.get(key(0)) == b""
            outside(db.kv.write, [(key(number), None) for number in range(COUNT)])
            for _ in range(3):
                assert list(outside(db.kv.scan)) == []
            assert len(list(old.scan())) == len(list(txn.kv.scan())) == COUNT


def test_scans_follow_a_transactions_own_deletes_puts_and_rollback() -> None:
    with opened() as db:
        db.kv.write([(key(number), b"") for number in range(COUNT)])
        with db.transaction() as txn:
            mark = txn.core.mark()
            for number in range(COUNT):
                assert next(iter(txn.kv.scan(limit=1)))[0] == key(number)
                txn.kv.delete(key(number))
            assert list(txn.kv.scan()) == [] and len(list(outside(db.kv.scan))) == COUNT
            txn.kv.put(key(300), b"own")
            assert list(txn.kv.scan()) == [(key(300), b"own")]
            txn.core.rollback_to(mark)
            assert len(list(txn.kv.scan())) == COUNT


def test_rows_loaded_into_a_gap_are_seen() -> None:
    with opened() as db:
        emptied(db, range(COUNT))
        for _ in range(3):
            assert list(db.kv.scan()) == []
        db.ingest(KV_PREFIX, [(key(number), b"") for number in range(0, COUNT, 100)])
        assert len(list(db.kv.scan())) == COUNT // 100


def test_concurrent_workers_take_each_key_of_a_queue_once() -> None:
    """By several workers, while others come in, some of them in front."""
    with opened() as db:
        db.kv.write([(key(2 * number), b"job") for number in range(COUNT)])
        taken: list[bytes] = []

        def take(txn: Any) -> bytes | None:
            found = next(iter(txn.kv.scan(limit=1)), None)
            if found is not None:
                txn.kv.delete(found[0])
            return found and found[0]

        def work() -> None:
            while (found := db.run(take)) is not None:
                taken.append(found)

        workers = [threading.Thread(target=work) for _ in range(3)]
        for worker in workers:
            worker.start()
        for number in range(1, 200, 2):
            db.kv.put(key(number), b"late")
        for worker in workers:
            worker.join()
        while (found := db.run(take)) is not None:  # that came when all had looked
            taken.append(found)
        assert sorted(taken) == sorted([*(key(2 * number) for number in range(COUNT)), *map(key, range(1, 200, 2))])


ACTIONS = st.lists(
    st.tuples(
        st.sampled_from(("fill", "empty", "put", "first", "last", "middle", "flush", "begin", "commit")),
        st.integers(0, 9),
        st.integers(0, 9),
    ),
    max_size=40,
)


@pytest.mark.slow
@settings(max_examples=60, deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(ACTIONS, st.sampled_from((1, 3)))
def test_any_history_equals_a_dictionary(actions: list[tuple[str, int, int]], partitions: int) -> None:
    with opened(partitions=partitions) as db:
        model: dict[bytes, bytes] = {}
        committed, txn, space = model, None, db.kv
        for step, (action, first, second) in enumerate(actions):
            low, high = min(first, second) * 70, (max(first, second) + 1) * 70
            if action == "fill":
                changed = {key(number): b"%d" % step for number in range(low, high, 1 + first % 3)}
                space.write(changed)
                model |= changed
            elif action == "empty":
                space.write([(key(number), None) for number in range(low, high)])
                model = {one: value for one, value in model.items() if not key(low) <= one < key(high)}
            elif action == "put":
                space.put(key(low + second), b"%d" % step)
                model[key(low + second)] = b"%d" % step
            elif action in ("first", "last"):
                expected = sorted(model.items(), reverse=action == "last")[: 1 + second]
                assert list(space.scan(reverse=action == "last", limit=1 + second)) == expected
            elif action == "middle":
                expected = [row for row in sorted(model.items()) if key(low) <= row[0] < key(high)]
                assert list(space.scan(key(low), key(high))) == expected
                assert list(space.scan(key(low), key(high), reverse=True)) == expected[::-1]
            elif action == "flush":
                db.flush()
            elif action == "begin" and txn is None:
                committed, txn = dict(model), db.transaction()
                space = txn.kv
            elif action == "commit" and txn is not None:
                assert dict(db.kv.scan()) == committed
                txn.commit()
                txn, space = None, db.kv
        assert dict(space.scan()) == model
        if txn is not None:
            txn.rollback()
