"""The lock table as a follower's statements see it. It asks the leader as late as it can.

A transaction's number is sent when another node or transaction learns it, since nobody can wait for it before. Weak
locks on a table are only noted, until the leader asks for them (strong.py). So a transaction sends nothing if it only
reads, or writes to a group that its node leads.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Iterator, Mapping

from phantomdb.cluster.leading_table import StandIn, Workers
from phantomdb.cluster.locks import messages
from phantomdb.cluster.locks.link import Link
from phantomdb.cluster.locks.messages import Acquire, Enter, Release, Who
from phantomdb.cluster.transactions.requests import Method
from phantomdb.core.storage.locks import Mode, Owner, Target
from phantomdb.core.storage.locks.table import Entry, serials, timed_out
from phantomdb.core.support import stopping

Lock = tuple[Target, Mode]
WEAK_MODES = Mode.ACCESS_SHARE, Mode.ROW_SHARE, Mode.ROW_EXCLUSIVE
_QUEUES = "transaction", "turn"  # kinds of targets that others only wait for, and never try
_GUARDS = "relation", "catalog", "advisory"  # kinds whose holder must see the previous holder's commits


class _Record:
    """What the leader knows of an owner."""

    __slots__ = ("is_known", "key", "lent", "sent")

    def __init__(self, key: int) -> None:
        self.key, self.is_known = key, False
        self.sent: set[Lock] = set()  # by the owner's thread, and its number by whichever announces it
        self.lent: set[Lock] = set()  # weak locks, by the node's loop


class RemoteTable:
    """Implements Locks. It has no mutex, as finalizers call it too. Where an owner's thread and the node's loop may
    meet, each first writes its own side and then reads the other's, so at least one of them notices."""

    workers: Workers | None = None

    def __init__(self, link: Link) -> None:
        self._link = link
        self._keys = itertools.count(-1, -1)
        self._records: dict[Owner, _Record] = {}
        self._unsent: dict[int, Owner] = {}  # by the numbers that have entered, but that the leader does not know
        self.strong: dict[int, int] = {}  # relations whose weak locks must be asked for

    def _record(self, owner: Owner) -> _Record:
        record = self._records.get(owner)
        if record is None:
            is_client = type(owner) is Owner or (isinstance(owner, StandIn) and owner.is_client)
            record = self._records[owner] = _Record(id(owner) if is_client else next(self._keys))
        return record

    def _who(self, owner: Owner, record: _Record) -> Who:
        record.is_known = True
        return Who(self._link.session, record.key, id(owner.session) if owner.session else 0, owner.age, owner.pid)

    # ---------------------------------------------------------------- taking

    def enter(self, owner: Owner) -> None:
        self._record(owner)
        self._unsent[owner.number] = owner

    def entered(self) -> list[Owner]:
        """Return this node's open transactions that have a number."""
        return [owner for owner in self._records.copy() if owner.number]

    def announce(self, number: int) -> None:
        """Tell the leader the number, if it is that of a transaction of this node. Called when others may learn it and
        wait for it. Any thread may call this, also while the transaction ends."""
        if (owner := self._unsent.get(number)) is None or (record := self._records.get(owner)) is None:
            return
        lock: Lock = ("transaction", number), Mode.EXCLUSIVE
        record.sent.add(lock)
        self._unsent.pop(number, None)
        who = self._who(owner, record)
        self._link.tell(messages.ENTER, Enter(who.session, who.owner, who.party, who.age, who.pid, number))
        if self._records.get(owner) is not record or owner.number != number:  # its own release may have come first
            self._send_release(record, [lock], waits=False)

    def owner_of(self, number: int) -> Owner | None:
        return self._unsent.get(number) or next((owner for owner in self.entered() if owner.number == number), None)

    def is_known(self, owner: Owner) -> bool:
        """Return whether the leader has to hear of the owner's end."""
        return (record := self._records.get(owner)) is not None and record.is_known

    @property
    def has_guards(self) -> bool:
        """Whether the leader holds a lock for this node that a program may rely on, and that no commit validates."""
        return any(target[0] in _GUARDS for record in self._records.copy().values() for target, _ in record.sent.copy())

    def acquire(self, owner: Owner, target: Target, mode: Mode, timeout_s: float) -> None:
        if not self._take(owner, target, mode, timeout_s):
            raise timed_out(target, timeout_s)

    def try_acquire(self, owner: Owner, target: Target, mode: Mode) -> bool:
        return self._take(owner, target, mode, 0.0)

    def try_acquire_weak(self, owner: Owner, relation: int, mode: Mode) -> bool:
        relations = owner.reads if mode is Mode.ACCESS_SHARE else owner.writes
        if relation not in relations:
            relations.add(relation)
            if relation in self.strong:
                relations.discard(relation)
                self.release(owner, ())
        return relation in relations

    def _take(self, owner: Owner, target: Target, mode: Mode, timeout_s: float) -> bool:
        lock, record = (target, mode), self._record(owner)
        if lock in owner.held:
            return True
        if target[0] == "relation" and mode in WEAK_MODES:
            owner.held[lock] = next(serials)
            if target[1] not in self.strong:
                return True
            del owner.held[lock]
        try:
            if not self._ask(messages.ACQUIRE, owner, target, mode, timeout_s, keeps=True):
                return False
            owner.held[lock] = next(serials)
            record.sent.add(lock)
        finally:
            self._forget_if_idle(owner)
        if target[0] in _GUARDS:
            try:
                self._link.term.catch_up()
            except BaseException:  # the caller must not be left with a lock that it knows nothing of
                self.release(owner, [lock])
                raise
        return True

    def grant(self, owner: Owner, target: Target, mode: Mode) -> None:
        """Enter a lock that the leader has granted with the session."""
        record = self._record(owner)
        owner.held[target, mode], record.is_known = next(serials), True
        record.sent.add((target, mode))

    def wait_for(self, owner: Owner, target: Target, mode: Mode, timeout_s: float) -> None:
        if target[0] == "transaction" and isinstance(target[1], int):
            self.announce(target[1])
        try:
            if not self._ask(messages.ACQUIRE, owner, target, mode, timeout_s, keeps=False):
                raise timed_out(target, timeout_s)
        finally:
            self._forget_if_idle(owner)

    def outwait(self, owner: Owner, target: Target, mode: Mode, timeout_s: float) -> bool:
        return self._ask(messages.OUTWAIT, owner, target, mode, timeout_s, keeps=False)

    def _ask(
        self, method: Method[Acquire, bool], owner: Owner, target: Target, mode: Mode, timeout_s: float, *, keeps: bool
    ) -> bool:
        who = self._who(owner, self._record(owner))
        request = Acquire(who.session, who.owner, who.party, who.age, who.pid, target, mode, timeout_s, keeps)
        return self._link.ask(method, request, stopping.check)

    # ---------------------------------------------------------------- releasing

    def release(self, owner: Owner, locks: Iterable[Lock]) -> None:
        if (record := self._records.get(owner)) is None:
            return
        ended = set()
        for lock in locks:
            owner.held.pop(lock, 0)
            if lock in record.sent:
                ended.add(lock)
            elif lock[0][0] == "transaction" and isinstance(number := lock[0][1], int):
                self._unsent.pop(number, None)
        ended.update(lock for lock in record.lent.copy() if not holds(owner, lock))
        if ended:
            record.sent -= ended
            record.lent -= ended
            self._send_release(record, list(ended), waits=_may_be_tried(ended))
        self._forget_if_idle(owner)

    def release_all(self, owner: Owner) -> None:
        if (record := self._end(owner)) is not None:
            self._send_release(record, None, waits=bool(record.lent) or _may_be_tried(record.sent.copy()))

    def abandon(self, owner: Owner) -> None:
        if (record := self._end(owner)) is not None:
            self._send_release(record, None, waits=False)

    def _end(self, owner: Owner) -> _Record | None:
        """Forget an owner. Return its record if the leader has to be told."""
        if (record := self._records.pop(owner, None)) is None:
            return None
        for locks in (owner.held, owner.reads, owner.writes):  # or lend() would find them while it waits after its end
            locks.clear()
        self._unsent.pop(owner.number, None)
        return record if record.is_known else None

    def _send_release(self, record: _Record, locks: list[Lock] | None, *, waits: bool) -> None:
        send = self._link.release if waits else self._link.tell
        send(messages.RELEASE, Release(self._link.session, record.key, locks))

    def _forget_if_idle(self, owner: Owner) -> None:
        """Forget an owner that holds nothing; the leader does the same by itself. This is needed for sessions, and for
        transactions that wait after their end."""
        record = self._records.get(owner)
        if record and not (owner.held or record.sent or record.lent or owner.number in self._unsent):
            del self._records[owner]

    def close(self) -> None:
        """Do nothing: waits end with the term."""

    # ---------------------------------------------------------------- for the lock service of this node's workers

    def must_ask(self, target: Target, mode: Mode) -> bool:
        return True

    def strong_relations(self) -> set[int]:
        return set(self.strong.copy())

    def note_weak(self, owner: Owner, target: Target, mode: Mode) -> None:
        """Note a weak lock that a worker has noted before its relation became strong."""
        self._record(owner)
        owner.held.setdefault((target, mode), next(serials))

    # ---------------------------------------------------------------- for the node's loop, and for reports

    def count_strong(self, counts: Mapping[int, int], sign: int) -> None:
        for relation, count in counts.items():
            if left := self.strong.get(relation, 0) + sign * count:
                self.strong[relation] = left
            else:
                del self.strong[relation]

    def collect(self, relation: int) -> None:
        """Note the workers' weak locks on a strong relation, and their transactions. It waits for their answers."""
        if self.workers is not None:
            self.workers.collect(relation)
            self.workers.announce(("relation", relation))

    def announce_writers(self, relation: int) -> None:
        """Announce the transactions that have written to a strong relation: a definition may await their end."""
        for owner in self._records.copy():
            if holds(owner, (("relation", relation), Mode.ROW_EXCLUSIVE)):
                self.announce(owner.number)

    def lend(self, relation: int) -> list[tuple[Who, Mode]]:
        """Return this node's weak locks on a strong relation. From now on the leader holds them for their owners. Send
        them without awaiting anything, or a lock's release could arrive before the lock."""
        found = []
        for owner, record in self._records.copy().items():
            for mode in WEAK_MODES:
                lock: Lock = ("relation", relation), mode
                if holds(owner, lock) and lock not in record.sent:
                    who = self._who(owner, record)
                    record.lent.add(lock)
                    if owner in self._records and holds(owner, lock):
                        found.append((who, mode))
        return found

    def listed(self) -> list[Entry]:
        """Return the locks that the leader does not know."""
        found = [
            Entry(("transaction", number), one, Mode.EXCLUSIVE, True) for number, one in self._unsent.copy().items()
        ]
        for owner, record in self._records.copy().items():
            locks = {*owner.held.copy(), *_noted(owner)} - record.sent - record.lent
            found += [Entry(target, owner, mode, True) for target, mode in locks]
        return found


def _noted(owner: Owner) -> Iterator[Lock]:
    yield from ((("relation", relation), Mode.ACCESS_SHARE) for relation in owner.reads.copy())
    yield from ((("relation", relation), Mode.ROW_EXCLUSIVE) for relation in owner.writes.copy())


def holds(owner: Owner, lock: Lock) -> bool:
    """Return whether the owner holds a weak lock."""
    (_, relation), mode = lock
    return (
        lock in owner.held
        or (mode is Mode.ACCESS_SHARE and relation in owner.reads)
        or (mode is Mode.ROW_EXCLUSIVE and relation in owner.writes)
    )


def _may_be_tried(locks: Iterable[Lock]) -> bool:
    """Return whether a NOWAIT request at another node could meet one of the locks. Their release must then be awaited,
    or the request could fail after their holder has said that they are free."""
    return any(target[0] not in _QUEUES for target, _ in locks)
