"""The lock of a database's folder, and what its holder may touch."""

from typing import Final

SOCKET_NAME: Final[str]
LEAVING: Final[bytes]
NOTICE_S: Final[float]
LEAVING_S: Final[float]
EMPTY_S: Final[float]
PAUSE_S: Final[float]

def take(descriptor: int, kind: int, folder: str) -> None:
    """flock() on the lock file of `folder`. It waits for a holder that is closing, or is about to. Raises
    BlockingIOError for any other."""

def wait_for_release(path: str) -> None:
    """Returns once the holder of this lock file is not, or no longer, closing."""

class FolderLock:
    """flock on a file that names its holder. `was_abandoned`: the previous holder was killed."""
    @property
    def was_abandoned(self) -> bool: ...
    @property
    def is_lost(self) -> bool:
        """Whether the folder, or all that was in it, has been removed or replaced."""
    def announce_release(self) -> None:
        """From now on others wait for the lock instead of failing."""
    def release(self, for_good: bool = False) -> None:
        """Closes the folder's files and releases the lock. Releasing twice is fine."""
