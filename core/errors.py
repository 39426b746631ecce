"""Every error a PhantomDB database raises, in one catalogue.

`code` is the contract: stable across releases, safe to test and to log. The class is for `except`. The message is for
people and says what to do next. `retry` tells whether the same call may succeed if it is repeated.
"""

from __future__ import annotations

import os
import threading
from typing import Any, ClassVar


class PhantomError(Exception):
    """Base of all errors. `path`, `offset` (bytes) and `errno` are set where a file is involved."""

    code: ClassVar[str] = "internal"
    retry: bool = False
    is_partly_committed: bool = False  # it has ended a procedure or a text after a COMMIT in that
    advice: ClassVar[str] = "internal error"

    def __init__(
        self,
        message: str | None = None,
        *,
        path: str | None = None,
        offset: int | None = None,
        errno: int | None = None,
    ) -> None:
        parts = [message or self.advice]
        if path:
            parts.append(f"file {path}" + (f", offset {offset}" if offset is not None else ""))
        if errno:
            parts.append(f"{os.strerror(errno)} (errno {errno})")
        super().__init__("; ".join(parts))
        self.path, self.offset, self.errno = path, offset, errno  # after OSError.__init__, which resets errno

    def __reduce__(self) -> tuple[object, ...]:
        """A copy does not pass through __init__, whose parameters differ by class. OSError keeps `errno` outside of the
        instance's dictionary."""
        return _blank, (type(self), self.args), {**vars(self), "errno": getattr(self, "errno", None)}


def _blank(kind: type[PhantomError], arguments: tuple[object, ...]) -> PhantomError:
    base: Any = kind
    while base.__module__ != "builtins":  # kind.__new__ may be that of another base, which refuses
        base = base.__base__
    error: PhantomError = base.__new__(kind)
    error.args = arguments
    return error


class OutOfMemory(PhantomError, MemoryError):
    code, advice = "out_of_memory", "not enough memory"


class StorageError(PhantomError, OSError):
    code, advice = "io_error", "the operating system refused to read or write"


class DiskFull(StorageError):
    code, retry = "disk_full", True
    advice = "the disk is full; reads go on, and writing resumes when there is space"


class CorruptionError(PhantomError):
    code = "corruption"
    advice = "a file is damaged; run `phantomdb verify` and, on a copy, `phantomdb repair`"


class DatabaseClosed(PhantomError):
    code, advice = "closed", "the database is closed"


class SnapshotClosed(PhantomError):
    code, advice = "snapshot_closed", "the snapshot is closed"


class ForkedProcess(PhantomError):
    code = "forked"
    advice = "this database was opened by the parent process; open it anew in the child, after the parent closed it"


class TransactionClosed(PhantomError):
    code, advice = "transaction_closed", "the transaction has ended"


class RetryableConflict(PhantomError):
    code, retry = "conflict", True
    advice = "another transaction changed what this one read; run it again (db.run does)"
    sqlstate = "40001"  # a deadlock and a lock timeout set their own

    @property
    def holder(self) -> int:
        """The number of the "read committed" transaction that caused the conflict; 0 if there is none."""
        return self.offset or 0


class LimitExceeded(PhantomError, ValueError):
    code, advice = "limit_exceeded", "over a limit"


class WriteSetFull(LimitExceeded):
    advice = "a transaction writes more than it may; commit in smaller parts"


class WritesStopped(PhantomError):
    code = "writes_stopped"
    advice = "writing stopped because a sync or a commit failed halfway; close and open again"


class ReadOnlyDatabase(PhantomError):
    code = "read_only_database"
    advice = "the database was opened read-only, or its folder is not writable, or was removed or replaced"


class InvalidArgument(PhantomError, ValueError):
    code, advice = "invalid_argument", "an argument is invalid"


class NewerFormat(PhantomError):
    code, advice = "newer_format", "written by a newer version; upgrade PhantomDB to open it"


class DatabaseLocked(PhantomError):
    code, advice = "locked", "another process has the database open"


class SnapshotTooOld(PhantomError):
    code = "snapshot_too_old"
    advice = "older than the retention window; a larger retention_s= keeps more from then on"


class ClockWasAhead(PhantomError):
    code = "clock_was_ahead"
    advice = (
        "the machine's clock has been ahead of today's time since the database was opened, so what was there at"
        " that time is not known; ask by the timestamp of a commit"
    )


class FeedLost(PhantomError):
    code = "feed_lost"
    advice = "the change feed no longer reaches back that far; read a snapshot and watch from its timestamp"


class ConsumerLost(FeedLost):
    code = "consumer_lost"
    advice = "the changes after the consumer's position are gone; drop it, subscribe again, and read its tables"


class MigrationFailed(PhantomError):
    code = "migration_failed"
    advice = "a migration of the App has failed, or its files contradict what has run; the message names the file"


class NotLeader(PhantomError):
    """Another node of the cluster must take this call; nothing was done. Clients redirect automatically."""

    code, retry = "not_leader", True
    advice = "another node of the cluster takes the writes"
    leader: str | None = None  # its host:port, if it is known
    url: str | None = None  # its HTTP address


class CommitUnknown(PhantomError):
    code = "commit_unknown"
    advice = "the commit was not confirmed in time, or its sync has failed; it may take effect yet, or not at all"
    id: str  # set by a client of connect(), for db.outcome()


class SyncFailed(CommitUnknown, WritesStopped):
    """The commit's own sync has failed, so writing has stopped; a client gets `CommitUnknown`. The log may have the
    commit when the database is opened again."""

    sqlstate = "08007"


def commit_unknown(
    message: str | None = None, *, path: str | None = None, offset: int | None = None, errno: int | None = None
) -> CommitUnknown:
    """A file is named only if the cause is its sync, and not a cluster."""
    return (SyncFailed if path else CommitUnknown)(message, path=path, offset=offset, errno=errno)


class TransactionLost(RetryableConflict):
    """The connection was lost in the middle of a transaction, which was rolled back. run() retries it."""

    code = "transaction_lost"
    advice = "the connection to the server was lost, and nothing of this transaction was applied: run it again"


class GroupUnavailable(PhantomError):
    """Some rows of sharded tables cannot be used now; nothing was done. Other rows are not affected."""

    code, retry, sqlstate = "group_unavailable", True, "57P03"
    advice = "a shard has no majority; see phantomdb cluster status"


class OwnSessionNeeded(PhantomError):
    """A statement in a borrowed session has asked for currval() or lastval(); nothing was done. Clients handle it."""

    code, sqlstate = "own_session_needed", "55000"
    advice = "a borrowed session does not know the last values of sequences; run the statement in the client's own"


class NodeFolder(StorageError):
    code = "node_folder"
    advice = (
        "the folder belongs to a node of a cluster: ask its server, or look with read_only=True. Remove this "
        "file to take the folder out of the cluster, for good"
    )


class FileMissing(StorageError):
    code, advice = "file_missing", "a file is not there"


class FileAlreadyExists(StorageError):
    code, advice = "file_exists", "the file exists already"


_exiting = threading.Event()


def note_exit() -> None:
    """Records that the interpreter is shutting down."""
    _exiting.set()


def unless_exiting(error: BaseException) -> BaseException:
    """What to raise in a call whose database was closed under it. While the interpreter shuts down, daemon threads get
    SystemExit instead of `error`, so that they exit silently."""
    is_exiting = _exiting.is_set() and threading.current_thread() is not threading.main_thread()
    return SystemExit() if is_exiting else error


def database_closed(*arguments: Any, **more: Any) -> BaseException:
    return unless_exiting(DatabaseClosed(*arguments, **more))
