"""Whatever is damaged, removed or mixed into an archive, a restore gives exactly the state that was asked for, or fails
and names moments that it can give."""

from __future__ import annotations

import random
import re
import shutil
from bisect import bisect_right
from contextlib import ExitStack, closing
from datetime import datetime
from pathlib import Path
from typing import NamedTuple

import pytest

import phantomdb
from phantomdb.backups import writer as writing
from phantomdb.backups.archive import Archive
from phantomdb.backups.contents import shown
from phantomdb.backups.places import Folder
from phantomdb.backups.restore import restore
from phantomdb.backups.verification import verify
from phantomdb.backups.writer import Writer
from phantomdb.core.errors import CorruptionError, InvalidArgument, SnapshotTooOld
from phantomdb.core.storage.timestamps import timestamp_of
from tests.support.backups import back_up

State = dict[bytes, bytes]
STEPS, TRIALS = 25, 8


class Past(NamedTuple):
    timestamps: list[int]
    states: list[State]

    def at(self, moment: int | None) -> State:
        return self.states[-1 if moment is None else bisect_right(self.timestamps, moment) - 1]


def commit(db: phantomdb.Database, choose: random.Random) -> None:
    if choose.random() < 0.1:
        db.kv.delete_range(b"%d" % choose.randrange(10))
    else:
        db.kv.write({b"%d" % choose.randrange(10): choose.choice([None, choose.randbytes(100)]) for _ in range(3)})


def change_leader(db: phantomdb.Database, place: Folder, old: Writer, choose: random.Random) -> Writer:
    """The old leader's last upload is under way while the new one lists the place, and arrives later."""
    before = place.sizes()
    if choose.random() < 0.5:
        old.add_base()
    else:
        old.add_changes()
    late = {name: place.read(name) for name in place.sizes().keys() - before.keys()}
    for name in late:
        place.remove(name)
    new = Writer(db.store, place, continues=choose.random() < 0.8)
    for name, data in late.items():
        place.write(name, data)
    return new


def write_archive(folder: Path, choose: random.Random) -> Past:
    """Fills `archive`, and `foreign` with the backups of a copy that is made halfway and goes its own way."""
    place, past = Folder(str(folder / "archive")), Past([0], [{}])
    with phantomdb.open(folder / "db", durability="none") as db, ExitStack() as stack:
        writer = stack.enter_context(closing(Writer(db.store, place)))
        for step in range(STEPS):
            if writer.needs_base:
                writer.add_base()
            commit(db, choose)
            past.timestamps.append(db.timestamp)
            past.states.append(dict(db.kv.scan()))
            if step == STEPS // 2:
                db.checkpoint(folder / "copy")
            if (chance := choose.random()) < 0.1:
                writer.add_base()
            elif chance < 0.3 and step < STEPS - 1:
                writer = stack.enter_context(closing(change_leader(db, place, writer, choose)))
            elif chance < 0.7:
                writer.add_changes()
        writer.add_changes()
        writer.seal()
    with phantomdb.open(folder / "copy", durability="none") as copy:
        for number in range(3):
            copy.kv.put(b"of the copy", b"%d" % number)
            back_up(copy, Folder(str(folder / "foreign")))
    return past


def harm(archive: Path, foreign: Path, choose: random.Random) -> None:
    # Without the claim, a loss of the last files leaves no trace.
    files, others = sorted(archive.glob("*-[bpc][ah]*"), key=_by_time), sorted(foreign.iterdir(), key=_by_time)
    file = choose.choice(files)
    data = file.read_bytes()
    at = choose.randrange(len(data) or 1)
    match choose.choice(["remove", "remove", "flip", "cut", "overwrite", "mix", "mix all"]):
        case "remove":
            file.unlink()
        case "flip" if data:
            file.write_bytes(data[:at] + bytes([data[at] ^ 0x10]) + data[at + 1 :])
        case "cut":
            file.write_bytes(data[:at])
        case "overwrite":
            file.write_bytes(choose.choice(files + others).read_bytes())
        case "mix":
            shutil.copy(choose.choice(others), archive)
        case "mix all":
            shutil.copytree(foreign, archive, dirs_exist_ok=True)


def _by_time(file: Path) -> list[str]:
    """The same order in each run, although series are random."""
    _, kind, start, end, number, _ = file.name.split("-")
    return [end, start, kind, number]


def outcome(place: Folder, moment: int | None, history: str | None = None) -> State | str:
    """The restored state, or the message of the refusal."""
    target = Path(place.name).with_name("restored")
    shutil.rmtree(target, ignore_errors=True)
    try:
        restore(place, target, moment, history=history)
    except (CorruptionError, InvalidArgument, SnapshotTooOld) as error:
        assert not target.exists() or not [*target.iterdir()]
        return str(error)
    with phantomdb.open(target, read_only=True) as db:
        return dict(db.kv.scan())


@pytest.mark.slow
@pytest.mark.seeds(1)
def test_a_restore_is_exact_or_fails(seed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(writing, "FILE_BYTES", 500)
    monkeypatch.setattr("phantomdb.backups.places._sync", lambda _path: None)
    choose = random.Random(seed)
    past = write_archive(tmp_path, choose)
    sound = Folder(str(tmp_path / "archive"))
    [owner] = Archive(sound).owners
    assert outcome(sound, None) == past.at(None) and verify(sound).problems == []
    for trial in range(TRIALS):
        place = Folder(str(shutil.copytree(sound.name, tmp_path / f"harmed{trial}")))
        for _ in range(choose.randint(1, 3)):
            harm(Path(place.name), tmp_path / "foreign", choose)
        for moment in (None, choose.choice(past.timestamps[1:])):
            found = outcome(place, moment)
            assert found == past.at(moment) or re.search(r"\d{4}-\d\d-\d\dT|none$|nothing that", str(found))
        # What verify offers must be there, and if it finds no problem, so must the newest state.
        verified = verify(place, owner)
        assert verified.problems or outcome(place, None, owner) == past.at(None)
        if verified.spans:
            offered = timestamp_of(datetime.fromisoformat(shown(choose.choice(choose.choice(verified.spans)))))
            assert outcome(place, offered, owner) == past.at(offered)
