"""PostgreSQL's codes for the errors that have none of their own."""

from __future__ import annotations

from phantomdb.core import errors

# The most specific come first.
_STATES: tuple[tuple[type[errors.PhantomError], str], ...] = (
    (errors.OutOfMemory, "53200"),
    (errors.DiskFull, "53100"),
    (errors.LimitExceeded, "54000"),
    (errors.InvalidArgument, "22023"),
    (errors.DatabaseClosed, "08003"),
    (errors.DatabaseLocked, "55006"),
    (errors.FileMissing, "58P01"),
    (errors.FileAlreadyExists, "58P02"),
    (errors.StorageError, "58030"),
    (errors.CorruptionError, "XX001"),
    (errors.TransactionClosed, "25P01"),
    (errors.SnapshotTooOld, "72000"),
    (errors.WritesStopped, "58030"),
    (errors.ForkedProcess, "08006"),
    (errors.NewerFormat, "0A000"),
    (errors.ReadOnlyDatabase, "25006"),
    (errors.NotLeader, "57P03"),
    (errors.CommitUnknown, "08007"),
)


def sqlstate_of(error: errors.PhantomError) -> str:
    """PostgreSQL's code for an error of ours."""
    if (state := getattr(error, "sqlstate", None)) is not None:
        return str(state)
    return next((state for kind, state in _STATES if isinstance(error, kind)), "XX000")
