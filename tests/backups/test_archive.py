"""Writing an archive and restoring from it, without a server."""

from __future__ import annotations

import random
import threading
from collections.abc import Iterator
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path

import pytest

import phantomdb
from phantomdb.backups import writer as writing
from phantomdb.backups.contents import Contents
from phantomdb.backups.places import Folder, place_at
from phantomdb.backups.restore import restore
from phantomdb.backups.verification import verify
from phantomdb.backups.writer import NoRoomForBase, Writer
from phantomdb.core.errors import (
    CorruptionError,
    DiskFull,
    FileAlreadyExists,
    InvalidArgument,
    SnapshotTooOld,
    StorageError,
)
from tests.support.backups import Limited, keys_at, restored
from tests.support.paths import TESTS

SAMPLE = TESTS / "samples" / "archive-1"


class Breaking(Folder):
    """After `whole` more writes, one leaves half its file under the final name, as a stream to S3 may."""

    whole, is_atomic = -1, False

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


def state(db: phantomdb.Database) -> object:
    return dict(db.kv.scan()), {name: list(db[name].find()) for name in db.list_collection_names()}


@pytest.mark.slow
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
        assert copy.store.format == 6
        assert copy.sql("SELECT count(*) FROM pg_roles WHERE rolname = 'ann'").fetchone() == (1,)


@pytest.mark.slow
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


@pytest.mark.slow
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
    with closing(Writer(db.store, place, keep_s=0)) as writer:
        writer.add_base()
        writer.remove_outdated()
    assert len(place.sizes()) == 6  # the claim, the base and its parts
    assert keys_at(place) == before | {b"new": b""}


def test_pruning_keeps_the_files_that_retained_moments_need(
    db: phantomdb.Database, place: Folder, monkeypatch: pytest.MonkeyPatch
) -> None:
    moments = []
    with closing(Writer(db.store, place, keep_s=0)) as writer:
        for number in range(4):
            writer.add_base()
            db.kv.put(b"k", b"%d" % number)
            moments.append(db.timestamp)
        writer.add_changes()
        place.write("notes.txt", b"somebody else's")
        monkeypatch.setattr(writer.ages, "of", lambda base: 0 if base.end < moments[2] else -1)
        writer.remove_outdated()
    assert sorted(file.kind for file in Contents(place.sizes()).files) == sorted(["base", "changes", "part"] * 2)
    assert "notes.txt" in place.sizes()
    assert [keys_at(place, moment) for moment in moments[2:]] == [{b"k": b"2"}, {b"k": b"3"}]
    with pytest.raises(SnapshotTooOld, match="they have 20"):
        keys_at(place, moments[0])
    with pytest.raises(InvalidArgument, match="newest time"):
        keys_at(place, datetime(2999, 1, 1, tzinfo=UTC))


def test_stored_options_are_those_of_the_moment(tmp_path: Path, place: Folder) -> None:
    moments = {}
    with phantomdb.open(tmp_path / "db") as db:
        db.kv.put(b"k", b"")
    for retention_s in (100, 200, 300, 400):
        with phantomdb.open(tmp_path / "db", retention_s=retention_s) as db:
            if retention_s == 200:  # no server runs
                db.kv.put(b"k", b"200")
                moments[200] = db.timestamp
                continue
            with closing(Writer(db.store, place)) as writer:
                assert writer.needs_base
                if retention_s == 300:  # the server is stopped before its base
                    db.kv.put(b"k", b"300")
                    moments[300] = db.timestamp
                    writer.add_changes()
                else:
                    writer.add_base()
                    assert writer.base is not None and not writer.needs_base
                    moments[retention_s] = writer.base.end
    for retention_s, moment in [*moments.items(), (400, None)]:
        with restored(place, moment) as copy:
            assert copy.options.retention_s == retention_s


def test_a_full_place_gives_up_what_is_outdated(db: phantomdb.Database, tmp_path: Path) -> None:
    place = Limited(str(tmp_path / "archive"))
    db.kv.put(b"large", random.Random(1).randbytes(10_000))
    with closing(Writer(db.store, place)) as writer:
        writer.add_base()
        writer.add_base()
    place.room = sum(place.sizes().values())
    db.kv.put(b"small", b"")
    with pytest.raises(DiskFull):
        Writer(db.store, place, keep_s=3600)
    with closing(Writer(db.store, place, keep_s=0)) as writer:
        writer.add_changes()
    assert b"small" in keys_at(place)


def test_commits_are_uploaded_while_no_base_fits(db: phantomdb.Database, place: Folder) -> None:
    place = Limited(place.name)
    db.kv.write({b"%d" % number: random.Random(number).randbytes(3000) for number in range(5)})
    with closing(Writer(db.store, place, keep_s=0)) as writer:
        writer.add_base()
        before = place.sizes()
        place.room = sum(before.values()) + 8000
        with pytest.raises(NoRoomForBase):
            writer.add_base()
        assert place.sizes() == before

        def commit() -> None:
            db.kv.put(b"new", random.Random(9).randbytes(6000))
            writer.add_changes()

        with pytest.raises(NoRoomForBase, match="give way"):
            writer.add_base(commit)
    assert keys_at(place) == dict(db.kv.scan()) and b"new" in db.kv


@pytest.mark.parametrize("loss", ["the last base", "the last changes", "their end"])
def test_a_restore_is_never_old_without_a_word(db: phantomdb.Database, place: Folder, loss: str) -> None:
    place = Folder(place.name)
    for value in (b"1", b"2"):
        with closing(Writer(db.store, place, continues=False)) as writer:
            writer.add_base()
            db.kv.put(b"k", value)
            writer.add_changes()
            if loss == "the last changes":
                writer.seal()
    contents = Contents(place.sizes())
    lost = Path(place.name, (contents.bases[-1] if loss == "the last base" else contents.newest).name)
    if loss == "their end":
        lost.write_bytes(lost.read_bytes()[:-1])
    else:
        lost.unlink()
    with pytest.raises(CorruptionError, match="--at can restore") as caught:
        keys_at(place)
    offered = datetime.fromisoformat(str(caught.value).split()[-1])
    assert keys_at(place, offered) == {b"k": b"1"}
    with closing(Writer(db.store, place)) as writer:  # the next start mends it
        writer.add_changes()
        if writer.needs_base:
            writer.add_base()
    assert keys_at(place) == {b"k": b"2"}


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
    with pytest.raises(CorruptionError, match="--at can restore: 20"):
        restore(place, tmp_path / "new")
    assert not [*(tmp_path / "new").iterdir()]
    part.unlink()
    changes[0].unlink()
    with pytest.raises(CorruptionError, match="missing"):
        restore(place, tmp_path / "new")


def test_restore_refuses_to_overwrite_a_database(db: phantomdb.Database) -> None:
    with pytest.raises(FileAlreadyExists):
        restore(Folder(str(SAMPLE)), db.path)


@pytest.mark.parametrize("version", [1, 2, 3])
def test_the_stored_sample_is_restored(tmp_path: Path, version: int) -> None:
    sample = Folder(str(SAMPLE.with_name(f"archive-{version}")))
    assert verify(sample).problems == []
    restore(sample, tmp_path / "new")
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
