"""The process that serves a folder to the programs of one machine: python -m phantomdb.server.node.shared FOLDER

It talks to the program that started it in lines, on its standard files:

    <- ready, or the error as JSON        it serves until the last program has left, and then closes the database
    <- idle                               it holds nothing now, and ends with that program or after a minute
    -> create, or open                    that program connects again, which spares it the start of an interpreter
"""

from __future__ import annotations

import contextlib
import errno
import gc
import os
import select
import signal
import socket
import sys
import threading
from collections.abc import Callable, Iterator

import msgspec

from phantomdb.core.errors import StorageError
from phantomdb.protocol.errors import described
from phantomdb.protocol.sockets import SOCKET_NAME, short

IDLE_S = 60.0
WATCH_S = 0.1  # between looks at the folder and the installation


def main() -> None:
    from phantomdb.server.interpreter import tune_for_serving
    from phantomdb.server.listening import take_all_files

    folder, request = sys.argv[1], sys.argv[2] if len(sys.argv) > 2 else "create"
    starter, installation = _Starter(), _Installation()
    sys.meta_path.insert(0, installation)
    take_all_files()
    tune_for_serving()
    os.umask(0o077)
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C is for the program that started it
    while request and _serve(folder, request == "create", starter, installation):
        gc.collect()
        request = starter.listen(IDLE_S)


def _serve(folder: str, creates: bool, starter: _Starter, installation: _Installation) -> bool:
    """Returns whether this process may serve again."""
    from phantomdb.attached.sharing import SharingDatabase
    from phantomdb.core.storage.options import Options
    from phantomdb.embedded.instance import instance_of
    from phantomdb.query.types.registry import load_installed
    from phantomdb.server.node.loop import NodeServer

    load_installed()  # now, so that pg_type lists them for the first client
    path = os.path.join(folder, SOCKET_NAME)
    with contextlib.ExitStack() as stack:
        try:
            database = stack.enter_context(SharingDatabase(folder, Options(create=creates)))
            listener = stack.enter_context(listening(path))
        except BaseException as error:  # noqa: BLE001 - reported to the program that started this process
            starter.say(msgspec.json.encode(described(error)))
            return False
        server, own = NodeServer(database, [listener]), _identity(path)
        after_server = stack.enter_context(contextlib.ExitStack())
        stack.callback(server.close)
        dismissed = threading.Event()

        def dismiss(*_: object) -> None:
            dismissed.set()
            server.stop()

        signal.signal(signal.SIGTERM, dismiss)
        starter.say(b"ready")
        with _watching(lambda: _identity(path) == own and installation.is_there(), dismiss):
            server.run(linger_s=0.0)
        if _identity(path) != own:  # somebody may be removing the folder, who would fail on the new file of a flush
            after_server.callback(instance_of(database.store).abandon)
        # The announcement comes first, so that whoever finds no server waits for the lock.
        database.store.announce_close()
        with contextlib.suppress(StorageError):  # the store finds its own folder under any name, or none
            database.store.file_system.unlink(database.store.path(SOCKET_NAME))
        listener.close()
        if not dismissed.is_set():
            starter.say(b"idle")
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    return not dismissed.is_set()


@contextlib.contextmanager
def _watching(holds: Callable[[], bool], otherwise: Callable[[], None]) -> Iterator[None]:
    ended = threading.Event()

    def watch() -> None:
        while not ended.wait(WATCH_S):
            if not holds():
                otherwise()

    thread = threading.Thread(target=watch, name="phantomdb-folder", daemon=True)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def _identity(path: str) -> tuple[int, int] | None:
    try:
        status = os.stat(path)
    except OSError:
        return None
    return status.st_dev, status.st_ino


class _Installation:
    """The files that this process runs from. Once they are removed or upgraded, the next program must start a server
    of its own."""

    def __init__(self) -> None:
        self._files = self._look()

    def _look(self) -> list[tuple[int, int]]:
        with contextlib.suppress(OSError):  # our package and another, which may lie elsewhere
            return [(status.st_ino, status.st_mtime_ns) for status in map(os.stat, (__file__, msgspec.__file__))]
        return []

    def is_there(self) -> bool:
        return self._look() == self._files

    def find_spec(self, *_: object) -> None:
        """Called before each import, which would fail a call or mix two releases. To end as if killed loses nothing:
        clients repeat their calls with the next server."""
        if not self.is_there():
            os._exit(0)


class _Starter:
    """The program that started this process."""

    def __init__(self) -> None:
        self._input, self._output = os.dup(0), os.dup(1)

    def say(self, line: bytes) -> None:
        """Writes the line, and detaches from the terminal."""
        with open(os.devnull, "r+b") as nothing:
            for number in (0, 1, 2):
                os.dup2(nothing.fileno(), number)
        with contextlib.suppress(OSError):  # it has ended
            os.write(self._output, line + b"\n")

    def listen(self, timeout_s: float) -> str:
        """Its next line; empty if there is none."""
        with contextlib.suppress(OSError):
            if select.select([self._input], [], [], timeout_s)[0]:
                return os.read(self._input, 64).decode().strip()
        return ""


@contextlib.contextmanager
def removed_at_end(path: str) -> Iterator[None]:
    """Removes the socket file at the end, so that no client connects while the server closes."""
    own = os.stat(path).st_ino
    try:
        yield
    finally:
        with contextlib.suppress(FileNotFoundError):
            if os.stat(path).st_ino == own:  # otherwise the folder was removed and recreated
                os.unlink(path)


def listening(path: str) -> socket.socket:
    """The caller must hold the database's lock. Raises StorageError, since not every file system supports sockets."""
    listener = socket.socket(socket.AF_UNIX)
    try:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(path)  # left by a killed server: we hold the lock
        before = os.umask(0o077)  # other users are not let in
        try:
            with short(path) as name:
                listener.bind(name)
        finally:
            os.umask(before)
        listener.listen(512)
    except OSError as error:
        listener.close()
        if error.errno == errno.EROFS:
            raise StorageError(
                "this disk is read-only, so there is nothing to share: any number of programs may phantomdb.open() it",
                path=path,
                errno=error.errno,
            ) from None
        raise StorageError(
            "cannot create the socket by which programs share a folder; phantomdb serve --node-port "
            f"works without it ({error.strerror})",
            path=path,
            errno=error.errno,
        ) from None
    return listener


if __name__ == "__main__" and not os.fork():  # fork, so that the starter has no child to wait for
    main()
