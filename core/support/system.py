"""The calls that only Linux has, each beside a twin for other systems.

The twins serve everywhere else, and on Linux if PHANTOMDB_PORTABLE=1 is in the environment: so they are tested.
_ext/support/system.h does the same for the extensions.
"""

from __future__ import annotations

import errno
import fcntl
import os
import sys
import threading
import time
from collections.abc import Callable
from typing import IO

IS_PORTABLE = sys.platform != "linux" or os.environ.get("PHANTOMDB_PORTABLE") == "1"
DESCRIPTORS = "/proc/self/fd/"  # on Linux, a path for each open file
_TEMPORARY = ".phantomdb-temporary"


def sync(descriptor: int) -> None:
    """Makes a file or folder survive a power loss. The fsync of macOS leaves the data in the drive's cache, so it
    serves only on a file system that has no F_FULLFSYNC."""
    if full_sync := getattr(fcntl, "F_FULLFSYNC", 0):
        try:
            fcntl.fcntl(descriptor, full_sync)
            return
        except OSError as error:
            if error.errno not in (errno.ENOTSUP, errno.EINVAL, errno.ENOTTY):
                raise
    os.fsync(descriptor)


def usable_processors() -> int:
    return (os.cpu_count() or 1) if IS_PORTABLE else len(os.sched_getaffinity(0))


def resident_bytes() -> int:
    """The memory of this process, without mapped files. The twin only knows the most that it has ever been."""
    if IS_PORTABLE:
        import resource

        return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * (1 if sys.platform == "darwin" else 1024)
    with open("/proc/self/statm", "rb", buffering=0) as file:
        _, resident, shared, *_ = file.read(200).split()
    return (int(resident) - int(shared)) * os.sysconf("SC_PAGE_SIZE")


def return_free_memory() -> None:
    """Gives the system the free pages of malloc's heaps. By itself glibc returns only the end of each, so one small
    block keeps all below it. Other C libraries need no such call."""
    import ctypes

    if not IS_PORTABLE and hasattr(libc := ctypes.CDLL(None), "malloc_trim"):
        libc.malloc_trim(ctypes.c_size_t(0))


def thread_time_s(thread_id: int) -> float:
    """The processor time of a thread that is alive. The twin only knows that of all threads together."""
    return time.process_time() if IS_PORTABLE else time.clock_gettime(time.pthread_getcpuclockid(thread_id))


def own_clock() -> Callable[[], float]:
    """thread_time_s() of the calling thread, for others that cannot know whether it lives. After its end the function
    raises OSError."""
    if IS_PORTABLE:
        return time.process_time
    clock = time.pthread_getcpuclockid(threading.get_ident())
    return lambda: time.clock_gettime(clock)


def temporary_file(folder: str | None) -> IO[bytes]:
    """A file that is removed when it is closed, and that path_of() can name. On Linux it is in no folder, so even a
    killed program leaves nothing behind."""
    import tempfile

    if IS_PORTABLE:
        return tempfile.NamedTemporaryFile(suffix=_TEMPORARY, dir=folder)
    return tempfile.TemporaryFile(dir=folder)


def path_of(file: IO[bytes]) -> str:
    """The path by which this process can open a temporary_file() again."""
    return file.name if IS_PORTABLE else f"{DESCRIPTORS}{file.fileno()}"


def is_temporary(path: str) -> bool:
    """Whether the path is one of path_of()."""
    return path.endswith(_TEMPORARY) if IS_PORTABLE else path.startswith("/proc/")
