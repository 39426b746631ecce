"""The server of a shared folder: a small process that the first program starts and the others find. It closes the
database when the last program has left.

    program --> node.sock in the folder --> phantomdb.server.node.shared
                no answer? start it: the process that gets the database's lock serves all others
"""

from __future__ import annotations

import atexit
import fcntl
import json
import os
import re
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from phantomdb.core._ext.storage.disk import wait_for_release
from phantomdb.core.errors import DatabaseLocked, FileMissing, PhantomError
from phantomdb.core.storage.file_names import LOCK
from phantomdb.protocol.errors import Unauthorized, error_of
from phantomdb.protocol.sockets import NO_SIGNAL, SOCKET_NAME, short

START_TIMEOUT_S = 30.0
NOTICE_S = 5.0  # for the server to notice that a connection has ended
STARTED_MAX = 4  # processes that are kept for the next connect()
_PAUSE_S = 0.02
# The server looks for modules where this program does, but in the standard library first, as Python itself does:
# PYTHONPATH would put a package's old backport of `typing` before it.
_PROGRAM = (
    "import os, runpy, site, sys; sys.path += os.environ.pop('PHANTOMDB_PATH').split(os.pathsep); site.main(); "
    "runpy.run_module('phantomdb.server.node.shared', run_name='__main__', alter_sys=True)"
)

_started: dict[tuple[str, int], socket.socket] = {}  # by folder and user: the channels to our own servers


def _forget_started() -> None:
    while _started:
        _started.popitem()[1].close()


os.register_at_fork(after_in_child=_forget_started)
atexit.register(_forget_started)


class SharedFolder:
    """One client's use of a folder."""

    def __init__(self, folder: str) -> None:
        self._folder = folder
        self._is_found = False

    def server(self) -> str:
        """Returns server_of() the folder. Only the first call creates a database: one that was removed later stays
        removed."""
        path = server_of(self._folder, creates=not self._is_found)
        self._is_found = True
        return path

    def leave(self) -> None:
        """Call it after closing the client's connections. If they were the last, it waits until the server has closed
        the database."""
        if not self._is_found:
            return
        path = os.path.join(self._folder, SOCKET_NAME)
        # A server that has ended the first connection has seen ours end, too. It ends the second if it stays, and
        # otherwise never accepts it.
        with suppress(OSError), short(path) as name:
            for _ in range(2):
                with socket.socket(socket.AF_UNIX) as probe:
                    probe.settimeout(NOTICE_S)
                    probe.connect(name)
                    if (self._folder, os.geteuid()) in _started:  # it may still wait for its first client
                        probe.sendall(b"\xff", NO_SIGNAL)  # as a greeting begins
                    probe.shutdown(socket.SHUT_WR)
                    while probe.recv(256):
                        pass
        wait_for_release(os.path.join(self._folder, LOCK))


def server_of(folder: str, *, creates: bool = True) -> str:
    """The path of the socket of the folder's server, which is started if there is none. Raises DatabaseLocked if a
    program has opened the database exclusively, and the other errors of open()."""
    path = os.path.join(folder, SOCKET_NAME)
    deadline = time.monotonic() + START_TIMEOUT_S
    while not _answers(path):
        if creates:
            with suppress(OSError):  # the server will report it better
                os.mkdir(folder, 0o700)
        elif not os.path.exists(folder):
            raise FileMissing("the database's folder was removed or renamed", path=folder)
        with _alone(folder):
            error = None if _answers(path) else _start(folder, "create" if creates else "open")
        if error is None or _answers(path):
            break
        if isinstance(error, DatabaseLocked) and f"(pid {os.getpid()})" in str(error):
            raise DatabaseLocked(
                f"this program (pid {os.getpid()}) has opened the database by phantomdb.open(): use "
                "that one, which phantomdb.url(db) serves to drivers, or connect() in both places",
                path=folder,
            )
        # `phantomdb serve` has the lock a moment before it listens
        if not isinstance(error, DatabaseLocked) or time.monotonic() > deadline or not _appears(path):
            raise error
    return path


@contextmanager
def _alone(folder: str) -> Iterator[None]:
    """A lock, so that of several programs starting at once only one starts the server."""
    try:
        handle = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    except OSError:
        yield
        return
    try:
        with suppress(OSError):  # no locks on this file system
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
        if isinstance(error, PermissionError) and os.path.isdir(os.path.dirname(path)):
            raise Unauthorized(
                f"{os.path.dirname(path)} belongs to another user; phantomdb serve, with keys, lets others in"
            ) from None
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


def _start(folder: str, request: str) -> PhantomError | None:
    """Start the server. Return the error if that failed, or None once it listens."""
    key = folder, os.geteuid()
    channel = _started.pop(key, None)
    line = b"" if channel is None else _ask_again(channel, request)
    if channel is None or not line:
        channel = _spawn(folder, request)
        line = _line(channel)
    if line == b"ready\n":
        _started[key] = channel
        for old in list(_started)[:-STARTED_MAX]:
            if (unused := _started.pop(old, None)) is not None:
                unused.close()
        return None
    channel.close()
    if not line:
        return PhantomError(f"the server of {folder} could not be started")
    error = error_of(json.loads(line))
    return error if isinstance(error, PhantomError) else PhantomError(str(error))


def _ask_again(channel: socket.socket, request: str) -> bytes:
    """The answer of a server that this program started earlier; none unless it is idle."""
    with suppress(OSError):
        channel.setblocking(False)
        if channel.recv(64) == b"idle\n":
            channel.setblocking(True)
            channel.sendall(request.encode() + b"\n", NO_SIGNAL)
            if line := _line(channel):
                return line
    channel.close()
    return b""


def _spawn(folder: str, request: str) -> socket.socket:
    package = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
    places = [os.path.abspath(place) for place in sys.path]
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    environment["PHANTOMDB_PATH"] = os.pathsep.join([*places, package])
    flags = ["-P", "-S", *["-E"] * sys.flags.ignore_environment, *["-s"] * sys.flags.no_user_site]
    ours, theirs = socket.socketpair()
    ours.setblocking(True)  # whatever the program's default timeout is
    with theirs:
        theirs.setblocking(True)
        # It returns at once: the server is its forked child.
        subprocess.run(
            [_interpreter(), *flags, "-c", _PROGRAM, folder, request],
            cwd="/",
            start_new_session=True,
            stdin=theirs.fileno(),
            stdout=theirs.fileno(),
            env=environment,
            check=False,
        )
    return ours


def _line(channel: socket.socket) -> bytes:
    """Reads no further than the line's end. Empty: the server has ended."""
    line = b""
    while not line.endswith(b"\n"):
        if not (byte := channel.recv(1)):
            return b""
        line += byte
    return line
