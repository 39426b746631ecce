"""An open database touches only the folder that it locked, and after close() none."""

from __future__ import annotations

import contextlib
import gc
import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from phantomdb.core.errors import DatabaseClosed, PhantomError, ReadOnlyDatabase
from phantomdb.core.storage.limits import KV_PREFIX
from phantomdb.core.storage.options import Options
from phantomdb.core.storage.store import Store
from tests.support.waiting import until


def contents(folder: Path) -> dict[str, bytes]:
    return {file.name: file.read_bytes() for file in folder.iterdir()}


def empty(folder: Path) -> None:
    (folder / "LOCK").unlink()  # first, or the log may grow meanwhile
    for file in folder.iterdir():
        file.unlink()


def remove(folder: Path) -> None:
    empty(folder)
    folder.rmdir()


def rename(folder: Path) -> None:
    folder.rename(folder.with_name("old"))


def open_files(folder: Path) -> list[str]:
    return [name for name in map(os.path.realpath, Path("/proc/self/fd").iterdir()) if name.startswith(str(folder))]


@pytest.mark.parametrize("how", [remove, empty, rename])
def test_a_backup_in_its_place_is_left_alone(tmp_path: Path, how: Callable[[Path], None]) -> None:
    folder = tmp_path / "data"
    with Store.open(folder) as db:
        db.kv.put(b"a", b"saved")
        db.checkpoint(tmp_path / "backup")
        db.kv.put(b"a", b"later")
        how(folder)
        shutil.copytree(tmp_path / "backup", folder, dirs_exist_ok=True)
        for work in (lambda: db.kv.put(b"b", os.urandom(1 << 20)), db.flush, db.compact):
            with contextlib.suppress(PhantomError):
                work()
    assert contents(folder) == contents(tmp_path / "backup")


def test_a_database_goes_on_in_its_renamed_folder(tmp_path: Path) -> None:
    with Store.open(tmp_path / "data") as db:
        db.kv.put(b"a", b"1")
        rename(tmp_path / "data")
        db.kv.put(b"b", bytes(1 << 20))
        db.compact()
        db.checkpoint(tmp_path / "backup")
    assert not (tmp_path / "data").exists()
    for name in ("old", "backup"):
        with Store.open(tmp_path / name) as db:
            assert [key for key, _ in db.kv.scan()] == [b"a", b"b"]


def test_writes_stop_in_a_removed_folder(tmp_path: Path) -> None:
    def is_refused() -> bool:
        try:
            db.kv.put(b"a", b"1")
        except ReadOnlyDatabase as error:
            return "removed" in str(error)
        return False

    with Store.open(tmp_path / "data", Options(durability="interval")) as db:
        remove(tmp_path / "data")
        until(is_refused)


def test_close_does_not_miss_a_removed_folder(tmp_path: Path) -> None:
    with Store.open(tmp_path / "data"):
        remove(tmp_path / "data")
    assert not (tmp_path / "data").exists()


def test_open_finds_the_backup_in_an_emptied_folder(tmp_path: Path) -> None:
    with Store.open(tmp_path / "data") as db:
        db.checkpoint(tmp_path / "backup")
        db.kv.put(b"a", b"later")
        empty(tmp_path / "data")
        shutil.copytree(tmp_path / "backup", tmp_path / "data", dirs_exist_ok=True)
        with Store.open(tmp_path / "data") as restored:
            assert restored.kv.get(b"a") is None


@pytest.mark.slow
def test_close_leaves_no_file_open_and_old_readers_remove_none(tmp_path: Path) -> None:
    folder = tmp_path / "data"
    db = Store.open(folder)
    db.ingest(KV_PREFIX, ((b"%06d" % number, bytes(100)) for number in range(20_000)))
    db.kv.put(b"large", os.urandom(1 << 20))
    db.checkpoint(tmp_path / "backup")
    unfinished = db.kv.scan()
    next(unfinished)
    db.compact()  # the scan's tables are to be removed when it ends
    db.close()
    assert open_files(folder) == []
    shutil.rmtree(folder)
    shutil.copytree(tmp_path / "backup", folder)
    with pytest.raises(DatabaseClosed):
        list(unfinished)
    del db, unfinished
    gc.collect()
    assert contents(folder) == contents(tmp_path / "backup")


@pytest.mark.slow
def test_open_waits_for_a_program_that_is_closing(tmp_path: Path) -> None:
    program = (
        "import sys, time; from phantomdb.core.storage.store import Store; db = Store.open(sys.argv[1]); "
        "db.announce_close(); "
        "print(flush=True); time.sleep(0.5); db.kv.put(b'a', b'1'); db.close()"
    )
    with subprocess.Popen([sys.executable, "-c", program, tmp_path], stdout=subprocess.PIPE) as other:
        assert other.stdout is not None and other.stdout.readline()
        with Store.open(tmp_path) as db:
            assert db.kv.get(b"a") == b"1"
