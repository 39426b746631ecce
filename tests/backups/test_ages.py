"""Backups grow old as time passes, whatever the time of day is said to be."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import pytest

import phantomdb
from phantomdb.backups import ages, writer
from phantomdb.backups.contents import Contents
from phantomdb.backups.places import Folder
from phantomdb.backups.writer import Writer
from phantomdb.core.errors import StorageError
from phantomdb.core.storage.timestamps import LOGICAL_BITS, clock_ts, moment_of
from phantomdb.core.support import clock
from tests.support.backups import keys_at

DAY_S = 86_400


class Clocks:
    """Both are right, until a test sets the time of day or lets time pass."""

    wrong_s = passed_s = 0

    def monotonic(self) -> float:
        return time.monotonic() + self.passed_s

    def clock_ts(self) -> int:
        return clock_ts() + ((self.wrong_s + self.passed_s) * 1000 << LOGICAL_BITS)


@pytest.fixture
def clocks(monkeypatch: pytest.MonkeyPatch) -> Clocks:
    clocks = Clocks()
    for module in (ages, writer):
        monkeypatch.setattr(module, "time", SimpleNamespace(monotonic=clocks.monotonic))
        monkeypatch.setattr(module, "clock_ts", clocks.clock_ts)
    return clocks


@pytest.fixture
def db(tmp_path: Path) -> Iterator[phantomdb.Database]:
    with phantomdb.open(tmp_path / "db") as db:
        db.kv.put(b"k", b"first")
        yield db


@pytest.fixture
def place(tmp_path: Path) -> Folder:
    return Folder(str(tmp_path / "archive"))


def add_base(one: Writer) -> int:
    one.add_base()
    one.remove_outdated()
    return len(one.contents().whole_bases)


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("days", [(0, 0, 30, 400, 0), (-30, -30, 0, 0, 0), (30, 30, 0, 60, 0)])
def test_no_time_of_day_removes_a_backup(db, place, clocks, days: tuple[int, ...], restarts: bool) -> None:
    clocks.wrong_s = days[0] * DAY_S
    one = Writer(db.store, place, keep_s=3600)
    for count, wrong in enumerate(days, 1):
        clocks.wrong_s = wrong * DAY_S
        if restarts:
            one.seal()
            one.close()
            one = Writer(db.store, place, keep_s=3600)
        assert add_base(one) == count
    one.close()


def test_a_base_is_not_dated_by_a_clock_that_has_jumped_ahead(db, place, clocks) -> None:
    with closing(Writer(db.store, place)) as one:
        clocks.wrong_s = 30 * DAY_S
        one.add_base()
        assert moment_of(one.base.end).timestamp() < time.time() + DAY_S


def test_a_base_of_the_future_replaces_none_of_the_present(db, place, clocks) -> None:
    with closing(Writer(db.store, place, keep_s=0)) as one:
        add_base(one)
        moment = one.base.end
    clocks.wrong_s = 30 * DAY_S
    with closing(Writer(db.store, place, keep_s=3600)) as one:
        add_base(one)
        clocks.wrong_s, clocks.passed_s = 0, DAY_S
        assert add_base(one) == 3
    assert keys_at(place, moment) == {b"k": b"first"}


def test_a_node_dates_a_base_by_its_clusters_time(db, place, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(clock, "_epoch_ns", time.time_ns() - time.monotonic_ns() + 2 * DAY_S * 10**9)
    with closing(Writer(db.store, place)) as one:
        one.add_base()
        assert moment_of(one.base.end).timestamp() > time.time() + DAY_S


@pytest.mark.parametrize("is_killed", [False, True])
def test_ages_add_up_over_restarts(db, place, clocks, is_killed: bool) -> None:
    counts = []
    for _ in range(5):
        with closing(Writer(db.store, place, keep_s=1.5 * DAY_S)) as one:
            counts.append(add_base(one))
            clocks.passed_s += DAY_S
            one.check() if is_killed else one.seal()
    assert counts == [1, 2, 3, 3, 3]


def test_a_base_that_the_place_damages_replaces_nothing(db, place, monkeypatch: pytest.MonkeyPatch) -> None:
    with closing(Writer(db.store, place, keep_s=0)) as one:
        add_base(one)
        sound, write = one.base, place.write
        monkeypatch.setattr(place, "write", lambda name, data: write(name, data[:-1] + bytes([data[-1] ^ 1])))
        with pytest.raises(StorageError, match="has damaged"):
            add_base(one)
    assert Contents(place.sizes()).bases == [sound]
