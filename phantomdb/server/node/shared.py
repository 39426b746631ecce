"""The process that serves a folder to the programs of one machine: python -m phantomdb.server.node.shared FOLDER

It writes one line, "ready" or the error as JSON, and ends a minute after the last program has left.
"""
from __future__ import annotations

import contextlib
import errno
import os
import signal
import socket
import sys
from collections.abc import Iterator

LINGER_S = 60.0


def main() -> None:
    folder = sys.argv[1]
    linger_s = float(os.environ.get("PHANTOMDB_LINGER_S", LINGER_S))
    from phantomdb.core.database import Database
    from phantomdb.core.options import Options
    from phantomdb.protocol.errors import described
    from phantomdb.protocol.sockets import SOCKET_NAME
    from phantomdb.server.listening import take_all_files
    from phantomdb.server.node.loop import NodeServer
    take_all_files()
    path = os.path.join(folder, SOCKET_NAME)
    os.umask(0o077)
    with contextlib.ExitStack() as stack:
        try:
            database = stack.enter_context(Database(folder, Options()))
            listener = stack.enter_context(listening(path))
        except BaseException as error:       # noqa: BLE001 - reported to the program that started this process
            import msgspec
            _say(msgspec.json.encode(described(error)))
            return
        server = NodeServer(database, [listener])
        signal.signal(signal.SIGTERM, lambda *_: server.stop())
        signal.signal(signal.SIGINT, signal.SIG_IGN)         # Ctrl-C is for the program that started it
        _say(b"ready")
        stack.callback(server.close)
        with removed_at_end(path):
            server.run(linger_s)


@contextlib.contextmanager
def removed_at_end(path: str) -> Iterator[None]:
    """Removes the socket file at the end, so that no client connects while the server closes."""
    own = os.stat(path).st_ino
    try:
        yield
    finally:
        with contextlib.suppress(FileNotFoundError):
            if os.stat(path).st_ino == own:                  # otherwise the folder was removed and recreated
                os.unlink(path)


def listening(path: str) -> socket.socket:
    """The caller must hold the database's lock. Raises StorageError, since not every file system supports sockets."""
    from phantomdb.core.errors import StorageError
    from phantomdb.protocol.sockets import short
    listener = socket.socket(socket.AF_UNIX)
    try:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(path)                                  # left by a killed server: we hold the lock
        before = os.umask(0o077)                             # other users are not let in
        try:
            with short(path) as name:
                listener.bind(name)
        finally:
            os.umask(before)
        listener.listen(512)
    except OSError as error:
        listener.close()
        if error.errno == errno.EROFS:
            raise StorageError("this disk is read-only, so there is nothing to share: any number of programs "
                               "may phantomdb.open() it", path=path, errno=error.errno) from None
        raise StorageError("cannot create the socket by which programs share a folder; phantomdb serve --node-port "
                           f"works without it ({error.strerror})", path=path, errno=error.errno) from None
    return listener


def _say(line: bytes) -> None:
    """Write the line, then detach from the terminal."""
    os.write(1, line + b"\n")
    nothing = os.open(os.devnull, os.O_RDWR)
    for number in (0, 1, 2):
        os.dup2(nothing, number)


if __name__ == "__main__" and not os.fork():                 # fork, so that the starter has no child to wait for
    main()
