"""Socket options and addresses, the same for clients and servers."""
from __future__ import annotations

import os
import socket
from collections.abc import Iterator
from contextlib import contextmanager

SOCKET_NAME = "node.sock"                # in a database's folder
PATH_BYTES_MAX = 100                     # of a Unix socket's path on Linux
IDLE_S, PROBE_S, PROBES = 30, 10, 3      # TCP keepalive: idle time, interval and number of probes

Address = tuple[str, int] | str          # or the path of a Unix socket


def ask_whether_alive(connection: socket.socket) -> None:
    """Set TCP_NODELAY, and keepalive so that a connection to a vanished machine ends."""
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in (("TCP_KEEPIDLE", IDLE_S), ("TCP_KEEPINTVL", PROBE_S), ("TCP_KEEPCNT", PROBES)):
        if hasattr(socket, name):                            # macOS calls the first one differently
            connection.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)


def is_far(connection: socket.socket) -> bool:
    """Whether the other end is another machine. Raises OSError if the connection has ended."""
    from ipaddress import ip_address
    address = ip_address(connection.getpeername()[0].partition("%")[0])
    return not (getattr(address, "ipv4_mapped", None) or address).is_loopback


def shown(address: Address) -> str:
    return address if isinstance(address, str) else f"{address[0]}:{address[1]}"


@contextmanager
def short(path: str) -> Iterator[str]:
    """A short enough name for a socket whose path may exceed the limit."""
    if len(os.fsencode(path)) <= PATH_BYTES_MAX:
        yield path
        return
    folder = os.open(os.path.dirname(path), os.O_PATH | os.O_DIRECTORY)
    try:
        yield f"/proc/self/fd/{folder}/{os.path.basename(path)}"
    finally:
        os.close(folder)
