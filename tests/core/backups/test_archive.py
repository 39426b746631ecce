"""Writing an archive and restoring from it, without a server."""

from __future__ import annotations

import random
import threading
from collections.abc import Iterator
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from tempfile import mkdtemp

import pytest

import phantomdb
from phantomdb.core.backups import writer as writing
from phantomdb.core.backups.archive import Contents
from phantomdb.core.backups.places import Folder, place_at
from phantomdb.core.backups.restore import restore
from phantomdb.core.backups.writer import Writer
from phantomdb.core.errors import CorruptionError, FileAlreadyExists, InvalidArgument, SnapshotTooOld, StorageError
from phantomdb.core.storage.store import commit_clock_ts
from phantomdb.core.storage.timestamps import AsOf
from tests.support.paths import TESTS

SAMPLE = TESTS / "samples" / "archive-1"


class Breaking(Folder):
    """After `whole` more writes, one leaves half its file under the final name, as a stream to S3 may."""

    whole = -1

    def write(self, name: str, data: bytes) -> None:
        self.whole -= 1
        if self.whole == -1:
            super().write(name, data[: len(data) // 2])
            raise StorageError("broken off")
        super().write(name, data)


@pytest.fixture
def db(tmp_path: Path) -> Iterator[phantomdb.Database]:
    with phantomdb.open(tmp_path / "db", durability="none", retention_s=0) as opened:
        yield opened


@pytest.fixture
def place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Breaking:
    monkeypatch.setattr(writing, "FILE_BYTES", 2000)
    return Breaking(str(tmp_path / "archive"))


def restored(place: Folder, as_of: AsOf = None) -> phantomdb.Database:
    restore(place, folder := mkdtemp(dir=Path(place.name).parent), as_of)
    return phantomdb.open(folder)


def keys_at(place: Folder, as_of: AsOf = None) -> dict[bytes, bytes]:
    with restored(place, as_of) as copy:
        return dict(copy.kv.scan())


def state(db: phantomdb.Database) -> object:
    return dict(db.kv.scan()), {name: list(db[name].find()) for name in db.list_collection_names()}


def test_restore_reaches_every_moment_without_retained_versions(db: phantomdb.Database, place: Folder) -> None:
    steps = [
        lambda: db.sql("CREATE TABLE t (id serial PRIMARY KEY, v text); INSERT INTO t (v) VALUES ('a'), ('b')"),
        lambda: db.sql("CREATE INDEX ON t (v); UPDATE t SET v = 'c' WHERE id = 1"),
        lambda: db["notes"].insert_one({"_id": 1, "text": random.Random(1).randbytes(100_000).hex()}),
        lambda: db["notes"].update_one({"_id": 1}, {"$set": {"text": "short"}}),
        lambda: db.ingest((b"%03d" % number, b"v") for number in range(100)),
        lambda: db.kv.delete_range(b"050"),
        lambda: db.sql("ALTER TABLE t ADD n int DEFAULT 7; TRUNCATE t; INSERT INTO t (v) VALUES ('d')"),
        lambda: db.sql("DROP TABLE t"),
    ]
    moments = []
    with closing(Writer(db.store, place)) as writer:
        writer.add_base()
        for number, step in enumerate(steps):
            step()
            moments.append((db.timestamp, state(db)))
            db.compact()
            if number == 4:
                writer.add_base()
        writer.add_changes()
        assert len(writer.contents().spans()) == 1
    for moment, expected in moments:
        with restored(place, moment) as copy:
            assert state(copy) == expected
            copy.verify()
    with restored(place, moments[-2][0]) as copy:
        assert copy.sql("INSERT INTO t (v) VALUES ('e') RETURNING id").fetchone()[0] > 3
        assert copy.options.retention_s == 0


def test_roles_come_back_with_the_format_that_they_need(db: phantomdb.Database, place: Folder) -> None:
    with closing(Writer(db.store, place)) as writer:
        writer.add_base()
        db.sql("CREATE ROLE ann")
        writer.add_changes()
    with restored(place) as copy:
        assert copy.store.format == 3
        assert copy.sql("SELECT count(*) FROM pg_roles WHERE rolname = 'ann'").fetchone() == (1,)


def test_commits_during_a_base_are_whole_at_every_moment(db: phantomdb.Database, place: Folder) -> None:
    db.sql("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t SELECT generate_series(-200, -1)")
    moments = []

    def commit() -> None:
        for number in range(1, 301):
            with db.transaction() as transaction:
                transaction.sql("INSERT INTO t VALUES (?)", [number])
                transaction.kv.put(b"last", b"%d" % number)
            moments.append(db.timestamp)

    with closing(Writer(db.store, place)) as writer:
        writer.add_base()
        (thread := threading.Thread(target=commit)).start()
        writer.add_base(writer.add_changes)
        thread.join()
        writer.add_changes()
    for number in (1, 100, 200, 300):
        with restored(place, moments[number - 1]) as copy:
            assert copy.sql("SELECT count(*) - 200, max(id) FROM t").fetchone() == (number, number)
            assert copy.kv.get(b"last") == b"%d" % number


@pytest.mark.parametrize("whole", range(5))
def test_an_upload_that_breaks_off_is_not_believed(db: phantomdb.Database, place: Breaking, whole: int) -> None:
    db.kv.write({b"%d" % number: bytes(2000) for number in range(3)})
    before = dict(db.kv.scan())
    with closing(Writer(db.store, place)) as writer:
        writer.add_base()
        db.kv.put(b"new", b"")
        place.whole = whole  # changes, three parts and more
        with pytest.raises(StorageError):
            writer.add_base()
    assert len(Contents(place.sizes()).bases) == 1
    assert keys_at(place) == (before | {b"new": b""} if whole else before)
    with closing(Writer(db.store, place)) as writer:
        writer.add_base()
        writer.remove_outdated(commit_clock_ts())
    assert len(place.sizes()) == 5
    assert keys_at(place) == before | {b"new": b""}


def test_pruning_keeps_the_files_that_retained_moments_need(db: phantomdb.Database, place: Folder) -> None:
    moments = []
    with closing(Writer(db.store, place)) as writer:
        for number in range(4):
            writer.add_base()
            db.kv.put(b"k", b"%d" % number)
            moments.append(db.timestamp)
        writer.add_changes()
        place.write("notes.txt", b"somebody else's")
        writer.remove_outdated(moments[2] - 1)
    assert sorted(file.kind for file in Contents(place.sizes()).files) == sorted(["base", "changes", "part"] * 2)
    assert "notes.txt" in place.sizes()
    assert [keys_at(place, moment) for moment in moments[2:]] == [{b"k": b"2"}, {b"k": b"3"}]
    with pytest.raises(SnapshotTooOld, match="they have 20"):
        keys_at(place, moments[0])
    with pytest.raises(InvalidArgument, match="newest moment"):
        keys_at(place, datetime(2999, 1, 1, tzinfo=UTC))


def test_a_database_goes_on_with_its_series_and_a_restored_one_begins_another(tmp_path: Path, place: Folder) -> None:
    with phantomdb.open(tmp_path / "db") as db, closing(Writer(db.store, place)) as writer:
        writer.add_base()
        db.kv.put(b"a", b"")
        fork = db.timestamp
        db.kv.put(b"b", b"")
        writer.add_changes()
        db.kv.put(b"c", b"")
        missed = db.timestamp
    with phantomdb.open(tmp_path / "db") as db, closing(Writer(db.store, place)) as writer:
        assert writer.base is not None
        writer.add_changes()
    with restored(place, fork) as db, closing(Writer(db.store, place)) as writer:
        assert writer.base is None
        writer.add_base()
        db.kv.put(b"d", b"")
        writer.add_changes()
    assert [*keys_at(place, missed)] == [b"a", b"b", b"c"]
    assert [*keys_at(place)] == [b"a", b"d"]


def test_two_writers_of_one_history_may_overlap(db: phantomdb.Database, place: Folder) -> None:
    with closing(Writer(db.store, place)) as old:
        old.add_base()
        db.kv.put(b"k", b"0")
        old.add_changes()
        with closing(Writer(db.store, place)) as new:
            assert new.base == old.base
            for number, writer in enumerate((old, new, old, new), 1):
                db.kv.put(b"k", b"%d" % number)
                writer.add_changes()
    assert keys_at(place) == {b"k": b"4"}


def test_restore_falls_back_or_fails_on_damaged_files(db: phantomdb.Database, place: Folder, tmp_path: Path) -> None:
    with closing(Writer(db.store, place)) as writer:
        for value in (b"1", b"2"):
            writer.add_base()
            db.kv.put(b"k", value)
        writer.add_changes()
    [part], changes = (sorted(Path(place.name).glob(f"*-{kind}-*")) for kind in ("part", "changes"))
    part.write_bytes(part.read_bytes()[:-1] + b"?")
    assert keys_at(place) == {b"k": b"2"}  # from the earlier base
    changes[0].write_bytes(changes[1].read_bytes())
    with pytest.raises(CorruptionError):
        restore(place, tmp_path / "new")
    assert not [*(tmp_path / "new").iterdir()]
    part.unlink()
    changes[0].unlink()
    with pytest.raises(CorruptionError, match="missing"):
        restore(place, tmp_path / "new")


def test_restore_refuses_to_overwrite_a_database(db: phantomdb.Database) -> None:
    with pytest.raises(FileAlreadyExists):
        restore(Folder(str(SAMPLE)), db.path)


def test_the_stored_sample_is_restored(tmp_path: Path) -> None:
    restore(Folder(str(SAMPLE)), tmp_path / "new")
    with phantomdb.open(tmp_path / "new") as db:
        assert db.sql("SELECT * FROM t").fetchall() == [(2, "changes")]


@pytest.mark.parametrize(
    "url",
    [
        "",
        "ftp://127.0.0.1/x",
        "s3://",
        "s3://bucket",
        "s3://bucket?endpoint=127.0.0.1",
        "s3://[",
        "s3://bucket?endpoint=http://127.0.0.1:1&secret=hidden",
        "s3://key:hidden@bucket?endpoint=http://127.0.0.1:1",
    ],
)
def test_a_wrong_place_is_refused_without_quoting_it(url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("AWS_ENDPOINT_URL", raising=False)
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_EC2_METADATA_DISABLED"):
        monkeypatch.setenv(name, "true")
    with pytest.raises(InvalidArgument) as caught:
        place_at(url)
    assert "hidden" not in str(caught.value)
