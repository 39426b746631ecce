"""Addresses and conditions, which each node exchanges with one other node every second.

Each exchange has a thread of its own, since a node that hangs or a name that does not resolve takes seconds to fail. A
node that seems lost is asked ten times a second, so that a server which takes its place without its data learns of the
cluster before it answers a client (server/cluster/outdated.py).
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, Iterable
from concurrent.futures import Future
from contextlib import suppress
from functools import partial

from phantomdb.cluster.control.condition import Conditions
from phantomdb.cluster.control.condition import packed as packed_condition
from phantomdb.cluster.control.server import Server, Side
from phantomdb.cluster.identity import UPGRADE_ADVICE, Identity, packed
from phantomdb.cluster.keys import KeySet
from phantomdb.cluster.node import Node
from phantomdb.cluster.runtime.supervisor import Trigger
from phantomdb.core.errors import InvalidArgument, PhantomError

EXCHANGE_S = 1.0
log = logging.getLogger("phantomdb.server")


class Gossip:
    """Exchanges addresses and conditions with the other nodes, and makes all changes of `identity`.

    It calls `on_news` when a node's fault has changed or an awaited clock has been read. Any thread may call the
    methods, except that the node's loop calls tick(), and none that changes the identity."""

    def __init__(self, server: Server, identity: Identity, node: Node) -> None:
        self._server, self._identity, self._node = server, identity, node
        self.conditions = Conditions(identity.replica, node.host, server)
        self.has_learned = Trigger(node.host)  # of new addresses
        self.on_news: Callable[[], object] = lambda: None
        self._mutex = threading.Lock()  # guards the identity and `_is_closed`
        self._starting = threading.Lock()  # guards `_running` and `_untold`
        self._untold: set[str] = set()  # addresses that need this node's condition, though an exchange is under way
        self._is_closed = False
        self._running: dict[str, Future[None]] = {}  # by address
        self._too_old: set[int] = set()  # the nodes that were last heard with a release that is too old
        self._turn, self._next_s = 0, 0.0
        self._was_member = False  # for another node, since this process began

    def close(self) -> None:
        """Stop: exchanges that still wait have no effect any more."""
        with self._mutex:
            self._is_closed = True

    def others(self) -> dict[int, str]:
        """The addresses of the other nodes, without those that were removed."""
        members = self._node.raft.members
        return {
            location.replica: location.client
            for location in list(self._identity.locations.values())
            if location.replica != self._identity.replica and not members.is_gone(location.replica)
        }

    def missing(self) -> list[str]:
        """The addresses of the nodes that this leader has lost; of all others if there is no leader."""
        raft = self._node.raft
        leading = raft.leading
        lost = [] if leading is None else [peer.replica for peer in list(leading.peers.values()) if peer.is_lost]
        if raft.leader and not lost:
            return []
        return [address for replica, address in self.others().items() if not raft.leader or replica in lost]

    def tick(self) -> None:
        """Connect consensus to all known nodes, and begin the exchanges that are due."""
        now, transport = self._node.host.now(), self._node.transport
        for location in list(self._identity.locations.values()):
            if self._node.raft.has_removed(location.replica) or location.is_too_old:
                transport.forget(location.replica)
            elif location.replica != self._identity.replica:
                transport.connect(location.replica, location.peer)
        due = self.missing()
        if now >= self._next_s and (others := self.others()):
            self._turn, self._next_s = self._turn + 1, (now // EXCHANGE_S + 1) * EXCHANGE_S
            due.append([*others.values()][self._turn % len(others)])
        self.exchange(due)

    def exchange(self, addresses: Iterable[str]) -> list[Future[None]]:
        """Begin an exchange with each address that has none under way. Return the ends of all exchanges."""
        with self._starting:
            self._running = running = {address: one for address, one in self._running.items() if not one.done()}
            for address in sorted({*addresses, *self._untold} - running.keys()):
                self._untold.discard(address)
                running[address] = self._node.host.spawn(partial(self._exchange, address))
            return [*running.values()]

    def exchange_with(self, replicas: Iterable[int]) -> None:
        others = self.others()
        self.exchange([others[replica] for replica in replicas if replica in others])

    def announce(self) -> None:
        """Have the next exchange() tell all others this node's condition, which has changed."""
        with self._starting:
            self._untold.update(self.others().values())

    def _exchange(self, address: str) -> None:
        with suppress(PhantomError, OSError, ValueError):  # it is down or incompatible, or a disk is full
            asked_ns = self.conditions.time.now_ns()
            self._hear(*self._server.exchange(address, self._own(), self._was_member), asked_ns)

    def answer(self, replica: int, locations: bytes, condition: bytes) -> Side:
        """Take another node's side of an exchange, and return this node's."""
        self._hear(replica, locations, condition)
        return self._own()

    def _own(self) -> Side:
        """Return this node's side of an exchange. Removed nodes are left out: a server at such an address owes the
        cluster nothing."""
        identity, raft = self._identity, self._node.raft
        locations = [
            location
            for location in list(identity.locations.values())
            if location.replica == identity.replica or not raft.has_removed(location.replica)
        ]
        condition = self.conditions.own(self._node.log.replica.committed, identity.differs)
        return identity.replica, packed(locations), packed_condition(condition)

    def _hear(self, replica: int, locations: bytes, data: bytes, asked_ns: int | None = None) -> None:
        if self._is_closed:
            return
        self._was_member = True
        self.learn(locations)
        if self._identity.locations[replica].is_too_old:
            self._refuse(replica)
            return
        self._too_old.discard(replica)
        faults, is_awaited = self.conditions.faults(), asked_ns is not None and self.conditions.time.unread([replica])
        condition, members = self.conditions.learn(replica, data, asked_ns), self._node.raft.members
        if is_awaited or faults != self.conditions.faults():
            self.on_news()
        # Nothing is committed without the only voter, so it has every commit unless its folder went back.
        if members.voting == (self._identity.replica,) and condition.committed > self._node.log.last:
            self._server.fail_as_outdated(self._identity.locations[replica].client)

    def _refuse(self, replica: int) -> None:
        """Say why this node does not connect to another. If such nodes are a majority, this one ends instead."""
        message = f"node {replica} runs a release before 0.4.0, and {UPGRADE_ADVICE}"
        if replica not in self._too_old:
            self._too_old.add(replica)
            log.error("cluster", extra={"facts": {"node": self._identity.replica, "refuses": message}})
        if self._node.raft.members.has_majority(self._too_old):
            self._server.fail(InvalidArgument(message))

    def save_keys(self, keys: KeySet) -> None:
        """Store the keys between nodes. Raises OSError, and nothing has changed then."""
        with self._mutex:
            changed = self._identity.with_keys(keys)
            self._server.save(changed)
            self._identity.keys, self._identity.renewed = changed.keys, changed.renewed

    def set_differs(self, differs: bool) -> None:
        with self._mutex:
            self._identity.differs = differs
            self._server.save(self._identity)
        self.announce()
        self.on_news()

    def learn(self, data: bytes) -> None:
        """Merge another node's list of addresses."""
        with self._mutex:
            if self._is_closed or not self._identity.learn(data):
                return
            self._server.save(self._identity)
        self.has_learned.set()
