"""On a full disk data can be removed, and writes then resume. The space of removed data returns by itself."""

from __future__ import annotations

import math
import os
import random
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path

import pytest

import phantomdb
from phantomdb.core.errors import DiskFull
from phantomdb.core.storage import background, picker, reserve
from phantomdb.core.storage.filesystems import FaultyFileSystem, MemoryFileSystem
from phantomdb.core.storage.limits import KV_PREFIX
from phantomdb.core.storage.picker import Compaction
from tests.support.needs import missing, need
from tests.support.paths import environment
from tests.support.waiting import until

pytestmark = pytest.mark.slow

DISK_BYTES = 32 << 20
HURRY = {"FOLDER_CHECK_MS": 20, "IDLE_CHECK_S": 0.02, "FIRST_FLUSH_S": 0} | dict.fromkeys(
    ("FULL_FLUSH_S", "EARLY_FLUSH_S", "QUIET_S"), 0.1
)
TABLES = """
CREATE TABLE log (id int PRIMARY KEY, tag text, data bytea); CREATE INDEX ON log (tag);
CREATE TABLE sale (id int PRIMARY KEY, data bytea)
"""
REMOVALS = ["DROP TABLE log", "TRUNCATE log", "DELETE FROM log WHERE id % 3 > 0"]


def add(db: phantomdb.Database, number: int, width: int) -> None:
    """The two tables share their files."""
    db.sql("INSERT INTO log VALUES ($1, 'tag', $2)", [number, os.urandom(width)])
    db.sql("INSERT INTO sale VALUES ($1, $2)", [number, os.urandom(width * (number % 3 == 0))])


def succeeds(write: Callable[[], object]) -> bool:
    with suppress(DiskFull):
        write()
        return True
    return False


def grows(db: phantomdb.Database, other: str, more_bytes: int) -> bool:
    """Another program writes as much of that as fits. False: it must wait, since the reserve is lent, and nothing could
    keep it from that space now."""
    own = db.store.background.reserve
    with own._mutex:
        if own._loans:
            return False
        own._next_look_s = 0.0
        own.look()
        with suppress(OSError), open(other, "ab", buffering=0) as file:
            file.write(bytes(min(more_bytes, own.free_bytes)))  # not what a compaction frees meanwhile
    return True


def stays_full(db: phantomdb.Database, other: str, more_bytes: int, width: int) -> bool:
    """Whether the reserve is refused to each way of writing. Until then another file grows."""
    with suppress(OSError):
        db.flush()
    if not db.stats()["disk_full"]:
        grows(db, other, more_bytes)
        time.sleep(0.1)
    insert = partial(db.sql, "INSERT INTO sale SELECT max(id) + 1, $1 FROM sale", [bytes(width)])
    ingest = partial(db.store.ingest, KV_PREFIX, [(b"key", b"value")])
    return db.stats()["disk_full"] and not (succeeds(insert) or succeeds(ingest))


def fill_and_free(folder: str, removal: str, width: int, is_by_others: bool) -> None:
    """Runs with mounts of its own."""
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={DISK_BYTES}", "none", folder], check=True)
    vars(background).update(HURRY)
    with phantomdb.open(f"{folder}/db", retention_s=3600) as db:  # nothing is freed before its time
        db.sql(TABLES)
        for number in range(DISK_BYTES // width // (2 if is_by_others else 1)):
            if not succeeds(partial(add, db, number, width)):
                if number > DISK_BYTES // width // 3:
                    break
                time.sleep(0.1)  # the log has filled the disk before its flush
        until(lambda: not is_by_others or db.stats()["reserve_bytes"])
        until(lambda: stays_full(db, f"{folder}/other", DISK_BYTES if is_by_others else 1 << 18, width))
        until(lambda: grows(db, f"{folder}/other", DISK_BYTES * is_by_others))  # it takes what has been given back
        before = folder_bytes(f"{folder}/db")
        sales = db.sql("SELECT count(*), sum(length(data)) FROM sale").fetchall()
        db.sql(removal)
    with phantomdb.open(f"{folder}/db", retention_s=0) as db:
        until(lambda: not db.stats()["disk_full"] and folder_bytes(f"{folder}/db") < 0.7 * before)
        assert db.sql("SELECT count(*), sum(length(data)) FROM sale").fetchall() == sales and db.verify()
        until(lambda: succeeds(lambda: db.sql("INSERT INTO sale VALUES (-1, $1)", [bytes(width)])))


def folder_bytes(folder: str | Path) -> int:
    """Of the tables and values."""
    total = 0
    for path in (*Path(folder).glob("*.table"), *Path(folder).glob("*.values")):
        with suppress(FileNotFoundError):
            total += path.stat().st_size
    return total


@pytest.mark.heavy
@pytest.mark.parametrize(
    ("removal", "width", "is_by_others"),
    [(REMOVALS[0], 3000, False), (REMOVALS[1], 30_000, True), (REMOVALS[2], 3000, True), (REMOVALS[2], 30_000, False)],
)
def test_data_can_be_removed_from_a_full_disk(tmp_path: Path, removal: str, width: int, is_by_others: bool) -> None:
    need("namespaces")
    unshare = ["unshare", "--map-root-user", "--mount"]
    if subprocess.run([*unshare, "mount", "-t", "tmpfs", "none", tmp_path], check=False).returncode:
        missing("the right to mount a file system in a namespace")
    program = f"import {__name__} as module; module.fill_and_free(*{(str(tmp_path), removal, width, is_by_others)!r})"
    subprocess.run([*unshare, sys.executable, "-Pc", program], timeout=600, check=True, env=environment())


@pytest.mark.parametrize("width", [3000, 30_000], ids=["in tables", "in value files"])
@pytest.mark.parametrize("removal", [*REMOVALS, "UPDATE log SET data = NULL"])
def test_an_idle_database_frees_the_space_of_removed_data(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, removal: str, width: int
) -> None:
    for name, value in HURRY.items():
        monkeypatch.setattr(background, name, value)
    monkeypatch.setattr("phantomdb.core.storage.limits.OBSOLETE_BYTES", 1 << 18)
    with phantomdb.open(tmp_path, retention_s=0.2, durability="none") as db:
        db.sql(TABLES)
        for number in range(1_500_000 // width):
            add(db, number, width)
        db.compact()
        before = folder_bytes(tmp_path)
        db.sql(removal)
        until(lambda: folder_bytes(tmp_path) < 0.6 * before)
        assert db.verify()


@pytest.mark.parametrize("seed", range(3))
def test_compactions_in_their_smallest_steps_keep_every_version(monkeypatch: pytest.MonkeyPatch, seed: int) -> None:
    def noted(*arguments: object) -> Compaction:
        steps.append(step := first_step(*arguments))
        return step

    chooser, steps, first_step, rows = random.Random(seed), list[Compaction](), picker.first_step, dict[bytes, bytes]()
    monkeypatch.setattr(picker, "first_step", noted)
    options = {"memtable_bytes": 256 << 10, "table_bytes": 64 << 10, "level_ratio": 2, "retention_s": 0}
    with phantomdb.open("/db", file_system=MemoryFileSystem(), value_threshold_bytes=400, **options) as db:
        db.store.background.reserve.room_bytes = 0
        kept = []
        for turn in range(14):
            for _ in range(6):
                pairs = {
                    b"%04d" % chooser.randrange(5000): chooser.randbytes(chooser.randrange(420)) for _ in range(99)
                }
                db.kv.write(pairs)
                first = chooser.randrange(5000)
                start, stop = b"%04d" % first, b"%04d" % (first + chooser.choice((1, 9, 600)))
                db.kv.delete_range(start, stop)
                rows = {key: value for key, value in (rows | pairs).items() if not start <= key < stop}
            db.flush()
            if turn % 5 == seed:
                kept.append((db.kv.snapshot(), dict(rows)))
            assert dict(db.kv.scan()) == rows
        db.compact()
        assert dict(db.kv.scan()) == rows and all(dict(snapshot.scan()) == then for snapshot, then in kept)
        assert any(step.rest for step in steps) and db.verify()
        assert all(len(step.tables) <= 2 for step in steps if step.kind != "rewrite")


def test_the_error_of_a_failed_attempt_keeps_no_replaced_table(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(background, "QUIET_S", math.inf)
    disk = FaultyFileSystem(MemoryFileSystem())
    with phantomdb.open("/db", file_system=disk, level0_compaction_count=9, compaction_threads=1) as db:
        for _ in range(2):
            db.kv.write({b"a": b"", b"z": b""})
            db.flush()
        work = db.store.background
        merge = partial(work._attempt, "merge", work.compact_all)
        disk.fail("sync", ".table")
        merge()
        assert work.error is not None
        disk.heal()
        merge()
        assert work.error is None and sum(name.endswith(".table") for name in disk.list_dir("/db")) == 1


def test_space_that_is_freed_after_a_loan_goes_to_the_reserve_at_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def free_inputs() -> bool:
        disk["available"] = 2 << 20
        return False

    disk = {"available": 2 << 20}
    monkeypatch.setattr(background, "FOLDER_CHECK_MS", 3_600_000)
    monkeypatch.setattr(reserve, "LOOK_S", math.inf)
    monkeypatch.setattr(reserve, "_reserves", {})
    monkeypatch.setattr(
        reserve, "free_bytes", lambda _: disk["available"] - sum(one.held_bytes for one in reserve._reserves.values())
    )
    with phantomdb.open(tmp_path) as db:
        work = db.store.background
        whole = work.reserve.held_bytes
        with work.reserve.lent():
            disk["available"] = 0
        assert work.reserve.held_bytes == 0 < whole
        work._attempt("merge", free_inputs)
        assert work.reserve.held_bytes == whole


def test_a_failed_compaction_leaves_no_table_of_its_earlier_parts() -> None:
    disk = FaultyFileSystem(MemoryFileSystem())
    with phantomdb.open("/db", file_system=disk, table_bytes=64 << 10, level0_compaction_count=9) as db:
        for _ in range(2):
            db.kv.write({b"%05d" % number: os.urandom(500) for number in range(2000)})
            db.compact()
        db.kv.write({b"00000": b"", b"99999": b""})
        db.flush()
        before = disk.list_dir("/db")
        disk.fail("sync", ".table", after=10)
        with pytest.raises(OSError):
            db.compact()
        assert disk.list_dir("/db") == before
