"""A database with four groups in this process."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

import phantomdb
from phantomdb.core.storage.filesystems import MemoryFileSystem
from phantomdb.query.tables.sharding import shard_tables
from tests.simulator.local_groups import LocalGroups


@pytest.fixture
def plain() -> Iterator[phantomdb.Database]:
    with phantomdb.open("/db", file_system=MemoryFileSystem(), memtable_bytes=4 << 20) as database:
        yield database


@pytest.fixture
def groups(plain: phantomdb.Database) -> Iterator[LocalGroups]:
    made = LocalGroups(plain.store, 4)
    yield made
    made.close()


@pytest.fixture
def db(plain: phantomdb.Database, groups: LocalGroups) -> phantomdb.Database:
    shard_tables(plain.queries.tables)
    return plain
