"""A database with a column copy, and settings under which copies are made at once."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

import phantomdb
from phantomdb.query.executors.copies import making, manager


@pytest.fixture
def patient(monkeypatch: pytest.MonkeyPatch) -> None:
    """Queries wait for a copy however busy the machine is, and maintenance happens only when a test asks for it."""
    monkeypatch.setattr(making, "WAIT_S", 600.0)
    monkeypatch.setattr(manager, "TICK_S", 3600.0)


@pytest.fixture
def eager(patient: None, monkeypatch: pytest.MonkeyPatch) -> None:
    """Any table gets a copy in a file with its first scan."""
    monkeypatch.setattr(manager, "FEWEST_ROWS", 0)
    monkeypatch.setattr(manager, "SCANS", 1)
    monkeypatch.setattr(manager, "VARIED_SCANS", 1)
    monkeypatch.setattr(manager, "MOST_SCANS", 1)
    monkeypatch.setattr(making, "SMALL_BYTES", -1)


@pytest.fixture
def db(eager: None, tmp_path: Path) -> Iterator[phantomdb.Database]:
    """A database whose table `t` has a copy."""
    from tests.support.tables.copied import TOTAL, by_copy, fill

    with phantomdb.open(tmp_path / "db", durability="none") as database:
        fill(database)
        assert by_copy(database) == TOTAL
        yield database
