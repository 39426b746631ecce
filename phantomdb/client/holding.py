"""Asks a folder's server for its private port, and keeps that server running while this program lives.

The connection that has asked stays open, and is never used again. A child made by fork inherits it, as it does the URL.
"""

from __future__ import annotations

import atexit
import fcntl
import os
import socket
import time
from typing import NamedTuple

from phantomdb.client.folder import START_TIMEOUT_S, SharedFolder
from phantomdb.protocol.answers import Done, Failure
from phantomdb.protocol.errors import ConnectionLost, error_of
from phantomdb.protocol.link import Link

INHERITED_FROM = 100  # the lowest descriptor for a command; scripts of shells take the small ones for themselves


class Hold(NamedTuple):
    """The port and its password are valid as long as the connection is open."""

    port: int
    password: str
    connection: socket.socket
    folder: SharedFolder

    @property
    def is_lost(self) -> bool:
        """Whether the server has ended: it was killed, or its folder was removed."""
        try:
            return not self.connection.recv(1, socket.MSG_PEEK)
        except BlockingIOError:
            return False
        except OSError:
            return True


_holds: dict[str, Hold] = {}  # one for each server, by its password


def hold(folder: str) -> Hold:
    """Raises the errors of connect()."""
    for password, held in list(_holds.items()):
        if held.is_lost and _holds.pop(password, None) is not None:
            held.connection.close()
    new = _ask(folder, None)  # each time, since the folder may have been replaced
    if (existing := _holds.setdefault(new.password, new)) is not new:
        new.connection.close()
    return existing


def hold_through_exec(folder: str) -> Hold:
    """hold() for the program that this process is about to become, and for those that it starts."""
    held = _ask(folder, os.getpid())
    fcntl.fcntl(held.connection, fcntl.F_DUPFD, INHERITED_FROM)
    held.connection.close()
    return held


def _ask(folder: str, process: int | None) -> Hold:
    shared, deadline = SharedFolder(folder), time.monotonic() + START_TIMEOUT_S
    while True:
        path = shared.server()
        try:
            link = Link(path)
            link.send([0, "private_port", process])
            answer = link.answer(0)
            break
        except ConnectionLost:  # its last program had just left
            if time.monotonic() > deadline:
                raise
    connection = link.socket.dup()
    link.close()
    if answer[1] == Failure.status:
        connection.close()
        raise error_of(Failure.of(answer).error)
    connection.setblocking(False)
    port, password = Done.of(answer).value
    return Hold(port, password, connection, shared)


@atexit.register
def _let_go() -> None:
    """Waits for a server that nobody else needs, so that the folder is free when this program has ended."""
    while _holds:
        held = _holds.popitem()[1]
        held.connection.close()
        held.folder.leave()
