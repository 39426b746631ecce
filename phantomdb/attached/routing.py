"""At a node of a cluster, a worker reaches other nodes and the groups through its owner.

    a statement --> Routing --> WorkerRouter --calls--> ServedRouter --> ClusterRouter --> the leaders

So the worker divides its keys by group and encodes the parts, as any node does, and the owner only coordinates. The
stores of the groups are not shared: one that this node leads is read by a call, too.
"""

from __future__ import annotations

import itertools
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from msgspec import Struct

from phantomdb.attached import terms
from phantomdb.cluster.sequences import count_for_worker
from phantomdb.cluster.transactions.messages import Moved
from phantomdb.cluster.transactions.requests import Method
from phantomdb.core._ext.storage.sharding import rules_state
from phantomdb.core.errors import CommitUnknown, DatabaseClosed, ForkedProcess, NotLeader, PhantomError
from phantomdb.core.storage.sharding.messages import Part
from phantomdb.core.storage.sharding.router import Delegated, HashSlotsMoved, Return, Step, WorkByGroup, WouldBlock
from phantomdb.core.support.stopping import thread
from phantomdb.protocol.errors import described, error_of

if TYPE_CHECKING:
    from phantomdb.attached.session import WorkerSession
    from phantomdb.attached.store import AttachedStore
    from phantomdb.cluster.transactions.router import ClusterRouter
    from phantomdb.cluster.transactions.service import Transactions
    from phantomdb.query.catalog.sequences import SequenceStore

Q = TypeVar("Q")
A = TypeVar("A")


class Work(Struct, array_like=True):
    """A WorkByGroup of the term that the worker names `session`. `pieces` is the number by which PIECE gets them."""

    session: int
    snapshot: int
    parts: dict[int, bytes]
    written: tuple[int, ...]
    holder: int
    pieces: int
    unlocked: Part | None
    delegated: Delegated | None


class Locked(Struct, array_like=True):
    """What Router.lock() has done. Some groups may have granted their locks before an error."""

    outcome: int
    granted: set[int]
    error: dict[str, object] | None


OWNERS = Method("router.owners", bool, bytes)
READ = Method("router.read", list[tuple[int, bytes]], list[bytes])
VALIDATE_AND_LOCK = Method("router.validate_and_lock", tuple[Work, Step], int)
LOCK = Method("router.lock", Work, Locked)
GIVE_BACK = Method("router.give_back", tuple[Return, list[int]], type(None))
COMMIT = Method("router.commit", Work, int)
DELEGATE = Method("router.delegate", int, bytes)
STAGE = Method("router.stage", tuple[bytes, int, bytes], type(None))
ABANDON = Method("router.abandon", Delegated, type(None))
RELEASE = Method("router.release", tuple[int, list[int], bool], bool)  # the holder, its groups, and whether to wait
# From the owner. The answer is the next piece, or else False and the parts that follow the last.
PIECE = Method("router.piece", int, tuple[bool, dict[int, bytes]])


class WorkerRouter:
    """Implements core.storage.sharding.router.Router."""

    def __init__(self, store: AttachedStore) -> None:
        self._store, self._link, self._engine = store, store.link, store.link.engine
        self.now = self._engine.now
        self._owners, self._rule_changes = b"", 0  # the count of the engine when the owner was last asked
        self._numbers = itertools.count(1)
        self._large: dict[int, WorkByGroup] = {}  # the commits whose pieces the owner is fetching
        self._link.handlers.serve(PIECE, self._next_piece)

    def owners(self) -> bytes:
        """There are groups before there is a rule, and they change only by splits, of which a group tells."""
        if not self._owners and rules_state(self._engine)[1] != self._rule_changes:
            self.refresh()
        return self._owners

    def refresh(self) -> None:
        changes = rules_state(self._engine)[1]
        self._owners, self._rule_changes = self._link.call(OWNERS, True), changes

    def led(self, group: int) -> None:
        """A worker leads no group."""

    def local(self, group: int, holder: int, /) -> None:
        """A worker leads no group."""

    def watch(self, after: int, changed: threading.Event) -> None:
        """The feeds that need this run in the owner."""
        changed.set()

    def read(self, requests: Sequence[tuple[int, bytes]]) -> list[bytes]:
        return self._wait(READ, list(requests))

    def validate_and_lock(self, work: WorkByGroup, step: Step) -> int:
        return self._wait(VALIDATE_AND_LOCK, (self._announced(work), step))

    def lock(self, work: WorkByGroup, granted: set[int]) -> int:
        locked = self._wait(LOCK, self._announced(work))
        granted |= locked.granted
        if locked.error is None:
            return locked.outcome
        if thread.check is not None:  # what has cancelled the call knows why
            thread.check()
        raise self._own(error_of(locked.error))

    def give_back(self, given: Return, groups: Sequence[int]) -> None:
        self._store.lock_table.announce_now(given.successor)
        self._tell(GIVE_BACK, (given, list(groups)))

    def commit(self, work: WorkByGroup) -> int:
        request = self._announced(work)
        if work.pieces is not None:
            request.pieces = next(self._numbers)
            self._large[request.pieces] = work
        try:
            return self._wait(COMMIT, request)
        except DatabaseClosed as error:
            raise CommitUnknown(str(error)) from None
        finally:
            self._large.pop(request.pieces, None)

    def _next_piece(self, number: int) -> tuple[bool, dict[int, bytes]]:
        """The transaction's own thread waits for the commit meanwhile."""
        work = self._large[number]
        piece = None if work.pieces is None else next(work.pieces, None)
        return piece is not None, dict(work.parts if piece is None else piece)

    def delegate(self, snapshot: int) -> bytes:
        return self._link.call(DELEGATE, snapshot)

    def stage(self, name: bytes, group: int, part: bytes) -> None:
        self._wait(STAGE, (name, group, part))

    def abandon(self, delegated: Delegated) -> None:
        self._link.soon(partial(self._tell, ABANDON, delegated))

    def release(self, holder: int, groups: Sequence[int]) -> None:
        self._link.soon(partial(self._tell, RELEASE, (holder, list(groups), False)))

    def release_now(self, holder: int, groups: Sequence[int]) -> bool:
        return bool(self._tell(RELEASE, (holder, list(groups), thread.may_wait)))

    def _tell(self, method: Method[Q, A], request: Q) -> A | None:
        with suppress(DatabaseClosed, ForkedProcess):  # then the owner releases everything
            return self._link.call(method, request)
        return None

    def _announced(self, work: WorkByGroup) -> Work:
        """Whoever meets the work's intents waits for its holder in the lock table, which must know the number."""
        if not thread.may_wait:
            raise WouldBlock
        term = self._store.term
        term.table.announce_now(work.holder)
        parts = dict(work.parts)
        return Work(term.session, work.snapshot, parts, work.written, work.holder, 0, work.unlocked, work.delegated)

    def _wait(self, method: Method[Q, A], request: Q) -> A:
        if not thread.may_wait:
            raise WouldBlock
        try:
            return self._link.wait_for(method, request)
        except Moved as error:
            raise self._own(error) from None

    def _own(self, error: Exception) -> Exception:
        if not isinstance(error, Moved):
            return error
        self.refresh()
        return HashSlotsMoved()


class ServedRouter:
    """The owner's side, for one worker. The intents that the worker leaves behind end with its session."""

    def __init__(
        self, session: WorkerSession, router: ClusterRouter, transactions: Transactions, sequences: SequenceStore
    ) -> None:
        self._session, self._router = session, router
        self._asked: dict[int, set[int]] = {}  # by holder: the groups that may have its intents
        self._delegated: set[bytes] = set()  # the names that have come neither to a commit nor to ABANDON
        handlers = session.handlers
        handlers.serve(OWNERS, lambda _: router.owners())
        handlers.serve(READ, lambda requests: self._run(router.read, requests))
        handlers.serve(VALIDATE_AND_LOCK, self._validate_and_lock)
        handlers.serve(LOCK, self._lock)
        handlers.serve(GIVE_BACK, self._give_back)
        handlers.serve(COMMIT, self._commit)
        handlers.serve(DELEGATE, self._delegate)
        handlers.serve(STAGE, lambda request: self._run(router.stage, *request))
        handlers.serve(ABANDON, self._abandon)
        handlers.serve(RELEASE, self._release)
        handlers.serve(terms.CATCH_UP, lambda _: transactions.catch_up())
        handlers.serve(terms.COUNT, partial(count_for_worker, transactions, sequences))
        session.on_release.append(self._release_all)

    def _run(self, call: Callable[..., A], *arguments: object) -> A:
        try:
            return call(*arguments)
        except HashSlotsMoved:
            raise Moved from None
        finally:
            with suppress(PhantomError):  # the worker's next snapshot must have what this call has met
                self._router.now()

    def _work(self, work: Work) -> WorkByGroup:
        pieces = self._pieces(work) if work.pieces else None
        return WorkByGroup(work.snapshot, work.parts, work.written, work.holder, pieces, work.unlocked, work.delegated)

    def _pieces(self, work: Work) -> Iterator[Mapping[int, bytes]]:
        while (answer := self._session.ask(PIECE, work.pieces))[0]:
            yield answer[1]
        work.parts.update(answer[1])

    def _locking(self, work: Work) -> WorkByGroup:
        self._session.locks.of(work.session)
        self._asked.setdefault(work.holder, set()).update(work.parts)
        return self._work(work)

    def _validate_and_lock(self, request: tuple[Work, Step]) -> int:
        return self._run(self._router.validate_and_lock, self._locking(request[0]), request[1])

    def _lock(self, work: Work) -> Locked:
        granted: set[int] = set()
        try:
            return Locked(self._run(self._router.lock, self._locking(work), granted), granted, None)
        except PhantomError as error:
            return Locked(0, granted, described(error))

    def _commit(self, work: Work) -> int:
        try:
            self._session.locks.of(work.session)
        except NotLeader:
            if work.delegated is not None:
                self._abandon(work.delegated)
            raise
        if work.delegated is not None:
            self._delegated.discard(work.delegated.name)
        return self._run(self._router.commit, self._work(work))

    def _delegate(self, snapshot: int) -> bytes:
        self._delegated.add(name := self._router.delegate(snapshot))
        return name

    def _abandon(self, delegated: Delegated) -> None:
        self._delegated.discard(delegated.name)
        self._router.abandon(delegated)

    def _give_back(self, request: tuple[Return, list[int]]) -> None:
        given, groups = request
        self._asked[given.successor] = self._asked.pop(given.holder, set())
        self._router.give_back(given, groups)

    def _release(self, request: tuple[int, list[int], bool]) -> bool:
        holder, groups, waits = request
        self._asked.pop(holder, None)
        if waits:
            return self._router.release_now(holder, groups)
        self._router.release(holder, groups)
        return False

    def _release_all(self) -> None:
        for name in self._delegated:
            self._router.abandon(Delegated(name, tuple(set(self._router.owners())), b""))
        for holder, groups in self._asked.items():
            self._router.release_now(holder, sorted(groups))
