"""A worker's locks: those of the owner's table, which it asks for as a follower does, and those on rows."""

from __future__ import annotations

import socket
import sys
import threading
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from typing import TYPE_CHECKING, TypeVar

from phantomdb.attached import messages
from phantomdb.attached.messages import GiveBack, Intents, Marks
from phantomdb.cluster.locks import messages as lock_messages
from phantomdb.cluster.locks.link import Link
from phantomdb.cluster.locks.messages import Acquire, Enter, OfOwner, Release, Strong, Who
from phantomdb.cluster.locks.remote_table import WEAK_MODES, Lock, RemoteTable, holds
from phantomdb.cluster.transactions.requests import Method
from phantomdb.core._ext.storage import transactions as row_locks
from phantomdb.core.errors import DatabaseClosed, ForkedProcess, NotLeader
from phantomdb.core.storage.locks import Mode, Owner, Target
from phantomdb.core.storage.locks.table import Watchable
from phantomdb.core.storage.term import Term
from phantomdb.core.support import stopping
from phantomdb.protocol._ext.attached import intents_state

if TYPE_CHECKING:
    from phantomdb.attached.link import OwnerLink
    from phantomdb.core._ext.storage.transactions import TransactionCore

Q = TypeVar("Q")
Watchers = dict[int, list[Callable[[], object]]]  # by the number of a transaction
NOTICE_BYTES = 8


class _LockLink(Link):
    """Each request is answered before the next is sent, so they keep their order on any channel."""

    def __init__(self, link: OwnerLink, term: Term, session: int) -> None:  # the base's would ask a cluster for these
        self._link, self.term, self.session = link, term, session

    def tell(self, method: Method[Q, bool], request: Q, call: object = None) -> None:
        with suppress(DatabaseClosed, ForkedProcess, NotLeader):  # then the owner has released everything
            self._link.call(method, request)

    release = tell

    def ask(self, method: Method[Q, bool], request: Q, check: Callable[[], None] | None = None) -> bool:
        if not (isinstance(request, Acquire) and request.timeout_s and check):
            return self._link.call(method, request)
        stops: list[BaseException] = []
        has_waited = False

        def check_waiting() -> None:
            nonlocal has_waited
            has_waited = True
            if stops:  # Ctrl-C comes only once, and the cancellation may have overtaken the request
                raise stops[0]
            check()

        def cancel(stop: BaseException) -> None:
            stops.append(stop)
            self.tell(lock_messages.CANCEL, OfOwner(request.session, request.owner))

        try:
            with stopping.waiting():
                is_granted = self._link.call(method, request, check_waiting, cancel)
        except Exception:
            if stops:
                raise stops[0] from None
            raise
        # A cancellation takes two checks to reach the wait, so the grant may have overtaken it. A weak lock is not
        # given back, since the transaction may hold it for an earlier statement.
        is_weak = request.target[0] == "relation" and request.mode in WEAK_MODES
        try:
            if stops or (has_waited and not is_weak):
                check_waiting()
        except BaseException:
            if is_granted and request.keeps and not is_weak:
                lock = request.target, request.mode
                self.tell(lock_messages.RELEASE, Release(request.session, request.owner, [lock]))
            raise
        return is_granted


class WorkerTable(RemoteTable, Watchable):
    """The owner's lock table of one term as a worker sees it. `notices` is the socket on which watch() hears from the
    owner, and `watchers` are those that wait for it in any term."""

    def __init__(self, link: OwnerLink, term: Term, session: int, notices: socket.socket, watchers: Watchers) -> None:
        super().__init__(_LockLink(link, term, session))
        self._owner_link, self.notices, self._watchers = link, notices, watchers
        self._announcing = threading.Lock()

    def announce(self, number: int) -> None:
        """Does nothing: the owner asks for a number when somebody is about to wait for it."""

    def is_known(self, owner: Owner) -> bool:
        """Unless the owner is a follower it answers a release from memory, so a server's loop may wait for that."""
        return self._link.term.is_remote and super().is_known(owner)

    def answer_strong(self, strong: Strong) -> list[tuple[Who, Mode]]:
        self.count_strong({strong.relation: 1}, 1)
        return self.lend(strong.relation)

    def announce_now(self, number: int) -> None:
        """Called before a transaction takes intents that the owner's engine does not have."""
        if number in self._unsent:
            self.announce_target(("transaction", number))

    def announce_target(self, target: Target) -> bool:
        """Answers ANNOUNCE."""
        kind, name = target
        with self._announcing:  # a second request for a number must not be answered before the owner knows it
            for number, owner in self._unsent.copy().items():
                if number == name if kind == "transaction" else any(holds(owner, (target, one)) for one in WEAK_MODES):
                    self._announce(number, owner)
        return True

    def _announce(self, number: int, owner: Owner) -> None:
        """The transaction's thread may end it meanwhile, and its release may arrive first. So this one looks again."""
        if (record := self._records.get(owner)) is None:
            return
        lock: Lock = ("transaction", number), Mode.EXCLUSIVE
        who = self._who(owner, record)
        record.sent.add(lock)
        self._link.tell(lock_messages.ENTER, Enter(who.session, who.owner, who.party, who.age, who.pid, number))
        if self._unsent.pop(number, None) is None or lock not in record.sent or owner not in self._records:
            record.sent.discard(lock)
            self._send_release(record, [lock], waits=False)

    def release(self, owner: Owner, locks: Iterable[Lock]) -> None:
        locks = list(locks)
        for (kind, number), _ in locks:
            if kind == "transaction" and isinstance(number, int):
                self._unsent.pop(number, None)
        super().release(owner, locks)

    def release_claimed(self, client: Owner, locks: Collection[Lock]) -> None:
        """Releases locks that the owner has claimed for a client, which has given them up meanwhile."""
        if locks:
            self._link.tell(lock_messages.RELEASE, Release(self._link.session, id(client), list(locks)))

    def abandon(self, owner: Owner) -> None:
        self._owner_link.soon(lambda: RemoteTable.abandon(self, owner))

    # ---------------------------------------------------------------- waits without a thread, for a server's loop

    def waiter_count(self, target: Target) -> int:
        """The owner refuses watch() while others wait."""
        return 0

    def watch(self, target: Target, released: Callable[[], object]) -> bool:
        """As LockTable.watch(), for the end of a transaction. The caller polls `notices`, and calls take_notices()."""
        number = target[1]
        assert isinstance(number, int)
        self._watchers.setdefault(number, []).append(released)  # first, since another loop may take the notice
        is_watched = self._owner_link.engine.watch(number)
        if not is_watched:
            for watcher in self._watchers.pop(number, ()):
                if is_watched is None or watcher is not released:
                    watcher()
        return is_watched is not False

    def take_notices(self) -> None:
        data = b""
        with suppress(OSError):
            data = self.notices.recv(512 * NOTICE_BYTES, socket.MSG_DONTWAIT)
        for start in range(0, len(data), NOTICE_BYTES):
            for released in self._watchers.pop(int.from_bytes(data[start : start + NOTICE_BYTES], sys.byteorder), ()):
                released()


class RemoteRowLocks:
    """The functions of row_locks.pyx that change intents, which here are the owner's."""

    def __init__(self, link: OwnerLink) -> None:
        self._link, self.lock_key = link, link.engine.lock_key

    def lock_ranges(self, core: TransactionCore, number: int, ranges: list[tuple[bytes, bytes]]) -> int:
        intents = Intents(*intents_state(core, number))
        return self._link.call(messages.LOCK_RANGES, GiveBack(intents, number, [], ranges, None))

    def give_back(
        self,
        core: TransactionCore,
        number: int,
        keys: list[tuple[bytes, int]],
        ranges: list[tuple[bytes, bytes]],
        marks: Marks | None,
    ) -> None:
        intents = Intents(*intents_state(core))
        row_locks.give_back(core, number, keys, ranges, marks)
        if intents.handle:
            self._link.call(messages.GIVE_BACK, GiveBack(intents, number, keys, ranges, marks))
