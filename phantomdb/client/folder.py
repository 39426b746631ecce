"""The server of a shared folder: a small process that the first program starts and the others find. It ends a minute
after the last program has left.

    program --> node.sock in the folder --> phantomdb.server.node.shared
                no answer? start it: the process that gets the database's lock serves all others
"""
from __future__ import annotations

import fcntl
import os
import re
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

import msgspec

from phantomdb.core.errors import DatabaseLocked, PhantomError
from phantomdb.protocol.errors import Unauthorized, error_of
from phantomdb.protocol.sockets import SOCKET_NAME, short

START_TIMEOUT_S = 30.0
_PAUSE_S = 0.02


def server_of(folder: str) -> str:
    """The path of the socket of the folder's server, which is started if there is none. Raises DatabaseLocked if a
    program has opened the database exclusively, and the other errors of open()."""
    path = os.path.join(folder, SOCKET_NAME)
    deadline = time.monotonic() + START_TIMEOUT_S
    while not _answers(path):
        with _alone(folder):
            error = None if _answers(path) else _start(folder)
        if error is None or _answers(path):
            break
        # a server that is ending may hold the lock for another moment
        if isinstance(error, DatabaseLocked) and f"(pid {os.getpid()})" in str(error):
            raise DatabaseLocked(f"this program (pid {os.getpid()}) has opened the database by phantomdb.open(): use "
                                 "that one, or connect() in both places", path=folder)
        if not isinstance(error, DatabaseLocked) or time.monotonic() > deadline or not _appears(path):
            raise error
    return path


@contextmanager
def _alone(folder: str) -> Iterator[None]:
    """A lock, so that of several programs starting at once only one starts the server."""
    with suppress(OSError):                                  # the server will report it better
        os.mkdir(folder)
    try:
        handle = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    except OSError:
        yield
        return
    try:
        with suppress(OSError):                              # no locks on this file system
            fcntl.flock(handle, fcntl.LOCK_EX)
        yield
    finally:
        os.close(handle)


def is_served(folder: str) -> bool:
    """Whether a server shares the folder right now."""
    return _answers(os.path.join(os.path.abspath(folder), SOCKET_NAME))


def _answers(path: str) -> bool:
    try:
        with short(path) as name, socket.socket(socket.AF_UNIX) as probe:
            probe.connect(name)
    except OSError as error:
        if isinstance(error, PermissionError) and os.path.exists(path):
            raise Unauthorized(f"{os.path.dirname(path)} is shared by programs of another user; phantomdb serve, with "
                               "keys, lets others in") from None
        return False
    return True


def _appears(path: str, timeout_s: float = 2.0) -> bool:
    deadline = time.monotonic() + timeout_s
    while time.monotonic() < deadline:
        if _answers(path):
            return True
        time.sleep(_PAUSE_S)
    return False


def _interpreter() -> str:
    """The Python executable, even when embedded in another program such as uWSGI. Raises PhantomError if there is
    none."""
    if re.match(r"(python|pypy)", os.path.basename(sys.executable or "")):
        return sys.executable
    path = os.path.join(sys.prefix, "bin", "python3")
    if getattr(sys, "frozen", False) or not os.path.exists(path):
        raise PhantomError("there is no Python to start a server with: start phantomdb serve, and connect to its URL")
    return path


def _start(folder: str) -> PhantomError | None:
    """Start the server. Return the error if that failed, or None once it listens."""
    package = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
    inherited = os.environ.get("PYTHONPATH")
    process = subprocess.Popen(
        [_interpreter(), "-m", "phantomdb.server.node.shared", folder], cwd="/", start_new_session=True,
        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
        env={**os.environ, "PYTHONPATH": f"{package}:{inherited}" if inherited else package})
    assert process.stdout is not None
    with process.stdout as output:
        line = output.readline()
    process.wait()                                           # returns at once: the server is its forked child
    if line == b"ready\n":
        return None
    if not line:
        return PhantomError(f"the server of {folder} could not be started")
    error = error_of(msgspec.json.decode(line))
    return error if isinstance(error, PhantomError) else PhantomError(str(error))
