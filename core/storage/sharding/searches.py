"""How a search of an index reaches all groups. core/indexes/sharding/ says what its bytes mean."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.core._ext.sharding.batches import SortedWrites, decode, encode, encode_range
from phantomdb.core.storage.sharding.commits import Division
from phantomdb.core.storage.sharding.messages import Read, encode_request, join
from phantomdb.core.storage.sharding.pages import groups_of
from phantomdb.core.storage.sharding.router import ALL_HASH_SLOTS, again
from phantomdb.core.storage.sharding.rules import ID_BYTES, TABLES

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.engine import Engine
    from phantomdb.core._ext.storage.transactions.transaction import TransactionCore
    from phantomdb.core.storage.sharding.routing import Routing

OWN_BYTES = 1 << 20  # of a transaction's writes to the index, as in a memtable; more are not sent with each search


class ShardedIndex:
    """The entries of an index in the groups at one snapshot, with a transaction's own writes to them."""

    def __init__(self, routing: Routing, snapshot: int, start: bytes, stop: bytes, writes: bytes) -> None:
        self._routing, self._snapshot, self._range, self._writes = routing, snapshot, encode_range(start, stop), writes

    @classmethod
    def of(
        cls, engine: Engine, core: TransactionCore | None, snapshot: int, number: int, unsent: bytes | None
    ) -> ShardedIndex | None:
        """Returns the index with this id, or None if it lies in the root or the transaction has changed too much of it.
        `unsent` is the prefix of keys whose writes the groups do not need."""
        routing, snapshot = engine.routing, (snapshot if core is None else core.snapshot_timestamp) & ~1
        start, stop = TABLES + number.to_bytes(ID_BYTES), TABLES + (number + 1).to_bytes(ID_BYTES)
        if routing is None or routing.fetching.hash_slots_of(start, stop, snapshot) != ALL_HASH_SLOTS:
            return None
        writes = b""
        if core is not None and core.write_count:
            own = SortedWrites(core, start, stop)
            writes = own.take(OWN_BYTES, True)
            if own.take(1, False) or any(low < stop and high > start for low, high in core.range_deletes()):
                return None
            if unsent is not None:
                writes = encode([(key, value) for key, value, _ in decode(writes) if not key.startswith(unsent, 1)])
        return cls(routing, snapshot, start, stop, writes)

    def ask(self, request_for: Callable[[bytes], bytes]) -> list[bytes]:
        """Sends request_for(its share of the writes) to each group, in one trip, and returns the answers."""
        self._routing.fetching.before_trip()
        return again(partial(self._ask, request_for))

    def _ask(self, request_for: Callable[[bytes], bytes]) -> list[bytes]:
        router, snapshot = self._routing.router, self._snapshot
        owners, requests = router.owners(), []
        shares = Division(self._routing.rules, owners, snapshot, {}).writes(self._writes) if self._writes else {}
        for group, hash_slots in groups_of(ALL_HASH_SLOTS, owners).items():
            request = request_for(shares[group][0] if group in shares else b"")
            requests.append((group, encode_request(Read.SEARCH, hash_slots, snapshot, 0, join([self._range, request]))))
        return router.read(requests)
