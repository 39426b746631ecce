"""The file seam: POSIX files, or a Python object that stands in for them."""

import os
from typing import Final, Protocol, Self, final

from typing_extensions import Buffer

READ: Final[int]
"""Open an existing file for reading."""
CREATE: Final[int]
"""Make an empty file (or empty an existing one) for reading and writing."""
WRITE: Final[int]
"""Open an existing file for reading and writing."""

def maps_files_on(file_system: int) -> bool: ...
def forbid_disk_reads(is_forbidden: bool) -> None:
    """Sets whether this thread must never wait for the disk. If so, an operation that has to read what the system has
    not cached fails with a RuntimeError, and another thread must repeat it."""

class _Lock(Protocol):
    def release(self) -> None: ...

@final
class File:
    """An open file; made by FileSystem.open(). Not to be closed while another thread uses it."""
    def pread(self, size: int, offset: int) -> bytes:
        """Up to `size` bytes from `offset` on; fewer only at the end of the file."""
    def pwrite(self, data: Buffer, offset: int) -> None:
        """Writes all of `data` at `offset`."""
    def sync(self) -> None:
        """Returns when the contents are on disk."""
    def allocate(self, size: int) -> None:
        """Makes the file at least `size` bytes long, its space reserved."""
    def map(self, size: int) -> None:
        """Maps the first `size` bytes, which must be allocated: writes inside become memory copies."""
    def truncate(self, size: int) -> None:
        """Cuts or extends (by zeros) the file to `size` bytes."""
    def size(self) -> int:
        """Length in bytes."""
    def close(self) -> None:
        """Closes the file without syncing it. Closing twice is fine."""
    def __enter__(self) -> Self: ...
    def __exit__(self, *exception: object) -> None: ...

class FileSystem:
    """Files and folders by name. All methods raise the classes of phantomdb.core.errors."""
    def open(self, path: str | os.PathLike[str], mode: int) -> File:
        """Opens a file: READ, CREATE (emptied or new, read and write) or WRITE (existing, read and write)."""
    def rename(self, source: str | os.PathLike[str], target: str | os.PathLike[str]) -> None:
        """Renames a file atomically, replacing any file named `target`."""
    def link(self, source: str | os.PathLike[str], target: str | os.PathLike[str]) -> None:
        """Gives a file a second name; the name must be free."""
    def unlink(self, path: str | os.PathLike[str]) -> None:
        """Removes a name; the file is deleted once it has no name and no open handle."""
    def sync_dir(self, path: str | os.PathLike[str]) -> None:
        """Returns when the names in a folder are on disk."""
    def list_dir(self, path: str | os.PathLike[str]) -> list[str]:
        """The names in a folder, sorted."""
    def make_dir(self, path: str | os.PathLike[str]) -> None:
        """Creates a folder, unless it exists."""
    def exists(self, path: str | os.PathLike[str]) -> bool:
        """Whether there is a file or folder of that name."""
    def size(self, path: str | os.PathLike[str]) -> int:
        """Length of a file in bytes."""
    def read_file(self, path: str | os.PathLike[str]) -> bytes:
        """All bytes of a file."""
    def write_file_atomically(self, path: str | os.PathLike[str], data: Buffer) -> None:
        """Puts `data` under `path` so that after a crash there is either the old file or the new one."""
    def lock(self, path: str | os.PathLike[str]) -> _Lock:
        """Takes the lock that `path` stands for, or raises DatabaseLocked naming the process that has it."""

@final
class PosixFileSystem(FileSystem):
    """The operating system's files."""
    def __init__(self) -> None: ...
    def list_dir(self, path: str | os.PathLike[str]) -> list[str]:
        """The names in a folder, sorted."""
    def make_dir(self, path: str | os.PathLike[str]) -> None:
        """Creates a folder, unless it exists."""
    def exists(self, path: str | os.PathLike[str]) -> bool:
        """Whether there is a file or folder of that name."""
    def lock(self, path: str | os.PathLike[str]) -> _Lock:
        """Takes the lock that `path` stands for, or raises DatabaseLocked naming the process that has it."""

@final
class BridgedFileSystem(FileSystem):
    """A Python object's files; phantomdb.core.storage.filesystems.FileSystemLike lists the methods it needs."""
    def __init__(self, target: object) -> None: ...
    @property
    def target(self) -> object:
        """The bridged Python object."""
    def list_dir(self, path: str | os.PathLike[str]) -> list[str]:
        """The names in a folder, sorted."""
    def make_dir(self, path: str | os.PathLike[str]) -> None:
        """Creates a folder, unless it exists."""
    def exists(self, path: str | os.PathLike[str]) -> bool:
        """Whether there is a file or folder of that name."""
    def lock(self, path: str | os.PathLike[str]) -> _Lock:
        """Takes the lock that `path` stands for; release() releases it."""
