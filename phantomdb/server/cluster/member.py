"""A server's part in its cluster: consensus over its database, clients' access, and membership.

clients         the leader answers while it is sure to lead; another node after it has asked the leader for a timestamp
joining         invite --> join: the node copies the data --> the leader lets it vote when that helps
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Collection
from concurrent import futures
from contextlib import suppress
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any, TypeVar

import msgspec

from phantomdb.cluster import members as formats
from phantomdb.cluster._ext import FollowerLeases
from phantomdb.cluster.activity import ClusterActivity
from phantomdb.cluster.control.controller import CALM_TICK_S, Controller
from phantomdb.cluster.control.membership import CHANGE_S
from phantomdb.cluster.control.server import Side
from phantomdb.cluster.faults import PASSING, REASONS
from phantomdb.cluster.fragments.answering import fragments_of
from phantomdb.cluster.groups.folders import Folders
from phantomdb.cluster.groups.manager import GroupManager
from phantomdb.cluster.identity import UPGRADE_ADVICE, Identity, packed
from phantomdb.cluster.key_renewal import KeyRenewal
from phantomdb.cluster.keys import KeySet
from phantomdb.cluster.locks.remote import LockClient
from phantomdb.cluster.locks.sessions import Sessions
from phantomdb.cluster.locks.strong import WeakLockCollector
from phantomdb.cluster.node import ELECTION_TIMEOUT_S, Node
from phantomdb.cluster.raft import Raft
from phantomdb.cluster.raft_state import Impossible, Settings
from phantomdb.cluster.replica import ROOT
from phantomdb.cluster.runtime.supervisor import until_multiple
from phantomdb.cluster.runtime.system_host import SystemHost
from phantomdb.cluster.runtime.transport import Transport
from phantomdb.cluster.sequences import serve_counters
from phantomdb.cluster.store_checkpoints import IncomingCheckpoint
from phantomdb.cluster.store_log import StoreLog
from phantomdb.cluster.tasks import Coro
from phantomdb.cluster.transactions.draining import QUICK_LOOK_S
from phantomdb.cluster.transactions.requests import Method, NoAnswer
from phantomdb.cluster.transactions.router import ClusterRouter
from phantomdb.cluster.transactions.service import Transactions
from phantomdb.core.errors import CorruptionError, InvalidArgument, NewerFormat, NotLeader, PhantomError
from phantomdb.core.storage.limits import (
    FORMAT_OF_BACKLOGS,
    FORMAT_OF_DEFINITIONS,
    FORMAT_OF_LARGE_VALUES,
    FORMAT_OF_ROLES,
    FORMAT_OF_TYPES,
    FORMAT_REPLICATED,
)
from phantomdb.core.storage.permissions import restrict
from phantomdb.core.storage.store import Store
from phantomdb.core.storage.term import Term
from phantomdb.core.support import clock, stopping
from phantomdb.embedded.database import Database
from phantomdb.protocol.errors import NodeRemoved, NumberTaken
from phantomdb.protocol.questions import ask_once
from phantomdb.protocol.sockets import shown
from phantomdb.query.catalog.maintenance import needs_maintenance
from phantomdb.server.backups.in_groups import GroupBackups
from phantomdb.server.cluster import status
from phantomdb.server.cluster.comparison import Comparison
from phantomdb.server.cluster.digest import digest
from phantomdb.server.cluster.groups import moves
from phantomdb.server.cluster.groups import status as groups_status
from phantomdb.server.cluster.groups.restoring import Restoring
from phantomdb.server.cluster.groups.sharding import Sharding
from phantomdb.server.cluster.options import SharedOptions
from phantomdb.server.cluster.rebuilding import Rebuilding
from phantomdb.server.cluster.server_of_node import ServerOfNode
from phantomdb.server.cluster.temporary import TemporaryTables
from phantomdb.server.cluster.view import MemberView
from phantomdb.server.keys import FILE_NAME
from phantomdb.server.node.gate import SECRET_FILE

if TYPE_CHECKING:
    from phantomdb.protocol.servers import Target
    from phantomdb.server.cluster.served import ServedDatabase

T = TypeVar("T")
FIRST_ANSWERS_S = 1.0  # how long a start waits for the other nodes, if it has to
ELECTION_S = 1.8  # after the loss of a leader, calls wait so long for the next one, at the default timeout
SLOW_ELECTION_S = 10.0  # ... while this node is connected to a majority, which is sure to elect one
CATCH_UP_S = 4.0  # how long a call waits until this node has all commits
ATTEMPT_S = 0.4  # for a call in the node's loop
PAUSE_S = 0.02
GOODBYE_S = 1.0  # for the hand-over of what a node still leads when it closes
EXCHANGE = Method("gossip.exchange", tuple[int, bytes, bytes], tuple[int, bytes, bytes])  # "places", on a detour
RESTRICT = Method("folder.restrict", bool, type(None), is_repeatable=True)
log = logging.getLogger("phantomdb.server")


class Member(MemberView):
    """Runs from start() to close(). Raises NewerFormat if the cluster uses a newer format."""

    def __init__(
        self, served: ServedDatabase, identity: Identity, contacts: Target | None, settings: Settings, listened: str
    ) -> None:
        """`contacts` are the other nodes that --join names. `listened` is the host:port at which it hears others."""
        self._contacts = contacts
        self._served, self.identity, self.replica = served, identity, identity.replica
        self._own = identity.locations[identity.replica]
        keys = identity.key_set
        store_log = StoreLog(served.database.store)
        if (used := store_log.sections()[-1].members.format) > formats.FORMAT:
            raise NewerFormat(
                f"the cluster uses format {used}, and this version reads {formats.FORMAT}: install the "
                "version that the other nodes have"
            )
        folders = Folders(served.directory, identity.owner)
        self._slowness = slowness = settings.election_min_s / ELECTION_TIMEOUT_S
        transport = Transport(bytes.fromhex(identity.cluster), listened, keys.all[0] if keys else None, slowness)
        self.node = Node(self.replica, store_log, transport, SystemHost(transport), self._replace, settings)
        self.server = ServerOfNode(served, identity, self._exchange_by_detour)
        self.node.on_failure = lambda error: self.server.fail(_explained(error))
        self.groups = GroupManager(self.node, folders, identity.zones)
        self._sharding = Sharding(self.groups, self._shard_tables)
        self._is_ending = threading.Event()
        self.transactions = Transactions(self.groups)
        self._controller = controller = Controller(identity, self.groups, self.transactions, self.server)
        self.gossip, self.health, self.handover = controller.gossip, controller.health, controller.handover
        self.working = self.handover.working
        self.supervisor, self._membership = controller.supervisor, controller.membership
        if keys is not None:
            self._keep_keys(keys, transport)
        self.transactions.agent.serving.fragments = fragments_of(
            lambda: served.database.queries, partial(self._current_term, False, 0.0, False)
        )
        self.router = ClusterRouter(self.transactions, self.groups)
        self.router.attach(served.database.store)
        served.database.store.allowed_format = self.allowed_format
        self._following = LockClient(self.transactions, self.node.root)
        on_root = self.transactions.agent.grants.lease
        self.has_leases = FollowerLeases(on_root, served, identity, self.gossip.conditions, lambda: self.is_sound).hold
        self.leadership_changes = 0  # how often it has begun or stopped leading a group
        self.node.watch(self._note_leadership)
        self._has_lost_follower = False
        self.transactions.serve_blocking(EXCHANGE, lambda _node, side: self._exchange(*side))
        self.transactions.serve_blocking(RESTRICT, lambda _node, _request: restrict(served.database.store.home))
        self._options = SharedOptions(served, self.node.raft, self.transactions)
        serve_counters(self.transactions, lambda: served.database.queries.tables.sequences)
        sessions = Sessions(self.node, self.transactions, self._following, self._note_lost_follower)
        WeakLockCollector(self.transactions, sessions)
        self._activity = ClusterActivity(self.transactions, lambda: served.database.queries)
        catch_up = partial(self._current_term, False, 0.0, False)
        self.group_backups = GroupBackups(
            self.transactions, self.router.owners, lambda: served.database.queries, catch_up
        )
        self.rebuilding = Rebuilding(identity, self.node.root, self.gossip, self.transactions)
        self.comparison = Comparison(self.groups, self.transactions, self.rebuilding)
        self.temporary_tables = TemporaryTables(lambda: served.database, lambda: self.members, self.require)
        self._restoring = Restoring()
        self._fresh_at = float("-inf")  # all commits before this time are readable here
        self._resumed: Term | None = None  # the last term whose maintenance has begun
        self._rebuilt: tuple[Term | None, int] = None, 0  # ... and the format in which outdated indexes were looked for
        self.supervisor.repeat("joining", self._join_again)
        self.supervisor.repeat("upkeep", self._keep_up)
        self.supervisor.repeat("options", partial(self._turn, self._options))
        self.supervisor.repeat("temporary_tables", partial(self._turn, self.temporary_tables))
        self.supervisor.repeat("comparison", partial(self._turn, self.comparison))
        self.supervisor.repeat("rebuilding", partial(self._turn, self.rebuilding))

    def _keep_keys(self, keys: KeySet, transport: Transport) -> None:
        """Take part in renewals of the keys between nodes."""

        def adopt(new: KeySet) -> None:
            self.gossip.save_keys(new)
            transport.use_keys(new.all)

        transport.use_keys(keys.all)
        self.node.key_renewal = KeyRenewal(self.node.raft, keys, adopt, transport.send_key_message)

    def start(self) -> None:
        """Raises NodeOutdated or NodeRemoved if the others say so at once."""
        joined = [] if self._contacts is None else map(shown, self._contacts.servers.addresses)
        # The only voter elects itself at once. It asks first, or it would disturb nodes that are ahead of its folder.
        must_ask = self.needs_no_vote or any(location.is_too_old for location in self.identity.locations.values())
        exchanges = self.gossip.exchange([*joined, *self.gossip.others().values()])
        futures.wait(exchanges, FIRST_ANSWERS_S if must_ask else 0)
        try:
            if self._served.failure is not None:
                raise self._served.failure
            self._controller.open()
        except BaseException:
            self.close()
            raise
        self.node.start()

    def leave(self, deadline: float) -> None:
        """See Health.leave()."""
        with suppress(PhantomError):  # the node has ended meanwhile
            self.transactions.wait(self.health.leave(deadline))

    def close(self) -> None:
        self._is_ending.set()
        self.server.is_closed = True
        self._controller.stop()
        if self.node.host.is_running:
            self.node.hand_over(GOODBYE_S)  # first: a step may wait for a node that hangs
        self.supervisor.join()
        self.transactions.stop()
        self.node.stop()
        self.transactions.close()
        self.groups.close()
        clock.follow(None)

    def _replace(self, arrival: IncomingCheckpoint) -> Store:
        """Called in the node's thread when another node's database has arrived for this lagging node."""
        served = self._served
        before = served.database.store
        served.move(lambda: served.reopen(lambda: arrival.install(before)))
        self.router.attach(served.database.store)
        served.database.store.allowed_format = self.allowed_format
        self._activity.attach()
        self.health.apply_time(served.database.store)
        self.rebuilding.replaced()
        log.info("cluster", extra={"facts": {"node": self.replica, "is": "up to date by another node's tables"}})
        return served.database.store

    # ---------------------------------------------------------------- clients

    def require(
        self,
        *,
        reads_anywhere: bool = False,
        max_staleness_s: float = 0,
        needs_leader: bool = False,
        in_transaction: bool = False,
        defers_grant: bool = False,
        is_taken: bool = False,
    ) -> Term | None:
        own = self.term
        if defers_grant and self.has_leases(own, in_transaction=in_transaction) and self.transactions.defer_grant():
            return own
        while True:
            if self.is_paused and not in_transaction:
                with stopping.waiting():  # the open transactions may need its thread
                    while self.is_paused:
                        time.sleep(QUICK_LOOK_S)
            term = self._current_term(reads_anywhere, max_staleness_s, needs_leader)
            if in_transaction:
                return term
            if self.health.takes_no_newcomers and not is_taken:
                raise self.elsewhere("this node is stopping")
            if not self.is_paused:  # else the pause began meanwhile, and has not seen this call
                return term

    @property
    def admits_under_lease(self) -> bool:
        is_running = self.transactions.agent.oracle.is_running and self.health.time.epoch_ns is not None
        return self.term.leads and is_running and self.takes_sessions

    def _current_term(self, reads_anywhere: bool, max_staleness_s: float, needs_leader: bool) -> Term | None:
        began, raft = time.monotonic(), self.node.raft
        self._require_time(deadline := began + CATCH_UP_S)
        while True:
            if self.identity.differs:
                raise self.elsewhere("this node's data differs from the others', and is being replaced")
            term = self.term
            if term.leads and self.transactions.is_current():
                return term
            if reads_anywhere and began - self._fresh_at < max_staleness_s and not raft.is_recovering:
                return None if term.is_over else term
            if not raft.leader and self.expects_leader and not self._is_ending.is_set():
                time.sleep(PAUSE_S)
                deadline = min(time.monotonic(), began + SLOW_ELECTION_S * self._slowness) + CATCH_UP_S
                continue
            if not raft.leader or not (self.leads or reads_anywhere or not needs_leader):
                raise self.elsewhere()
            if raft.is_recovering:
                raise self.elsewhere("this node has lost commits, and is getting them again")
            if self.health.is_stuck:
                raise self.elsewhere(f"this node takes no commits, as {self.health.reason}")
            with suppress(NotLeader, TimeoutError):
                term = self._catch_up()
                self._fresh_at = max(self._fresh_at, began)
                if term.leads or (term.is_remote and not term.is_over and (reads_anywhere or not needs_leader)):
                    return term
            if time.monotonic() > deadline and raft.leader:
                raise self.elsewhere("this node has not caught up with the cluster yet")
            time.sleep(PAUSE_S)

    def _require_time(self, deadline: float) -> None:
        """Wait until the cluster's time is known: a node that has just started must not trust its machine's clock.
        Raises NotLeader at the deadline."""
        while self.health.time.epoch_ns is None:
            if not self.expects_leader:
                raise self.elsewhere()
            if time.monotonic() > deadline:
                raise self.elsewhere("this node has not learned the cluster's time yet")
            time.sleep(PAUSE_S)

    def _catch_up(self) -> Term:
        term = self._following.term()
        self.transactions.catch_up(CATCH_UP_S)
        return term

    @property
    def is_sharded(self) -> bool:
        return self._served.database.store.is_sharded

    @property
    def leader(self) -> int:
        return self.node.raft.leader

    @property
    def consensus_term(self) -> int:
        return self.node.raft.term

    @property
    def members(self) -> formats.Members:
        return self.node.raft.members

    @property
    def neighbours(self) -> Collection[int]:
        return self.node.neighbours

    def leader_of(self, hash_slot: int) -> int:
        owners = self.groups.map.owners
        return self.groups.leader(owners[hash_slot]) if owners else 0

    @property
    def takes_sessions(self) -> bool:
        return self._served.failure is None and self.is_sound and not self.is_paused

    def down(self) -> list[str | None]:
        return [node.address for node in self.seen().nodes if not node.is_alive]

    @property
    def expects_leader(self) -> bool:
        """A leader that has stepped down for lack of a majority expects none: the others elect without it."""
        root, raft = self.node.root, self.node.raft
        if raft.leader or raft.term == root.led_term:
            return bool(raft.leader)
        patience_s = SLOW_ELECTION_S if raft.members.has_majority({self.replica, *self.node.connected}) else ELECTION_S
        return time.monotonic() < root.had_leader_at + patience_s * self._slowness

    @property
    def needs_no_vote(self) -> bool:
        return self.node.raft.members.voting == (self.replica,)

    @property
    def term(self) -> Term:
        return self.node.log.store.term

    @property
    def is_sound(self) -> bool:
        health = self.health
        is_unable = health.fault is not None and (health.is_stuck or health.takes_no_newcomers)
        is_unable |= not self._served.app_is_prepared.is_set()
        return not (self.identity.differs or self.node.raft.is_recovering or is_unable)

    @property
    def is_paused(self) -> bool:
        return self.node.root.is_paused

    def witness(self) -> int | None:
        raft = self.node.raft
        newest = raft.term_index.newest
        return newest.last if newest.term == raft.term else None

    def has_ended_at(self, term: int, entry: int) -> bool:
        def is_last(raft: Raft, _now: float) -> bool:
            last = raft.term_index.last_of(term)
            return raft.term_index.at(raft.committed).term > term and last is not None and last <= entry

        deadline = time.monotonic() + ELECTION_S * self._slowness
        with suppress(NotLeader, TimeoutError):
            while self.node.raft.term == term and self.expects_leader and time.monotonic() < deadline:
                time.sleep(PAUSE_S)
            self._current_term(reads_anywhere=True, max_staleness_s=0, needs_leader=False)
            return self.node.call(is_last, ATTEMPT_S)
        return False

    # ---------------------------------------------------------------- in the background

    async def _turn(self, part: SharedOptions | TemporaryTables | Comparison | Rebuilding) -> float:
        await self.supervisor.blocking(part.turn)
        return part.pause_s

    async def _keep_up(self) -> float:
        await self.supervisor.blocking(self._look_after_database)
        return until_multiple(time.monotonic(), CALM_TICK_S)

    def _look_after_database(self) -> None:
        self.node.log.store.raise_format(self.allowed_format())  # the leader may define what only it has
        self._resume_maintenance()
        if self.node.root.is_leading:
            self._sharding.tick()

    def allowed_format(self) -> int:
        """The newest format of a folder that all nodes read, by the format that the cluster has finalized."""
        used = self.node.raft.members.format
        if used >= formats.FORMAT_OF_BACKLOGS:
            return FORMAT_OF_BACKLOGS
        if used >= formats.FORMAT_OF_LARGE_VALUES:
            return FORMAT_OF_LARGE_VALUES
        if used >= formats.FORMAT_OF_DEFINITIONS:
            return FORMAT_OF_DEFINITIONS
        if used >= formats.FORMAT_OF_TYPES:
            return FORMAT_OF_TYPES
        return FORMAT_OF_ROLES if used >= formats.FORMAT_OF_GROUPS else FORMAT_REPLICATED

    def _shard_tables(self, note: Callable[[str, int, int], object]) -> None:
        from phantomdb.query.tables.sharding import shard_tables

        shard_tables(self._served.database.queries.tables, note)

    def _resume_maintenance(self) -> None:
        """Take over what the last leader has left: builds of indexes, expired rows. Also remove the expired
        rows of tables that followers define, and end the builds of a follower that is lost."""
        database = self._served.database
        term = database.store.term
        if not term.leads or database.timestamp < term.first_ts or self.health.time.epoch_ns is None:
            return
        is_new, self._resumed = term is not self._resumed, term
        has_lost, self._has_lost_follower = self._has_lost_follower, False
        allowed = self.allowed_format()
        if (term is not self._rebuilt[0] or allowed > self._rebuilt[1]) and allowed >= FORMAT_OF_DEFINITIONS:
            self._rebuilt = term, allowed
            threading.Thread(target=_rebuild_outdated, args=(database,), name="phantomdb-rebuild", daemon=True).start()
        if needs_maintenance(database.store.engine):
            maintenance = database.queries.maintenance  # its thread begins
            if is_new:
                maintenance.resume(term.first_ts)
            if has_lost:
                maintenance.resume_builds()

    def _note_leadership(self, _replica: object) -> None:
        self.leadership_changes += 1

    def _note_lost_follower(self) -> None:
        self._has_lost_follower = True

    async def _join_again(self) -> float:
        """Repeat the request to join: the process may have ended before it was answered."""
        if (contacts := self._contacts) is None or self.replica in self.node.raft.members.all:
            return inf
        question = "join", self.identity.passwords[0], packed([self._own])
        try:
            await self.supervisor.blocking(lambda: self.gossip.learn(ask_once(contacts, *question)))
        except NumberTaken as error:
            self.server.fail(error)
        return FIRST_ANSWERS_S

    # ---------------------------------------------------------------- questions

    def is_node(self, what: str, arguments: tuple[object, ...]) -> bool:
        return what == "places" and bool(arguments) and self.identity.accepts(arguments[0])

    def asked(self, what: str, arguments: list[Any]) -> object:
        questions: dict[str, Callable[..., object]] = {
            "places": self._answer_places,
            "invite": self._invite,
            "join": self._join,
            "status": self._status,
            "remove": self._take_out,
            "transfer": self._hand_over,
            "finalize": self._finalize,
            "moment": self._timestamp,
            "digest": self._digest,
            "renew": self._renew_keys,
            "spread": self._shard,
            "group_moments": self.comparison.sync_points,
            "group_digests": self.comparison.digests,
            "restore": self._restore,
            "restored": lambda: (self._restoring.done, self._restoring.total),
        }
        if what in moves.ADMIN_COMMANDS:
            self._run_command(what, *arguments)
            return None
        if what not in questions:
            raise InvalidArgument(f"nodes have no request {what!r}")
        return questions[what](*arguments)

    def _exchange_by_detour(self, address: str, own: Side) -> Side | None:
        """Return the side of the node at this address, or None if it is not on a detour."""
        detours = self.node.transport.routes.detours
        node = next((node for node, its in self.gossip.others().items() if its == address and node in detours), 0)
        return self.transactions.ask(node, EXCHANGE, own) if node else None

    def _lead(self) -> None:
        if self.node.raft.leading is None:
            raise self.elsewhere()

    def _change(self, change: Coro[T]) -> T:
        """Run a coroutine of Membership."""
        try:
            return self.transactions.wait(change, grace_s=CHANGE_S)
        except (NotLeader, NoAnswer):
            raise self.elsewhere() from None

    def _exchange(self, replica: int, locations: bytes, condition: bytes) -> Side:
        if self.node.raft.has_removed(replica):
            raise NodeRemoved
        return self.gossip.answer(replica, locations, condition)

    def _answer_places(self, cluster: str, *side: Any) -> Side:
        """Gossip comes by the clients' port, since nodes connect to each other only where it has told them to."""
        self._require_cluster(cluster)
        return self._exchange(*side)

    def _invite(self) -> dict[str, object]:
        self._lead()
        files = [file for name in (SECRET_FILE, FILE_NAME) if (file := self._served.secrets / name).exists()]
        return {
            "cluster": self.identity.cluster,
            "newest": self.node.raft.members.newest_id,
            "keys": self.identity.keys,
            "renewed": msgspec.json.encode(self.identity.renewed),
            "keys_changed_ns": self.server.client_keys()[0],  # before the file is read, so never later than its keys
            "secrets": {file.name: file.read_bytes() for file in files},
        }

    def _require_cluster(self, cluster: str) -> None:
        if not self.identity.accepts(cluster):
            raise InvalidArgument("this is a node of another cluster, or one whose keys have been replaced")

    def _join(self, cluster: str, locations: bytes) -> bytes:
        """Add a learner. Raises NumberTaken or NotLeader."""
        self._require_cluster(cluster)
        self._lead()
        newcomer = Identity(cluster, 0, "")
        newcomer.learn(locations)
        for location in newcomer.locations.values():
            if location.is_too_old:
                raise InvalidArgument(f"that release is too old for this cluster: {UPGRADE_ADVICE}")
            if location.format < self.node.raft.members.format:
                raise InvalidArgument(
                    f"this cluster uses format {self.node.raft.members.format}, which that version "
                    "does not read: install the one that the other nodes have"
                )
            existing = self.identity.locations.get(location.replica)
            members = self.node.raft.members
            if members.is_gone(location.replica) or (existing is not None and existing.owner != location.owner):
                raise NumberTaken
            self.gossip.learn(locations)
            self._change(self._membership.add(location.replica))
        return packed(list(self.identity.locations.values()))

    def _take_out(self, replica: int) -> None:
        self._lead()
        groups_status.require_dispensable(self.groups, replica)
        self._change(self._membership.remove(replica))

    def _hand_over(self, replica: int | None) -> int:
        """Hand over to this node, or with None to the one that lags least. Return the new leader."""
        self._lead()
        if (fault := self.gossip.conditions.faults().get(replica or 0)) and fault not in PASSING:
            raise InvalidArgument(f"node {replica} should not lead now: {REASONS[fault]}")
        return self._change(self._membership.transfer(replica or 0))

    def _renew_keys(self, generation: int) -> tuple[int, bool, list[int]]:
        """Begin a renewal of the keys between nodes, or say how far the one of this generation has come."""
        self._lead()
        if (renewal := self.node.key_renewal) is None:
            raise InvalidArgument("this cluster was started on a loopback address, so its nodes have no keys")
        progress = self.node.call(lambda _raft, _now: renewal.renew(generation))
        return progress.generation, progress.is_done, progress.waiting_for

    def _finalize(self) -> int:
        """Switch to the newest format that all nodes read, and return it."""
        self._lead()
        return self._change(self._membership.finalize())

    def _shard(self, copies: int | None) -> object:
        self._lead()
        self.require()
        return msgspec.to_builtins(self._sharding.ask(copies))

    def _run_command(self, name: str, *arguments: object) -> None:
        self._lead()
        self.require()
        moves.run_command(self.groups, name, *arguments)

    def _restore(self, path: str) -> None:
        self.require()
        self._restoring.restore(self._served.database, path, self._restrict_all_folders)

    def _restrict_all_folders(self) -> None:
        """Close each node's folder to other users, before it gets the rows of a backup that may be private."""
        restrict(self._served.database.store.home)
        for node, address in self.gossip.others().items():
            try:
                self.transactions.ask(node, RESTRICT, True)
            except PhantomError as error:
                log.warning("other users may read the folder of the node at %s; check its mode (%s)", address, error)

    def _timestamp(self) -> int:
        """The current timestamp, at which all nodes then compute _digest()."""
        self._lead()
        self.require()
        return self.comparison.sync_point(0, ROOT).timestamp

    def _digest(self, timestamp: int) -> str:
        """The digest of this node's data as of the timestamp."""
        self.require(reads_anywhere=True)
        return digest(self._served.database.store, timestamp)

    def _status(self) -> dict[str, object]:
        """Return the cluster's status as the leader sees it; without a leader, as this node does."""
        if self.node.raft.leader not in (0, self.replica):
            raise self.elsewhere()
        answer: dict[str, object] = msgspec.to_builtins(self.seen())
        return answer

    def seen(self) -> status.Status:
        """This node's view of the cluster."""
        faults = self.gossip.conditions.faults()
        seen = self.node.call(
            partial(
                status.seen,
                self.identity,
                faults,
                self.comparison.problems(),
                self.comparison.compared_at,
                self.transactions.agent.requests,
            )
        )
        apps = self.gossip.conditions.apps()
        for node in seen.nodes:
            node.app = apps.get(node.node)
        seen.cut_links = self.node.transport.routes.cut_links
        seen.spread = groups_status.seen(self.groups, faults)
        return seen


def _rebuild_outdated(database: Database) -> None:
    with suppress(PhantomError):  # the node is closing; the next leader does the work
        database._instance.rebuild_outdated()


def _explained(failure: BaseException) -> BaseException:
    """The failure of consensus, in words for an operator."""
    if not isinstance(failure, Impossible):
        return failure
    return CorruptionError(
        f"this node's log contradicts its cluster's: {failure}. Its folder may be an old copy, or a "
        "second server runs on a copy of it: start it with a new, empty folder and --join"
    )
