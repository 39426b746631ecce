"""A follower writes many entries to its log at once."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing

import pytest

from phantomdb.cluster.log import LogFull
from phantomdb.core.errors import WritesStopped
from phantomdb.core.storage.filesystems import FaultyFileSystem, MemoryFileSystem
from tests.support.storage.replicas import Node

ROWS = [(b"%04d" % number, b"x" * (number % 500)) for number in range(1000)]  # they fill several segments


@pytest.fixture(scope="module")
def leader() -> Iterator[Node]:
    with closing(Node(memtable_bytes=16 << 20)) as node:
        node.lead(1)
        for row in ROWS:
            node.write(row)
        yield node


def recovered_rows(disk: MemoryFileSystem) -> list[tuple[bytes, bytes]]:
    with closing(Node(disk)) as node:
        node.commit()
        return list(node.rows().items())


@pytest.mark.parametrize("bytes_a_message", [20_000, 1 << 20])
def test_entries_share_their_writes_and_survive_a_power_cut(leader: Node, bytes_a_message: int) -> None:
    with closing(Node()) as follower:
        operations: list[str] = []
        follower.disk.before_operation = lambda _number, operation, _path: operations.append(operation)
        follower.follow(leader, bytes_a_message)
        assert 0 < operations.count("pwrite") < len(ROWS) / 10
        for seed in range(5):
            rows = recovered_rows(follower.disk.crash_image("torn", seed))
            assert rows == ROWS[: len(rows)]
        follower.log.sync()
        assert recovered_rows(follower.disk.crash_image("lost")) == ROWS


def fail_a_write(leader: Node, follower: Node, after: int) -> None:
    """Only half of that write reaches the file."""
    follower.log.append_mark(leader.log.sections()[-1])
    follower.disk.fail("pwrite", ".log", after=after, short_write=True)
    with pytest.raises(LogFull):
        follower.follow(leader, 2000)


def test_a_refused_first_write_leaves_no_entry_behind(leader: Node) -> None:
    disk = MemoryFileSystem()
    with closing(Node(FaultyFileSystem(disk))) as follower:
        fail_a_write(leader, follower, after=0)
        assert recovered_rows(disk.crash_image("kept")) == []
        follower.follow(leader)
        assert recovered_rows(disk.crash_image("kept")) == ROWS


def test_nothing_is_written_over_the_entries_that_a_later_write_has_left(leader: Node) -> None:
    disk = MemoryFileSystem()
    with closing(Node(FaultyFileSystem(disk))) as follower:
        fail_a_write(leader, follower, after=1)
        with pytest.raises(WritesStopped):
            follower.follow(leader)
        rows = recovered_rows(disk.crash_image("kept"))
        assert len(rows) > 1 and rows == ROWS[: len(rows)]
