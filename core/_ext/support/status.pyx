"""The one place where a status of the core becomes a Python exception."""
from _thread import _local

from libc.errno cimport EDQUOT, EEXIST, ENOENT, ENOSPC
from libc.stdint cimport uint64_t
from libc.string cimport strncpy

from phantomdb.core import errors

cdef extern from *:
    """
    /* one record a thread; large enough for ErrorDetail, aligned for its widest field */
    static __thread uint64_t phantomdb_detail_storage[128];
    """
    uint64_t *phantomdb_detail_storage

# The statuses that Python needs. A plain assignment would refer to the C constant of the same name.
globals().update(NO_MEMORY=NO_MEMORY, IO_ERROR=IO_ERROR, NO_SPACE=NO_SPACE, CORRUPTION=CORRUPTION)

cdef dict _exceptions = {
    NO_MEMORY: errors.OutOfMemory,
    IO_ERROR: errors.StorageError,
    NO_SPACE: errors.DiskFull,
    CORRUPTION: errors.CorruptionError,
    CLOSED: errors.database_closed,
    SNAPSHOT_CLOSED: errors.SnapshotClosed,
    FORKED: errors.ForkedProcess,
    CONFLICT: errors.RetryableConflict,
    TOO_LARGE: errors.LimitExceeded,
    NOT_FOUND: errors.FileMissing,
    FAILED: errors.WritesStopped,
    INVALID: errors.InvalidArgument,
    NEWER_FORMAT: errors.NewerFormat,
    LOCKED: errors.DatabaseLocked,
    EXISTS: errors.FileAlreadyExists,
    SNAPSHOT_TOO_OLD: errors.SnapshotTooOld,
    FEED_LOST: errors.FeedLost,
    NOT_LEADER: errors.NotLeader,
    COMMIT_UNKNOWN: errors.commit_unknown,
    READ_ONLY: errors.ReadOnlyDatabase,
    WRITE_SET_FULL: errors.WriteSetFull,
}
cdef object _raised = _local()      # `error`: what keep_raised() has kept
io_observers = []                   # each is called with every IO_ERROR before it is raised, and must not block


cdef ErrorDetail *error_detail() noexcept nogil:
    return <ErrorDetail *> phantomdb_detail_storage


cdef int fail(int status, const char *message, const char *path, uint64_t offset) noexcept nogil:
    cdef ErrorDetail *detail = error_detail()
    detail.status = status
    detail.errno_value = 0
    detail.offset = offset
    detail.path[0] = 0
    detail.message[0] = 0
    if path != NULL:
        strncpy(detail.path, path, sizeof(detail.path) - 1)
        detail.path[sizeof(detail.path) - 1] = 0
    if message != NULL:
        strncpy(detail.message, message, sizeof(detail.message) - 1)
        detail.message[sizeof(detail.message) - 1] = 0
    return status


cdef int fail_errno(int errno_value, const char *message, const char *path) noexcept nogil:
    cdef int status = IO_ERROR
    if errno_value == ENOSPC or errno_value == EDQUOT:
        status = NO_SPACE
    elif errno_value == ENOENT:
        status = NOT_FOUND
    elif errno_value == EEXIST:
        status = EXISTS
    fail(status, message, path, <uint64_t> NO_OFFSET)
    error_detail().errno_value = errno_value
    return status


cdef int raise_status(int status) except -1:
    cdef ErrorDetail *detail = error_detail()
    cdef object error_class = _exceptions.get(status, RuntimeError)
    if status == RAISED:
        raise vars(_raised).pop("error", None) or RuntimeError("a failed scan was read again")
    if detail.status != status:         # no detail was recorded: use the class's default message
        raise error_class()
    message = (<bytes> detail.message).decode("utf-8", "replace")
    path = (<bytes> detail.path).decode("utf-8", "replace") or None
    offset = None if detail.offset == <uint64_t> NO_OFFSET else detail.offset
    errno_value = detail.errno_value or None
    detail.status = OK
    if status == IO_ERROR:
        for observe in io_observers:
            observe(message, path, errno_value)
    raise error_class(message, path=path, offset=offset, errno=errno_value)


def keep_raised(error):
    """Keeps an exception that C code cannot carry, until this thread raises the status RAISED."""
    _raised.error = error


def register_exception(int status, object error_class):
    """Let `status` be raised as `error_class(message, path=, offset=, errno=)`."""
    _exceptions[status] = error_class
