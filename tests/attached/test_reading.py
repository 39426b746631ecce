"""A worker reads the owner's memtables and files in place, and sees each commit as soon as anybody does."""

from __future__ import annotations

import os
import random
import threading
from pathlib import Path
from typing import Any

import pytest

from phantomdb.attached import feeds
from phantomdb.attached.database import AttachedDatabase
from phantomdb.attached.owner import Owner
from phantomdb.attached.sharing import SharingDatabase
from phantomdb.core.errors import SnapshotTooOld
from phantomdb.core.storage.options import Options
from phantomdb.query.errors import FeatureNotSupported
from tests.conftest import Opener
from tests.support.attached import Owned, owned
from tests.support.waiting import until


def key(number: int) -> bytes:
    return b"%06d" % number


def files(db: Any, suffix: str) -> set[str]:
    return {name for name in os.listdir(db.path) if name.endswith(suffix)}


@pytest.mark.slow
@pytest.mark.parametrize(("partitions", "durability"), [(1, "none"), (3, "none"), (1, "commit")])
def test_all_processes_agree_with_a_model_through_flushes_and_compactions(
    tmp_path: Path, small: dict[str, Any], partitions: int, durability: str
) -> None:
    chance, model = random.Random(partitions), {}
    with owned(tmp_path, **{**small, "partitions": partitions, "durability": durability}) as one:
        all_three = one.db, one.worker(), one.worker()
        snapshots = []
        for step in range(400 if durability == "commit" else 2500):
            writer, reader, name = chance.choice(all_three), chance.choice(all_three), key(chance.randrange(400))
            action = chance.random()
            if action < 0.7:
                model[name] = value = chance.randbytes(chance.choice((5, 60, 900)))
                writer.kv.put(name, value)
            elif action < 0.95:
                model.pop(name, None)
                writer.kv.delete(name)
            elif action < 0.98:
                stop = key(int(name) + 20)
                model = {one_key: value for one_key, value in model.items() if not name <= one_key < stop}
                writer.kv.delete_range(name, stop)
            elif action < 0.99:
                snapshots.append((reader.kv.snapshot(), sorted(model.items())))
            else:
                chance.choice((writer.flush, writer.compact))()
            assert reader.kv.get(name) == model.get(name)
            if step % 50 == 0:
                assert list(reader.kv.scan(reverse=bool(step % 100))) == sorted(model.items(), reverse=bool(step % 100))
        one.db.compact()
        for snapshot, expected in snapshots:
            with snapshot:
                assert list(snapshot.scan()) == expected


def test_a_worker_sees_what_was_committed_before_the_first_came(tmp_path: Path) -> None:
    with SharingDatabase(tmp_path, Options(durability="none")) as db:
        db.kv.put(b"old", b"1")
        assert db.store.sharing_engine.page_descriptor == -1
        with owned(tmp_path, durability="none") as one:
            assert one.worker().kv.get(b"old") == b"1"


def test_readers_see_whole_commits_while_another_worker_writes(
    first: AttachedDatabase, second: AttachedDatabase
) -> None:
    first.kv.write({key(n): key(0) * 9 for n in range(40)})
    newest = 0

    def write() -> None:
        nonlocal newest
        for number in range(1, 600):
            first.kv.write({key(n): key(number) * 9 for n in range(40)})
            newest = number

    writer = threading.Thread(target=write)
    writer.start()
    while writer.is_alive():
        at_least = newest
        values = [value for _, value in second.kv.scan()]
        assert values == values[:1] * 40
        assert int(values[0][:6]) >= at_least
    assert first.stats()["flushes"] > 3


def test_files_stay_while_a_worker_scans_them_and_go_afterwards(one: Owned, first: AttachedDatabase) -> None:
    one.db.kv.write({key(n): b"old" * 40 for n in range(1000)})
    one.db.compact()
    old = files(one.db, ".table") | files(one.db, ".values")
    scan = first.kv.scan()
    next(scan)
    one.db.kv.write({key(n): b"new" for n in range(1000)})
    first.compact()
    assert [value for _, value in scan] == [b"old" * 40] * 999
    del scan

    def are_gone() -> bool:
        first.compact()
        return not old & set(os.listdir(one.db.path))

    until(are_gone)


def test_a_worker_reads_the_past_as_far_as_the_owner_has_it(tmp_path: Path, small: dict[str, Any]) -> None:
    with owned(tmp_path, **{**small, "retention_s": 3600}) as one:
        worker = one.worker()
        worker.kv.put(b"k", b"1")
        before = worker.timestamp
        worker.kv.put(b"k", b"2")
        worker.attached_store.link.report()
        with worker.kv.snapshot(before) as past:
            one.db.store.control.collectable(0, 0)  # the retention ends, so only the snapshot keeps the version
            worker.compact()
            assert past.get(b"k") == b"1"
        worker.kv.put(b"k", b"3")
        worker.compact()
        with pytest.raises(SnapshotTooOld):
            worker.kv.snapshot(before)


def test_the_owner_refuses_a_past_that_the_workers_view_still_has(one: Owned, first: AttachedDatabase) -> None:
    first.kv.put(b"k", b"1")
    before = first.timestamp
    first.kv.put(b"k", b"2")
    first.attached_store.link.report()
    # As a compaction begins. The owner's first sweep may still have a snapshot, which would keep that past readable.
    until(lambda: one.db.store.control.collectable(0, 0)[0] == [])
    with pytest.raises(SnapshotTooOld):
        first.kv.snapshot(before)


def test_a_gap_that_one_worker_has_found_ends_with_the_write_of_another(
    first: AttachedDatabase, second: AttachedDatabase
) -> None:
    first.kv.write({key(n): b"" for n in range(300)})
    first.kv.write({key(n): None for n in range(299)})
    for reader in (first, second, first):
        assert reader.kv.range_scan(None, 1) == [(key(299), b"")]
    second.kv.put(key(150), b"back")
    assert first.kv.range_scan(None, 1) == [(key(150), b"back")]
    second.kv.delete(key(150))


def test_an_ingest_of_the_owner_fills_a_gap(one: Owned, first: AttachedDatabase) -> None:
    first.kv.write({key(n): b"" for n in range(300)})
    first.kv.write({key(n): None for n in range(299)})
    assert first.kv.range_scan(None, 1) == [(key(299), b"")]
    one.db.ingest([(key(150), b"back")])
    assert first.kv.range_scan(None, 1) == [(key(150), b"back")]


def test_the_feed_of_a_worker_has_the_commits_of_all(
    one: Owned, first: AttachedDatabase, second: AttachedDatabase
) -> None:
    batches = first.watch(timeout_s=0)
    second.kv.put(b"a", b"x" * 500)
    one.db.kv.delete(b"a")
    assert [batch.changes for batch in batches] == [((b"a", b"x" * 500, None),), ((b"a", None, None),)]


@pytest.mark.parametrize("changes_per_answer", [2, 1000])
def test_the_feed_of_a_worker_has_the_commits_that_the_log_has_no_more(
    opened: Opener, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, changes_per_answer: int
) -> None:
    monkeypatch.setattr(feeds, "CHANGES_MAX", changes_per_answer)
    with opened(retention_s=3600) as db:
        db.kv.put(b"before", b"")
        since = db.timestamp
        for number in range(5):
            db.kv.put(key(number), b"")
    with owned(tmp_path / "db", retention_s=3600) as one:
        worker = one.worker()
        assert worker.store.feed_start()[0] > since
        assert [batch.changes[0].key for batch in worker.watch(since, timeout_s=0)] == list(map(key, range(5)))


def test_a_change_stream_goes_on_at_another_worker(first: AttachedDatabase, second: AttachedDatabase) -> None:
    with first.collection("order").watch(max_await_time_ms=0) as stream:
        second.collection("order").insert_many([{"_id": 1}, {"_id": 2}])
        seen = stream.try_next()
    assert seen is not None
    with second.collection("order").watch(max_await_time_ms=0, resume_after=seen["_id"]) as stream:
        assert next(stream)["documentKey"] == {"_id": 2}


def test_the_owner_copies_and_verifies_the_files_for_a_worker(first: AttachedDatabase, tmp_path: Path) -> None:
    first.sql("CREATE TABLE t AS SELECT 7 AS k")
    with first.copy(tmp_path / "copy") as copy:
        assert copy.sql("SELECT k FROM t").fetchall() == [(7,)]
        assert copy.verify()["entries"] == first.verify()["entries"]


def test_a_database_that_a_program_has_opened_gets_no_owner(opened: Opener) -> None:
    with pytest.raises(FeatureNotSupported, match="opened by a program"):
        Owner(opened())
