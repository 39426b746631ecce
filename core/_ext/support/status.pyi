"""The one place where a status of the core becomes a Python exception."""

from collections.abc import Callable
from typing import Final

NO_MEMORY: Final[int]
IO_ERROR: Final[int]
NO_SPACE: Final[int]
CORRUPTION: Final[int]
io_observers: list[Callable[[str, str | None, int | None], None]]  # they get the message, path and errno of an IO_ERROR

def keep_raised(error: BaseException) -> None:
    """Keeps an exception that C code cannot carry, until this thread raises the status for it."""

def register_exception(status: int, error_class: Callable[..., BaseException]) -> None:
    """Let `status` be raised as `error_class(message, path=, offset=, errno=)`."""
