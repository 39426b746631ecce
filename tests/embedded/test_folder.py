"""What is in a database's folder, or beside a file that is written, and is not the database's: it stays as it is."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

import phantomdb
from phantomdb.core.errors import CorruptionError, FileAlreadyExists, FileMissing, StorageError
from phantomdb.core.storage.filesystems import FaultyFileSystem, MemoryFileSystem
from phantomdb.core.storage.repair import repair
from phantomdb.core.storage.verification import verify
from phantomdb.core.support.temporary import TemporaryFolder
from phantomdb.query.roles import Role
from phantomdb.server import keys

TEXT = "a week of work"
OTHERS = [
    "notes.tmp",
    "000000000009.tmp",
    "prices.table",
    "a.values",
    "app.log",
    "202612221530.log",
    "202612221530.table",
    "MANIFEST",
    "keys.tmp",
    "CURRENT.bak",
]


def put(folder: Path, names: list[str]) -> Callable[[], bool]:
    """Whether the files are as they were."""
    for name in names:
        (folder / name).write_text(TEXT)
    return lambda: all((folder / name).read_text() == TEXT for name in names)


def damage(folder: Path) -> None:
    table = min(folder.glob("0*.table"))
    data = bytearray(table.read_bytes())
    data[10] ^= 255
    table.write_bytes(data)


def test_compaction_repair_and_checkpoint_leave_foreign_files_alone(tmp_path: Path) -> None:
    are_there = put(tmp_path, OTHERS)
    for number in range(3):
        with phantomdb.open(tmp_path) as db:
            db.kv.put(b"%d" % number, b"v")
            db.flush()
            db.compact()
    keys.add(tmp_path, "somebody", Role.READER)
    verify(tmp_path)
    damage(tmp_path)
    assert not repair(tmp_path).is_clean
    assert are_there()
    with phantomdb.open(tmp_path) as db:
        db.checkpoint(tmp_path / "copy")
    assert are_there()


@pytest.mark.parametrize("name", ["CURRENT", "LOCK", "FORMAT"])
def test_files_that_have_our_names_are_not_replaced(tmp_path: Path, name: str) -> None:
    are_there = put(tmp_path, [name])
    with pytest.raises((FileAlreadyExists, CorruptionError)):
        phantomdb.open(tmp_path)
    assert are_there()


def test_a_database_of_another_program_is_left_alone(tmp_path: Path) -> None:
    """LevelDB's files."""
    are_there = put(tmp_path, ["MANIFEST-000004", "000003.log", "000005.ldb"])
    (tmp_path / "CURRENT").write_text("MANIFEST-000004\n")
    (tmp_path / "LOCK").touch()
    with pytest.raises(FileAlreadyExists, match="in use by another program"):
        phantomdb.open(tmp_path)
    for work in (verify, repair):
        with pytest.raises(FileMissing):
            work(tmp_path)
    assert are_there() and (tmp_path / "LOCK").read_bytes() == b""


def test_a_log_without_current_is_no_new_database(tmp_path: Path) -> None:
    with phantomdb.open(tmp_path) as db:
        db.kv.put(b"a", b"1")
        copied = {path.name: path.read_bytes() for path in tmp_path.glob("*.log")}  # before the log is emptied
    (tmp_path / "CURRENT").unlink()
    for name, data in copied.items():
        (tmp_path / name).write_bytes(data)
    with pytest.raises(CorruptionError, match="repair"):
        phantomdb.open(tmp_path)
    repair(tmp_path)
    with phantomdb.open(tmp_path) as db:
        assert db.kv.get(b"a") == b"1"


def test_a_failed_checkpoint_removes_only_its_own_files() -> None:
    disk = FaultyFileSystem(MemoryFileSystem())
    with phantomdb.open("/db", file_system=disk) as db:
        db.kv.put(b"a", b"1")

        class Busy(Exception):
            pass

        def write_beside(_number: int, operation: str, path: str) -> None:
            if operation == "rename" and path.startswith("/copy/CURRENT"):
                raise Busy

        disk.inner.before_operation = write_beside
        with pytest.raises((Busy, StorageError)):
            db.checkpoint("/copy")
        disk.inner.before_operation = None
        assert disk.list_dir("/copy") == []


def test_export_writes_through_symlinks_and_pipes_and_spares_other_files(tmp_path: Path) -> None:
    are_there = put(tmp_path, ["item.csv.part", "item.csv.tmp"])
    (tmp_path / "real.csv").write_text("old")
    os.chmod(tmp_path / "real.csv", 0o600)
    (tmp_path / "item.csv").symlink_to("real.csv")
    with phantomdb.open(tmp_path / "db") as db:
        db.sql(f"COPY (SELECT 1) TO '{tmp_path}/item.csv'")
        assert are_there()
        assert (tmp_path / "item.csv").is_symlink() and (tmp_path / "real.csv").read_text() == "1\n"
        assert (tmp_path / "real.csv").stat().st_mode & 0o777 == 0o600
        os.mkfifo(tmp_path / "pipe")
        reader = subprocess.Popen(["cat", tmp_path / "pipe"], stdout=subprocess.PIPE)
        db.sql(f"COPY (SELECT 2) TO '{tmp_path}/pipe'")
        assert reader.communicate(timeout=120)[0] == b"2\n" and (tmp_path / "pipe").is_fifo()


# -------------------------------------------------------------------- what a killed program left

KILLED = """
import os, signal, phantomdb
from phantomdb.core.storage.repair import repair
from phantomdb.core.storage.verification import verify
from phantomdb.query.roles import Role
from phantomdb.core.support.temporary import TemporaryFolder
db = phantomdb.open({folder!r}, temporary_folder={temporary!r})
kept = TemporaryFolder({temporary!r})
open(os.path.join(kept.name, "spilled"), "w").write("x" * 1000)
os.kill(os.getpid(), signal.SIGKILL)
"""


def test_open_removes_only_the_temporary_folders_of_dead_programs(tmp_path: Path) -> None:
    temporary = tmp_path / "tmp"
    (temporary / "phantomdb-notes").mkdir(parents=True)  # somebody else's
    alive = TemporaryFolder(str(temporary))
    program = KILLED.format(folder=str(tmp_path / "db"), temporary=str(temporary))
    subprocess.run([sys.executable, "-c", program], check=False)
    there = {"phantomdb-notes", Path(alive.name).name}
    assert len(os.listdir(temporary)) == 3 and there < set(os.listdir(temporary))
    phantomdb.open(tmp_path / "db", temporary_folder=str(temporary)).close()
    assert set(os.listdir(temporary)) == there
    alive.cleanup()
    assert os.listdir(temporary) == ["phantomdb-notes"]
