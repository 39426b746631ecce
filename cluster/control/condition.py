"""The condition that nodes report to each other every second or two: their clock, their fault, their newest commit.

The clients' keys travel with the condition: the most recently changed file wins on all nodes.
"""

from __future__ import annotations

import logging
from math import inf

import msgspec

from phantomdb.cluster.control.cluster_time import ClusterTime
from phantomdb.cluster.control.root_contact import RootContact
from phantomdb.cluster.control.server import Server
from phantomdb.cluster.faults import FAULTS, Fault
from phantomdb.cluster.runtime.host import Host

log = logging.getLogger("phantomdb.server")

WRONG_CLOCK_S = 5.0  # a clock that is so far from the cluster's time is a fault
KNOWN_S = 75.0  # a report expires after this; among the most nodes, each is asked about once a minute


class Condition(msgspec.Struct, frozen=True):
    clock: float  # its machine's time of day, as time.time()
    free_bytes: int
    keys_ns: int = 0  # mtime and content of its key file
    keys: bytes = b""
    committed: int = 0  # the timestamp of its newest visible commit
    differs: bool = False  # see server/cluster/comparison.py
    fault: str = ""  # a Fault, or empty
    agreed_clock: float | None = None  # the cluster's time of day, if the node knows it
    contact_s: float = inf  # RootContact.lasted_s
    is_full: bool = False  # only the reserve of its disk is left
    app: str = ""  # the version of its App; empty if it has none


class Conditions:
    """What one node knows of the condition of all. Health keeps `fault`, `contact`, `free_bytes` and `is_full` up to
    date."""

    def __init__(self, replica: int, host: Host, server: Server) -> None:
        self._replica, self._now, self._server, self.reserve_bytes = replica, host.now, server, server.reserve_bytes
        self.time = ClusterTime(replica, host.now, host.epoch_ns)
        self._app = server.app_version
        self.fault: Fault | None = None
        self.contact = RootContact()
        self.free_bytes, self.is_full = self.reserve_bytes, False
        self._others: dict[int, tuple[float, Condition]] = {}  # with the time at which it was heard

    def own(self, committed: int, differs: bool) -> Condition:
        changed_ns, data = self._server.client_keys()
        machine_s, agreed_s = self.time.machine_s(), self.time.agreed_s()
        fault, contact_s, is_full = self.fault or "", self.contact.lasted_s, self.is_full
        return Condition(
            machine_s,
            self.free_bytes,
            changed_ns,
            data,
            committed,
            differs,
            fault,
            agreed_s,
            contact_s,
            is_full,
            self._app,
        )

    def learn(self, replica: int, data: bytes, asked_ns: int | None = None) -> Condition:
        """Record the condition that another node has packed. `asked_ns`: if it is an answer, the monotonic time of the
        question; only then is it known when the node has read its clock."""
        condition = msgspec.msgpack.decode(data, type=Condition)
        was_cut_off = replica in self._others and self._others[replica][1].fault == "cut_off"
        if was_cut_off and not (condition.fault or condition.contact_s):  # it has restarted, and not found out yet
            condition = msgspec.structs.replace(condition, fault="cut_off")
        if condition.app not in (self._app, self.apps().get(replica)):
            facts = {"node": replica, "runs": condition.app or None, "here": self._app or None}
            log.warning("app", extra={"facts": {**facts, "is": "other code; give all nodes the same --app"}})
        self._others[replica] = self._now(), condition
        if asked_ns is not None:
            self.time.note(replica, condition.clock, condition.agreed_clock, asked_ns)
        self._server.adopt_client_keys(replica, condition.keys_ns, condition.keys)
        return condition

    def apps(self) -> dict[int, str]:
        """The version of the App that each node has last reported, this one included."""
        return {self._replica: self._app} | {replica: its.app for replica, (_, its) in list(self._others.items())}

    def differing(self) -> set[int]:
        """The other nodes that last said that their data differs."""
        return {replica for replica, (_, condition) in list(self._others.items()) if condition.differs}

    def full(self) -> set[int]:
        """The nodes that last said that their disk is full, this one included."""
        since = self._now() - KNOWN_S
        others = {replica for replica, (heard, its) in list(self._others.items()) if its.is_full and heard > since}
        return others | {self._replica} if self.is_full else others

    def contacts(self) -> list[tuple[float, float]]:
        """Return the period (from, until) of contact with the root's leader that each other node has last reported."""
        return [(heard - condition.contact_s, heard) for heard, condition in list(self._others.values())]

    def faults(self) -> dict[int, Fault]:
        """Return the fault of each node that has one, this node included."""
        since = self._now() - KNOWN_S
        found = {
            replica: _fault_of(condition) for replica, (heard, condition) in list(self._others.items()) if heard > since
        }
        found[self._replica] = self.fault
        return {replica: fault for replica, fault in found.items() if fault is not None}


def _fault_of(condition: Condition) -> Fault | None:
    """A newer version may name a fault that this one does not know."""
    return "differs" if condition.differs else next((fault for fault in FAULTS if fault == condition.fault), None)


def packed(condition: Condition) -> bytes:
    return msgspec.msgpack.encode(condition)
