"""One outgoing connection to another node, which tries the node's addresses and the cluster's keys in turn."""

from __future__ import annotations

import select
from collections.abc import Callable
from functools import partial
from itertools import count

import zmq
from zmq.utils.monitor import recv_monitor_message

from phantomdb.cluster import _ext as sockets
from phantomdb.cluster.keys import Keys
from phantomdb.core.support.events import READABLE, new_poller

ATTEMPT_S = 3.0  # for one address; also ends TCP's long pauses between attempts
_monitors = count()


def endpoint(ip: str, port: str) -> str:
    return f"tcp://[{ip}]:{port}" if ":" in ip else f"tcp://{ip}:{port}"


class ConnectionEvents:
    """The file descriptors of the connections' monitors. A descriptor is readable when its connection has been made or
    lost. The node waits with `poller`, which includes them all."""

    def __init__(self) -> None:
        self.poller = new_poller()
        self.descriptors: set[int] = set()
        self._alone = select.poll()

    def __del__(self) -> None:
        self.poller.close()  # not earlier: a node that has failed still adds and removes replicas

    def add(self, descriptor: int) -> None:
        self.descriptors.add(descriptor)
        self.poller.register(descriptor, READABLE)
        self._alone.register(descriptor, select.POLLIN)

    def remove(self, descriptor: int) -> None:
        self.descriptors.remove(descriptor)
        self.poller.unregister(descriptor)
        self._alone.unregister(descriptor)

    def has_any(self) -> bool:
        return bool(self._alone.poll(0))


class Connection:
    """A connection that dials again until it is up.

    `new_socket` makes a DEALER with the options that this connection needs. `news` is readable from the time when the
    connection is made or lost until tend() has seen that. send() queues a frame, and returns False if it was dropped,
    because there is no connection or the queue is full."""

    def __init__(self, new_socket: Callable[[], zmq.Socket[bytes]], port: str, news: ConnectionEvents) -> None:
        self._new_socket, self._port, self._news = new_socket, port, news
        self._sockets: tuple[zmq.Socket[bytes], zmq.Socket[bytes]] | None = None  # the DEALER and its monitor
        self._ip = ""
        self._keys: Keys | None = None
        self._deadline = 0.0
        self.is_up = False
        self.send: Callable[[bytes], bool] = _drop

    def tend(self, ips: tuple[str, ...], keys: tuple[Keys, ...], now: float) -> bool:
        """Connect, or try the next address or key pair if the last attempt has failed. Return whether the connection
        was up without interruption since the last call."""
        was_up, has_broken = self.is_up, False
        while self._sockets and sockets.is_readable(self._sockets[1]):
            self.is_up = recv_monitor_message(self._sockets[1])["event"] != zmq.EVENT_DISCONNECTED
            if not self.is_up:
                has_broken, self._deadline = True, now + ATTEMPT_S
        if not ips:
            return False
        ip = self._ip if self._ip in ips else ips[0]
        pair = self._keys if self._keys in keys else next(iter(keys), None)
        is_overdue = not self.is_up and now > self._deadline
        if is_overdue and ip == self._ip:
            ip = ips[(ips.index(ip) + 1) % len(ips)]
        elif has_broken and not self.is_up:  # a node that listens with other keys just hangs up
            pair = next((other for other in keys if other != pair), pair)
        if is_overdue or (ip, pair) != (self._ip, self._keys):
            self._dial(ip, pair, now)
        return was_up and self.is_up and not has_broken

    def _dial(self, ip: str, keys: Keys | None, now: float) -> None:
        self.close()
        self._ip, self._keys, self._deadline = ip, keys, now + ATTEMPT_S
        socket = self._new_socket()
        socket.ipv6 = ":" in ip
        socket.immediate = True  # queue nothing for a disconnected node
        socket.reconnect_ivl, socket.reconnect_ivl_max = 50, 500
        if keys:
            socket.curve_serverkey = socket.curve_publickey = keys.public
            socket.curve_secretkey = keys.secret
        self._sockets = (
            socket,
            socket.get_monitor_socket(
                zmq.EVENT_HANDSHAKE_SUCCEEDED | zmq.EVENT_DISCONNECTED, f"inproc://monitor-{next(_monitors)}"
            ),
        )
        self._news.add(self._sockets[1].fileno())
        self.send = partial(sockets.send, socket)
        socket.connect(endpoint(ip, self._port))

    def last_answer(self) -> bytes | None:
        """Return the last frame that has come back since the previous call, and discard earlier ones."""
        answer = None
        while self._sockets and (parts := sockets.receive(self._sockets[0])):
            answer = parts[-1]
        return answer

    def close(self) -> None:
        if self._sockets:
            socket, monitor = self._sockets
            self._news.remove(monitor.fileno())
            socket.disable_monitor()  # first: an event for a closed monitor blocks ZeroMQ
            monitor.close()
            socket.close()
        self._sockets, self.is_up, self.send = None, False, _drop


def _drop(_frame: bytes) -> bool:
    return False
