"""After a restore of any kind, a consumer gets exactly what it had not acknowledged, and then goes on."""

from __future__ import annotations

import subprocess
from contextlib import closing
from pathlib import Path

import pytest

import phantomdb
from phantomdb import errors
from phantomdb.backups.places import place_at
from phantomdb.backups.point_in_time import restore_as_of
from phantomdb.backups.restore import restore
from phantomdb.backups.writer import Writer
from phantomdb.core.storage import backlog
from phantomdb.core.storage.limits import FORMAT_OF_LARGE_VALUES
from phantomdb.core.storage.timestamps import moment_of
from phantomdb.core.support import clock
from phantomdb.query.tables.sharding import shard_tables
from tests.simulator.local_groups import LocalGroups
from tests.support.paths import TESTS

pytestmark = pytest.mark.slow
CHANGES = (
    "INSERT INTO item VALUES (3, 'c'), (1, repeat('long', 5000)), (2, 'b')",
    "UPDATE item SET name = 'd' WHERE id = 2; INSERT INTO item VALUES (9, 'brief'); DELETE FROM item WHERE id = 9",
    "ALTER TABLE item ADD price int DEFAULT 7",
    "DELETE FROM item WHERE id = 1",
    "TRUNCATE item; INSERT INTO item VALUES (5, 'e'), (4, 'f')",
    "CREATE TABLE next AS TABLE item; DROP TABLE item; ALTER TABLE next RENAME TO item",
    "UPDATE item SET name = 'g'",
)


def pending(db, name, *, acks=False):
    found = []
    with db.changes(["item"], consumer=name, timeout_s=0) as batches:
        for batch in batches:
            found += [(batch.timestamp, change.old, change.new) for change in batch.changes]
            if acks:
                batch.ack()
    return found


def backlogs(db):
    return {name: pending(db, name) for name in ("away", "behind", "current")}


def change(db, texts):
    for text in texts:
        db.sql(text)
        db.kv.put(b"last", text.encode())
        pending(db, "current", acks=True)
        if text is CHANGES[1]:
            pending(db, "behind", acks=True)


def require_restored(folder, expected, last):
    with phantomdb.open(folder, retention_s=0) as db:
        db.compact()
        assert backlogs(db) == expected and db.kv.get(b"last") == last.encode()
        db.sql("INSERT INTO item VALUES (77)")
        assert [new[0] for _, _, new in pending(db, "current")] == [77]
        db.verify()


@pytest.fixture
def db(opened):
    database = opened(durability="none", retention_s=60)
    database.sql("CREATE TABLE item (id int PRIMARY KEY, name text); INSERT INTO item VALUES (0, 'a')")
    backlogs(database)
    return database


@pytest.mark.parametrize("before_base", [0, 3, 5])
def test_scheduled_backups_restore_the_backlogs_of_each_moment(db, tmp_path: Path, before_base) -> None:
    place, moments = place_at(str(tmp_path / "place")), []
    change(db, CHANGES[:before_base])
    db.flush()
    with closing(Writer(db.store, place)) as writer:
        writer.add_base()
        for texts in (CHANGES[before_base:6], CHANGES[6:]):
            change(db, texts)
            moments.append((db.timestamp, backlogs(db), texts[-1]))
        writer.add_changes()
    assert len(moments[1][1]["away"]) > len(moments[1][1]["behind"]) > 0
    for moment, expected, last in moments:
        restore(place, tmp_path / str(moment), moment)
        require_restored(tmp_path / str(moment), expected, last)


@pytest.mark.parametrize("way", ["copy", "rewrite"])
def test_a_single_backup_restores_the_backlogs_of_an_earlier_moment(db, tmp_path: Path, way) -> None:
    change(db, CHANGES[:5])
    moment, expected = db.timestamp, backlogs(db)
    change(db, CHANGES[5:])
    db.checkpoint(tmp_path / "backup")
    with phantomdb.open(tmp_path / "backup", read_only=True) as backup:
        if way == "copy":
            backup.copy(tmp_path / "new", as_of=moment).close()
        else:
            restore_as_of(backup, tmp_path / "new", moment)
    require_restored(tmp_path / "new", expected, CHANGES[4])


@pytest.mark.parametrize("way", ["single", "scheduled"])
def test_a_backup_of_sharded_tables_has_the_backlogs(tmp_path: Path, way) -> None:
    with phantomdb.open(tmp_path / "db", durability="none") as db, closing(LocalGroups(db.store, 4)):
        shard_tables(db.queries.tables)
        db.sql("CREATE TABLE item (name text, id int PRIMARY KEY) PARTITION BY HASH (name)")
        backlogs(db)
        change(db, ["INSERT INTO item SELECT n, n FROM generate_series(9, 1, -1) n"])
        change(db, [text := "UPDATE item SET name = id + 1 WHERE id = 5; DELETE FROM item WHERE id = 2"])
        expected = backlogs(db)
        assert [(new or old)[1] for _, old, new in expected["away"]] == [*range(9, 0, -1), 5, 2]
        if way == "single":
            db.checkpoint(tmp_path / "new")
        else:
            with closing(Writer(db.store, place := place_at(str(tmp_path / "place")))) as writer:
                writer.add_base(ask=lambda orders: [None] * len(orders))
            restore(place, tmp_path / "new")
    with phantomdb.open(tmp_path / "new") as new:
        assert backlogs(new) == expected and new.kv.get(b"last") == text.encode()


def test_the_oldest_moment_of_the_retention_window_has_its_backlogs(db, tmp_path: Path, monkeypatch) -> None:
    change(db, CHANGES[:1])
    while (moment := db.timestamp) >> 18 <= pending(db, "away")[0][0] >> 18:  # until a later millisecond
        db.kv.put(b"last", b"tick")
    expected = backlogs(db)
    for name in expected:
        pending(db, name, acks=True)
    with monkeypatch.context() as later:
        later.setattr(clock, "unix_ns", lambda: int((moment_of(moment).timestamp() + db.options.retention_s) * 1e9))
        db.compact()
    restore_as_of(db, tmp_path / "new", moment)
    with phantomdb.open(tmp_path / "new") as new:
        assert backlogs(new) == expected


@pytest.mark.parametrize("cause", ["too far behind", "not finalized"])
def test_a_consumer_whose_backlog_is_not_in_the_base_is_lost(
    opened, tmp_path: Path, monkeypatch, caplog, cause
) -> None:
    db = opened(consumer_lag_bytes=10_000)
    db.sql("CREATE TABLE item (id int PRIMARY KEY, name text)")
    pending(db, "away")
    change(db, CHANGES[:1])
    if cause == "too far behind":
        monkeypatch.setattr(backlog, "BACKLOG_BYTES", 0)
    else:
        monkeypatch.setattr(db.store, "allowed_format", lambda: FORMAT_OF_LARGE_VALUES)
    with closing(Writer(db.store, place := place_at(str(tmp_path / "place")))) as writer:
        writer.add_base()
    restore(place, tmp_path / "new")
    with phantomdb.open(tmp_path / "new") as new:
        assert new.sql("SELECT count(*) FROM item").scalar() == 3
        with pytest.raises(errors.ConsumerLost):
            pending(new, "away")
        if cause == "too far behind":
            assert pending(new, "current") == [] and "too far behind" in caplog.text


def test_the_stored_sample_of_a_base_has_its_backlog(tmp_path: Path) -> None:
    subprocess.run(["tar", "xf", TESTS / "samples/consumers-format-8.tar.xz", "-C", tmp_path], check=True)
    restore(place_at(str(tmp_path / "backups")), tmp_path / "new")
    with phantomdb.open(tmp_path / "db") as db, phantomdb.open(tmp_path / "new") as new:
        assert pending(new, "mailer") == pending(db, "mailer") != []
