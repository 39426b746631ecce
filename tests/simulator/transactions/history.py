"""What the transactions of a simulation were told, and the promises that this is checked against.

Each transaction writes its own number. So the committed logs say which are committed, and at which timestamps. A delete
has no value: it belongs to the transaction that has put a key at the same timestamp.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field
from enum import IntEnum
from itertools import pairwise
from math import inf
from struct import Struct
from typing import Literal, NamedTuple

from phantomdb.cluster.replica import ROOT
from phantomdb.core._ext.storage.sharding import encode
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.sharding.router import PREFIXES_PER_HASH_SLOT
from tests.simulator.invariants import Violation

KEYSPACES = b"kt"  # of keys in the root, and in groups
Outcome = Literal["committed", "aborted", "unknown"]
DELETED = 0  # in place of a version's writer
_PREFIX = Struct(">cII")  # keyspace, table, number


class Table(IntEnum):
    """All but the first are those of constraints.py."""

    REGISTERS = 1
    PARENTS = 2
    CHILDREN = 3  # by the number of their parent
    USERS = 4  # by their name
    NAMES = 5  # the unique index of USERS
    BOOKINGS = 6  # by their room
    DELETERS = 7  # by the number of a transaction that deletes


def prefix_of(group: int, table: Table, number: int) -> bytes:
    """Of the keys with this number, in the root or in any group."""
    return _PREFIX.pack(b"k" if group == ROOT else b"t", table, number)


class Key(NamedTuple):
    group: int  # its hash slot, and so its group unless that has yet to be split off
    number: int
    table: Table = Table.REGISTERS

    @property
    def stored(self) -> bytes:
        return prefix_of(self.group, self.table, self.number) + bytes((self.group - ROOT,))

    @classmethod
    def of(cls, stored: bytes) -> Key:
        _, table, number = _PREFIX.unpack_from(stored)
        return cls(stored[-1] + ROOT, number, Table(table))


def batch_of(keys: Iterable[Key], value: bytes | None = None) -> bytes:
    return b"".join(
        encode([(key.stored, value)], -1 if key.group == ROOT else key.group * PREFIXES_PER_HASH_SLOT | 1)
        for key in sorted(keys)
    )


@dataclass(eq=False)
class Transaction:
    number: int
    began: float
    is_past: bool = False  # it reads AS OF an earlier moment
    snapshot: int = 0  # of its last statement
    first_snapshot: int = 0  # that had a timestamp grant, unless an earlier one had none
    snapshots: list[tuple[float, int]] = field(default_factory=list)  # (when it was taken, timestamp)
    leased_reads: list[tuple[Key, int, float]] = field(default_factory=list)  # (.., snapshot, its statement's start)
    reads: list[tuple[Key, int, int | None]] = field(default_factory=list)  # (.., snapshot, the writer that it saw)
    guarded: list[tuple[Key, int]] = field(default_factory=list)  # nobody else may write it from then to the commit
    writes: set[Key] = field(default_factory=set)
    locked: dict[Key, float] = field(default_factory=dict)  # FOR UPDATE, and since when
    asked_to_commit: float = inf
    outcome: Outcome = "unknown"
    error: PhantomError | None = None
    told_ts: int = 0
    ended: float = inf


class History:
    def __init__(self, transactions: list[Transaction], versions: list[tuple[bytes, int, int]]) -> None:
        self._transactions = transactions
        self._versions: dict[bytes, list[tuple[int, int]]] = defaultdict(list)
        self._written: dict[int, list[tuple[bytes, int]]] = defaultdict(list)
        writers = {ts: writer for _, ts, writer in versions if writer != DELETED}
        for key, ts, writer in versions:
            if ts not in writers:
                raise Violation(f"atomic: {key!r} is deleted at {ts}, where nothing else is written")
            self._versions[key].append((ts, writer))
            self._written[writer or writers[ts]].append((key, ts))
        self.committed = {writer: its[0][1] for writer, its in self._written.items()}

    def value(self, key: Key, ts: float = inf) -> int | None:
        versions = self._versions[key.stored]
        at = bisect_right(versions, (ts, inf))
        return versions[at - 1][1] or None if at else None

    def changes(self, keys: Iterable[Key]) -> list[int]:
        """The timestamps at which any of the keys was written, in ascending order."""
        return sorted({ts for key in keys for ts, _ in self._versions[key.stored]})

    def check(self) -> None:
        self._check_order()
        for transaction in self._transactions:
            self._check_outcome(transaction)
        for transaction in self._transactions:
            self._check_reads(transaction)
            self._check_guards(transaction)
        self._check_locks()
        self._check_real_time()
        self._check_leased_reads()
        self._check_snapshots()

    def _check_order(self) -> None:
        if len({*self.committed.values()}) < len(self.committed):
            raise Violation("timestamps: two transactions have the same")
        for key, versions in self._versions.items():
            if versions != sorted(versions):
                raise Violation(f"timestamps: the versions of {key!r} are out of order")

    def _check_outcome(self, one: Transaction) -> None:
        ts = self.committed.get(one.number)
        if ts is not None and sorted(self._written[one.number]) != sorted((key.stored, ts) for key in one.writes):
            raise Violation(f"atomic: {one} has left {self._written[one.number]}")
        if (one.outcome == "aborted" and ts) or (one.outcome == "committed" and one.writes and one.told_ts != ts):
            raise Violation(f"outcome: {one} is committed at {ts}")

    def _check_reads(self, one: Transaction) -> None:
        for key, snapshot, seen in one.reads:
            if seen != self.value(key, snapshot):
                raise Violation(
                    f"reads: transaction {one.number} saw {seen} in {key} at {snapshot}, where "
                    f"{self.value(key, snapshot)} is"
                )

    def _check_guards(self, one: Transaction) -> None:
        ts = self.committed.get(one.number)
        if ts is not None and ts <= one.snapshot:
            raise Violation(f"timestamps: {one} is committed before its snapshot")
        for key, since in one.guarded if ts is not None else ():
            if ts is not None and self.value(key, since) != self.value(key, ts - 1):
                raise Violation(f"isolation: {self.value(key, ts - 1)} has changed {key} under {one}")

    def _check_locks(self) -> None:
        """Of two transactions that have held a lock at the same time, at most one commits."""
        holders = defaultdict(list)
        for one in self._transactions:
            for key, since in one.locked.items() if one.outcome == "committed" or one.number in self.committed else ():
                holders[key].append((since, one.asked_to_commit, one.number))
        for key, spans in holders.items():
            for (_, until, first), (since, _, second) in pairwise(sorted(spans)):
                if since < until:
                    raise Violation(f"locks: transactions {first} and {second} have both held {key}, and committed")

    def _check_real_time(self) -> None:
        """What was acknowledged, or read, before a transaction began is in its snapshot, and before its commit."""
        ends = sorted(
            (one.ended, one.told_ts or self._newest_seen(one), one.number)
            for one in self._transactions
            if one.outcome == "committed"
        )
        newest, at = (0, 0), 0
        for one in sorted(self._transactions, key=lambda one: one.began):
            while at < len(ends) and ends[at][0] < one.began:
                newest, at = max(newest, ends[at][1:]), at + 1
            if 0 < (one.first_snapshot or self.committed.get(one.number, 0)) < newest[0] and not one.is_past:
                raise Violation(f"real time: {one.number} began after {newest[1]} had ended, and is ordered before it")

    def _check_leased_reads(self) -> None:
        """A snapshot without a timestamp grant may lack commits, but none that was acknowledged or read before its
        statement began, and that wrote what the statement reads."""
        known: dict[int, float] = {}  # by writer: since when
        for one in sorted(self._transactions, key=lambda one: -one.ended):
            if one.outcome == "committed":
                known.update(dict.fromkeys([one.number, *(seen for _, _, seen in one.reads if seen)], one.ended))
        for one in self._transactions:
            for key, snapshot, began in one.leased_reads:
                for ts, writer in self._versions[key.stored]:
                    if ts > snapshot and known.get(writer, inf) < began:
                        raise Violation(f"real time: {one.number} has read {key} without the earlier {writer}")

    def _check_snapshots(self) -> None:
        """No snapshot has a transaction that asked to commit after the snapshot was taken, whatever it reads."""
        taken = sorted((when, ts, one.number) for one in self._transactions for when, ts in one.snapshots)
        newest, at = (0, 0), 0
        for one in sorted(self._transactions, key=lambda one: one.asked_to_commit):
            while at < len(taken) and taken[at][0] < one.asked_to_commit:
                newest, at = max(newest, taken[at][1:]), at + 1
            if self.committed.get(one.number, inf) <= newest[0]:
                raise Violation(f"snapshots: that of {newest[1]} has {one.number}, which asked to commit later")

    def _newest_seen(self, one: Transaction) -> int:
        return max((self.committed[seen] for _, _, seen in one.reads if seen is not None), default=0)
