"""One thread reads from all connections and answers fast calls itself; other calls run in a pool.

    epoll --> frames --> a call --> known and fast: run and answered here        (a read by key, mostly)
                                '-> any other: a thread of the pool, which answers and takes the connection's next call

A connection runs one call at a time; later calls wait in order, except for "cancel". A connection's first bytes tell
which protocol it speaks: ours, PostgreSQL's or MongoDB's. The protocol of a plug-in has a port of its own.
"""

from __future__ import annotations

import contextlib
import errno
import logging
import socket
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core._ext.storage.disk import forbid_disk_reads
from phantomdb.core.errors import PhantomError
from phantomdb.core.support.events import READABLE
from phantomdb.core.support.machine import processor_count
from phantomdb.core.support.stopping import thread
from phantomdb.protocol.frames import is_greeting
from phantomdb.protocol.sockets import ATTACH_GREETING, ask_whether_alive, peer_user
from phantomdb.query.frontends.interfaces import FIRST_BYTES, HostedFrontend
from phantomdb.query.plugins import frontend
from phantomdb.server._ext import RECEIVED_BYTES, EagerPoll, Rounds
from phantomdb.server.admission.admission import Admission
from phantomdb.server.admission.client import Origin
from phantomdb.server.admission.local import is_own_user
from phantomdb.server.interpreter import switch_interval
from phantomdb.server.node import gate
from phantomdb.server.node.hosted_peer import HostedPeer
from phantomdb.server.node.mongo.peer import WirePeer
from phantomdb.server.node.peer import Peer
from phantomdb.server.node.remote_sessions.frames import MAGIC
from phantomdb.server.node.server_state import Noticing, ServerState

if TYPE_CHECKING:
    import ssl

    from phantomdb.embedded.database import Database
    from phantomdb.query.frontends.interfaces import WireFrontend
    from phantomdb.server.cluster.view import Host
    from phantomdb.server.keys import KeyRing
    from phantomdb.server.node.remote_sessions.links import Link, Links

STRANGERS_MAX = 1000  # connections before hello; beyond that the oldest is closed
GUESTS_MAX = 5000  # connections that stay without a login; the same
FAILURES_MAX = 100  # rounds of the loop that fail in a row, after which the port counts as dead
SENT_BYTES = 1 << 20  # the send buffer, as far as the system allows
FIRST_CLIENT_S = 10.0  # for the program that started the server to connect
HOLDERS_FIRST_S, HOLDERS_S = 0.001, 0.1  # between looks at holders without a connection: at first, and at most
REST_S = 0.5  # between attempts to accept when file descriptors have run out
_EXHAUSTED = (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM)
HOSTED = ("postgres",)  # the frontends that the node port answers
GREETINGS_MAX = 3  # of a connection before its conversation
log = logging.getLogger("phantomdb.server")
_TLS_HELLO = b"\x16\x03"
_FAR = (
    "MongoDB's protocol needs TLS for other machines: phantomdb serve --certificate, and tls=true in the client's URL"
)


class NodeServer(ServerState, Rounds):
    """Serves an open database on listening sockets. `secret` is the key for encrypted connections, which other machines
    need; `tls` is the same for the other protocols. `plugins` are further listening sockets, each for the protocol of a
    frontend. Without an `admission` the server has its own, with the API keys `keys` and the default limits."""

    def __init__(
        self,
        database: Database,
        listeners: Sequence[socket.socket],
        keys: KeyRing | None = None,
        secret: bytes | None = None,
        host: Host | None = None,
        tls: ssl.SSLContext | None = None,
        *,
        admission: Admission | None = None,
        plugins: Mapping[socket.socket, WireFrontend | HostedFrontend] | None = None,
    ) -> None:
        super().__init__(database, admission or Admission(keys=keys), secret, host, has_fast_path=bool(listeners))
        self._tls, self._plugins, self._owns_admission = tls, dict(plugins or {}), admission is None
        self.is_alive = True  # False: the loop has ended without being told to
        self._peers: dict[int, Peer | WirePeer | Link | _Newcomer] = {}
        self._links: Links | None = None
        if host is not None and host.member is not None:
            from phantomdb.server.node.remote_sessions import links

            self._links = links.Links(self, host.member, self._add_link)
        self._thread: threading.Thread | None = None
        self._is_closing = False
        # Consensus needs the interpreter all the time, and on a single processor the client could not run meanwhile.
        switch_interval.has_consensus = database.store.replica is not None and not database.store.is_attached
        is_eager = database.store.replica is None and processor_count() > database.store.process_count
        self._eager_poll = EagerPoll(self._poller, self._is_idle) if is_eager else None
        self._switch_interval = switch_interval
        self._keys_may_differ = self.admission.keys.watch()
        self._has_served = False
        self._rests_until_s = 0.0  # no connections are accepted until then; 0: they are
        self.empty_since: float | None = time.monotonic()  # when the last connection closed; None: some are open
        for listener in (*listeners, *self._plugins):
            self._add_listener(listener)
        self._woken_number = self._woken.fileno()
        self._poller.register(self._woken_number, READABLE)
        self.changes.waker.watch(self._poller)
        if self.across_nodes is not None:
            self._poller.register(self.across_nodes.woken, READABLE)
        locks = database.store.term.locks
        self._notices = locks if database.store.is_attached and isinstance(locks, Noticing) else None
        if self._notices is not None:
            self._poller.register(self._notices.notices.fileno(), READABLE)
        self.admission.ports.add(self)

    def start(self) -> None:
        self._thread = threading.Thread(target=self.run, name="phantomdb-node", daemon=True)
        self._thread.start()

    def run(self, linger_s: float | None = None) -> None:
        """Run until close(); with `linger_s`, until there has been no client for that long, and no holder lives."""
        forbid_disk_reads(True)  # one client's disk read would stall all others
        thread.may_wait, self._loop_thread = False, threading.get_ident()
        try:
            self._run(linger_s)
        except BaseException:
            log.exception("a port has died")
            self.is_alive = False
            for peer in list(self._peers.values()):  # or their transactions would keep their locks
                self._drop(peer)
        finally:
            forbid_disk_reads(False)
            thread.may_wait, self._loop_thread = True, 0
            self.serial.close()

    def _run(self, linger_s: float | None) -> None:
        failures = 0
        while not self._is_closing:
            left_s = self._dismiss() if self._strangers or self._guests else None
            if linger_s is not None and self.empty_since is not None:
                wait_s = linger_s if self._has_served else max(linger_s, FIRST_CLIENT_S)
                left_s = self.empty_since + wait_s - time.monotonic()
                if left_s <= 0:
                    if not (self.holders.any_alive() or self.attached):
                        return
                    left_s = min(-left_s + HOLDERS_FIRST_S, HOLDERS_S)  # mostly the holder is just ending
            try:
                self._round(left_s)
                failures = 0
            except Exception:  # a fault of ours, which must not end the port
                failures += 1
                if failures == FAILURES_MAX:
                    raise
                log.exception("port")

    def _is_idle(self) -> bool:
        return self.pool.is_idle and self.changes.is_idle

    def _expire(self, timeout_s: float | None) -> float | None:
        """Ends the rest and the brief waits whose time is over, and returns how long the loop may sleep."""
        if self._rests_until_s:
            timeout_s = REST_S if timeout_s is None else min(timeout_s, REST_S)
            if time.monotonic() >= self._rests_until_s:
                self._listen(True)
        if self.brief_waits.queues and (left_s := self.brief_waits.expire()) is not None:
            timeout_s = left_s if timeout_s is None else min(timeout_s, left_s)
        return timeout_s

    def _take_event(self, number: int) -> None:
        """Handles input at a descriptor that is not a peer's."""
        if number in self._listeners:
            self._accept(self._listeners[number])
        elif number == self._woken_number:
            self._woken.recv(RECEIVED_BYTES)
            self._is_woken = False  # after the read, and before the tasks
        elif number == self.changes.waker.read_fd:
            self.changes.waker.rearm()
            self.changes.answer_ended()
        elif self.across_nodes is not None and number == self.across_nodes.woken:
            self.across_nodes.resume()
        elif self._notices is not None and number == self._notices.notices.fileno():
            self._notices.take_notices()

    def _run_tasks(self) -> None:
        while self._tasks:
            self._tasks.popleft()()

    def _dismiss(self) -> float | None:
        """Drop the strangers whose time is over, and those beyond the limits; return how long the next one has left."""
        while True:
            with self._mutex:
                connection, until = next(iter(self._strangers.items()), (None, 0.0))
                left_s = until - time.monotonic()
                if len(self._guests) > GUESTS_MAX:
                    connection = next(iter(self._guests))
                elif connection is None:
                    return None
                elif left_s > 0 and len(self._strangers) <= STRANGERS_MAX:
                    return left_s
            self.admit(connection)
            if (peer := self._peers.get(connection.fileno())) is not None:
                self._drop(peer)

    def count(self) -> None:
        for peer in list(self._peers.values()):
            if not isinstance(peer, _Newcomer):
                peer.count_fast_calls()

    def stop(self) -> None:
        """End run(). Any thread or a signal handler may call this."""
        self._is_closing = True
        self._wake()

    def close(self, grace_s: float = 0) -> None:
        """Close all connections: calls that still run after `grace_s` are interrupted, open transactions rolled
        back."""
        self.stop()
        if self._thread is not None:
            self._thread.join()
        deadline = time.monotonic() + grace_s
        while time.monotonic() < deadline and any(
            isinstance(peer, WirePeer) and peer.is_answering for peer in self._peers.values()
        ):
            self.changes.answer_ended()
            self._run_tasks()
            self.brief_waits.expire()
            if self.across_nodes is not None:
                self.across_nodes.run_granted()
                self.across_nodes.hand_over()
            time.sleep(0.01)
        self.changes.close()
        self._run_tasks()
        if self.across_nodes is not None:
            self.across_nodes.close()
        for peer in list(self._peers.values()):
            if isinstance(peer, WirePeer):
                peer.announce_stop()
            self._drop(peer)
        self.pool.close()
        for thing in (self._poller, self._waker, self._woken):
            thing.close()
        if self._private_port is not None:
            self._private_port.listener.close()
        self.admission.ports.discard(self)
        if self._owns_admission:
            self.admission.close()

    # ---------------------------------------------------------------- connections

    def _accept(self, listener: socket.socket) -> None:
        try:
            connection, address = listener.accept()
        except OSError as error:
            if error.errno in _EXHAUSTED:  # otherwise the client has already left
                log.warning("connection", extra={"facts": {"error": error.strerror, "connections": len(self._peers)}})
                self._listen(False)  # or this thread would spin on accept()
            return
        try:
            origin = _origin(connection, address)
            if self._private_port is not None and listener is self._private_port.listener:
                origin = origin._replace(password=self._private_port.password)
            connection.setblocking(False)
            plugin = self._plugins.get(listener)
            hosted = plugin if isinstance(plugin, HostedFrontend) else None
            plugin = None if hosted else plugin
            if plugin is not None and self._tls is not None:
                from phantomdb.server.node.encrypted import encrypted

                connection = encrypted(connection, self._tls)
            self._poller.register(connection.fileno(), READABLE)
        except OSError:  # the client has already left, or is another user
            connection.close()
            return
        self._peers[connection.fileno()] = (
            WirePeer(self, connection, origin, plugin) if plugin else _Newcomer(self._meet, connection, origin, hosted)
        )
        self.expect_hello(connection)
        if plugin is not None:  # its clients may connect long before they say anything
            self.tolerate(connection)
        self.empty_since = None

    def _add_link(self, link: Link) -> None:
        self._peers[link.connection.fileno()] = link
        self._poller.register(link.connection.fileno(), READABLE)

    def _listen(self, wants: bool) -> None:
        """Start or stop accepting connections; meanwhile clients wait in the backlog."""
        self._rests_until_s = 0.0 if wants else time.monotonic() + REST_S
        for number in self._listeners:
            self._poller.modify(number, READABLE if wants else 0)

    def _note_failure(self, peer: Peer | WirePeer | Link | _Newcomer, error: Exception) -> None:
        if not isinstance(error, OSError | PhantomError):  # otherwise the client is gone, or sent garbage
            log.error("connection", exc_info=error)
        if not isinstance(error, BlockingIOError):
            self._drop(peer)

    def _meet(self, newcomer: _Newcomer) -> bool:
        """Read a connection's first bytes; returns as read() does."""
        number = newcomer.connection.fileno()
        offers_tls = self._tls is not None and not newcomer.is_encrypted
        if offers_tls and not newcomer.first and newcomer.connection.recv(2, socket.MSG_PEEK) == _TLS_HELLO:
            newcomer = self._encrypt(newcomer)
        if not (data := newcomer.connection.recv(RECEIVED_BYTES)):
            return False
        data = newcomer.first + data
        if data == ATTACH_GREETING and newcomer.origin.is_trusted and newcomer.origin.password is None:
            self._has_served = True
            self.attach(newcomer.connection.dup())
            return False
        hosted = newcomer.hosted
        if hosted is None and not is_greeting(data):
            hosted = next((one for one in map(frontend, HOSTED) if one.recognizes(data)), None)
        if hosted is None and self._links is not None and data.startswith(MAGIC):
            from phantomdb.server.node.remote_sessions.remote_session import RemoteSessionPeer

            remote = self._peers[number] = RemoteSessionPeer(self._links, newcomer.connection, newcomer.origin)
            remote.take_frames(data[len(MAGIC) :])
        elif hosted is not None and len(data) < FIRST_BYTES:
            self._peers[number] = newcomer._replace(first=data)
        elif (
            hosted is not None
            and newcomer.greetings < GREETINGS_MAX
            and (greeting := hosted.greet(data, offers_tls=self._tls is not None and not newcomer.is_encrypted))
        ):
            newcomer.connection.send(greeting.answer)
            self._peers[number] = newcomer = newcomer._replace(
                hosted=hosted, first=b"", greetings=newcomer.greetings + 1
            )
            if greeting.starts_tls:
                self._encrypt(newcomer)
        else:
            peer = self._peers[number] = self._peer_for(newcomer, hosted, data)
            self._has_served = True
            peer.receive(data)
        return True

    def _encrypt(self, newcomer: _Newcomer) -> _Newcomer:
        from phantomdb.server.node.encrypted import encrypted

        assert self._tls is not None
        self.admit(newcomer.connection)  # the encrypted one takes its place
        newcomer = newcomer._replace(connection=encrypted(newcomer.connection, self._tls), is_encrypted=True)
        self._peers[newcomer.connection.fileno()] = newcomer
        self.expect_hello(newcomer.connection)
        return newcomer

    def _peer_for(self, newcomer: _Newcomer, hosted: HostedFrontend | None, data: bytes) -> Peer | WirePeer:
        """The peer for the protocol that these first bytes belong to."""
        connection, origin, is_encrypted = newcomer.connection, newcomer.origin, newcomer.is_encrypted
        if hosted is not None and self._links is not None:
            from phantomdb.server.node.remote_sessions.gateway import RoutedPeer

            return RoutedPeer(self._links, connection, origin, hosted)
        if hosted is not None:
            return HostedPeer(self, connection, origin, hosted)
        if is_greeting(data) and not is_encrypted:
            return Peer(self, connection, origin)
        if origin.is_remote and not is_encrypted:  # before it sends its key
            from phantomdb.frontends.document.wire.messages import refused

            connection.send(refused(data, _FAR))
            raise PhantomError(_FAR)
        return WirePeer(self, connection, origin)

    def _drop(self, peer: Peer | WirePeer | Link | _Newcomer) -> None:
        number = peer.connection.fileno()
        if self._peers.pop(number, None) is None:
            return
        with contextlib.suppress(OSError, ValueError):
            self._poller.unregister(number)
        try:
            peer.leave()
        finally:
            self.admit(peer.connection)  # afterwards: until it has left, its thread may make it a stranger again
        if not self._peers:
            self.empty_since = time.monotonic()


class _Newcomer(NamedTuple):
    """A connection whose conversation has not begun yet."""

    meet: Callable[[_Newcomer], bool]
    connection: socket.socket
    origin: Origin
    hosted: HostedFrontend | None = None  # its protocol, if that is known
    is_encrypted: bool = False  # by TLS
    first: bytes = b""  # too few to tell
    greetings: int = 0

    def read(self) -> bool:
        return self.meet(self)

    def flush(self) -> None:
        """It has no output that waits."""

    def leave(self) -> None:
        self.connection.close()


def _origin(connection: socket.socket, address: tuple[str, int] | str) -> Origin:
    """Finds out where a connection comes from, and sets the socket's options. Raises OSError; PermissionError if
    another user has come by a Unix socket."""
    if connection.family != socket.AF_UNIX:
        ask_whether_alive(connection)
        if gate.is_remote(connection):
            return Origin(address[0], is_remote=True)
        return Origin(address[0], is_own_user=is_own_user(connection.getpeername(), connection.getsockname()))
    if peer_user(connection) != _user():
        raise PermissionError
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, SENT_BYTES)
    return Origin(is_trusted=True)


def _user() -> int:
    import os

    return os.geteuid()
