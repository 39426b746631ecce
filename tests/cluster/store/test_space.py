"""A replica's files follow its data: dead values, old versions and the log go, at the latest when it rests."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import closing

import pytest

from phantomdb.cluster.groups.stores import bytes_of
from phantomdb.core._ext.storage.engine import COMPACT, LOG
from phantomdb.core.storage import limits
from tests.support.cluster.servers import eventually
from tests.support.storage.replicas import Node

VALUE_BYTES, KEYS = 2000, [b"%04d" % number for number in range(200)]
DATA_BYTES = VALUE_BYTES * len(KEYS)


@pytest.fixture
def node() -> Iterator[Node]:
    with closing(Node(log_segment_bytes=1 << 20, log_kept_bytes=8 << 20)) as opened:
        opened.lead(1)
        yield opened


def write(node: Node, keys: list[bytes]) -> dict[bytes, bytes]:
    rows = {key: os.urandom(VALUE_BYTES) for key in keys}
    node.write(*rows.items())
    node.commit()
    return rows


def file_bytes(node: Node, *suffixes: str) -> int:
    """It also gives the store's threads the turn that time would give them."""
    node.db.store.control.wake_workers(COMPACT | LOG)
    files = node.disk_files
    return sum(files.size(f"/db/{name}") for name in files.list_dir("/db") if name.endswith(suffixes))


def rest(node: Node) -> None:
    node.db.store.rests_at = node.log.last
    eventually(lambda: file_bytes(node, ".log") == limits.RESTING_BYTES)


def test_the_bytes_of_a_store_count_each_value_once_wherever_its_pointer_is(node: Node) -> None:
    write(node, KEYS[:100])
    assert bytes_of(node.db.store) == pytest.approx(DATA_BYTES / 2, rel=0.1)
    node.db.store.flush()
    write(node, KEYS[100:])  # into the same value file
    assert bytes_of(node.db.store) == pytest.approx(DATA_BYTES, rel=0.1)


@pytest.mark.parametrize("is_flushed", [False, True], ids=["in a memtable", "in a table"])
def test_at_rest_a_few_overwritten_values_go(node: Node, is_flushed: bool) -> None:
    rows = write(node, KEYS)
    if is_flushed:
        node.db.store.flush()
    rows |= write(node, KEYS[:40])
    rest(node)
    eventually(lambda: file_bytes(node, ".values", ".table") < 1.08 * DATA_BYTES)
    assert node.rows() == rows and node.db.verify()


@pytest.mark.parametrize("has_live_value", [False, True])
def test_values_of_transactions_that_did_not_commit_here_go_without_a_rest(node: Node, has_live_value: bool) -> None:
    rows = write(node, KEYS[:has_live_value]) if has_live_value else {}
    with node.db.transaction() as transaction:
        for key in KEYS:
            transaction.kv.put(key, os.urandom(VALUE_BYTES))
        assert file_bytes(node, ".values") > DATA_BYTES
        transaction.rollback()
    if has_live_value:
        node.db.store.flush()
    eventually(lambda: file_bytes(node, ".values") < 2 * VALUE_BYTES)
    assert node.rows() == rows


def test_a_memtable_that_keeps_many_value_files_is_flushed() -> None:
    with closing(Node(value_file_bytes=64 << 10)) as node:
        node.lead(1)
        rows = write(node, KEYS[:1])
        with node.db.transaction() as transaction:
            for key in KEYS:
                transaction.kv.put(key, bytes(30_000))
            transaction.rollback()
        eventually(lambda: file_bytes(node, ".values") < 2 * VALUE_BYTES)
        assert node.rows() == rows


def test_the_rows_under_a_range_delete_go_without_a_rest(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("phantomdb.core.storage.background.EARLY_FLUSH_S", 0)
    write(node, KEYS)
    deleted = node.begin(node.db.kv.delete_range)
    node.commit()
    deleted.result(120)
    eventually(lambda: file_bytes(node, ".values") == 0)


def test_a_small_write_between_two_rests_makes_no_table(node: Node) -> None:
    write(node, KEYS)
    rest(node)
    write(node, KEYS[:1])
    node.db.store.rests_at = node.log.last
    node.db.store.background.step(LOG)
    node.db.store.background.flush_all()
    assert node.db.store.stats()["memtable_entries"] == 1


@pytest.mark.parametrize("mode", ["lost", "torn"])
def test_a_replica_goes_on_after_a_rest_and_a_power_cut(node: Node, mode: str) -> None:
    rows = write(node, KEYS)
    node.log.sync()
    with closing(Node()) as follower:
        follower.follow(node)
        node.db.store.control.remove_unused_log()
        node.db.store.control.begin_log_segment(limits.RESTING_BYTES)
        states = [(node.disk.crash_image(mode, 1), node.log.last, rows)]
        rest(node)
        states.append((node.disk.crash_image(mode, 2), node.log.last, rows))
        rows = rows | {b"long %d" % number: bytes(400) for number in range(300)}  # more than the short segment
        node.write(*[(key, value) for key, value in rows.items() if key not in KEYS])
        node.log.sync()
        states.append((node.disk.crash_image(mode, 3), node.log.last, rows))
        follower.follow(node)
        follower.commit()
        assert follower.rows() == rows
    for disk, last, expected in states:
        with closing(Node(disk)) as restarted:
            restarted.commit()
            assert (restarted.log.last, restarted.rows()) == (last, expected)
