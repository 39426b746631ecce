"""Who may write to a place: one history of one database."""

from __future__ import annotations

import os
import re
import shutil
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

import phantomdb
from phantomdb.backups.archive import Archive, assign
from phantomdb.backups.contents import Contents
from phantomdb.backups.places import Folder
from phantomdb.backups.point_in_time import restore_as_of
from phantomdb.backups.restore import restore
from phantomdb.backups.verification import verify
from phantomdb.backups.writer import Writer
from phantomdb.cli import backups, maintenance
from phantomdb.cluster.log import State
from phantomdb.cluster.members import Members
from phantomdb.cluster.store_log import StoreLog
from phantomdb.core.errors import FileAlreadyExists, InvalidArgument, SnapshotTooOld, StorageError
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.core.storage.history import history_of, note_home, share_history
from phantomdb.core.storage.repair import repair
from tests.support.backups import back_up, keys_at, make_version_1
from tests.support.waiting import until


@pytest.fixture
def place(tmp_path: Path) -> Folder:
    return Folder(str(tmp_path / "archive"))


@pytest.fixture
def shop(tmp_path: Path, place: Folder) -> Path:
    """A closed database that owns the place, which has all its commits: the keys `base` and `changes`."""
    for key in (b"base", b"changes"):
        run(tmp_path / "shop", place, key)
    return tmp_path / "shop"


def run(folder: Path, place: Folder, key: bytes, keep_s: float | None = None) -> None:
    with phantomdb.open(folder) as db:
        db.kv.put(key, b"value")
        back_up(db, place, keep_s)


def refused(folder: Path, place: Folder) -> str:
    """The history that the refusal offers for `backups assign`."""
    before = place.sizes()
    with pytest.raises(FileAlreadyExists) as caught:
        run(folder, place, b"refused", keep_s=0)
    assert place.sizes() == before
    return re.findall(r"assign DESTINATION (\w+)", str(caught.value))[0]


def forget_old_commits(folder: Path) -> None:
    with phantomdb.open(folder, retention_s=0) as db:
        db.kv.put(b"later", b"value")
        db.compact()


def _by_checkpoint(source: Path, target: Path) -> None:
    with phantomdb.open(source) as db:
        db.checkpoint(target)


def _by_commands(source: Path, target: Path) -> None:
    maintenance.copy(str(source), source.with_name("saved"))
    maintenance.restore(source.with_name("saved"), target, None)


def _as_of(source: Path, target: Path) -> None:
    with phantomdb.open(source) as db:
        restore_as_of(db, target, db.timestamp)


COPIES: dict[str, Callable[[Path, Path], object]] = {
    "cp -r": shutil.copytree,
    "checkpoint": _by_checkpoint,
    "backup and restore": _by_commands,
    "restore --at": _as_of,
    "restore of the archive": lambda source, target: restore(Folder(str(source.with_name("archive"))), target),
}


@pytest.mark.slow
@pytest.mark.parametrize("way", COPIES)
def test_a_copy_is_the_same_database_with_a_history_of_its_own(shop: Path, place: Folder, way: str) -> None:
    COPIES[way](shop, copy := shop.with_name("copy"))
    history = refused(copy, place)
    run(shop, place, b"shop")
    with phantomdb.open(shop) as db:
        before, original = db.timestamp, history_of(db.store)
    assign(place, history)
    assert [*keys_at(place)] == [b"base", b"changes", b"shop"]
    run(copy, place, b"copy")
    assert refused(shop, place) == original.id
    assert [*keys_at(place)] == [b"base", b"changes", b"copy", b"refused"]
    assert [*keys_at(place, before)] == [*keys_at(place, history=original.id)] == [b"base", b"changes", b"shop"]
    run(copy, place, b"copy", keep_s=0)
    with pytest.raises(SnapshotTooOld):
        keys_at(place, before)


def test_a_place_can_be_given_back(shop: Path, place: Folder) -> None:
    shutil.copytree(shop, copy := shop.with_name("copy"))
    backups.assign(place.name, str(copy))
    run(copy, place, b"copy")
    backups.assign(place.name, str(shop))
    run(shop, place, b"shop", keep_s=0)
    assert [*keys_at(place)] == [b"base", b"changes", b"shop"]
    with pytest.raises(InvalidArgument, match="neither"):
        backups.assign(place.name, "mistyped")


def test_another_database_never_removes_the_backups_nor_passes_for_them(shop: Path, place: Folder) -> None:
    with phantomdb.open(shop) as db:
        moment, owner = db.timestamp, history_of(db.store).id
    assign(place, refused(other := shop.with_name("other"), place))
    run(other, place, b"other", keep_s=0)
    assert [*keys_at(place, moment, owner)] == [b"base", b"changes"]
    with pytest.raises(SnapshotTooOld):
        keys_at(place, moment)


def _to_another_disk(source: Path, target: Path) -> None:
    shutil.copytree(source, target)
    shutil.rmtree(source)


@pytest.mark.parametrize("move", [os.rename, _to_another_disk])
def test_a_moved_folder_goes_on(shop: Path, place: Folder, move: Callable[[Path, Path], None]) -> None:
    move(shop, moved := shop.with_name("moved"))
    run(moved, place, b"moved")
    assert len(Contents(place.sizes()).bases) == 1 and b"moved" in keys_at(place)


def test_a_database_that_has_forgotten_its_last_upload_goes_on_with_a_base(shop: Path, place: Folder) -> None:
    forget_old_commits(shop)
    run(shop, place, b"again")
    assert len(Archive(place).histories) == 1 and [*keys_at(place)] == [b"again", b"base", b"changes", b"later"]


def test_a_long_outage_of_the_place_does_not_cost_its_owner_the_place(shop: Path, place: Folder) -> None:
    with phantomdb.open(shop) as db:
        for _ in range(20):
            with pytest.raises(StorageError):
                back_up(db, Folder(str(shop.with_name("not mounted") / "archive")))
    forget_old_commits(shop)
    run(shop, place, b"again")
    assert b"again" in keys_at(place)


def test_a_server_that_only_reads_makes_backups_too(shop: Path, place: Folder) -> None:
    with phantomdb.open(shop) as db:
        db.kv.put(b"later", b"")
    for _ in range(2):
        with phantomdb.open(shop, read_only=True) as db:
            back_up(db, place)
    assert b"later" in keys_at(place)


def test_a_loss_of_power_takes_no_commit_that_was_uploaded(place: Folder) -> None:
    disk = MemoryFileSystem()
    with phantomdb.open("/db", file_system=disk, durability="none") as db:
        for key in (b"base", b"changes"):
            db.kv.put(key, b"")
            back_up(db, place)
        image = disk.crash_image("lost")
    with phantomdb.open("/db", file_system=image) as db:
        back_up(db, place)
        assert dict(db.kv.scan()) == keys_at(place) and len(Contents(place.sizes()).bases) == 1


@pytest.mark.parametrize("is_used_first", [False, True])
def test_a_folder_that_was_put_back_begins_a_history(shop: Path, place: Folder, is_used_first: bool) -> None:
    shutil.copytree(shop, older := shop.with_name("older"))
    run(shop, place, b"newer")
    for file in shop.iterdir():
        file.unlink()
    shutil.copytree(older, shop, dirs_exist_ok=True)
    if is_used_first:
        forget_old_commits(shop)
    history = refused(shop, place)
    assert history not in Archive(place).histories and refused(shop, place) == history
    assert b"newer" in keys_at(place)


def test_a_repaired_database_begins_a_history(shop: Path, place: Folder) -> None:
    [table, *_] = shop.glob("*.table")
    table.write_bytes(bytes(table.stat().st_size))
    assert not repair(shop).is_clean
    refused(shop, place)


def test_a_nodes_folder_outside_its_cluster_begins_a_history(shop: Path, place: Folder) -> None:
    phantomdb.open(shop, replicated=True).close()
    refused(shop, place)


@contextmanager
def leading(folder: Path) -> Iterator[phantomdb.Database]:
    """The folder as the only node of a cluster."""
    is_over = threading.Event()
    with phantomdb.open(folder, replicated=True) as db:
        log = StoreLog(db.store)
        term = log.state().term + 1
        log.save(State(term, 1))
        log.lead(term, Members((1,), newest_id=1))

        def agree() -> None:
            while not is_over.wait(0.001):
                log.sync()
                log.commit(log.last)

        (thread := threading.Thread(target=agree)).start()
        try:
            until(lambda: db.store.engine.visible_timestamp >= log.last - 1)  # a mark's timestamp is odd
            yield db
        finally:
            is_over.set()
            thread.join()


def test_a_cluster_goes_on_with_its_first_nodes_history_and_a_copy_of_it_does_not(shop: Path, place: Folder) -> None:
    with phantomdb.open(shop) as db:
        share_history(db.store)
    with leading(shop) as db:
        back_up(db, place)
    for name in ("copy", "follower"):
        shutil.copytree(shop, shop.with_name(name))
    with leading(shop.with_name("copy")) as db, pytest.raises(FileAlreadyExists):
        back_up(db, place)
    with leading(shop.with_name("follower")) as db:
        note_home(db.store)
        db.kv.put(b"next leader", b"")
        back_up(db, place)
    assert b"next leader" in keys_at(place) and len(Archive(place).histories) == 1
    with leading(shop) as db, pytest.raises(FileAlreadyExists, match="older copy"):
        back_up(db, place)


def test_a_writer_that_was_replaced_writes_and_removes_nothing(shop: Path, place: Folder) -> None:
    with phantomdb.open(shop) as db, closing(Writer(db.store, place, keep_s=0)) as old:
        with closing(Writer(db.store, place)) as new:
            new.add_base()
        before = place.sizes()
        db.kv.put(b"k", b"")
        for step in (old.add_changes, old.remove_outdated, old.check):
            with pytest.raises(FileAlreadyExists):
                step()
    assert place.sizes() == before


def test_of_two_databases_that_claim_an_empty_place_at_once_one_withdraws(tmp_path: Path, place: Folder) -> None:
    class Overtaken(Folder):
        def write(self, name: str, data: bytes) -> None:
            run(tmp_path / "quick", place, b"quick")
            super().write(name, data)

    with pytest.raises(FileAlreadyExists, match="at the same time"):
        run(tmp_path / "slow", Overtaken(place.name), b"slow")
    assert [*keys_at(place)] == [b"quick"] and len(Archive(place).claims) == 1


def test_a_lost_claim_does_not_free_the_place(shop: Path, place: Folder) -> None:
    place.remove(Archive(place).claims[0].name)
    refused(shop.with_name("other"), place)
    run(shop, place, b"again")
    assert len(Contents(place.sizes()).bases) == 1 and b"again" in keys_at(place)


@pytest.mark.parametrize("is_lost", [False, True])
def test_a_restore_that_lacks_the_claim_says_so_and_what_helps(shop: Path, place: Folder, is_lost: bool) -> None:
    heir = restore(place, shop.with_name("heir")).history.id
    assign(place, heir)
    run(shop.with_name("heir"), place, b"later")
    claim = Path(place.name, Archive(place).claims[0].name)
    claim.unlink() if is_lost else claim.write_bytes(bytes(claim.stat().st_size))
    cause = "No file names the owner" if is_lost else f"{claim.name}, is damaged"
    with pytest.raises(InvalidArgument, match=f"{cause}; `phantomdb backups assign"):
        verify(place)
    assign(place, heir)
    assert verify(place).problems == [] and b"later" in keys_at(place)


@pytest.mark.slow
@pytest.mark.parametrize("copied", ["*", "*-[bp]a*"])
def test_files_from_another_place_do_not_pass_for_the_owners(shop: Path, place: Folder, copied: str) -> None:
    [owner] = Archive(place).owners
    run(shop.with_name("other"), Folder(str(elsewhere := shop.with_name("elsewhere"))), b"other")
    for file in elsewhere.glob(copied):
        shutil.copy(file, place.name)
    with pytest.raises(InvalidArgument, match=f"--history: timeline {owner}"):
        keys_at(place)
    assert [*keys_at(place, history=owner)] == [b"base", b"changes"]
    assign(place, owner)
    run(shop, place, b"again", keep_s=0)
    assert b"again" in keys_at(place) and len(Contents(place.sizes()).whole_bases) == 2


@pytest.mark.slow
@pytest.mark.parametrize("has_forgotten", [False, True])
def test_an_upgraded_server_goes_on_at_its_place_and_no_other(shop: Path, place: Folder, has_forgotten: bool) -> None:
    make_version_1(place)
    (shop / "HISTORY").unlink()
    with phantomdb.open(shop) as db:
        before = db.timestamp
        db.checkpoint(copy := shop.with_name("copy"))
    restore(place, again := shop.with_name("restored"))
    for folder in (other := shop.with_name("other"), copy, again):
        forget_old_commits(folder)
        refused(folder, place)
    if has_forgotten:
        forget_old_commits(shop)
    run(shop, place, b"upgraded")
    assert len(Contents(place.sizes()).bases) == 1 + has_forgotten and verify(place).problems == []
    assert b"upgraded" in keys_at(place) and [*keys_at(place, before)] == [b"base", b"changes"]
    refused(other, place)


def test_a_leader_that_is_not_upgraded_yet_may_write_in_between(shop: Path, place: Folder) -> None:
    with phantomdb.open(shop) as db:
        db.kv.put(b"old leader", b"")
        remembered = (shop / "HISTORY").read_bytes()
        with closing(Writer(db.store, between := Folder(str(shop.with_name("between"))))) as writer:
            writer.add_base()
        (shop / "HISTORY").write_bytes(remembered)
    make_version_1(between)
    shutil.copytree(between.name, place.name, dirs_exist_ok=True)
    run(shop, place, b"new leader")
    assert len(Archive(place).histories) == 1 and {b"old leader", b"new leader"} <= {*keys_at(place)}
