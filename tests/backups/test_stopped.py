"""A restore or a backup that is stopped leaves nothing that opens, and can be run again."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest

import phantomdb
from phantomdb.backups.places import Folder
from phantomdb.backups.point_in_time import restore_as_of
from phantomdb.backups.restore import restore
from phantomdb.backups.writer import Writer
from phantomdb.core.errors import CorruptionError, DatabaseLocked
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.core.storage.repair import repair
from phantomdb.core.storage.verification import verify
from tests.support.backups import back_up

PAIRS = {b"small": b"1", b"large": bytes(5000)}
WAYS: dict[str, Callable[[phantomdb.Database], None]] = {
    "checkpoint": lambda db: db.checkpoint("/copy"),
    "as of": lambda db: restore_as_of(db, "/copy", db.timestamp),
}


@pytest.mark.slow
@pytest.mark.heavy
@pytest.mark.parametrize("mode", ["kept", "lost", "torn"])
@pytest.mark.parametrize("way", WAYS)
def test_a_crash_at_any_step_leaves_the_whole_copy_or_none(way: str, mode: str) -> None:
    disk, images = MemoryFileSystem(), []
    with phantomdb.open("/db", file_system=disk, log_segment_bytes=1 << 16) as db:
        db.kv.write(PAIRS)
        db.flush()

        def crash(number: int, operation: str, path: str) -> None:
            if path.startswith("/copy") and operation in ("sync_dir", "rename", "unlink", "link"):
                images.append(disk.crash_image(mode, seed=number))

        disk.before_operation = crash
        WAYS[way](db)
        disk.before_operation = None
        images.append(disk.crash_image(mode, seed=0))
    repeated = 0
    for image in images:
        if not image.exists("/copy/CURRENT") or image.exists("/copy/UNFINISHED"):
            assert image is not images[-1]
            if image.exists("/copy") and image.list_dir("/copy"):
                with pytest.raises(CorruptionError, match="run that command again"):
                    phantomdb.open("/copy", file_system=image)
                repeated += 1
            with phantomdb.open("/db", file_system=image) as db:
                WAYS[way](db)
        with phantomdb.open("/copy", file_system=image, create=False) as copy:
            assert dict(copy.kv.scan()) == PAIRS
    assert repeated


def test_what_a_killed_restore_of_an_archive_leaves_is_refused_and_replaced(tmp_path: Path) -> None:
    place, target, left = Folder(str(tmp_path / "archive")), tmp_path / "new", []
    with phantomdb.open(tmp_path / "db") as db:
        for key, value in PAIRS.items():
            db.kv.put(key, value)
            back_up(db, place)

    def kill(_what: str, done: int, _total: int) -> None:
        left.append(shutil.copytree(target, tmp_path / f"left{done}", ignore=shutil.ignore_patterns("*.log")))
        if not done:
            with pytest.raises(DatabaseLocked):  # a second restore must not remove the first one's files
                restore(place, target)

    restore(place, target, progress=kill)
    assert len(left) == 3
    for folder in left:
        for use in (phantomdb.open, lambda path: phantomdb.open(path, read_only=True), verify, repair):
            with pytest.raises(CorruptionError, match="was stopped"):
                use(folder)
        restore(place, folder)
        with phantomdb.open(folder) as db:
            assert dict(db.kv.scan()) == PAIRS


def test_a_new_volume_counts_as_an_empty_folder(tmp_path: Path) -> None:
    place = Folder(str(tmp_path / "archive"))
    for volume in ("restored", "saved"):
        (tmp_path / volume / "lost+found").mkdir(parents=True)
    with phantomdb.open(tmp_path / "db") as db:
        db.kv.write(PAIRS.items())
        back_up(db, place)
        db.checkpoint(tmp_path / "saved")
    restore(place, tmp_path / "restored")
    for volume in ("restored", "saved"):
        with phantomdb.open(tmp_path / volume) as db:
            assert dict(db.kv.scan()) == PAIRS and (tmp_path / volume / "lost+found").is_dir()


def test_a_restore_goes_on_if_the_server_replaces_its_base_meanwhile(tmp_path: Path) -> None:
    place = Folder(str(tmp_path / "archive"))
    with phantomdb.open(tmp_path / "db") as db, closing(Writer(db.store, place, keep_s=0)) as writer:
        db.kv.write(PAIRS.items())
        writer.add_base()
        outdated = writer.base

        def replace_base(*_: object) -> None:
            if writer.base == outdated:
                db.kv.put(b"later", b"2")
                writer.add_base()
                writer.remove_outdated()

        restore(place, tmp_path / "restored", progress=replace_base)
    assert outdated.name not in place.sizes()
    with phantomdb.open(tmp_path / "restored") as db:
        assert dict(db.kv.scan()) == {**PAIRS, b"later": b"2"}
