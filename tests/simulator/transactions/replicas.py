"""What the groups have committed, and the check that a replica has exactly that.

Logs are truncated, so each entry is read from the first replica at which it becomes visible.
"""

from __future__ import annotations

from collections.abc import Iterator
from struct import Struct
from typing import NamedTuple

from phantomdb.cluster.groups.map import GroupMap
from phantomdb.cluster.members import node_of
from phantomdb.cluster.replica import ROOT, LocalReplica
from phantomdb.cluster.store_log import StoreLog
from phantomdb.core._ext.storage.sharding import LeadingEngine, decode
from tests.simulator.invariants import Violation
from tests.simulator.transactions.history import DELETED, KEYSPACES, Key, batch_of

_ENTRY = Struct("<QQ")


class Version(NamedTuple):
    group: int
    index: int  # of its entry in that group's log
    key: bytes
    ts: int
    writer: int


def _versions_in(group: int, log: StoreLog, after: int, until: int) -> Iterator[Version]:
    """Those of the transactions' keys, in the order of the log."""
    while (found := log.replica.read(after, until, 1 << 20)) is not None and found[1] > after:
        (data, after), at = found, 0
        while at < len(data):
            ts, size = index, _ = _ENTRY.unpack_from(data, at)
            at += _ENTRY.size + size
            for key, value, late in decode(data[at - size : at]):
                if late is not None:  # late versions begin, or end
                    ts = int.from_bytes(late[:8], "big") or index
                elif key[0] in KEYSPACES:
                    yield Version(group, index, key, ts, DELETED if value is None else int(value))
    assert found is not None, f"replicas: group {group} has dropped an entry after {after} before it was committed"


def _writer_in(engine: LeadingEngine, key: Key) -> int:
    rows = decode(engine.get(batch_of([key]), 0, True))
    return int(rows[0][1] or DELETED) if rows else DELETED


class Committed:
    def __init__(self) -> None:
        self.versions: list[Version] = []  # in the order in which they became visible
        self._read_until: dict[int, int] = {}  # by group

    def read(self, replica: LocalReplica) -> None:
        """Call it after each turn of the replica."""
        group, visible = replica.group, replica.visible
        if visible > self._read_until.get(group, 0):
            after = self._read_until.get(group, replica.log.start)  # a group from a split begins with tables
            self.versions += _versions_in(group, replica.log, after, visible)
            self._read_until[group] = max(after, visible)

    def check(self, replica: LocalReplica, group_map: GroupMap) -> None:
        """Each key of the replica's group has the value that the entries up to its last visible one have left."""
        group, until = replica.group, max(replica.visible, replica.log.start)
        expected: dict[bytes, int] = {}
        for version in self.versions:
            expected.setdefault(version.key, DELETED)
            if version.group != group or version.index <= until:  # another group has had the key before a split
                expected[version.key] = version.writer
        engine = LeadingEngine(replica.store.engine, group, leads=False)
        for stored, writer in expected.items():
            key = Key.of(stored)
            owner = ROOT if key.group == ROOT else group_map.owners[key.group]
            if owner == group and (found := _writer_in(engine, key)) != writer:
                node = node_of(replica.raft.replica)
                raise Violation(f"replicas: {key} is {found} at node {node}, and {writer} in the log")
