"""Socket options and addresses, the same for clients and servers."""

from __future__ import annotations

import os
import socket
import struct
from collections.abc import Iterator
from contextlib import contextmanager

from phantomdb.core.support.system import DESCRIPTORS, IS_PORTABLE

SOCKET_NAME = "node.sock"  # in a database's folder
LOOPBACK = "127.0.0.1"
PATH_BYTES_MAX = 100  # of a Unix socket's path; Linux takes 107, macOS 103
IDLE_S, PROBE_S, PROBES = 30, 10, 3  # TCP keepalive: idle time, interval and number of probes
ATTACH_GREETING = b"phantomdb attach\n"  # the first bytes of a worker (phantomdb/attached/)
NO_SIGNAL = getattr(socket, "MSG_NOSIGNAL", 0)  # against SIGPIPE, in a program that does not ignore it
UCRED_BYTES = 12  # Linux: struct ucred
SOL_LOCAL, LOCAL_PEERCRED, XUCRED_BYTES = 0, 1, 76  # macOS: <sys/un.h>, struct xucred
# <linux/sock_diag.h>: nlmsghdr and inet_diag_req_v2; then the type, state, user and inode of the answer
_NETLINK_SOCK_DIAG, _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST, _TCP_LISTEN, _ANY = 4, 20, 1, 10, 0xFFFFFFFF
_DIAG_REQUEST, _DIAG_ANSWER = struct.Struct("=IHH8xBB2xI2s2s16s16s4xII"), struct.Struct("=4xH11xB62xII")

Address = tuple[str, int] | str  # or the path of a Unix socket


def ask_whether_alive(connection: socket.socket) -> None:
    """Set TCP_NODELAY, and keepalive so that a connection to a vanished machine ends."""
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    idle = "TCP_KEEPIDLE" if hasattr(socket, "TCP_KEEPIDLE") else "TCP_KEEPALIVE"  # macOS
    for name, value in ((idle, IDLE_S), ("TCP_KEEPINTVL", PROBE_S), ("TCP_KEEPCNT", PROBES)):
        if hasattr(socket, name):
            connection.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)


def is_remote(connection: socket.socket) -> bool:
    """Whether the other end is another machine. Raises OSError if the connection has ended."""
    from ipaddress import ip_address

    address = ip_address(connection.getpeername()[0].partition("%")[0])
    return not (getattr(address, "ipv4_mapped", None) or address).is_loopback


def shown(address: Address) -> str:
    return address if isinstance(address, str) else f"{address[0]}:{address[1]}"


def peer_user(connection: socket.socket) -> int:
    """The number of the user at the other end of a Unix socket. POSIX has no call for it."""
    if hasattr(socket, "SO_PEERCRED"):
        credentials = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, UCRED_BYTES)
    else:
        credentials = connection.getsockopt(SOL_LOCAL, LOCAL_PEERCRED, XUCRED_BYTES)
    return int.from_bytes(credentials[4:8], "little")  # the second field of both structures


def socket_owner(address: tuple[str, int], peer: tuple[str, int]) -> int | None:
    """The user whose process has the TCP socket at `address` that is connected to `peer`, by sock_diag(7). None if no
    process has one, or the system does not tell. The hosts are numeric."""
    family = socket.AF_INET6 if ":" in address[0] else socket.AF_INET
    try:
        hosts = socket.inet_pton(family, address[0]), socket.inet_pton(family, peer[0])
        ports = address[1].to_bytes(2), peer[1].to_bytes(2)
        head = _DIAG_REQUEST.size, _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST, family, socket.IPPROTO_TCP, _ANY
        with socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, _NETLINK_SOCK_DIAG) as kernel:
            kernel.send(_DIAG_REQUEST.pack(*head, *ports, *hosts, _ANY, _ANY))
            kind, state, user, inode = _DIAG_ANSWER.unpack_from(kernel.recv(4096, socket.MSG_DONTWAIT))
    except (AttributeError, OSError, OverflowError, struct.error):
        return None
    # A socket that was closed has no inode, and passes for root's. Without a connection the kernel offers a listener.
    return user if kind == _SOCK_DIAG_BY_FAMILY and inode and state != _TCP_LISTEN else None


@contextmanager
def short(path: str) -> Iterator[str]:
    """A short enough name for a socket whose path may exceed the limit."""
    if len(os.fsencode(path)) <= PATH_BYTES_MAX:
        yield path
        return
    with (_linked if IS_PORTABLE else _opened)(os.path.dirname(path)) as folder:
        yield os.path.join(folder, os.path.basename(path))


@contextmanager
def _linked(folder: str) -> Iterator[str]:
    """A link to the folder, in one that only this user may enter. The path in TMPDIR may itself be too long."""
    import tempfile

    with tempfile.TemporaryDirectory(prefix="phantomdb-", dir="/tmp") as private:
        link = os.path.join(private, "folder")
        os.symlink(os.path.abspath(folder), link)
        yield link


@contextmanager
def _opened(folder: str) -> Iterator[str]:
    descriptor = os.open(folder, os.O_PATH | os.O_DIRECTORY)
    try:
        yield f"{DESCRIPTORS}{descriptor}"
    finally:
        os.close(descriptor)
