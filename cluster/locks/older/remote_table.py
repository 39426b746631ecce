"""The lock table of a follower whose leader has version 0.2.0."""

from __future__ import annotations

import itertools
import threading
from collections.abc import Iterable

from phantomdb.cluster.locks.link import Link
from phantomdb.cluster.locks.messages import OfOwner
from phantomdb.cluster.locks.older import messages
from phantomdb.cluster.locks.older.messages import AdvisoryLock, AdvisoryUnlock, AdvisoryUnlockAll, Lock
from phantomdb.core.errors import RetryableConflict
from phantomdb.core.storage.locks import Mode, Owner, Target
from phantomdb.core.storage.locks.table import Entry, is_timeout, serials, timed_out
from phantomdb.core.support import stopping


class OlderRemoteTable:
    """Implements Locks. The older leader has two modes only for advisory locks; messages.key_of() maps all other locks
    to exclusive keys."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._numbers = itertools.count(-1, -1)  # for Lock; as a holder of advisory locks an owner is its party's id()
        self._owners: dict[Owner, int] = {}
        self._waiting: dict[Owner, int] = {}  # owners that wait for a lock without keeping it
        self._known: set[Owner] = set()  # owners of keys that others may ask for without waiting
        self._advisory: set[Owner] = set()
        self.strong: dict[int, int] = {}

    def pids(self) -> dict[int, int]:
        """Return the session of each owner that holds or waits for locks, by the number that the leader knows for the
        owner."""
        advisory = {id(owner.session or owner): owner.pid for owner in self._advisory.copy()}
        return {number: owner.pid for owner, number in (self._owners | self._waiting).items()} | advisory

    def entered(self) -> list[Owner]:
        return [owner for owner in self._owners.copy() if owner.number]

    def owner_of(self, number: int) -> Owner | None:
        return next((owner for owner in self.entered() if owner.number == number), None)

    def is_known(self, _owner: Owner) -> bool:
        return True

    def listed(self) -> list[Entry]:
        return []

    def _request(self, owner: Owner, key: bytes, timeout_s: float, *, keeps: bool = True) -> Lock:
        number = self._owners.get(owner) or next(self._numbers)
        if keeps:
            self._owners[owner] = number
        return Lock(self._link.session, number, owner.age, key, min(timeout_s, threading.TIMEOUT_MAX), keeps)

    def enter(self, owner: Owner) -> None:
        if key := messages.key_of(("transaction", owner.number), Mode.EXCLUSIVE):
            self._link.tell(messages.LOCK, self._request(owner, key, 0.0))

    def acquire(self, owner: Owner, target: Target, mode: Mode, timeout_s: float) -> None:
        if (target, mode) in owner.held:
            return
        kind, name = target
        if kind == "advisory" and isinstance(name, tuple):
            self._advisory.add(owner)
            party, limit_s = owner.session or owner, min(timeout_s, threading.TIMEOUT_MAX)
            request = AdvisoryLock(self._link.session, id(party), name, mode is Mode.SHARE, party is not owner, limit_s)
            if not self._link.ask(messages.ADVISORY_LOCK, request, stopping.check):
                raise timed_out(target, timeout_s)
            self._link.term.catch_up()  # with what the previous holder has committed
        elif key := messages.key_of(target, mode):
            self._known.add(owner)
            self._link.ask(messages.LOCK, self._request(owner, key, timeout_s), stopping.check)
        owner.held[target, mode] = next(serials)

    def try_acquire(self, owner: Owner, target: Target, mode: Mode) -> bool:
        try:
            self.acquire(owner, target, mode, 0.0)
        except RetryableConflict as conflict:
            if not is_timeout(conflict):
                raise
            return False
        return True

    def try_acquire_weak(self, owner: Owner, relation: int, mode: Mode) -> bool:
        return True

    def wait_for(self, owner: Owner, target: Target, mode: Mode, timeout_s: float) -> None:
        if (key := messages.key_of(target, mode)) is None:
            return
        request = self._request(owner, key, timeout_s, keeps=False)
        self._waiting[owner] = request.owner
        try:
            self._link.ask(messages.LOCK, request, stopping.check)
        finally:
            self._waiting.pop(owner, None)

    def outwait(self, owner: Owner, target: Target, mode: Mode, timeout_s: float) -> bool:
        return False

    def release(self, owner: Owner, locks: Iterable[tuple[Target, Mode]]) -> None:
        """Release these locks. A transaction's advisory locks are kept until the transaction ends."""
        for target, mode in locks:
            if target[0] != "advisory":
                if owner.held.pop((target, mode), 0) and not self._link.term.is_over:
                    self.wait_for(owner, target, mode, 0.0)
            elif owner.session is None and isinstance(target[1], tuple) and owner.held.pop((target, mode), 0):
                request = AdvisoryUnlock(self._link.session, id(owner), target[1], mode is Mode.SHARE)
                self._link.release(messages.ADVISORY_UNLOCK, request)
                if not owner.held:
                    self._advisory.discard(owner)

    def release_all(self, owner: Owner) -> None:
        owner.held.clear()
        if number := self._owners.pop(owner, 0):
            send = self._link.release if owner in self._known else self._link.tell
            self._known.discard(owner)
            send(messages.UNLOCK, OfOwner(self._link.session, number))
        if owner in self._advisory:
            self._advisory.discard(owner)
            request = AdvisoryUnlockAll(self._link.session, id(owner.session or owner), owner.session is not None)
            self._link.release(messages.ADVISORY_UNLOCK_ALL, request)

    abandon = release_all

    def close(self) -> None:
        """Do nothing: waits end with the term."""
