"""A large transaction whose writes the nodes of its groups compute and stage, so that they pass through no other node.

    coordinator                          the leader of each group
                                         writes in a transaction of its own node, at the same snapshot
    delegate()      ---- the name --->   Delegate.pieces(), each to Router.stage()
    commits, as after its own pieces

The leaders do not see each other's writes. That is right as long as each keeps to its group: it writes nothing else,
and relies on nothing else but the root, which none of them writes.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from phantomdb.core._ext.storage.sharding import SortedWrites, reads_of
from phantomdb.core._ext.storage.transactions import TransactionCore, TransactionKeySpace
from phantomdb.core.storage.sharding import moves
from phantomdb.core.storage.sharding.commits import Coordinated
from phantomdb.core.storage.sharding.messages import IS_SORTED
from phantomdb.core.storage.sharding.router import ROOT, Delegated

if TYPE_CHECKING:
    from phantomdb.core.storage.sharding.routing import Routing


def delegate(routing: Routing, core: TransactionCore, groups: Sequence[int], root_reads: bytes) -> bytes:
    """Makes an optimistic transaction without writes commit with the pieces that these groups are about to stage, and
    returns its name. It must write to none of them itself. A rollback to a mark does not reach those pieces."""
    name = routing.router.delegate(core.snapshot_timestamp)
    routing.remote_intents(core, 0).delegated = Delegated(name, tuple(groups), root_reads)
    # This key never exists. A transaction without a write would commit nothing, and leave its client no receipt.
    TransactionKeySpace(core, moves.PREFIX).delete(b"delegated" + name)
    return name


def take_back(core: TransactionCore) -> None:
    """Undoes delegate(), if that was called."""
    if (remote := core.routed) is not None and remote.delegated is not None:
        core.routed = None
        remote.release()
        core.rollback_to(0)


class Delegate(Coordinated):
    """What the leader of a group has done so far in a transaction of its own node, which is never committed."""

    def __init__(self, routing: Routing, core: TransactionCore, group: int) -> None:
        super().__init__(core, routing.rules, routing.router.owners(), routing.piece_bytes)
        self._group, self._reads = group, self._division.reads(reads_of(core))
        self.root_reads = self._reads.pop(ROOT, (b"",))[0]

    def keeps_to_group(self) -> bool:
        if self.holder or self._core.range_deletes() or self._reads.keys() - {self._group}:
            return False
        writes = SortedWrites(self._core)
        while keys := writes.take(self._piece_bytes, False):
            if self._division.writes(keys).keys() != {self._group}:
                return False
        return True

    @property
    def has_pieces(self) -> bool:
        return bool(self._reads or self._core.write_count)

    def pieces(self) -> Iterator[bytes]:
        """Yields the parts to stage, if it keeps_to_group(): the reads, and then the writes in their keys' order."""
        if self._reads:
            yield self._work(self._reads, {}).parts[self._group]
        writes = SortedWrites(self._core)
        while batch := writes.take(self._piece_bytes, True):
            yield self._work({}, self._division.writes(batch), flags=IS_SORTED).parts[self._group]
