"""A server's part in its cluster: consensus over its database, clients' access, and membership.

    clients         the leader answers while it is sure to lead; other nodes redirect to it
    joining         invite --> join: the node copies the data --> the leader lets it vote when that helps
    addresses       every second, each node exchanges the addresses it knows with another node
"""
from __future__ import annotations

import itertools
import logging
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from phantomdb.cluster import members as formats
from phantomdb.cluster.identity import Identity, packed
from phantomdb.cluster.leader import ChangeRefused, Leader
from phantomdb.cluster.log import LogFull
from phantomdb.cluster.node import Node
from phantomdb.cluster.raft import Raft
from phantomdb.cluster.store_checkpoints import IncomingCheckpoint
from phantomdb.cluster.store_log import StoreLog
from phantomdb.cluster.transport import Keys, Transport
from phantomdb.core.errors import InvalidArgument, NewerFormat, NotLeader, PhantomError
from phantomdb.core.storage.store import LocalStore
from phantomdb.core.storage.timestamps import LOGICAL_BITS
from phantomdb.protocol.errors import NodeRemoved, NumberTaken
from phantomdb.protocol.questions import ask_once, nodes_at
from phantomdb.protocol.sockets import shown
from phantomdb.server.cluster.condition import Conditions
from phantomdb.server.cluster.condition import packed as packed_condition
from phantomdb.server.cluster.digest import digest
from phantomdb.server.keys import FILE_NAME
from phantomdb.server.node.gate import SECRET_FILE, public_of, secret_of

if TYPE_CHECKING:
    from phantomdb.protocol.servers import Target
    from phantomdb.server.cluster.served import ServedDatabase

LOOK_S = 1.0                             # between checks of addresses and voters
ELECTION_S = 4.0                         # how long a client's call waits for a leader
PAUSE_S = 0.02
LAG_MS_MAX = 1000                        # the lag up to which a learner may become a voter
CHANGE_S = 8.0                           # for a change of members or leader; the client waits 10 s
HAND_OVERS = 3                           # attempts; commits wait during each
RESERVE_SEGMENTS = 2                     # log segments for which a leader's disk should have room
REPLACED_S = 30.0                        # how long a silent node may take to return at another address
GOODBYE_S = 1.0                          # for the hand-over when a server stops
log = logging.getLogger("phantomdb.server")


class Member:
    """Runs from start() to close(). Raises NewerFormat if the cluster uses a newer format."""

    def __init__(self, served: ServedDatabase, identity: Identity, contacts: Target | None) -> None:
        """`contacts` are the nodes that --join names."""
        self._contacts = contacts
        self._served, self.identity, self.replica = served, identity, identity.replica
        self._own = identity.locations[identity.replica]
        keys = None if identity.keys is None else Keys(*(key.encode() for key in identity.keys))
        store_log = StoreLog(served.database.store)
        if (used := store_log.sections()[-1].members.format) > formats.FORMAT:
            raise NewerFormat(f"the cluster uses format {used}, and this version reads {formats.FORMAT}: install the "
                              "version that the other nodes have")
        transport = Transport(bytes.fromhex(identity.cluster), self._own.peer, keys)
        self.node = Node(self.replica, store_log, transport, self._replace)
        self._mutex = threading.Lock()                       # guards the identity
        self._is_ending = threading.Event()
        self._conditions = Conditions(self.replica, served.directory, served.secrets,
                                      RESERVE_SEGMENTS * served.database.options.log_segment_bytes)
        self._fresh_at = float("-inf")                       # all commits before this time are readable here
        self._thread = threading.Thread(target=self._look, name="phantomdb-members", daemon=True)

    def start(self) -> None:
        self.node.start()
        self._connect()
        self._thread.start()

    def close(self) -> None:
        self._is_ending.set()
        if self._thread.ident is not None:                   # else start() has failed before it
            self._thread.join()
        if self.node.raft.leading and self.node.failure is None:
            self.node.hand_over(GOODBYE_S)
        self.node.stop()

    def _replace(self, arrival: IncomingCheckpoint) -> LocalStore:
        """Called in the node's thread when another node's database has arrived for this lagging node."""
        served = self._served
        before = served.database.store
        served.move(lambda: served.reopen(lambda: arrival.install(before)))
        log.info("cluster", extra={"facts": {"node": self.replica, "is": "up to date by another node's tables"}})
        return served.database.store

    # ---------------------------------------------------------------- clients

    def require(self, *, reads_anywhere: bool = False, max_staleness_s: float = 0) -> None:
        """Return once all that was committed before the call, or up to `max_staleness_s` earlier, is readable here.
        Raises NotLeader if another node takes the calls."""
        began = time.monotonic()
        if self.node.log.replica.strict_ts() or (reads_anywhere and began - self._fresh_at < max_staleness_s):
            return
        deadline = began + ELECTION_S
        while self.node.raft.leader == 0 and time.monotonic() < deadline and not self._is_ending.is_set():
            time.sleep(PAUSE_S)
        if self.node.raft.leader != self.replica and not reads_anywhere:
            raise self.elsewhere()
        self.node.catch_up(ELECTION_S)
        self._fresh_at = max(self._fresh_at, began)
        if self.node.raft.leader != self.replica and not reads_anywhere:
            raise self.elsewhere()

    @property
    def leads(self) -> bool:
        """As far as this node knows; require() makes sure."""
        return self.node.raft.leader == self.replica

    @property
    def leader_url(self) -> str | None:
        """The leader's URL, which may be this node's. None: no leader is known."""
        leader = self.identity.locations.get(self.node.raft.leader)
        return None if leader is None else leader.http

    def near_leader(self) -> str | None:
        """host:port for clients, when another node leads and nothing is encrypted between them."""
        leader = self.identity.locations.get(self.node.raft.leader)
        return leader.client if leader and leader.replica != self.replica and self.identity.keys is None else None

    def elsewhere(self) -> NotLeader:
        leader = self.identity.locations.get(self.node.raft.leader)
        if leader is None:
            return NotLeader("the nodes that can reach each other are not a majority of this cluster, or are just "
                             "electing a leader")
        error = NotLeader(f"another node leads the cluster: {leader.http}, phantomdb://{leader.client}")
        error.leader, error.url = leader.client, leader.http
        return error

    def clients(self) -> list[tuple[str, None]]:
        """Where clients find the nodes."""
        members = self.node.raft.members.all
        return [(location.client, None) for location in list(self.identity.locations.values())
                if location.replica in members]

    # ---------------------------------------------------------------- where the others are

    def _connect(self) -> None:
        """Connect consensus to all known nodes."""
        locations = [location for location in self.identity.locations.values() if location.replica != self.replica]
        transport = self.node.transport

        def connect(raft: Raft, _now: float) -> None:
            for location in locations:
                if raft.has_removed(location.replica):
                    transport.forget(location.replica)
                else:
                    transport.connect(location.replica, location.peer)

        self.node.call(connect)

    def _learn(self, data: bytes) -> None:
        """Merge another node's list of addresses; any thread may call this."""
        with self._mutex:
            if not self.identity.learn(data):
                return
            self.identity.write(self._served.directory)
        self._connect()

    def _exchange(self, address: str) -> None:
        """Exchange addresses and conditions with one node."""
        locations = packed(list(self.identity.locations.values()))
        try:
            other, locations, condition = ask_once(
                self._node_at(address), "places", self.identity.cluster, self.replica, locations,
                packed_condition(self._conditions.own()))
            self._learn(locations)
            self._conditions.learn(other, condition)
        except NodeRemoved as error:
            self._served.fail(error)
        except (PhantomError, OSError, ValueError):          # it is down or incompatible, or a disk is full
            pass

    def _node_at(self, address: str) -> Target:
        """The target for a node's address. All nodes share one key for encrypted connections."""
        if self.identity.keys is None:
            return nodes_at(address)
        return nodes_at(f"phantomdb://{address}?server={public_of(secret_of(self._served.secrets / SECRET_FILE))}")

    def _look(self) -> None:
        try:
            self._tend()
        except BaseException as error:  # noqa: BLE001    nobody else would see it
            self._served.fail(error)

    def _tend(self) -> None:
        joined = [] if self._contacts is None else list(map(shown, self._contacts.servers.addresses))
        for address in {*joined, *self._others()}:
            self._exchange(address)
        for turn in itertools.count():
            if self._is_ending.wait(LOOK_S):
                return
            if self.node.failure is not None:
                self._served.fail(self.node.failure)
                return
            self._join_again()
            if addresses := self._others():
                self._exchange(addresses[turn % len(addresses)])
            with suppress(ChangeRefused, LogFull, OSError, PhantomError):    # the next turn tries again
                self.node.call(self._promote)
                self._step_aside()

    def _step_aside(self) -> None:
        """Hand over if this node leads and another is in better condition. Raises ChangeRefused."""
        leading = self.node.raft.leading
        if leading is not None and not leading.transferee:
            heir, reason = self._conditions.better(
                [replica for replica in self.node.raft.members.voters if replica != self.replica])
            if heir:
                log.warning("cluster", extra={"facts": {"node": self.replica, "lets_lead": heir, "reason": reason}})
                self.node.call(lambda raft, now: raft.transfer(heir, now))

    def _join_again(self) -> None:
        """Repeat the request to join: the process may have ended before it was answered."""
        if self._contacts is not None and self.replica not in self.node.raft.members.all:
            try:
                self._learn(ask_once(self._contacts, "join", self.identity.cluster, packed([self._own])))
            except NumberTaken as error:
                self._served.fail(error)
            except (PhantomError, TimeoutError):             # no leader now
                pass

    def _others(self) -> list[str]:
        return [location.client for location in list(self.identity.locations.values())
                if location.replica != self.replica and not self.node.raft.members.is_gone(location.replica)]

    # ---------------------------------------------------------------- members: in the node's thread

    def _promote(self, raft: Raft, now: float) -> None:
        """Promote the learners that have caught up. An even number of voters survives no more failures than the odd
        number below it, and has one more node that can fail, so in that case one stays a learner."""
        if raft.leading and not raft.members.outgoing and (lost := self._replaced(raft.leading, now)):
            self._remove(lost, raft, now)
        elif raft.leading and raft.members.learners and not raft.members.outgoing:
            voters, learners = _with_ready(raft, raft.leading, raft.members.voters, raft.members.learners, now)
            if voters != raft.members.voters:
                raft.change(voters, learners, now)

    def _replaced(self, leading: Leader, now: float) -> int:
        """A silent node at whose address a newer node answers: the machine lost its disk and has joined again. 0:
        none."""
        locations = self.identity.locations
        newest = {locations[replica].client: replica for replica in sorted(leading.peers) if replica in locations}
        return next((replica for replica, peer in leading.peers.items()
                     if replica in locations and newest[locations[replica].client] != replica
                     and now - peer.answered > REPLACED_S
                     and now - leading.peers[newest[locations[replica].client]].answered <= LOOK_S), 0)

    def _add(self, replica: int, raft: Raft, now: float) -> None:
        members = raft.members
        if replica not in members.all:
            raft.change(members.voters, (*members.learners, replica), now)

    def _remove(self, replica: int, raft: Raft, now: float) -> None:
        members = raft.members
        if replica not in members.all:
            raise InvalidArgument(f"there is no node {replica}")
        voters = tuple(one for one in members.voters if one != replica)
        learners = tuple(one for one in members.learners if one != replica)
        if not voters:
            raise InvalidArgument("it is the only voter: let another node join first, and wait until that one votes")
        if raft.leading:
            patience_s = raft.settings.election_max_s
            silent = [one for one in voters if one != self.replica
                      and now - raft.leading.peers[one].answered > patience_s]
            if 2 * len(silent) >= len(voters):
                raise InvalidArgument("without it no majority would be left, as these voters do not answer: "
                                      f"{', '.join(map(str, silent))}. Start them first, or remove them instead")
            voters, learners = _with_ready(raft, raft.leading, voters, learners, now)
        raft.change(voters, learners, now)

    # ---------------------------------------------------------------- questions

    def asked(self, what: str, arguments: list[Any]) -> Any:
        questions: dict[str, Callable[..., Any]] = {
            "invite": self._invite, "join": self._join, "places": self._locations, "status": self._status,
            "remove": self._take_out, "transfer": self._hand_over, "finalize": self._finalize,
            "moment": self._moment, "digest": self._digest}
        if what not in questions:
            raise InvalidArgument(f"nodes have no request {what!r}")
        return questions[what](*arguments)

    def _lead(self) -> None:
        if self.node.raft.leading is None:
            raise self.elsewhere()

    def _invite(self) -> dict[str, Any]:
        self._lead()
        files = [file for name in (SECRET_FILE, FILE_NAME) if (file := self._served.secrets / name).exists()]
        return {"cluster": self.identity.cluster, "newest": self.node.raft.members.newest_id,
                "keys": self.identity.keys, "secrets": {file.name: file.read_bytes() for file in files}}

    def _require_cluster(self, cluster: str) -> None:
        if cluster != self.identity.cluster:
            raise InvalidArgument("this is a node of another cluster")

    def _locations(self, cluster: str, replica: int, locations: bytes, condition: bytes) -> tuple[int, bytes, bytes]:
        """Answers another node's exchange. Raises NodeRemoved."""
        self._require_cluster(cluster)
        if self.node.raft.has_removed(replica):
            raise NodeRemoved
        self._learn(locations)
        self._conditions.learn(replica, condition)
        return self.replica, packed(list(self.identity.locations.values())), packed_condition(self._conditions.own())

    def _join(self, cluster: str, locations: bytes) -> bytes:
        """Add a learner. Raises NumberTaken or NotLeader."""
        self._require_cluster(cluster)
        self._lead()
        newcomer = Identity(cluster, 0, "")
        newcomer.learn(locations)
        for location in newcomer.locations.values():
            if location.format < self.node.raft.members.format:
                raise InvalidArgument(f"this cluster uses format {self.node.raft.members.format}, which that version "
                                      "does not read: install the one that the other nodes have")
            existing = self.identity.locations.get(location.replica)
            members = self.node.raft.members
            if members.is_gone(location.replica) or (existing is not None and existing.owner != location.owner):
                raise NumberTaken
            self._learn(locations)
            self._change(lambda raft, now, replica=location.replica: self._add(replica, raft, now))
        return packed(list(self.identity.locations.values()))

    def _change(self, change: Any) -> float:
        """Begin a change of members once the previous one has ended; return the deadline for it. Raises InvalidArgument
        or NotLeader."""
        deadline = time.monotonic() + CHANGE_S
        while True:
            try:
                self.node.call(change)
                return deadline
            except ChangeRefused as error:
                self._lead()
                if time.monotonic() > deadline:
                    raise InvalidArgument(str(error)) from None
                time.sleep(PAUSE_S)

    def _take_out(self, replica: int) -> None:
        self._lead()
        deadline = self._change(lambda raft, now: self._remove(replica, raft, now))
        while replica in self.node.raft.members.all:
            if time.monotonic() > deadline:
                raise InvalidArgument("no majority has confirmed it yet; see phantomdb cluster status")
            time.sleep(PAUSE_S)

    def _hand_over(self, replica: int | None) -> int:
        """Hand over to this node, or with None to the one that lags least. Return the new leader."""
        self._lead()
        deadline, attempts = time.monotonic() + CHANGE_S, 0
        while self.node.raft.leader in (0, self.replica):
            leading = self.node.raft.leading
            if time.monotonic() > deadline or (leading and not leading.transferee and attempts == HAND_OVERS):
                raise InvalidArgument("it did not take over, and this node still leads")
            if leading and not leading.transferee:                 # it has not begun, or took too long
                attempts += 1
                try:
                    self.node.call(lambda raft, now: raft.transfer(replica or 0, now))
                except ChangeRefused as error:
                    if self.node.raft.leading:
                        raise InvalidArgument(str(error)) from None
            time.sleep(PAUSE_S)
        return self.node.raft.leader

    def _finalize(self) -> int:
        """Switch to the newest format that all nodes read, and return it."""
        self._lead()
        locations, members = self.identity.locations, self.node.raft.members
        format_ = min((locations[replica].format if replica in locations else 1) for replica in members.all)
        if format_ > members.format:
            self._change(lambda raft, now: raft.change(raft.members.voters, raft.members.learners, now, format_))
        return format_

    def _moment(self) -> int:
        """The current timestamp, at which all nodes then compute _digest()."""
        self._lead()
        self.require()
        return self._served.database.timestamp

    def _digest(self, timestamp: int) -> str:
        """The digest of this node's data as of the timestamp."""
        self.require(reads_anywhere=True)
        return digest(self._served.database, timestamp)

    def _status(self) -> dict[str, Any]:
        """As the leader sees it; without one, as this node does."""
        if self.node.raft.leader not in (0, self.replica):
            raise self.elsewhere()
        return self.seen()

    def seen(self) -> dict[str, Any]:
        """This node's view of the cluster. A follower knows little about the others."""
        return self.node.call(self._seen)

    def _seen(self, raft: Raft, now: float) -> dict[str, Any]:
        members, leading, nodes = raft.members, raft.leading, []
        for replica in members.all:
            location, peer = self.identity.locations.get(replica), leading and leading.peers.get(replica)
            # A new leader has not heard of all yet; what it knows begins with their first answer.
            silent_s = 0.0 if replica == self.replica else now - peer.answered if peer and peer.round else None
            nodes.append({
                "node": replica, "address": location and location.client, "http": location and location.http,
                "format": location and location.format,
                "role": ("leader" if leading and replica == self.replica else
                         "voter" if replica in members.voting else "learner"),
                "is_alive": silent_s is not None and silent_s <= raft.settings.election_max_s,
                "silent_s": silent_s and round(silent_s, 1),
                "lag_s": (0.0 if leading and replica == self.replica else
                          _lag_ms(raft, peer.match) / 1000 if peer and peer.match else None)})
        alive = [node["node"] for node in nodes if node["is_alive"]]
        missing = [replica for replica in members.voters if replica not in alive]
        survived = (len(members.voters) - 1) // 2 - len(missing) if leading else None
        return {"cluster": self.identity.cluster[:8], "term": raft.term, "leader": raft.leader or None,
                "survives": survived, "format": members.format, "nodes": nodes}


def _lag_ms(raft: Raft, match: int) -> int:
    """How much older a follower's newest entry, `match`, is than the newest one here."""
    last = raft.term_index.newest.last
    return 0 if match >= last else (last - match) >> LOGICAL_BITS


def _with_ready(raft: Raft, leading: Leader, voters: tuple[int, ...], learners: tuple[int, ...],
                now: float) -> tuple[tuple[int, ...], tuple[int, ...]]:
    """Voters and learners after promoting the learners that have caught up; the number of voters stays odd."""
    ready = [replica for replica in learners if (peer := leading.peers[replica]).streaming
             and now - peer.answered <= LOOK_S and peer.match >= leading.first
             and _lag_ms(raft, peer.match) <= LAG_MS_MAX]
    if (len(voters) + len(ready)) % 2 == 0:
        ready = ready[:-1]
    return (*voters, *ready), tuple(replica for replica in learners if replica not in ready)
