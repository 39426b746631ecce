"""Which node leads a hash slot, and the links of this node's sessions to their remote sessions there."""

from __future__ import annotations

import logging
import socket
import time
from collections.abc import Callable, Collection
from functools import partial
from typing import TYPE_CHECKING, Protocol

import msgspec

from phantomdb.core.errors import CorruptionError, PhantomError
from phantomdb.protocol import curve
from phantomdb.protocol.servers import host_of
from phantomdb.protocol.sockets import ask_whether_alive
from phantomdb.server._ext import RECEIVED_BYTES, Framing, LinkEnd
from phantomdb.server.node.remote_sessions.frames import FRAME_BYTES_MAX, HELLO, MAGIC, Hello

if TYPE_CHECKING:
    from phantomdb.query.sessions.session import Session
    from phantomdb.server.admission.client import Client
    from phantomdb.server.cluster.view import MemberView
    from phantomdb.server.node.remote_sessions.gateway import RoutedPeer
    from phantomdb.server.node.server_state import ServerState

CONNECT_S = 2.0  # for each step of opening a link
LEADER_S = 0.1  # for which the leader of a hash slot is believed to stay
DECLINED_S, UNREACHABLE_S = 0.5, 10.0  # for which no session goes to a node after that
LOOK_S = 1.0  # between two looks at all links
SILENT_S = 3.0  # after which the links of a node end, if consensus has no connection to it either
IDLE_S = 60.0  # after which a link that no session has used is closed
log = logging.getLogger("phantomdb.server")


class End(Protocol):
    """Either end of a link. `node` is at the other one."""

    node: int

    def hang_up(self) -> None: ...
    def close_if_unused(self, since_s: float) -> None: ...


class Link(LinkEnd):
    """The connection of one session to its remote session. Methods are for the loop's thread."""

    def __init__(
        self, links: Links, connection: socket.socket, framing: Framing, node: int, gateway: RoutedPeer
    ) -> None:
        super().__init__(links.server, connection, framing)
        self._links, self.node, self._gateway = links, node, gateway
        self.used_s = time.monotonic()  # inf while the session is there
        self.is_closed = False

    def _take_frame(self, body: bytes) -> None:
        self._gateway.take_frame(self, body)

    def flush(self) -> None:
        super().flush()
        self._gateway.pass_on()

    def pause(self, is_paused: bool) -> None:
        """Holds the remote session back while the client has much to read."""
        if is_paused != self.is_paused and not self._is_gone:
            self._set_paused(is_paused)

    def count_fast_calls(self) -> None:
        """The remote session counts its own."""

    def close_if_unused(self, since_s: float) -> None:
        if self.used_s < since_s:
            self.close()

    def close(self) -> None:
        self.is_closed = True
        self.hang_up()

    def leave(self) -> None:
        self.is_closed = self._is_gone = True
        self.connection.close()
        self._links.forget(self)
        self._gateway.lose(self)


class Links:
    """What the connections of one server share. Any thread may call the methods, unless they say otherwise.
    `serve` has the loop read and write a new link."""

    def __init__(self, server: ServerState, member: MemberView, serve: Callable[[Link], None]) -> None:
        self.server, self.member, self._serve = server, member, serve
        self._leaders: dict[int, tuple[int, float]] = {}  # by hash slot: the node, and until when
        self._avoided_until: dict[int, float] = {}  # by node
        self._ends: set[End] = set()  # these three are the loop's
        self._silent_since: dict[int, float] = {}
        self._is_looking = False

    @property
    def is_encrypted(self) -> bool:
        """Whether links are. They are not if all nodes are on one machine."""
        return self.member.identity.keys is not None

    @property
    def connected(self) -> Collection[int]:
        return self.member.neighbours

    def node_for(self, hash_slot: int) -> int:
        """Returns the other node to which a statement about this hash slot should go, or 0."""
        now_s = time.monotonic()
        node, until_s = self._leaders.get(hash_slot, (0, 0.0))
        if now_s > until_s:
            node = self.member.other_leader(hash_slot)
            self._leaders[hash_slot] = node, now_s + LEADER_S
        return node if node and now_s > self._avoided_until.get(node, 0.0) else 0

    def avoid(self, node: int, seconds: float = DECLINED_S) -> None:
        self._avoided_until[node] = time.monotonic() + seconds

    def open(self, node: int, client: Client, session: Session, gateway: RoutedPeer) -> Link | None:
        """Returns a link to a new remote session; None if the node gives none. It waits, so it is not for the loop."""
        connection, framing = None, Framing()
        try:
            connection = socket.create_connection(host_of(self.member.identity.locations[node].client), CONNECT_S)
            ask_whether_alive(connection)
            self._greet(connection, framing, self._hello(client, session))
            connection.setblocking(False)
        except (OSError, PhantomError) as error:  # it is down
            if connection is not None:
                connection.close()
            self.avoid(node, UNREACHABLE_S)
            log.info("cluster", extra={"facts": {"node": node, "is": f"not taking sessions: {error}"}})
            return None
        link = Link(self, connection, framing, node, gateway)
        self.server.soon(partial(self._serve, link))
        self.server.soon(partial(self.watch, link))
        return link

    def _hello(self, client: Client, session: Session) -> Hello:
        caller = client.caller
        assert caller is not None
        return Hello(
            self.member.identity.passwords[0],
            self.member.replica,
            client.protocol,
            session.name,
            caller.name,
            str(caller.role),
            "" if caller.key is None else caller.key.id,
            caller.has_password,
            client.origin.address,
            session.backend.number,
            session.backend.started_s,
        )

    def _greet(self, connection: socket.socket, framing: Framing, hello: Hello) -> None:
        def answer(data: bytes) -> bytes:
            connection.sendall(data)
            while (body := framing.next_body()) is None:
                if not (received := connection.recv(RECEIVED_BYTES)):
                    raise ConnectionResetError("it has closed the connection")
                framing.received.feed(received)
            return body

        first = MAGIC
        if self.is_encrypted:  # all nodes have the same key
            if self.server.secret is None:
                raise CorruptionError("this server has no key for encrypted connections")
            client = curve.Client(curve.public_key(self.server.secret))
            framing.channel, first = client.channel(answer(client.initiate(answer(first + client.hello())))), b""
        if answer(first + framing.framed(HELLO, msgspec.msgpack.encode(hello))) != HELLO:
            raise CorruptionError("it has refused")
        framing.received.limit = FRAME_BYTES_MAX

    # ---------------------------------------------------------------- in the loop's thread

    def watch(self, end: End) -> None:
        """Until forget(), has a link closed when its other node hangs or is cut off. TCP would take minutes."""
        self._ends.add(end)
        self._look_later()

    def forget(self, end: End) -> None:
        self._ends.discard(end)

    def _look_later(self) -> None:
        if self._ends and not self._is_looking:
            self._is_looking = True
            self.server.admission.watchdog.after(LOOK_S, partial(self.server.soon, self._look))

    def _look(self) -> None:
        now_s, connected, before = time.monotonic(), self.connected, self._silent_since
        self._silent_since = {end.node: before.get(end.node, now_s) for end in self._ends if end.node not in connected}
        for end in self._ends:
            if now_s - self._silent_since.get(end.node, now_s) >= SILENT_S:
                end.hang_up()
            else:
                end.close_if_unused(now_s - IDLE_S)
        self._is_looking = False
        self._look_later()
