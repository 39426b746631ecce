"""The server's cluster, as a worker sees it: it implements Host and MemberView (../cluster/view.py) by its owner's.

    what only guides requests     a copy of the node's State, which a thread keeps up to date
    whether a call may run here   the leader's lease, in shared memory; without one, a call to the owner
    all else                      calls to the owner

attached/terms.py and attached/routing.py have the database's side.
"""

from __future__ import annotations

import itertools
import logging
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Collection
from contextlib import suppress
from functools import partial
from math import inf
from typing import TYPE_CHECKING, Any, Unpack
from weakref import WeakKeyDictionary

import msgspec
from msgspec import Struct

from phantomdb.attached.routing import ServedRouter, WorkerRouter
from phantomdb.attached.sharing import SharingStore
from phantomdb.cluster.control.handover import UNNAMED
from phantomdb.cluster.control.server import Open
from phantomdb.cluster.identity import Identity
from phantomdb.cluster.members import Members
from phantomdb.cluster.transactions.requests import Method
from phantomdb.core.errors import NotLeader, PhantomError
from phantomdb.core.storage.sharding import routing
from phantomdb.core.storage.sharding.router import HASH_SLOT_COUNT
from phantomdb.core.storage.sharding.rules import find_rules
from phantomdb.core.support import clock
from phantomdb.server.cluster.server_of_node import open_work
from phantomdb.server.cluster.temporary import TemporaryTables
from phantomdb.server.cluster.view import Demands, Host, MemberView
from phantomdb.server.workers.siblings import Siblings

if TYPE_CHECKING:
    from pathlib import Path

    from phantomdb.attached.database import AttachedDatabase
    from phantomdb.attached.owner import Owner
    from phantomdb.attached.session import WorkerSession
    from phantomdb.core.storage.term import Term
    from phantomdb.server.cluster.database_host import DatabaseHost
    from phantomdb.server.cluster.member import Member

LOOK_S = 0.1  # between two looks whether the State has changed; the end of a term is told at once
SHARE_S = 0.02  # a thread that has waited so long for the call of another makes its own, which can be cancelled
PING_S = 0.5  # between two pings of the owner, and until one that has no answer silences the port
log = logging.getLogger("phantomdb.server")


class State(Struct, frozen=True, array_like=True):
    """Fields of Member. `term` numbers the owner's terms, and is 0 while it has none."""

    term: int
    admits_under_lease: bool
    identity: bytes
    leader: int
    consensus_term: int
    members: Members
    neighbours: frozenset[int]
    leaders: list[int]  # by hash slot
    owners: bytes
    leadership_changes: int
    is_sound: bool
    is_paused: bool
    takes_sessions: bool
    expects_leader: bool
    epoch_ns: int | None
    allowed_format: int


STATE = Method("node.state", bool, State)
AWAIT_CHANGE = Method("node.await_change", State, type(None))  # returns when the state is another
REQUIRE = Method("node.require", Demands, int)  # returns the number of the term, or 0 for None
IS_NODE = Method("node.is_node", tuple[str, tuple[Any, ...]], bool)
ASKED = Method("node.asked", tuple[str, list[Any]], object)
DOWN = Method("node.down", bool, list[str | None])
# The request is the term of consensus that the worker knows. The answer is None in any other.
WITNESS: Method[int, int | None] = Method("node.witness", int, int | None)  # type: ignore[arg-type]
HAS_ENDED_AT = Method("node.has_ended_at", tuple[int, int], bool)
PING = Method("node.ping", bool, bool)
OPEN_WORK = Method("node.open_work", bool, list[Open])  # from the owner


class ServedNode:
    """The owner's side, for all workers of one opening of the database."""

    def __init__(self, host: DatabaseHost, owner: Owner) -> None:
        self._host, self._owner, self._database = host, owner, host.database
        self._mutex, self._count = threading.Lock(), itertools.count(1)
        self._numbers: WeakKeyDictionary[Term, int] = WeakKeyDictionary()
        if host.member is not None:
            store, grants = host.database.store, host.member.transactions.agent.grants
            assert isinstance(store, SharingStore)
            grants.on_advance = store.sharing_engine.publish_now
            grants.on_advance(grants.now)
            host.work_of_workers = self._open_work

    def serve(self, session: WorkerSession) -> None:
        host, handlers = self._host, session.handlers
        handlers.serve(REQUIRE, lambda demands: self._number_of(host.require(**demands)))
        handlers.serve(IS_NODE, lambda question: host.is_node(*question))
        session.serve_long(ASKED, lambda question: host.asked(*question))
        if (member := host.member) is not None:
            handlers.serve(STATE, lambda _: self._state(member))
            session.serve_long(AWAIT_CHANGE, lambda known: self._await_change(member, session, known))
            handlers.serve(PING, bool)
            handlers.serve(DOWN, lambda _: member.down())
            handlers.serve(WITNESS, lambda term: self._witness(member, term))
            session.serve_long(HAS_ENDED_AT, lambda request: member.has_ended_at(*request))
            ServedRouter(session, member.router, member.transactions, self._database.queries.tables.sequences)

    def _number_of(self, term: Term | None) -> int:
        with self._mutex:
            return 0 if term is None else self._numbers.get(term) or self._numbers.setdefault(term, next(self._count))

    def _state(self, member: Member) -> State:
        term, consensus_term = member.term, member.consensus_term  # before what belongs to them
        admits = member.admits_under_lease
        return State(
            0 if term.is_over else self._number_of(term),
            admits,
            msgspec.msgpack.encode(member.identity),
            member.leader,
            consensus_term,
            member.members,
            frozenset(member.neighbours),
            [member.leader_of(hash_slot) for hash_slot in range(HASH_SLOT_COUNT)],
            bytes(member.groups.map.owners),
            member.leadership_changes,
            member.is_sound,
            member.is_paused,
            member.takes_sessions,
            member.expects_leader,
            member.health.time.epoch_ns,
            member.allowed_format(),
        )

    def _await_change(self, member: Member, session: WorkerSession, known: State) -> None:
        has_ended = threading.Event()
        forget = member.term.watch(has_ended.set) if known.term else lambda: None
        while not session.is_detached and self._state(member) == known and not has_ended.wait(LOOK_S):
            pass
        forget()

    def _witness(self, member: Member, term: int) -> int | None:
        entry = member.witness()
        return entry if member.consensus_term == term else None

    def _open_work(self) -> list[Open]:
        """A worker that does not answer may be busy with a transaction."""
        sessions = [session for session in self._owner.sessions() if session.is_ready and not session.is_detached]
        answers = self._owner.poll_all(OPEN_WORK, True, among=sessions)
        return [one for session in sessions for one in answers.get(session.number, [UNNAMED])]


class WorkerHost(Host):
    """A worker's side."""

    member: WorkerMember | None

    def __init__(self, database: AttachedDatabase, secrets: Path, certificate: Path | None) -> None:
        self.database, self.secrets, self.certificate = database, secrets, certificate
        self._link = database.attached_store.link
        self.siblings = Siblings(database.attached_store.directory, database.attached_store.worker_number)
        self._has_asked = False  # the owner may hold its first clients back
        self.member = None if database.store.replica is None else WorkerMember(database)

    @property
    def is_holding_back(self) -> bool:
        return not self._has_asked

    def require(self, **demands: Unpack[Demands]) -> Term | None:
        if not self._has_asked:
            demands["defers_grant"] = False
            self._link.wait_for(REQUIRE, demands)
            self._has_asked = True
        return None if self.member is None else self.member.require(**demands)

    def is_node(self, what: str, arguments: tuple[Any, ...]) -> bool:
        return self._link.call(IS_NODE, (what, arguments))

    def asked(self, what: str, arguments: list[Any]) -> object:
        return self._link.call(ASKED, (what, arguments))


class SharedCalls:
    """Threads that arrive during a call share the next, so the busier a worker, the less a request costs its owner."""

    def __init__(self) -> None:
        self._turn = threading.Lock()
        self._begun = 0
        self._last = 0, 0  # the number of the last call that has returned, and its result

    def result_of(self, call: Callable[[], int]) -> int:
        """The result of a call that began after this method did."""
        earlier = self._begun
        if not self._turn.acquire(timeout=SHARE_S):
            return call()
        try:
            if self._last[0] <= earlier:
                self._begun += 1
                self._last = self._begun, call()
            return self._last[1]
        finally:
            self._turn.release()


class WorkerMember(MemberView):
    """Its threads end with the worker's link."""

    _state: State

    def __init__(self, database: AttachedDatabase) -> None:
        self._database, self._store, self._link = database, database.attached_store, database.attached_store.link
        self._router = WorkerRouter(self._store)
        self._refreshing = threading.Lock()
        self._calls: defaultdict[object, SharedCalls] = defaultdict(SharedCalls)  # of REQUIRE, by their demands
        self._entered: tuple[int, Term] = 0, self._store.term  # the owner's number for this term
        self._admitting: Term | None = None  # the term in which a call needs only the leader's lease
        self.working, self.has_leases = set(), lambda *_: False
        self.temporary_tables = TemporaryTables(lambda: database, lambda: self.members, self.require)
        self._refresh()
        self._store.allowed_format = lambda: self._state.allowed_format
        self._link.handlers.serve(OPEN_WORK, lambda _: self._open_work())
        self._start("node", self._follow)
        self._start("temporary", self._claim_temporary_tables)

    def require(self, **demands: Unpack[Demands]) -> Term | None:
        """A grant cannot be deferred, since the owner's threads take it."""
        if (term := self._admitting) is not None and self._link.engine.strict_ts() and not term.is_over:
            return term
        demands["defers_grant"] = False
        ask = partial(self._link.wait_for, REQUIRE, demands)
        calls = SharedCalls() if demands.get("max_staleness_s") else self._calls[frozenset(demands.items())]
        while number := calls.result_of(ask):
            if self._entered[0] != number or self._store.unresumed:
                self._refresh()
            entered, term = self._entered
            if entered == number:
                return term
        return None

    def _refresh(self) -> None:
        with self._refreshing:
            state = self._link.call(STATE, True)
            self.identity = msgspec.msgpack.decode(state.identity, type=Identity)
            self.replica, self.leadership_changes = self.identity.replica, state.leadership_changes
            self._state = state
            clock.follow(state.epoch_ns)
            self._follow_groups(state)
            if state.term != self._entered[0]:
                self._enter(state.term)
            self._store.resume()
            self._admitting = self._entered[1] if state.admits_under_lease and not self._store.unresumed else None

    def _follow_groups(self, state: State) -> None:
        if self._store.engine.routing is None:
            routing.attach(self._store, self._router)
            find_rules(self._store.engine, forgets_others=True)
        if state.owners != self._router.owners():
            self._router.refresh()

    def _enter(self, number: int) -> None:
        self._entered = 0, self._store.term
        self._store.leave_term()
        if number:
            with suppress(NotLeader):  # it is over already
                self._store.enter_term()
                # If the owner has gone on meanwhile, this is a later term, and the next State ends it.
                self._entered = number, self._store.term

    def _open_work(self) -> list[Open]:
        """The owner asks after it has begun a pause, of which this worker has to know first."""
        self._refresh()
        is_admitting = self.is_paused and bool(self.working)
        return [UNNAMED] * is_admitting + open_work(self._database)

    # ---------------------------------------------------------------- its threads

    def share_silence(self, in_loop: Callable[[Callable[[], object]], None]) -> None:
        """Stops a port's loop whenever the owner does not answer. Clients leave a frozen node only if their pings and
        heartbeats get no answer either."""

        def ping() -> None:
            time.sleep(PING_S)
            due_s, has_returned = time.monotonic() + PING_S, threading.Event()

            def check() -> None:
                nonlocal due_s
                if time.monotonic() > due_s:
                    due_s = inf
                    in_loop(has_returned.wait)

            try:
                self._link.call(PING, True, check)
            finally:
                has_returned.set()

        self._start("ping", ping)

    def _start(self, name: str, step: Callable[[], None]) -> None:
        threading.Thread(target=self._repeat, args=(step,), name=f"phantomdb-{name}", daemon=True).start()

    def _repeat(self, step: Callable[[], None]) -> None:
        while self._link.engine.is_attached and not self._store.is_closed:
            try:
                step()
            except Exception as error:
                if not isinstance(error, PhantomError):
                    log.exception("worker")
                time.sleep(LOOK_S)

    def _follow(self) -> None:
        if self._store.unresumed:
            time.sleep(LOOK_S)
        else:
            self._link.call(AWAIT_CHANGE, self._state)
        self._refresh()

    def _claim_temporary_tables(self) -> None:
        time.sleep(self.temporary_tables.pause_s)
        self.temporary_tables.turn()

    # ---------------------------------------------------------------- MemberView

    @property
    def term(self) -> Term:
        return self._store.term

    @property
    def leader(self) -> int:
        return self._state.leader

    @property
    def consensus_term(self) -> int:
        return self._state.consensus_term

    @property
    def members(self) -> Members:
        return self._state.members

    @property
    def neighbours(self) -> Collection[int]:
        return self._state.neighbours

    def leader_of(self, hash_slot: int) -> int:
        return self._state.leaders[hash_slot]

    @property
    def is_sharded(self) -> bool:
        return self._store.is_sharded

    @property
    def is_sound(self) -> bool:
        return self._state.is_sound

    @property
    def is_paused(self) -> bool:
        return self._state.is_paused

    @property
    def takes_sessions(self) -> bool:
        return self._state.takes_sessions

    @property
    def expects_leader(self) -> bool:
        return self._state.expects_leader

    def down(self) -> list[str | None]:
        return self._link.call(DOWN, True)

    def witness(self) -> int | None:
        return self._link.call(WITNESS, self.consensus_term)

    def has_ended_at(self, term: int, entry: int) -> bool:
        return self._link.call(HAS_ENDED_AT, (term, entry))
