"""Sequences with CACHE 1 count at the root's leader, so that their values ascend on all nodes.

A follower asks for each value, or for those of many rows at once (query/catalog/sequences.py). The leader answers from
a block in its memory, under its lease, and logs only the end of each block. Its successor begins behind that.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache, partial
from typing import TYPE_CHECKING

from msgspec import Struct

from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.transactions.requests import Method, NoAnswer
from phantomdb.core.errors import NotLeader
from phantomdb.core.storage.sharding.router import WouldBlock
from phantomdb.core.support.stopping import thread
from phantomdb.query.catalog import codec
from phantomdb.query.catalog.objects import Sequence
from phantomdb.query.errors import QueryError

if TYPE_CHECKING:
    from phantomdb.cluster.transactions.service import Transactions
    from phantomdb.query.catalog.sequences import SequenceStore, Step

CACHED_DEFINITIONS = 1024


class Counting(Struct, array_like=True, gc=False):
    """The arguments of SequenceStore.step()."""

    step: str
    sequence: bytes  # as the catalog encodes it, since the follower's transaction may not have committed it yet
    value: int
    count: int


COUNT = Method("sequences.count", Counting, tuple[int, int])
_encoded = lru_cache(CACHED_DEFINITIONS)(codec.encode)


@lru_cache(CACHED_DEFINITIONS)
def _decoded(data: bytes) -> Sequence:
    return codec.decode(data, Sequence)


class LeaderCounters:
    """The way of a follower or a worker to the leader's counters. `ask` sends COUNT. Thread-safe."""

    def __init__(self, ask: Callable[[Counting], tuple[int, int]]) -> None:
        self._ask = ask

    def __call__(self, step: Step, sequence: Sequence, value: int, count: int) -> tuple[int, int]:
        """Return the leader's answer. Raises NotLeader if it does not answer."""
        if not thread.may_wait:
            if step == "take back":  # the values are skipped
                return 0, 0
            raise WouldBlock
        try:
            return self._ask(Counting(step, _encoded(sequence), value, count))
        except NoAnswer:
            raise NotLeader("the leader has not given the value of a sequence") from None
        except QueryError as error:  # only its code and message have come
            raise type(error)(str(error)) from None


def count_for_worker(transactions: Transactions, sequences: SequenceStore, request: Counting) -> tuple[int, int]:
    """Answer a worker of this node, in a thread that may wait. Raises NotLeader."""
    leader = transactions.agent.host.replicas[ROOT].raft.leader
    if transactions.is_current():
        return sequences.step(request.step, _decoded(request.sequence), request.value, request.count)
    if not leader:
        raise NotLeader
    return transactions.ask(leader, COUNT, request)


def serve_counters(transactions: Transactions, sequences: Callable[[], SequenceStore]) -> None:
    """Answer the followers whenever this node leads the root."""

    def step(request: Counting, may_wait: bool) -> tuple[int, int]:
        sequence = _decoded(request.sequence)
        if may_wait:
            return sequences().step(request.step, sequence, request.value, request.count)
        if request.step != "next" or (values := sequences().next_reserved(sequence, request.count)) is None:
            raise WouldBlock
        return values

    async def answer(_node: int, request: Counting) -> tuple[int, int]:
        leadership = transactions.agent.leaderships.of(ROOT)
        await leadership.confirm()
        return await leadership.in_store(partial(step, request))

    transactions.serve(COUNT, answer)
