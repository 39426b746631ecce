"""Every way by which a file gets into a database."""

from __future__ import annotations

import warnings
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

import phantomdb


class Loader:
    """Loads files into the table `t` of a database."""

    def __init__(self, db: Any, folder: Path) -> None:
        self.db, self.folder, self.notes = db, folder, ""

    def file(self, data: str | bytes, name: str = "data.csv") -> str:
        (self.folder / name).write_bytes(data if isinstance(data, bytes) else data.encode())
        return str(self.folder / name)

    def __call__(self, data: str | bytes, name: str = "data.csv", **form: Any) -> list[tuple[Any, ...]]:
        with warnings.catch_warnings(record=True) as notes:
            warnings.simplefilter("always")
            self.db.load("t", self.file(data, name), create=True, **form)
        self.notes = " ".join(str(note.message) for note in notes)
        return list(self.db.sql("TABLE t").fetchall())


@pytest.fixture
def load(tmp_path: Path) -> Iterator[Loader]:
    with phantomdb.open(":memory:") as db:
        yield Loader(db, tmp_path)
