"""How work that runs beside the rows reaches the groups: a search of an index (cluster/searches/), or a fragment
of a plan (cluster/fragments/). Those packages say what its bytes mean."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core._ext.storage.sharding import SortedWrites, decode, encode, encode_range
from phantomdb.core._ext.storage.transactions import TransactionKeySpace
from phantomdb.core.storage.sharding.commits import Division
from phantomdb.core.storage.sharding.messages import Read, encode_request, join
from phantomdb.core.storage.sharding.pages import groups_of, read
from phantomdb.core.storage.sharding.router import ALL_HASH_SLOTS
from phantomdb.core.storage.sharding.rules import ID_BYTES, TABLES

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.engine import Engine
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.core.storage.sharding.routing import Routing

OWN_BYTES = 1 << 20  # of a transaction's writes to the ranges, as in a memtable; more are not sent with each request


class Share(NamedTuple):
    """One group's part of the ranges. `writes` is a batch."""

    group: int
    hash_slots: int  # all that the group has
    writes: bytes


class ShardedRanges:
    """The keys of some tables and indexes in the groups at one snapshot, with a transaction's own writes to them."""

    def __init__(self, routing: Routing, snapshot: int, ranges: bytes, writes: bytes) -> None:
        self._routing, self._snapshot, self._ranges, self._writes = routing, snapshot, ranges, writes

    @classmethod
    def of(
        cls,
        engine: Engine,
        core: TransactionCore | None,
        snapshot: int,
        numbers: Iterable[int],
        unsent: bytes | None = None,
        optional: Iterable[int | None] = (),
    ) -> ShardedRanges | None:
        """Returns the tables and indexes with these ids, or None if one lies in the root or the transaction has changed
        too much of them. `unsent` is the prefix of keys whose writes the groups do not need. Of the
        `optional` ids, those in the root are left out."""
        routing, snapshot = engine.routing, (snapshot if core is None else core.snapshot_timestamp) & ~1
        if routing is None:
            return None
        ranges = writes = b""
        needed = list(numbers)
        for number in (*needed, *filter(None, optional)):
            start, stop = TABLES + number.to_bytes(ID_BYTES), TABLES + (number + 1).to_bytes(ID_BYTES)
            if routing.fetching.hash_slots_of(start, stop, snapshot) != ALL_HASH_SLOTS:
                if number in needed:
                    return None
                continue
            ranges += encode_range(start, stop)
            if core is not None and core.write_count:
                own = SortedWrites(core, start, stop)
                writes += own.take(max(1, OWN_BYTES - len(writes)), True)
                if own.take(1, False) or any(low < stop and high > start for low, high in core.range_deletes()):
                    return None
        if writes and unsent is not None:
            writes = encode([(key, value) for key, value, _ in decode(writes) if not key.startswith(unsent, 1)])
        return cls(routing, snapshot, ranges, writes)

    def shares(self, wanted: int = ALL_HASH_SLOTS) -> list[Share]:
        """Returns the share of each group that has one of the `wanted` hash slots."""
        routing, owners = self._routing, self._routing.router.owners()
        writes = Division(routing.rules, owners, self._snapshot, {}).writes(self._writes) if self._writes else {}
        return [
            Share(group, hash_slots, writes[group][0] if group in writes else b"")
            for group, hash_slots in groups_of(ALL_HASH_SLOTS, owners).items()
            if hash_slots & wanted
        ]

    def ask(self, kind: Read, requests: Sequence[tuple[Share, bytes]]) -> list[bytes]:
        """Sends the requests in one trip, and returns the answers. Raises HashSlotsMoved if the shares are outdated."""
        self._routing.fetching.before_trip()
        return read(
            self._routing.router,
            [
                (share.group, encode_request(kind, share.hash_slots, self._snapshot, 0, join([self._ranges, request])))
                for share, request in requests
            ],
        )


def add_reads(core: TransactionCore, reads: bytes) -> None:
    """Adds a batch of what a group has read for a transaction to that transaction's reads."""
    space = TransactionKeySpace(core, TABLES[0])
    for start, _, stop in decode(reads):
        space.cover(start[1:], (stop or start + b"\0")[1:])
