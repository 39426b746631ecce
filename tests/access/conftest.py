"""A database of notes with owners."""
from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

import phantomdb

sys.path.insert(0, str(Path(__file__).parent))

from notes import NOTES


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(NOTES)
        yield database
