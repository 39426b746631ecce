"""Nodes compare their data in the background, and one that differs is rebuilt.

    leader      a slice of the rows as of one timestamp --> its digest on every node --> the next slice ...
    a node      that is outvoted twice on one slice --> stops serving, and leading --> fetches the leader's tables

Consensus makes the logs equal; this finds what a bug or the hardware did to the tables afterwards. A node that cannot
read a slice differs, too. Where no digest has a majority nobody is stopped, since nobody knows who is right.
"""

from __future__ import annotations

import logging
import time
from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core._ext.storage.keyspace import KeySpace
from phantomdb.core.errors import CorruptionError, FileMissing, InvalidArgument, NotLeader, PhantomError
from phantomdb.server.cluster.digest import slice_digest, sync_point_of
from phantomdb.server.node.receipt_store import PREFIX as RECEIPTS_PREFIX

if TYPE_CHECKING:
    from phantomdb.cluster.control.gossip import Gossip
    from phantomdb.cluster.identity import Identity
    from phantomdb.cluster.node import Node
    from phantomdb.cluster.raft import Raft
    from phantomdb.server.cluster.served import ServedDatabase
    from phantomdb.server.cluster.server_of_node import ServerOfNode
    from phantomdb.server.cluster.status import Problem

SLICE_BYTES = 2 << 20
SHARE = 0.003  # of a core that reading the slices may take
PAUSE_S = 0.5  # at least, between two slices
PASS_PAUSE_S = 5.0  # after the last slice
WAIT_MS = 1000  # for a node to have the commits up to a slice's timestamp
log = logging.getLogger("phantomdb.server")

Result = tuple[bytes, bytes]  # of slice_digest()
DAMAGED: Result = b"", b""


class Verdict(NamedTuple):
    """What the replicas that have answered say about a slice."""

    usual: set[int]  # they have the most frequent digest
    odd: set[int]
    damaged: set[int]  # those of the odd ones that cannot read it


class Pass:
    """A leader's way through the slices. `pause_s` should pass before the next."""

    def __init__(self) -> None:
        self.position, self.pause_s = b"", PAUSE_S
        self.suspects: set[int] = set()  # the replicas that were outvoted on this slice once

    def compare(self, own: int, others: Iterable[int], digest_at: Callable[[int], Result]) -> Verdict | None:
        """Compare the slice at `position`, and move on. Return None if it has to be compared once more, at a later
        timestamp: a replica counts as odd only the second time."""
        began = time.thread_time()
        results = {own: digest_at(own)}
        self.pause_s = max(PAUSE_S, (time.thread_time() - began) / SHARE)
        for replica in others:
            with suppress(PhantomError, OSError):  # it misses this slice
                results[replica] = digest_at(replica)
        usual, _ = next(iter(Counter(one for one in results.values() if one != DAMAGED).most_common()), (None, 0))
        odd = {replica for replica, result in results.items() if result != usual}
        if odd and odd != self.suspects:
            self.suspects, self.pause_s = odd, PAUSE_S
            return None
        self.suspects, self.position = set(), b"" if usual is None else usual[1]
        return Verdict(results.keys() - odd, odd, {replica for replica in odd if results[replica] == DAMAGED})


def unless_damaged(node: int, digest: Callable[[], Result]) -> Result:
    try:
        return digest()
    except (CorruptionError, FileMissing) as error:
        log.error("cluster", extra={"facts": {"node": node, "cannot_read": error.path}})
        return DAMAGED


def log_undecided(nodes: Iterable[int], **facts: int) -> None:
    said = "of different data, and none has a majority; see phantomdb cluster verify"
    log.error("cluster", extra={"facts": {**facts, "nodes": sorted(nodes), "is": said}})


class Comparison:
    """One thread calls turn(), `pause_s` after the previous one. The other nodes' questions come in any thread."""

    def __init__(
        self, served: ServedDatabase, identity: Identity, node: Node, gossip: Gossip, server: ServerOfNode
    ) -> None:
        self._ask = server.ask
        self._served, self._identity, self._node, self._gossip = served, identity, node, gossip
        self.pause_s = PAUSE_S
        self.compared_at: dict[int, float] = {}  # when each node last came through a whole pass
        self.rebuilds = 0
        self._pass = Pass()  # followers know its position too, so that a successor goes on there
        self._equal: set[int] = set()  # the nodes that have agreed on every slice of this pass
        self._undecided: set[int] = set()  # those of a slice without a majority, until a clean pass
        self._offered: dict[int, tuple[int, int]] = {}  # by node: the entry for which offer() last committed

    def problems(self) -> dict[int, Problem]:
        differing = self._differing()
        problems: dict[int, Problem] = dict.fromkeys(self._undecided, "disagrees")
        return problems | dict.fromkeys(differing, "differs")

    def _differing(self) -> set[int]:
        return self._gossip.conditions.differing() | ({self._identity.replica} if self._identity.differs else set())

    def turn(self) -> None:
        self.pause_s = PAUSE_S
        if self._identity.differs:
            self._rebuild()
            return
        self._node.root.thaw()  # the last turn may have overlapped with the replacement
        if self._node.raft.leading:
            self._compare()
        else:
            self._equal, self._pass.suspects, self._undecided = set(), set(), set()

    # ---------------------------------------------------------------- the leader

    def _compare(self) -> None:
        own, members = self._identity.replica, self._node.raft.members
        others = {
            replica: self._gossip.others().get(replica, "")
            for replica in self._node.call(_answering)
            if replica not in self._differing()
        }
        point = sync_point_of(self._served.database.store, is_root=True)
        if not others or point is None or not point.timestamp:
            return
        start = self._pass.position
        asked = point.timestamp, start, SLICE_BYTES
        verdict = self._pass.compare(
            own,
            others,
            lambda one: self._digest(*asked) if one == own else tuple(self._ask(others[one], "compare", *asked)),
        )
        self.pause_s = self._pass.pause_s
        if verdict is None:
            return
        usual, odd, damaged = verdict
        self._equal = self._equal & usual if start else usual
        # One that cannot read its own files needs nobody to outvote it.
        wrong = odd if 2 * len(usual) > len(members.all) else damaged if usual else set()
        if odd - wrong:
            if not usual | odd <= self._undecided:
                log_undecided(usual | odd)
            self._undecided, self._equal = self._undecided | usual | odd, set()
        for replica in sorted(wrong, key=own.__eq__):
            log.error("cluster", extra={"facts": {"node": replica, "is": "different from the others; it is rebuilt"}})
            if replica == own:
                self.condemn()
                self._rebuild()
            else:
                self._ask(others[replica], "differs")
                self._gossip.conditions.note_differs(replica)
        if not self._pass.position and not self._identity.differs:
            self._end_pass()

    def _end_pass(self) -> None:
        if len(self._equal) > 1:
            self.compared_at = self.compared_at | dict.fromkeys(self._equal, time.monotonic())
            self._undecided = self._undecided - self._equal
        self.pause_s = max(self.pause_s, PASS_PAUSE_S)

    def offer(self, replica: int, term: int, last: int) -> None:
        """Prepare a checkpoint that has the last entry of a node that differs. That node takes no entries meanwhile, so
        the others must be a majority without it; of several, the lowest number goes first. Raises NotLeader or
        InvalidArgument."""
        if not self._node.raft.leading or self._identity.differs:
            raise NotLeader
        frozen = {replica, *(other for other in self._differing() if other < replica)}
        if not self._node.raft.members.has_majority({self._identity.replica, *self._node.call(_answering)} - frozen):
            raise InvalidArgument("the cluster cannot do without this node now")
        if self._offered.get(replica) != (term, last):  # a checkpoint ends at a commit, and `last` may be a mark
            KeySpace(self._served.database.store.engine, RECEIPTS_PREFIX).delete(b"\0")
            self._offered[replica] = term, last
        self._node.root.offer(term, last)

    # ---------------------------------------------------------------- every node

    def answer(self, timestamp: int, start: bytes, size: int) -> Result:
        """Return the digest of a slice that the leader asks for. Raises NotLeader if this node lags, and SnapshotTooOld
        if the versions are gone."""
        self._pass.position = start
        if not self._node.log.replica.wait(timestamp, WAIT_MS):
            raise NotLeader("this node has not caught up with the cluster yet")
        return self._digest(timestamp, start, min(size, 16 * SLICE_BYTES))

    def _digest(self, timestamp: int, start: bytes, size: int) -> Result:
        store = self._served.database.store
        return unless_damaged(self._identity.replica, lambda: slice_digest(store, timestamp, start, size))

    def condemn(self) -> None:
        """Mark this node's data as wrong. The node serves no client until its database has been replaced, not even
        after a restart."""
        log.error(
            "cluster",
            extra={
                "facts": {
                    "node": self._identity.replica,
                    "is": ("different from the others, and serves nobody until it has a copy of their data"),
                }
            },
        )
        try:
            self._gossip.set_differs(True)
        finally:
            self._node.log.store.term.end()  # clients that are connected leave, too

    def _rebuild(self) -> None:
        """Take the next step towards a copy of the leader's data. Each turn asks the leader again, since the leader may
        change, or come to need this node's acknowledgements."""
        raft, others, differing = self._node.raft, self._gossip.others(), self._differing()
        leader = raft.leader
        if leader in others and leader not in differing:
            try:
                self._ask(others[leader], "offer", self._identity.replica, *self._node.root.freeze())
            except (PhantomError, OSError):
                self._node.root.thaw()
                self.pause_s = PASS_PAUSE_S
            else:
                self._node.root.replace_from(leader)
            return
        self._node.root.thaw()
        fit = [one for one in self._node.call(_answering) if one in raft.members.voters and one not in differing]
        if fit:  # it leads
            self._node.call(lambda raft, now: raft.transfer(fit[0], now))

    def replaced(self) -> None:
        """Clear the mark of condemn(): another node's tables have replaced this node's."""
        if self._identity.differs:
            self.rebuilds += 1
            self._gossip.set_differs(False)


def _answering(raft: Raft, now: float) -> list[int]:
    """Return the nodes that take this leader's entries."""
    peers = raft.leading.peers if raft.leading else {}
    return [
        replica
        for replica, peer in peers.items()
        if peer.streaming and now - peer.answered <= raft.settings.election_max_s
    ]
