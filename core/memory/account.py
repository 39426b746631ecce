"""The one account of a process for the rows that its statements hold, in memory and in temporary files.

    grow()       for rows that can spill     granted while at least as much of the shared part stays free for others
    require()    for those that cannot       may overdraw that part; then caches are dropped, and others spill or wait

Each collection of rows (core/_ext/rows/spilling/) opens a Claim once it has outgrown its first megabyte. The claims of
all databases of the process add up, and each is held to the options of its own database. The account has no lock, which
a forked child could inherit: threads that ask at the same moment may each get the last step.
"""

from __future__ import annotations

import os
import time
import weakref
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core import context
from phantomdb.core._ext.rows.work_limit import require_thread
from phantomdb.core.errors.statements import OutOfQueryMemory
from phantomdb.core.support import stopping

if TYPE_CHECKING:
    from collections.abc import Callable

    from phantomdb.core.options import Options

STEPS = 8  # a claim grows by an eighth at a time
WAIT_S = 10.0  # for others to free memory; they may be waiting themselves, or for a lock of this statement
LOOK_S = 0.02

_claims: dict[int, weakref.ref[Claim]] = {}
_latest: list[Limits] = []


class Limits(NamedTuple):
    """What a database gives to the rows of statements."""

    shared_bytes: int
    most_bytes: int  # if they cannot spill
    file_bytes: int
    folder: str | None

    @classmethod
    def of(cls, options: Options) -> Limits:
        return cls(options.row_bytes, options.unspilled_bytes, options.query_temporary_bytes, options.temporary_folder)


def assume(limits: Limits) -> None:
    """Sets the limits for work outside of a session's statement: those of the database that was opened last."""
    _latest[:] = [limits]


def claims() -> list[Claim]:
    return [claim for reference in list(_claims.values()) if (claim := reference()) is not None]


def claim_for(purpose: str) -> Claim:
    """Opens a claim for the running statement."""
    statement = context.running()
    if statement is not None and statement.caller is not None:
        engine = statement.caller[0].engine
        return Claim(purpose, engine.limits, engine.shrink_caches)
    if not _latest:
        from phantomdb.core.options import Options

        assume(Limits.of(Options()))
    return Claim(purpose, _latest[0])


class Claim:
    """What one collection of rows holds. It counts until this object is freed. `process_id`: of its session."""

    def __init__(self, purpose: str, limits: Limits, shrink_caches: Callable[[], None] | None = None) -> None:
        self.purpose, self._limits = purpose, limits
        self.process_id = 0 if (statement := context.running()) is None else statement.process_id
        self._shrink_caches = None if shrink_caches is None else weakref.WeakMethod(shrink_caches)
        self.memory_bytes = self.file_bytes = 0
        key, forget = id(self), _claims.pop
        _claims[key] = weakref.ref(self, lambda _: forget(key, None))

    def _of_others(self) -> int:
        return sum([claim.memory_bytes for claim in claims() if claim is not self])

    def grow(self, size: int) -> int:
        """Asks to hold `size` bytes in all, and returns how many it may hold now, which can be more or fewer."""
        most = (self._limits.shared_bytes - self._of_others()) // 2
        if size <= most:
            self.memory_bytes = min(most, size + size // STEPS)
        return self.memory_bytes

    def require(self, size: int) -> int:
        """Like grow(), but it grants `size` or raises OutOfQueryMemory. It waits a while for others to make room."""
        most = self._limits.most_bytes
        if size > most:
            raise OutOfQueryMemory(
                f"the values that an aggregate keeps of one group need more than the {most >> 20} MiB that statements "
                "may take: aggregate smaller groups, or raise memory_bytes"
            )
        if size + self._of_others() > self._limits.shared_bytes and self._shrink_caches is not None:
            shrink, self._shrink_caches = self._shrink_caches(), None
            if shrink is not None:
                shrink()
        if size + self._of_others() > most:
            self._wait_for(size)
        self.memory_bytes = max(size, min(most - self._of_others(), size + size // STEPS))
        return self.memory_bytes

    def _wait_for(self, size: int) -> None:
        require_thread()
        deadline = time.monotonic() + WAIT_S
        with stopping.waiting():
            while size + self._of_others() > self._limits.most_bytes:
                holders = [claim for claim in claims() if claim.memory_bytes and claim.process_id != self.process_id]
                if not holders or time.monotonic() > deadline:
                    raise OutOfQueryMemory(
                        f"statements hold all of the {self._limits.most_bytes >> 20} MiB that they may take: try again "
                        "when pg_stat_memory shows less, or raise memory_bytes"
                    )
                self.check()
                time.sleep(LOOK_S)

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
        """Counts bytes that are about to be written, or raises OutOfQueryMemory."""
        self.check()
        most, folder = self._limits.file_bytes, self._limits.folder
        alike = [claim for claim in claims() if (claim._limits.file_bytes, claim._limits.folder) == (most, folder)]
        if size + sum([claim.file_bytes for claim in alike]) > most:
            raise OutOfQueryMemory("temporary files would be larger than query_temporary_bytes")
        self.file_bytes += size

    def file_error(self, number: int) -> OutOfQueryMemory:
        return OutOfQueryMemory(
            f"the statement cannot use its temporary files ({os.strerror(number)}): make room in "
            f"{self._limits.folder or 'the folder for them'}, or name another temporary_folder"
        )
