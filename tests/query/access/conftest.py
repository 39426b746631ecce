"""A database of notes with owners."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from tests.support.tables.notes import NOTES


@pytest.fixture
def db() -> Iterator[phantomdb.Database]:
    with phantomdb.open(":memory:") as database:
        database.sql(NOTES)
        yield database
