"""Database.copy(): an independent database in memory or in a folder, as of now or of a moment."""

from __future__ import annotations

import os
import random
import resource
import shutil
import threading
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path

import pytest

import phantomdb
from phantomdb.core.errors import DatabaseClosed, FileAlreadyExists, InvalidArgument, SnapshotTooOld, StorageError
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.core.storage.history import history_of

PLACES = ["memory", "folder"]
Place = Callable[[], str]


def places(kind: str, top: Path) -> Place:
    numbers = iter(range(1000))
    return lambda: ":memory:" if kind == "memory" else f"{top}-{next(numbers)}"


@pytest.fixture(params=PLACES)
def original(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[phantomdb.Database]:
    with phantomdb.open(places(request.param, tmp_path / "original")(), durability="none", retention_s=3600) as db:
        yield db


@pytest.fixture(params=PLACES)
def place(request: pytest.FixtureRequest, tmp_path: Path) -> Place:
    return places(request.param, tmp_path / "copy")


def rows(db: phantomdb.Database) -> list[tuple[object, ...]]:
    return db.sql("SELECT * FROM item ORDER BY id").fetchall()


def test_neither_sees_what_the_other_does_later(original: phantomdb.Database, place: Place) -> None:
    original.sql("CREATE TABLE item (id serial PRIMARY KEY, name text UNIQUE); INSERT INTO item (name) VALUES ('a')")
    original["person"].insert_one({"_id": 1})
    with original.copy(place()) as copy:
        copy.sql("INSERT INTO item (name) VALUES ('of the copy'); CREATE TABLE extra (id integer)")
        original.sql("INSERT INTO item (name) VALUES ('of the original'); CREATE TABLE other (id text)")
        original["person"].delete_many({})
        assert rows(copy) == [(1, "a"), (2, "of the copy")]  # and the sequence has skipped nothing on either side
        assert rows(original) == [(1, "a"), (2, "of the original")]
        assert copy["person"].find_one() == {"_id": 1}
        assert sorted(copy.list_collection_names()) == ["extra", "item", "person"]
        assert sorted(original.list_collection_names()) == ["item", "other", "person"]
        with copy.copy(place()) as second:
            assert rows(second) == rows(copy)
            second.verify()


def test_new_tables_of_a_copy_get_their_ids_from_the_copy(original: phantomdb.Database, place: Place) -> None:
    original.sql("CREATE TABLE item (id integer PRIMARY KEY)")
    with original.copy(place()) as copy:
        original.close()
        copy.sql("CREATE TABLE extra AS SELECT 1 AS id")
        assert copy.sql("SELECT id FROM extra").scalar() == 1


def test_a_copy_outlives_the_files_of_its_original(original: phantomdb.Database, place: Place) -> None:
    values = {b"%03d" % number: os.urandom(number * 100) for number in range(100)}  # small and large ones
    original.kv.write(values.items())
    with original.copy(place()) as copy:
        original.kv.put(b"later", bytes(10_000))
        original.kv.delete_range(b"0", b"1")
        original.compact()
        original.close()
        if not original.store.is_in_memory:
            shutil.rmtree(original.path)
        assert dict(copy.kv.scan()) == values
        copy.kv.put(b"own", bytes(10_000))
        copy.compact()
        copy.verify()
        assert dict(copy.kv.scan()) == {**values, b"own": bytes(10_000)}


def test_an_open_transaction_stays_with_the_original(original: phantomdb.Database, place: Place) -> None:
    original.sql("CREATE TABLE item (id integer PRIMARY KEY); INSERT INTO item VALUES (1)")
    original.sql("BEGIN; UPDATE item SET id = 2; CREATE TABLE pending (id integer)")
    with original.copy(place()) as copy:
        original.sql("COMMIT")
        assert (rows(copy), rows(original), copy.list_collection_names()) == ([(1,)], [(2,)], ["item"])


@pytest.mark.slow
def test_copies_made_among_commits_have_whole_transactions(original: phantomdb.Database, place: Place) -> None:
    original.sql("CREATE TABLE item (id serial PRIMARY KEY)")
    is_over = threading.Event()

    def insert() -> None:
        while not is_over.is_set():
            original.sql("INSERT INTO item VALUES (DEFAULT); INSERT INTO item VALUES (DEFAULT)")

    writer = threading.Thread(target=insert)
    writer.start()
    try:
        for _ in range(5):
            with original.copy(place()) as copy:
                assert len(rows(copy)) % 2 == 0
                copy.sql("INSERT INTO item VALUES (DEFAULT)")  # its sequence is not behind its rows
    finally:
        is_over.set()
        writer.join()


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_a_copy_as_of_a_moment_has_the_keys_of_then(place: Place, seed: int) -> None:
    choose, model, states = random.Random(seed), {}, {}
    with phantomdb.open(":memory:", retention_s=3600, partitions=1 + seed, value_threshold_bytes=64) as db:
        for step in range(120):
            key, stop = sorted(b"%02d" % number for number in choose.sample(range(40), 2))
            match choose.choice(["put"] * 8 + ["delete", "delete", "range", "ingest", "flush", "flush", "compact"]):
                case "put":
                    model[key] = choose.randbytes(choose.choice([5, 200]))
                    db.kv.put(key, model[key])
                case "delete":
                    model.pop(key, None)
                    db.kv.delete(key)
                case "range":
                    model = {one: value for one, value in model.items() if not key <= one < stop}
                    db.kv.delete_range(key, stop)
                case "ingest":
                    model[key] = model[stop] = b"%d" % step
                    db.ingest([(key, model[key]), (stop, model[stop])])
                case maintenance:
                    getattr(db, maintenance)()
            states[db.timestamp] = dict(model)
        for moment in choose.sample(sorted(states.keys() - {0}), 8):
            with db.copy(place(), as_of=moment, durability="none") as copy:
                assert dict(copy.kv.scan()) == states[moment]
                copy.verify()
                copy.kv.put(b"new", bytes(200))
                copy.compact()
                assert dict(copy.kv.scan()) == {**states[moment], b"new": bytes(200)}
        assert dict(db.kv.scan()) == model


def test_a_dropped_table_is_back_in_a_copy_as_of_before(original: phantomdb.Database, place: Place) -> None:
    original.sql("CREATE TABLE item (id serial PRIMARY KEY); INSERT INTO item VALUES (DEFAULT)")
    before = datetime.now(UTC)
    original.sql("DROP TABLE item")
    with original.copy(place(), as_of=before) as copy:
        copy.sql("INSERT INTO item VALUES (DEFAULT)")
        assert len(rows(copy)) == 2


def test_a_moment_that_is_gone_is_refused_and_leaves_no_folder(tmp_path: Path) -> None:
    with phantomdb.open(":memory:", retention_s=0) as db:
        db.kv.put(b"key", b"old")
        moment = db.timestamp
        db.kv.put(b"key", b"new")
        db.compact()
        with pytest.raises(SnapshotTooOld, match="oldest time that is kept is 20.*retention_s"):
            db.copy(tmp_path / "copy", as_of=moment)
    assert not (tmp_path / "copy").exists()


def test_tables_that_are_older_than_the_moment_are_shared(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path / "data") as db:
        db.ingest((b"%06d" % number, os.urandom(100)) for number in range(10_000))
        moment = db.timestamp
        db.kv.put(b"000001", b"later")
        db.copy(tmp_path / "copy", as_of=moment).close()
        with db.copy(as_of=moment) as copy:
            assert copy.kv.get(b"000001") != b"later"
    assert {file.stat().st_nlink for file in (tmp_path / "copy").glob("*.table")} == {2}


def test_copies_in_memory_open_a_file_once_and_close_it(tmp_path: Path) -> None:
    def open_tables() -> int:
        return sum(os.path.samestat(table.stat(), status) for status in _open_files())

    with phantomdb.open(tmp_path / "data") as db:
        db.kv.put(b"key", b"value")
        copies = [db.copy() for _ in range(3)]
    [table] = (tmp_path / "data").glob("*.table")
    assert open_tables() == 1
    for copy in copies:
        copy.close()
    assert open_tables() == 0


def _open_files() -> Iterator[os.stat_result]:
    for name in os.listdir("/dev/fd"):
        try:
            yield os.fstat(int(name))
        except OSError:  # that of the listing
            continue


def test_a_copy_in_memory_says_when_it_needs_more_open_files(tmp_path: Path) -> None:
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    with phantomdb.open(tmp_path / "data", table_bytes=64 << 10) as db:
        db.ingest((b"%06d" % number, os.urandom(1000)) for number in range(4000))
        lowest_free = os.dup(0)
        os.close(lowest_free)
        resource.setrlimit(resource.RLIMIT_NOFILE, (lowest_free + 10, limits[1]))
        try:
            with pytest.raises(StorageError, match="ulimit -n"):
                db.copy()
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, limits)


def test_a_copy_begins_a_history_of_the_same_database(original: phantomdb.Database, place: Place) -> None:
    own = history_of(original.store)
    with original.copy(place()) as copy:
        assert history_of(copy.store).database == own.database
        assert history_of(copy.store).id != own.id


def test_a_copy_has_the_options_of_its_original_unless_given(original: phantomdb.Database, place: Place) -> None:
    with original.copy(place()) as same, original.copy(place(), retention_s=5, durability="commit") as other:
        assert (same.options.retention_s, same.options.durability) == (3600, "none")
        assert (other.options.retention_s, other.options.durability) == (5, "commit")


def test_a_copy_of_a_database_that_is_only_read_can_be_changed(tmp_path: Path, place: Place) -> None:
    with phantomdb.open(tmp_path / "data") as db:
        db.sql("CREATE TABLE item (id serial PRIMARY KEY); INSERT INTO item VALUES (DEFAULT)")
    with phantomdb.open(tmp_path / "data", read_only=True) as db:
        copy = db.copy(place())
    with copy:
        copy.sql("INSERT INTO item VALUES (DEFAULT)")
        assert rows(copy) == [(1,), (2,)]


def test_wrong_targets_and_a_closed_original_are_refused(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path / "data") as db:
        with pytest.raises(FileAlreadyExists):
            db.copy(tmp_path / "data")
        with pytest.raises(InvalidArgument, match="has no name"):
            db.copy(":memory:mine")
        with pytest.raises(TypeError, match="did you mean 'durability'"):
            db.copy(tmp_path / "copy", durabilty="none")
        assert not (tmp_path / "copy").exists()
    with pytest.raises(DatabaseClosed):
        db.copy()


@pytest.mark.slow
def test_a_power_cut_leaves_a_whole_copy_or_one_that_does_not_open() -> None:
    disk, images = MemoryFileSystem(), []
    with phantomdb.open("/data", file_system=disk) as db:
        db.kv.put(b"key", bytes(10_000))
        moment = db.timestamp
        db.kv.put(b"key", b"later")
        disk.before_operation = lambda number, *_: images.append(disk.crash_image("torn", number))
        db.checkpoint("/copy", as_of=moment)
        disk.before_operation = None
        images.append(disk.crash_image("lost"))
    found = []
    for image in images:
        with phantomdb.open("/data", file_system=image) as db:
            assert db.kv.get(b"key") == b"later"
        try:
            with phantomdb.open("/copy", file_system=image, create=False) as copy:
                found.append(copy.kv.get(b"key"))
        except phantomdb.PhantomError:
            found.append("refused")
    assert (found[0], found[-1], set(found)) == ("refused", bytes(10_000), {"refused", bytes(10_000)})
