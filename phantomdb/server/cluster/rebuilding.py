"""Replaces the data of a node whose replica of the root differs (comparison.py).

That replica cannot be given up like one of a group, since its number is the node's. The node serves nobody, hands over
what it leads as after any fault, and fetches the leader's tables.
"""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING

from phantomdb.cluster.groups import reconciler
from phantomdb.cluster.transactions.requests import Method
from phantomdb.core._ext.storage.engine import KeySpace
from phantomdb.core.errors import InvalidArgument, NotLeader, PhantomError
from phantomdb.server.node.receipt_store import PREFIX as RECEIPTS_PREFIX

if TYPE_CHECKING:
    from phantomdb.cluster.control.gossip import Gossip
    from phantomdb.cluster.identity import Identity
    from phantomdb.cluster.replica import LocalReplica
    from phantomdb.cluster.transactions.service import Transactions

PAUSE_S, REFUSED_PAUSE_S = 0.5, 5.0
OFFER = Method("root.offer", tuple[int, int], bool, is_repeatable=True)  # (the term and index of the last entry)
log = logging.getLogger("phantomdb.server")


class Rebuilding:
    """One thread calls turn(), `pause_s` after the previous one."""

    def __init__(self, identity: Identity, root: LocalReplica, gossip: Gossip, transactions: Transactions) -> None:
        self._identity, self._root, self._gossip, self._transactions = identity, root, gossip, transactions
        self.pause_s, self.rebuilds = PAUSE_S, 0
        self._offered: dict[int, tuple[int, int]] = {}  # by node: the entry for which _offer() last committed
        transactions.serve_blocking(OFFER, self._offer)

    def differing(self) -> set[int]:
        return self._gossip.conditions.differing() | ({self._identity.replica} if self._identity.differs else set())

    def comparable(self, nodes: set[int]) -> set[int]:
        return nodes - self.differing()

    def condemn(self) -> None:
        """Mark this node's data as wrong. The node serves no client until its database has been replaced, not even
        after a restart."""
        said = "different from the others, and serves nobody until it has a copy of their data"
        log.error("cluster", extra={"facts": {"node": self._identity.replica, "is": said}})
        try:
            self._gossip.set_differs(True)
        finally:
            self._root.store.term.end()  # clients that are connected leave, too

    def turn(self) -> None:
        """Each turn asks the leader again, since it may change, or come to need this node's acknowledgements."""
        root, leader, self.pause_s = self._root, self._root.raft.leader, PAUSE_S
        if not (self._identity.differs and self.comparable({leader})):
            root.thaw()  # the last turn may have overlapped with the replacement
            return
        try:
            self._transactions.ask(leader, OFFER, root.freeze())
        except (PhantomError, OSError):
            root.thaw()
            self.pause_s = REFUSED_PAUSE_S
        else:
            root.replace_from(leader)

    def _offer(self, node: int, last: tuple[int, int]) -> bool:
        """Prepare a checkpoint that has the last entry of a node that differs. That node takes no entries meanwhile, so
        the others must be a majority without it; of several, the lowest number goes first."""
        root = self._root
        if not root.raft.leading or self._identity.differs:
            raise NotLeader
        frozen = {node, *(other for other in self.differing() if other < node)}
        if not root.raft.members.has_majority({*root.call(lambda raft, _now: reconciler.current(raft))} - frozen):
            raise InvalidArgument("the cluster cannot do without this node now")
        if self._offered.get(node) != last:  # a checkpoint ends at a commit, and the last entry may be a mark
            KeySpace(root.store.engine, RECEIPTS_PREFIX).delete(b"\0")
            self._offered[node] = last
        root.offer(*last)
        return True

    def replaced(self) -> None:
        """Clear the mark of condemn(): another node's tables have replaced this node's."""
        if self._identity.differs:
            self.rebuilds += 1
            self._gossip.set_differs(False)
