"""The one account of a process for the rows that its statements hold, in memory and in temporary files.

    grow()       for rows that can spill     granted while at least as much of the shared part stays free for others
    require()    for those that cannot       may overdraw that part; then caches are dropped, and others spill or wait

The session that holds the most never waits for memory, so those that do cannot block each other. They wait for as long
as the largest holder is at work, also for room in the temporary files. Work without a statement's context, such as the
stages of a pipeline, counts by its thread in place of its session.

Each collection of rows (query/_ext/rows/spilling/) opens a Claim once it has outgrown its first megabyte. The claims of
all databases of the process add up, and each is held to the options of its own database. The account has no lock, which
a forked child could inherit: threads that ask at the same moment may each get the last step.
"""

from __future__ import annotations

import gc
import math
import os
import threading
import time
import weakref
from collections import Counter
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core._ext.support import require_thread
from phantomdb.core.storage.options import Options
from phantomdb.core.support import stopping
from phantomdb.query import context
from phantomdb.query.errors import OutOfQueryMemory

if TYPE_CHECKING:
    from collections.abc import Callable

    from phantomdb.core.storage.store import Store

FREE_BYTES = 1 << 20  # that a collection may hold in any case
COPIES = 4  # of a piece, while it is encoded or decoded
STEPS = 8  # a claim grows by an eighth at a time
WAIT_S = 10.0  # for holders that are idle or waiting, perhaps for a lock of this statement
LOOK_S = 0.02

_claims: dict[int, weakref.ref[Claim]] = {}
_stores: list[tuple[weakref.ref[Store], Limits]] = []  # of assume(), the latest first


class Limits(NamedTuple):
    """What a database gives to the rows of statements."""

    shared_bytes: int
    most_bytes: int  # if they cannot spill
    file_bytes: int
    folder: str | None

    @classmethod
    def of(cls, options: Options) -> Limits:
        return cls(options.row_bytes, options.unspilled_bytes, options.query_temporary_bytes, options.temporary_folder)


def assume(store: Store) -> Limits:
    """Returns the limits of a store, and offers them to work outside of a session's statement."""
    limits = Limits.of(store.options)
    others = [entry for entry in _stores if (other := entry[0]()) and other is not store and not other.is_closed]
    _stores[:] = [(weakref.ref(store), limits), *others]
    return limits


def _assumed() -> Limits:
    """Those of the latest store that is open. One that is read-only, such as a backup under test, yields to others."""

    def rank(entry: tuple[weakref.ref[Store], Limits]) -> int:
        return 2 if (store := entry[0]()) is None or store.is_closed else store.options.read_only

    return min(_stores, key=rank)[1] if _stores else Limits.of(Options())


def claims() -> list[Claim]:
    return [claim for reference in list(_claims.values()) if (claim := reference()) is not None]


def claim_for(purpose: str) -> Claim:
    """Opens a claim for the running statement."""
    statement = context.running()
    if statement is not None and statement.caller is not None:
        engine = statement.caller[0].engine
        return Claim(purpose, engine.limits, engine.shrink_caches)
    return Claim(purpose, _assumed())


def _work_of(running: context.StatementContext | None) -> Callable[[], bool]:
    """A test whether this statement still runs, and waits for nobody."""
    if running is None or running.caller is None or running.caller[0].backend.statement is None:
        return lambda: False
    backend, thread = running.caller[0].backend, running.thread
    reference, statement = weakref.ref(backend), backend.statement
    return lambda: getattr(reference(), "statement", None) is statement and not stopping.is_waiting(thread)


class Claim:
    """What one collection of rows holds. It counts until this object is freed. `process_id`: of its session."""

    def __init__(self, purpose: str, limits: Limits, shrink_caches: Callable[[], None] | None = None) -> None:
        self.purpose, self._limits = purpose, limits
        self.process_id = 0 if (statement := context.running()) is None else statement.process_id
        self._runs, self._thread, self._asked_s = _work_of(statement), threading.get_ident(), -math.inf
        self._shrink_caches = None if shrink_caches is None else weakref.WeakMethod(shrink_caches)
        self.memory_bytes = self.file_bytes = 0
        self._most_granted = limits.shared_bytes
        key, forget = id(self), _claims.pop
        _claims[key] = weakref.ref(self, lambda _: forget(key, None))

    @property
    def _owner(self) -> int:
        return self.process_id or -self._thread

    def _is_at_work(self) -> bool:
        """Without a session, only a recent request tells."""
        if self.process_id:
            return self._runs()
        return time.monotonic() < self._asked_s + WAIT_S and not stopping.is_waiting(self._thread)

    def confine(self, memory_bytes: int, file_bytes: int, folder: str | None) -> None:
        """Lets grow() grant no more than `memory_bytes`, and sets the limit and the folder of its files."""
        self._most_granted, self._limits = memory_bytes, self._limits._replace(file_bytes=file_bytes, folder=folder)

    @property
    def folder(self) -> str | None:
        """For temporary files; None: the system's."""
        return self._limits.folder

    def for_files(self) -> Claim:
        """Opens another claim with the same limit and folder of files."""
        return Claim(self.purpose, self._limits)

    def _of_others(self) -> int:
        return sum([claim.memory_bytes for claim in claims() if claim is not self])

    def _grantable(self) -> int:
        return min(self._most_granted, (self._limits.shared_bytes - self._of_others()) // 2)

    def grow(self, size: int) -> int:
        """Asks to hold `size` bytes in all, and returns how many it may hold now, which can be more or fewer."""
        if size <= (most := self._grantable()):
            self.memory_bytes = min(most, size + size // STEPS)
        return self.memory_bytes

    def has_room(self, size: int) -> bool:
        """Whether it may hold `size` bytes in all. It grows if it must."""
        return size <= max(FREE_BYTES, self.memory_bytes) or size <= self.grow(size)

    def reserve(self, size: int) -> int:
        """Takes as much as it can of `size` bytes, for work that must know its limit in advance, and returns that."""
        self.memory_bytes = min(size, max(FREE_BYTES, self._grantable()))
        return self.memory_bytes

    def require(self, size: int) -> int:
        """Like grow(), but it grants `size` or raises OutOfQueryMemory. It waits for others to make room."""
        most = self._limits.most_bytes
        own = sum([claim.memory_bytes for claim in claims() if claim._owner == self._owner]) - self.memory_bytes
        if size + own > most:
            raise OutOfQueryMemory(
                f"the values of one group, array, lookup or distinct() need more than the {most >> 20} MiB that a "
                "session may take: collect fewer at once, or raise memory_bytes"
            )
        if size + self._of_others() > self._limits.shared_bytes and self._shrink_caches is not None:
            shrink, self._shrink_caches = self._shrink_caches(), None
            if shrink is not None:
                shrink()
        if not self._wait_until(lambda: self._may_overdraw(size), lambda claim: claim.memory_bytes):
            raise OutOfQueryMemory(
                f"sessions that are idle or waiting hold the {most >> 20} MiB that statements may take: try again "
                "when pg_stat_memory shows less, or raise memory_bytes"
            )
        ahead, self._asked_s = min(most - own, size + size // STEPS), time.monotonic()
        self.memory_bytes = ahead if self._may_overdraw(ahead) else size
        return self.memory_bytes

    def _may_overdraw(self, size: int) -> bool:
        """The sessions other than the largest keep to half of the limit, so that all stay within one and a half."""
        held = Counter[int]()
        for claim in claims():
            held[claim._owner] += claim.memory_bytes
        if held[self._owner] == max(held.values(), default=0):
            return True
        held[self._owner] += size - self.memory_bytes
        return held.total() <= min(self._limits.most_bytes, max(held.values()) + self._limits.most_bytes // 2)

    def _wait_until(self, has_room: Callable[[], bool], held_by: Callable[[Claim], int]) -> bool:
        """Returns False if there is no room, and the largest other holder has not been at work for WAIT_S."""
        if has_room():
            return True
        require_thread()
        if not self._is_largest_at_work(held_by):
            gc.collect()  # the traceback of a handled error may still refer to rows that nobody reads
        deadline = time.monotonic() + WAIT_S
        with stopping.waiting():
            while not has_room():
                if self._is_largest_at_work(held_by):
                    deadline = time.monotonic() + WAIT_S
                elif time.monotonic() > deadline:
                    return False
                self.check()
                time.sleep(LOOK_S)
        return True

    def _is_largest_at_work(self, held_by: Callable[[Claim], int]) -> bool:
        others = [claim for claim in claims() if claim._owner != self._owner]
        return bool(others) and max(others, key=held_by)._is_at_work()

    def release(self) -> None:
        self.memory_bytes = 0

    def check(self) -> None:
        """Raises if the running statement must stop."""
        if (statement := context.running()) is not None:
            statement.check()

    def open_file(self) -> int:
        """Returns the descriptor of a new file without a name."""
        import tempfile  # slow to load, and most programs never spill

        try:
            with tempfile.TemporaryFile(prefix="phantomdb-", dir=self._limits.folder) as file:
                return os.dup(file.fileno())
        except OSError as error:
            raise self.file_error(error.errno or 0) from None

    def add_file_bytes(self, size: int) -> None:
        """Counts bytes that are about to be written, or raises OutOfQueryMemory. It waits for others to make room."""
        self.check()
        most, folder = self._limits.file_bytes, self._limits.folder

        def held_by(claim: Claim) -> int:
            return claim.file_bytes if (claim._limits.file_bytes, claim._limits.folder) == (most, folder) else 0

        own = sum([held_by(claim) for claim in claims() if claim._owner == self._owner])
        if size + own > most or not self._wait_until(lambda: size + sum(map(held_by, claims())) <= most, held_by):
            raise OutOfQueryMemory("temporary files would be larger than query_temporary_bytes")
        self.file_bytes += size

    def file_error(self, number: int) -> OutOfQueryMemory:
        return OutOfQueryMemory(
            f"the statement cannot use its temporary files ({os.strerror(number)}): make room in "
            f"{self._limits.folder or 'the folder for them'}, or name another temporary_folder"
        )


class Room:
    """The room for one piece on its way into or out of the database, such as a page of a result. The piece is copied
    several times, so pieces get smaller when many are under way."""

    _claim: Claim | None = None

    def __init__(self, purpose: str, most_bytes: int) -> None:
        self._purpose, self._most_bytes = purpose, most_bytes

    def takes(self, size: int) -> bool:
        """Whether the piece may grow to `size` bytes."""
        if size <= FREE_BYTES // COPIES or size > self._most_bytes:
            return size <= self._most_bytes
        self._claim = self._claim or claim_for(self._purpose)
        return self._claim.has_room(COPIES * size)

    def reserve(self) -> int:
        """Returns how large the next piece may be, for one whose size must be known in advance."""
        self._claim = self._claim or claim_for(self._purpose)
        return min(self._most_bytes, self._claim.reserve(COPIES * self._most_bytes) // COPIES)
