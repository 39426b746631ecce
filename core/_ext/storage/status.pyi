"""The one place where a status of the core becomes a Python exception."""

from collections.abc import Callable
from typing import Final

NO_MEMORY: Final[int]
IO_ERROR: Final[int]
NO_SPACE: Final[int]
CORRUPTION: Final[int]
CLOSED: Final[int]
SNAPSHOT_CLOSED: Final[int]
FORKED: Final[int]
CONFLICT: Final[int]
TOO_LARGE: Final[int]
NOT_FOUND: Final[int]
FAILED: Final[int]
INVALID: Final[int]
NEWER_FORMAT: Final[int]
LOCKED: Final[int]
EXISTS: Final[int]
SNAPSHOT_TOO_OLD: Final[int]
FEED_LOST: Final[int]
NOT_LEADER: Final[int]
COMMIT_UNKNOWN: Final[int]
READ_ONLY: Final[int]
WRITE_SET_FULL: Final[int]
io_observers: list[Callable[[str, str | None, int | None], None]]  # they get the message, path and errno of an IO_ERROR

def keep_raised(error: BaseException) -> None:
    """Keeps an exception that C code cannot carry, until this thread raises the status for it."""

def register_exception(status: int, error_class: Callable[..., BaseException]) -> None:
    """Let `status` be raised as `error_class(message, path=, offset=, errno=)`."""
