"""Sockets that wait for clients."""

from __future__ import annotations

import errno
import resource
import socket
from contextlib import suppress

BACKLOG = 512  # connections not yet accepted


def listen(host: str, port: int) -> socket.socket:
    """Raises OSError if the address is not this machine's, or the port is in use. The address :: stands for all of both
    IPv6 and IPv4, as it does at the ports of ZeroMQ and Flight."""
    family, _, _, _, address = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)[0]
    is_dual = address[0] == "::" and socket.has_dualstack_ipv6()
    try:
        listener = socket.create_server(address[:2], family=family, backlog=BACKLOG, dualstack_ipv6=is_dual)
    except OSError as error:
        if error.errno != errno.EADDRINUSE:
            raise
        raise OSError(error.errno, f"another program has port {port}; 0 picks a free one") from None
    # Connections inherit this. Without it the second part of an answer waits 40 ms for the client's delayed ACK.
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return listener


def reserve(host: str) -> socket.socket:
    """Reserves a free port while the returned socket is open. Only a socket that binds it with SO_REUSEADDR, as
    listen() and ZeroMQ do, can get it."""
    family, _, _, _, address = socket.getaddrinfo(host, 0, type=socket.SOCK_STREAM)[0]
    reserved = socket.socket(family)
    reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reserved.bind(address)
    return reserved


def take_all_files() -> None:
    """Raise the limit of open files to the maximum: each connection and each table file needs one."""
    now, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    # macOS calls its maximum infinite, and refuses what is above another one.
    for wanted in (most, *(1 << bits for bits in range(20, 8, -1) if 1 << bits > now >= 0)):
        with suppress(ValueError, OSError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, most))
            return
