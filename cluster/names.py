"""The IP addresses of a node's host. ZeroMQ gets no names: it would resolve them in the thread that moves all messages,
and one name server that does not answer would stop the whole node."""

from __future__ import annotations

import logging
import socket
import threading
from ipaddress import ip_address

REPEAT_S = 1.0  # between look-ups while the node is not connected
REFRESH_S = 10.0  # while the node is connected: its old address may belong to another node by now
logger = logging.getLogger("phantomdb.cluster")


def host_and_port(address: str) -> tuple[str, str]:
    """Splits host:port, where an IPv6 address stands in brackets."""
    host, _, port = address.rpartition(":")
    return host.strip("[]"), port


def is_loopback(host: str) -> bool:
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def resolve(host: str) -> tuple[str, ...]:
    """Return the host's IP addresses, waiting for the name server. IPv4 comes first, so that all nodes choose
    alike. Raises OSError if the name does not resolve."""
    try:
        found = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except UnicodeError as error:
        raise OSError(f"{host!r} is not a host name") from error
    scoped = (f"{where[0]}%{where[3]}" if len(where) == 4 and where[3] else str(where[0]) for *_, where in found)
    return tuple(sorted(dict.fromkeys(scoped), key=lambda ip: ":" in ip))


class HostAddresses:
    """The IP addresses of one host name. `ips` has the result of the last successful look-up, and is empty before the
    first."""

    def __init__(self, name: str) -> None:
        self.name = name
        try:
            ip_address(name)
        except ValueError:
            self._is_name = True
        else:
            self._is_name = False
        self.ips: tuple[str, ...] = () if self._is_name else (name,)
        self._thread: threading.Thread | None = None
        self._asked = float("-inf")
        self._has_failed = False

    def refresh(self, now: float, is_connected: bool) -> None:
        """Begin a look-up if one is due. Each has its own thread, so that no name waits for another."""
        if (
            self._is_name
            and now >= self._asked + (REFRESH_S if is_connected else REPEAT_S)
            and not (self._thread and self._thread.is_alive())
        ):
            self._asked = now
            self._thread = threading.Thread(target=self._look_up, name="phantomdb-names", daemon=True)
            self._thread.start()

    def _look_up(self) -> None:
        try:
            self.ips, self._has_failed = resolve(self.name), False
        except OSError as error:
            if not self._has_failed:
                logger.warning("cluster", extra={"facts": {"host": self.name, "is": f"not resolved: {error}"}})
            self._has_failed = True
