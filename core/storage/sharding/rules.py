"""The rules that say where the keys of a table or index lie. They are rows of the root, so a snapshot has its own.

    h              there are groups; tables that are declared as sharded get rules from here on
    h | id         the rule (core/_ext/storage/sharding/placement.pyx); empty: the keys are back in the root, or dropped
    h | id | g     a gate: a large transaction is decided, but its versions of these keys are not all in the root yet

A transaction reads by the rules of its snapshot, and writes by those that it leaves behind.
"""

from __future__ import annotations

import time
from collections.abc import Iterable
from typing import Final

from phantomdb.core._ext.storage.engine import Engine, KeySpace
from phantomdb.core._ext.storage.sharding import Rule, may_be_ruled, newest_snapshot, rules_state, set_rules
from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.sharding.router import ALL_HASH_SLOTS, HASH_SLOT_COUNT, WouldBlock
from phantomdb.core.support.stopping import thread

PREFIX: Final = 0x68  # b"h"
HAS_GROUPS: Final = b""  # the key of that row
GATE: Final = b"g"
TABLES: Final = b"t"  # the keyspace whose keys begin with an id
PLACED: Final = b"s"  # the keyspace whose keys end with their hash slot
ID_BYTES: Final = 4
AREA_BYTES: Final = 5  # keyspace and id
IN_ROOT: Final = 1 << HASH_SLOT_COUNT  # beside the bits of hash slots
IDS_MAX = 64  # a range over more ids is taken to lie everywhere
GATE_WAIT_S = 600.0
GATE_PAUSE_S = 0.01

_Found = tuple[Rule | None, bytes | None]  # the rule, and the transaction at the gate


def find_rules(engine: Engine, *, forgets_others: bool = False) -> None:
    """Tells the engine which ids have rules. It notices later ones by itself."""
    _, changes = rules_state(engine)
    keys = [bytes((PREFIX,)) + key for key, _ in KeySpace(engine, PREFIX).scan()]
    set_rules(engine, keys, changes if forgets_others else None)


def gate_key(area: bytes) -> bytes:
    """Returns the internal key of the gate for the keys of a table or index."""
    return bytes((PREFIX,)) + area[1:AREA_BYTES] + GATE


def is_gate(key: bytes) -> bool:
    return key[0] == PREFIX and len(key) > AREA_BYTES


def id_of(key: bytes) -> int:
    return int.from_bytes(key[1:AREA_BYTES].ljust(ID_BYTES, b"\0"), "big")


class Rules:
    """The rules of one root. All threads share it."""

    def __init__(self, engine: Engine) -> None:
        self.engine, self._rows = engine, KeySpace(engine, PREFIX)
        self._newest: tuple[int, dict[int, _Found]] = -1, {}  # with the engine's count of changes

    def of(self, number: int, snapshot: int) -> Rule | None:
        """Returns the rule of an id, or None if its keys lie in the root. Waits at a gate, so that the root then has
        all their versions up to the snapshot."""
        rule, gate = self._find(number, snapshot)
        if gate is not None:
            self._wait_at_gate(number, gate)
        return rule

    def is_sharded(self, number: int) -> bool:
        """Whether the id has a rule now."""
        return self._find(number, self.newest())[0] is not None

    def any_sharded(self, numbers: Iterable[int] | None, since: int) -> bool:
        """Returns whether one of the ids may have had a rule at any time from `since` on. None stands for all ids."""
        if numbers is None:
            return True
        # The rules are asked first: one that is removed in between is then found as a change.
        keys = [number.to_bytes(ID_BYTES, "big") for number in numbers]
        return any(self.is_sharded(int.from_bytes(key, "big")) for key in keys) or (
            rules_state(self.engine)[0] > since
            and any(self._rows.changed_since(since, key, key + b"\0") for key in keys)
        )

    def _find(self, number: int, snapshot: int) -> _Found:
        changed_ts, changes = rules_state(self.engine)
        seen, cached = self._newest
        if snapshot >= changed_ts and seen == changes and (found := cached.get(number)) is not None:
            return found
        if not may_be_ruled(self.engine, number):
            return None, None
        key = number.to_bytes(ID_BYTES, "big")
        with self._rows.snapshot_at(snapshot) as rows:
            data, gate = rows.get(key), rows.get(key + GATE)
        found = Rule(data) if data else None, gate
        if snapshot >= changed_ts:
            if seen != changes:
                self._newest = changes, (cached := {})
            cached[number] = found
            if data is None and gate is None:
                find_rules(self.engine, forgets_others=True)  # its gate is gone: it may take the short way again
        return found

    def _wait_at_gate(self, number: int, transaction: bytes) -> None:
        key, deadline = number.to_bytes(ID_BYTES, "big") + GATE, time.monotonic() + GATE_WAIT_S
        while self._rows.get(key) == transaction:
            if not thread.may_wait:
                raise WouldBlock
            if time.monotonic() > deadline:
                raise RetryableConflict("a large transaction is still being written to this table; try again later")
            time.sleep(GATE_PAUSE_S)

    def written_by(self, core: TransactionCore) -> dict[int, Rule | None]:
        """The rules that a transaction has changed."""
        return {
            int.from_bytes(key, "big"): Rule(data) if data else None
            for key, data in TransactionKeySpace(core, PREFIX).own_writes(None, None, 1 << 30)
            if len(key) == ID_BYTES
        }

    def hash_slots_of(self, start: bytes, stop: bytes, snapshot: int) -> int:
        """Returns a bit for each hash slot that may have keys of [start, stop) at the snapshot, and IN_ROOT if the root
        may have some."""
        if start[:1] == PLACED:
            return ALL_HASH_SLOTS
        if start[:1] != TABLES or start >= stop:
            return IN_ROOT
        first = id_of(start)
        last = id_of(stop) - (len(stop) <= AREA_BYTES) if stop[:1] == TABLES else 1 << 8 * ID_BYTES
        if last <= first:
            if (rule := self.of(first, snapshot)) is None:
                return IN_ROOT
            return ALL_HASH_SLOTS if (hash_slot := rule.hash_slot_of_range(start, stop)) < 0 else 1 << hash_slot
        numbers = (
            list(range(first, last + 1))
            if last - first < IDS_MAX
            else [number for key, _ in self._rows.scan() if key and first <= (number := id_of(TABLES + key)) <= last]
        )
        rules = [self.of(number, snapshot) for number in numbers]
        return IN_ROOT | (ALL_HASH_SLOTS if any(rules) else 0)

    def changed_since(self, timestamp: int, start: bytes, stop: bytes) -> bool:
        """Whether keys of [start, stop) have moved, or had a gate."""
        return (
            start[:1] == TABLES
            and rules_state(self.engine)[0] > timestamp
            and self._rows.changed_since(
                timestamp,
                start[1:AREA_BYTES],
                None if stop[:1] != TABLES else stop[1:] if len(stop) <= AREA_BYTES else stop[1:AREA_BYTES] + b"\xff",
            )
        )

    def newest(self) -> int:
        """Returns a timestamp that no snapshot on this node exceeds."""
        return newest_snapshot(self.engine)
