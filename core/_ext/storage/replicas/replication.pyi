"""An engine as one of several that hold the same: its log is the log they agree on."""

from collections.abc import Callable, Iterable
from typing import Any, final

from phantomdb.core._ext.storage.engine import Engine
from phantomdb.core.errors import PhantomError

def newest_entry(engine: Engine) -> int:
    """Index of the newest entry in the log of an engine without a Replica."""

@final
class Replica:
    """The engine's side of consensus. Once it exists, commits are refused until lead(), and wait for commit()."""
    def __init__(self, engine: Engine, start: int, committed: int, timeout_ms: int) -> None: ...
    @property
    def start(self) -> int:
        """Entries up to this index cannot be read from the log."""
    @property
    def last(self) -> int:
        """Index of the newest entry."""
    @property
    def committed(self) -> int:
        """All commits up to here are visible."""
    @property
    def written(self) -> int:
        """Bytes written so far. It grows with each write, cuts included."""
    @property
    def synced(self) -> int:
        """At least the value of `written` at the start of the last successful sync."""
    def all_marks(self) -> list[tuple[int, int, bytes]]:
        """(index, index of the entry before, bytes) of the marks in the log, oldest first."""
    def sync(self) -> None:
        """Returns when everything written before the call is on disk."""
    def lead(self, mark: bytes) -> tuple[int, int]:
        """Appends a mark and starts accepting commits. Returns the indexes of the previous entry and of the mark."""
    def follow(self) -> None:
        """Refuses commits from now on. Open transactions are lost, and their intents end. Commits that already wait
        have a moment to learn their outcome; see expire()."""
    def set_paused(self, is_paused: bool) -> None:
        """Pauses or resumes commits while this node leads."""
    def set_wake_fd(self, fd: int) -> None:
        """Sets the eventfd that signals new commits to send, once per call of rearm_wake_fd(); -1: none."""
    def rearm_wake_fd(self) -> None:
        """Re-arms the eventfd; call it before looking for new commits."""
    def begin(self, prefix: int, pairs: Iterable[tuple[bytes, bytes | None]]) -> int:
        """Starts a commit of the pairs (value None: delete) in a keyspace, and returns its index without waiting; 0 if
        there is no room now. The commit has succeeded once `committed` reaches the index without an earlier cut."""
    def set_outcome_fd(self, fd: int, answer: Callable[[], object] | None = None) -> None:
        """Sets the eventfd that is signalled when settled() has outcomes; -1: none. If there are only a few outcomes,
        `answer` is called instead, from any thread."""
    def expect(self, begun: Iterable[tuple[tuple[int, int], object]]) -> None:
        """Registers ((index, end), token) for commits that TransactionCore.begin_commit() has begun, in index order and
        from one thread. settled() returns each token once its commit has an outcome."""
    def prolong(self) -> None: ...
    def expire(self) -> None:
        """Reports an unknown outcome for the commits that have waited too long for a majority, and for all of them soon
        after a step-down: only the next leader knows what became of them. Call it periodically."""
    def take_outcomes(self) -> list[tuple[Any, PhantomError | None]]:
        """(token from expect(), None or the commit's error) for each new outcome."""
    def append_mark(self, index: int, mark: bytes) -> None:
        """Appends another node's mark."""
    def append(self, data: bytes, after: int) -> bool:
        """Appends entries that read() returned on another node, skipping those up to `after`. False: flushes lag too
        far, and nothing was appended."""
    def cut(self, after: int) -> None:
        """Removes all entries after this one; they must be uncommitted."""
    def read(self, after: int, until: int, bytes_max: int) -> tuple[bytes, int] | None:
        """The entries in (after, until] without marks, and the index of the last one: as many as fit bytes_max, but at
        least one. None: they, or one of their values, are no longer available."""
    def set_apart_uncommitted(self) -> int:
        """Moves the uncommitted entries of immutable memtables into memtables of their own, so that the others can be
        flushed. Returns the newest committed timestamp. Any thread may call it that keeps flushes from running."""
    def kept_segment(self, segment: int, bytes_kept: int) -> int:
        """`segment`, or an earlier one, so that about `bytes_kept` of the log remain for nodes that lag."""
    def last_before(self, segment: int) -> int:
        """Index of the last entry in segments before this one; `start` when there is none."""
    def commit(self, index: int) -> None:
        """Notes that a majority has all entries up to this one: makes them visible and wakes their waiters."""
    def forget(self, index: int) -> None:
        """Notes that the log is about to lose its entries up to this one; the manifest records their last mark."""
    def lease(self, until_s: float) -> None:
        """Sets the lease: until then, by time.monotonic(), no other node leads and this node has all committed
        entries."""
    def strict_ts(self) -> int:
        """The newest committed timestamp at some moment during this call, so that a local read at it is up to date. 0:
        the lease has expired, and consensus must be asked."""
    @property
    def lease_uses(self) -> int:
        """How often strict_ts() was called."""
    def wait(self, index: int, timeout_ms: int) -> bool:
        """Waits until all entries up to this one are visible here; False on timeout."""
    @property
    def cuts(self) -> int:
        """How often the log was cut; a reader that sees this change may have read entries that are gone."""
    def end(self) -> None:
        """Reports an unknown outcome to all commits that wait for a majority. close() calls it before closing the
        log."""
