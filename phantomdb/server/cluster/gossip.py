"""Addresses and conditions, which each node exchanges with one other node every second.

Each exchange has a thread of its own, since a node that hangs or a name that does not resolve takes seconds to fail. A
node that seems lost is asked ten times a second, so that a server which takes its place without its data learns of the
cluster before it answers a client (outdated.py).
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any

from phantomdb.cluster.identity import UPGRADE_ADVICE, packed
from phantomdb.core.errors import InvalidArgument, PhantomError
from phantomdb.protocol.errors import NodeRemoved, Unauthorized
from phantomdb.protocol.questions import ask_once, nodes_at
from phantomdb.server.cluster import outdated
from phantomdb.server.cluster.condition import Conditions
from phantomdb.server.cluster.condition import packed as packed_condition
from phantomdb.server.cluster.served import RemovedWhileRunning
from phantomdb.server.node.gate import SECRET_FILE, public_of, secret_of

if TYPE_CHECKING:
    from phantomdb.cluster.identity import Identity
    from phantomdb.cluster.keys import KeySet
    from phantomdb.cluster.node import Node
    from phantomdb.server.cluster.served import ServedDatabase

EXCHANGE_S = 1.0
RESERVE_SEGMENTS = 2  # log segments for which a node's disk should have room
log = logging.getLogger("phantomdb.server")


class Gossip:
    """Exchanges addresses and conditions with the other nodes, and makes all changes of `identity`.

    It calls `learned` after a change of addresses, and `on_news` when a node's fault has changed or an awaited clock
    has been read. Any thread may call the methods, except that only one calls tick()."""

    def __init__(self, served: ServedDatabase, identity: Identity, node: Node, learned: Callable[[], object]) -> None:
        self._served, self._identity, self._node, self._learned = served, identity, node, learned
        self.conditions = Conditions(
            identity.replica,
            served.secrets,
            RESERVE_SEGMENTS * served.database.options.log_segment_bytes,
        )
        self.on_news: Callable[[], object] = lambda: None
        self._mutex = threading.Lock()  # guards the identity and `_is_closed`
        self._starting = threading.Lock()  # guards `_running` and `_untold`
        self._untold: set[str] = set()  # addresses that need this node's condition, though an exchange is under way
        self._is_closed = False
        self._running: dict[str, threading.Thread] = {}  # by address
        self._refusing: set[str] = set()  # addresses that have refused the password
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

    def ask(self, address: str, what: str, *arguments: object) -> Any:
        """Ask another node as one of the cluster. All nodes share one key for encrypted connections."""
        if self._identity.keys is not None:
            address = f"phantomdb://{address}?server={public_of(secret_of(self._served.secrets / SECRET_FILE))}"
        return ask_once(nodes_at(address), what, self._identity.passwords[0], *arguments)

    def missing(self) -> list[str]:
        """The addresses of the nodes that this leader has lost; of all others if there is no leader."""
        raft = self._node.raft
        leading = raft.leading
        lost = [] if leading is None else [peer.replica for peer in list(leading.peers.values()) if peer.is_lost]
        if raft.leader and not lost:
            return []
        return [address for replica, address in self.others().items() if not raft.leader or replica in lost]

    def tick(self, now: float) -> None:
        due = self.missing()
        if now >= self._next_s and (others := self.others()):
            self._turn, self._next_s = self._turn + 1, now + EXCHANGE_S
            due.append([*others.values()][self._turn % len(others)])
        self.exchange(due)

    def exchange(self, addresses: Iterable[str], wait_s: float = 0) -> None:
        """Begin an exchange with each address that has none under way, and wait up to `wait_s` for all."""
        with self._starting:
            self._running = running = {address: one for address, one in self._running.items() if one.is_alive()}
            for address in {*addresses, *self._untold} - running.keys():
                self._untold.discard(address)
                running[address] = threading.Thread(
                    target=self._exchange, args=(address,), name="phantomdb-gossip", daemon=True
                )
                running[address].start()
        deadline = time.monotonic() + wait_s
        for thread in running.values() if wait_s else ():
            thread.join(max(0.0, deadline - time.monotonic()))

    def exchange_with(self, replicas: Iterable[int]) -> None:
        others = self.others()
        self.exchange([others[replica] for replica in replicas if replica in others])

    def announce(self) -> None:
        """Have the next exchange() tell all others this node's condition, which has changed."""
        with self._starting:
            self._untold.update(self.others().values())

    def _exchange(self, address: str) -> None:
        try:
            asked_ns = time.monotonic_ns()
            replica, locations, condition = self.ask(address, "places", *self._own())
            self._hear(replica, locations, condition, asked_ns)
        except NodeRemoved as error:
            if not self._is_closed:
                self._served.fail(RemovedWhileRunning() if self._was_member else error)
        except Unauthorized:
            if address not in self._refusing:
                self._refusing.add(address)
                log.warning(
                    "cluster",
                    extra={
                        "facts": {
                            "node": self._identity.replica,
                            "refused_by": address,
                            "is": (
                                "not known there. If the cluster's keys were renewed without this folder, "
                                "--join with a new one"
                            ),
                        }
                    },
                )
        except (PhantomError, OSError, ValueError):  # it is down or incompatible, or a disk is full
            pass

    def answer(self, replica: int, locations: bytes, condition: bytes) -> tuple[int, bytes, bytes]:
        """Answer another node's exchange with this node's number, addresses and condition. Raises NodeRemoved if the
        asking node was removed."""
        if self._node.raft.has_removed(replica):
            raise NodeRemoved
        self._hear(replica, locations, condition)
        return self._own()

    def _own(self) -> tuple[int, bytes, bytes]:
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
            other = self._identity.locations[replica].client
            self._served.fail(outdated.mark(self._served.directory, self._identity.replica, other, has_writes=True))

    def _refuse(self, replica: int) -> None:
        """Say why this node does not connect to another. If such nodes are a majority, this one ends instead."""
        message = f"node {replica} runs a release before 0.3.0, and {UPGRADE_ADVICE}"
        if replica not in self._too_old:
            self._too_old.add(replica)
            log.error("cluster", extra={"facts": {"node": self._identity.replica, "refuses": message}})
        if self._node.raft.members.has_majority(self._too_old):
            self._served.fail(InvalidArgument(message))

    def save_keys(self, keys: KeySet) -> None:
        """Store the keys between nodes. Raises OSError, and nothing has changed then."""
        with self._mutex:
            changed = self._identity.with_keys(keys)
            changed.write(self._served.directory)
            self._identity.keys, self._identity.renewed = changed.keys, changed.renewed

    def set_differs(self, differs: bool) -> None:
        with self._mutex:
            self._identity.differs = differs
            self._identity.write(self._served.directory)

    def learn(self, data: bytes) -> None:
        """Merge another node's list of addresses."""
        with self._mutex:
            if self._is_closed or not self._identity.learn(data):
                return
            self._identity.write(self._served.directory)
        self._learned()
