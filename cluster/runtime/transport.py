"""Messages between nodes, over ZeroMQ: a ROUTER that receives, and two connections to each other node that send.

    control    heartbeats, votes, answers, keys: all of one turn in one frame, since a frame costs more than they do
    bulk       entries and checkpoints, in their order; a large frame in pieces (pieces.py)

    frame := version, 1 byte | cluster, 16 bytes | kind, 1 byte | MessagePack array of messages, or a piece of one

So nothing small waits behind something large. Nothing depends on delivery either: a frame that does not fit into the
queue is dropped, and consensus is told.

A node that cannot connect to another says so backwards on the other node's control connection, if that is up. So both
know of a link that works one way only, and neither takes the other for busy.

Without keys a node talks to this machine only. With keys connections are encrypted, and a peer that lacks the cluster's
key is refused before any of its messages is read.
"""

from __future__ import annotations

import errno
import time
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from typing import get_args

import zmq
from zmq.utils import z85

from phantomdb.cluster import _ext as sockets
from phantomdb.cluster._ext import Framing
from phantomdb.cluster.connection import Connection, ConnectionEvents, endpoint
from phantomdb.cluster.frames import LinkStates, Received, Report
from phantomdb.cluster.keys import Keys
from phantomdb.cluster.messages import AnyMessage, Append
from phantomdb.cluster.names import HostAddresses, host_and_port, is_loopback, resolve
from phantomdb.cluster.pieces import PIECE_BYTES, RECEIPT, WHOLE_BYTES_MAX, Assembly, split
from phantomdb.cluster.runtime.messaging import (
    CALM_S,
    CHECKPOINTS,
    CONSENSUS,
    DECODERS,
    GROUP_CHECKPOINTS,
    GROUPS,
    RELAYED,
    REQUESTS,
    Messaging,
)

VERSION = b"\x01"
CLUSTER_BYTES = 16
UNREACHABLE = b"u"
PIECE_OF = {kind: kind.upper() for kind in (CONSENSUS, CHECKPOINTS, GROUPS, GROUP_CHECKPOINTS, REQUESTS, RELAYED)}
FRAME_BYTES_MAX = 64 << 20
CONTROL_FRAMES_MAX = 1000  # that wait for one connection
BULK_FRAMES_MAX = 2 * WHOLE_BYTES_MAX // PIECE_BYTES
FRAMES_A_TURN = 256  # received, or sent as pieces to one node
# ZeroMQ's own threads exchange pings, so neither the GIL nor a disk delays them. Any whole frame counts as an answer.
CONTROL_PING_MS, BULK_PING_MS, RECEIVER_PING_MS = 300, 1000, 500
CONTROL_TIMEOUT_MS = 800  # after that, a node counts as lost
BULK_TIMEOUT_MS = 4000  # longer, since the end of this connection loses a frame that is half sent
RECEIVER_TIMEOUT_MS = 30_000  # only frees what a vanished sender has left
REBIND_S = 10.0
_ZAP_DOMAIN = b"phantomdb"

# The root's messages, reports and links name their node, and all but entries come on its control connection.
_NAMING_THEIR_NODE = frozenset((*get_args(AnyMessage), Report, LinkStates)) - {Append}
_WHOLE_OF = {piece: whole for whole, piece in PIECE_OF.items()}


class _Link:
    """The connections to one node."""

    def __init__(self, address: str, host: HostAddresses, control: Connection, bulk: Connection) -> None:
        self.address, self.host, self.control, self.bulk = address, host, control, bulk
        self.inbound = b""  # the ROUTER's name for the node's control connection
        self.arrived_bytes = 0  # of the frame on its way, by the last receipt
        self._backlog: deque[Iterator[bytes]] = deque()  # frames that ZeroMQ gets in later turns

    def tend(self, keys: tuple[Keys, ...], now: float) -> bool:
        """Look after the name, both connections and the backlog. Return whether the node has been connected both ways
        since the last call."""
        self.host.refresh(now, self.control.is_up)
        was_up = self.bulk.is_up
        if not self.bulk.tend(self.host.ips, keys, now) and was_up:
            self.arrived_bytes = 0
            self._backlog.clear()
        self.read_receipts()
        self._send_backlog()
        was_up = self.control.tend(self.host.ips, keys, now)
        return self.control.last_answer() != UNREACHABLE and was_up

    @property
    def is_calm(self) -> bool:
        return self.bulk.is_up and not self._backlog

    def read_receipts(self) -> None:
        receipt = self.bulk.last_answer()
        if receipt is not None and len(receipt) == RECEIPT.size:
            [self.arrived_bytes] = RECEIPT.unpack(receipt)

    def send_bulk(self, head: bytes, kind: bytes, body: bytes) -> bool:
        if len(body) > PIECE_BYTES:
            self._backlog.append(split(head + PIECE_OF[kind], body))
            return len(self._backlog) > 1 or self._send_backlog()
        frame = b"%b%b%b" % (head, kind, body)
        if self._backlog:
            self._backlog.append(iter((frame,)))
            return True
        return self.bulk.send(frame)

    def _send_backlog(self) -> bool:
        """Hand waiting frames to ZeroMQ. Return False if the backlog had to be dropped."""
        for _ in range(FRAMES_A_TURN):
            if not self._backlog:
                break
            if (frame := next(self._backlog[0], None)) is None:
                self._backlog.popleft()
            elif not self.bulk.send(frame):
                self._backlog.clear()
                return False
        return True


class Transport(Framing, Messaging):
    """A node's connections to all others. For one thread. `address` is host:port; with port 0 the system picks a port,
    which `address` then has. `slowness` stretches the time after which a silent connection ends."""

    def __init__(self, cluster: bytes, address: str, keys: Keys | None = None, slowness: float = 1) -> None:
        if len(cluster) != CLUSTER_BYTES:
            raise ValueError(f"a cluster is named by {CLUSTER_BYTES} bytes")
        self._head, self._decoders, self._naming_their_node = VERSION + cluster, DECODERS, _NAMING_THEIR_NODE
        self._slowness = slowness
        self.begin(0)  # until the node says who it is
        self._keys: tuple[Keys, ...] = (keys,) if keys else ()  # see use_keys()
        host, port = self._place(address)
        ip = resolve(host)[0]
        self._context = zmq.Context()
        self._context.linger = 0
        self._links: dict[int, _Link] = {}
        self._assembly = Assembly()
        self.news = ConnectionEvents()  # when it has an event, call connected()
        self.may_have_input = True
        self._calm_until = 0.0
        if keys:
            # libzmq asks here about each connection before it lets it in.
            self._doorman: zmq.Socket[bytes] | None = self._context.socket(zmq.REP)
            self._doorman.bind("inproc://zeromq.zap.01")
        else:
            self._doorman = None
        self._receiver = self._socket(zmq.ROUTER, RECEIVER_PING_MS, RECEIVER_TIMEOUT_MS, BULK_FRAMES_MAX)
        self._receiver.ipv6 = ":" in ip
        if keys:
            self._receiver.curve_server = True
            self._receiver.curve_secretkey = keys.secret
            self._receiver.zap_domain = _ZAP_DOMAIN
        try:
            self._receiver.bind(endpoint(ip, port))
        except zmq.ZMQError:
            self.close()
            raise
        self._endpoint = self._receiver.getsockopt_string(zmq.LAST_ENDPOINT)
        self.address = self._endpoint.removeprefix("tcp://")

    def _socket(self, kind: int, ping_ms: int, timeout_ms: int, frames_max: int) -> zmq.Socket[bytes]:
        socket = self._context.socket(kind)
        socket.maxmsgsize = FRAME_BYTES_MAX
        socket.sndhwm = socket.rcvhwm = frames_max
        socket.heartbeat_ivl, socket.heartbeat_timeout = ping_ms, round(timeout_ms * self._slowness)
        socket.handshake_ivl = 2000
        return socket

    def _control_socket(self) -> zmq.Socket[bytes]:
        return self._socket(zmq.DEALER, CONTROL_PING_MS, CONTROL_TIMEOUT_MS, CONTROL_FRAMES_MAX)

    def _bulk_socket(self) -> zmq.Socket[bytes]:
        return self._socket(zmq.DEALER, BULK_PING_MS, BULK_TIMEOUT_MS, BULK_FRAMES_MAX)

    def _place(self, address: str) -> tuple[str, str]:
        host, port = host_and_port(address)
        if not self._keys and not is_loopback(host):
            raise ValueError(f"{address} is not a loopback address, so it needs the cluster's keys")
        return host, port

    def sockets(self) -> list[zmq.Socket[bytes]]:
        """Return the sockets to poll for input. Call receive() when the descriptor of one is readable, and while
        `may_have_input`."""
        return [self._receiver, *([self._doorman] if self._doorman else [])]

    # ---- connections -----------------------------------------------------------------------------

    def connect(self, replica: int, address: str) -> None:
        """Set a replica's address. This waits for no name server."""
        if replica in self._links and self._links[replica].address == address:
            return
        host, port = self._place(address)
        self.forget(replica)
        self._calm_until = 0.0
        link = self._links[replica] = _Link(
            address,
            HostAddresses(host),
            Connection(self._control_socket, port, self.news),
            Connection(self._bulk_socket, port, self.news),
        )
        link.tend(self._keys, time.monotonic())

    def forget(self, replica: int) -> None:
        if link := self._links.pop(replica, None):
            self._calm_until = 0.0
            link.control.close()
            link.bulk.close()

    def connected(self) -> set[int]:
        """Return the replicas that have been connected both ways since the last call. Their processes are alive, even
        if they are silent. Call this at each tick: it also looks after names, connections and pieces."""
        now = time.monotonic()
        if now < self._calm_until and not self.news.has_any():
            return {*self._links}
        self._calm_until = 0.0
        self._assembly.expire(now)
        connected = {replica for replica, link in self._links.items() if link.tend(self._keys, now)}
        for link in self._links.values():
            if not link.control.is_up and link.inbound:
                self._receiver.send_multipart([link.inbound, UNREACHABLE])
                self.may_have_input = True
        if len(connected) == len(self._links) and all(link.is_calm for link in self._links.values()):
            self._calm_until = now + CALM_S
        return connected

    @property
    def is_calm(self) -> bool:
        """Whether connected() needs to be called only every CALM_S, and when `news` has an event."""
        return self._calm_until > 0

    def arriving(self) -> dict[int, int]:
        """Return how many bytes have arrived, for each replica to which a large frame is on its way."""
        return {replica: link.arrived_bytes for replica, link in self._links.items() if link.arrived_bytes}

    def use_keys(self, keys: tuple[Keys, ...]) -> None:
        """Listen with the first key pair, and connect with any of them. Connections that were made with other keys
        end."""
        before, self._keys, self._calm_until = self._keys[0], keys, 0.0
        if keys[0] == before:
            return
        self.may_have_input = True
        self._receiver.unbind(self._endpoint)
        self._receiver.curve_secretkey = keys[0].secret
        deadline = time.monotonic() + REBIND_S
        while True:
            try:
                self._receiver.bind(self._endpoint)
                return
            except zmq.ZMQError as error:  # ZeroMQ's thread has not closed the port yet
                if error.errno != errno.EADDRINUSE or time.monotonic() > deadline:
                    raise
                time.sleep(0.001)

    # ---- sending ---------------------------------------------------------------------------------

    def _nodes(self) -> Iterable[int]:
        return self._links

    def _send_bulk(self, node: int, kind: bytes, body: bytes) -> bool:
        link = self._links.get(node)
        if len(body) > PIECE_BYTES:  # later ticks may have to send the rest
            self._calm_until = 0.0
        return link is not None and link.send_bulk(self._head, kind, body)

    # ---- receiving -------------------------------------------------------------------------------

    def receive(self) -> list[Received]:
        """Return the received messages of up to FRAMES_A_TURN frames; the rest waits for the next call."""
        if self._doorman:
            self._let_in(self._doorman)
        return self._receive(self._receiver, FRAMES_A_TURN)

    def _read_piece(self, connection: bytes, kind: bytes, body: memoryview) -> Sequence[Received]:
        if kind not in _WHOLE_OF:
            raise ValueError("of an unknown kind")
        arrived, is_whole = self._assembly.add(connection, body, time.monotonic())
        self._receiver.send_multipart([connection, RECEIPT.pack(0 if is_whole else len(arrived))])  # never waits
        return DECODERS[_WHOLE_OF[kind]](arrived) if is_whole else []

    def _let_in(self, doorman: zmq.Socket[bytes]) -> None:
        """Answer ZeroMQ's questions whether to accept a connection: only a peer that has proved the cluster's key is
        accepted.

        A question (RFC 27) has a version, request, domain, address, identity and mechanism, and then the peer's key."""
        while sockets.is_readable(doorman):
            version, request, _, _, _, mechanism, *credentials = doorman.recv_multipart()
            is_one = mechanism == b"CURVE" and credentials == [z85.decode(self._keys[0].public)]
            code, text = (b"200", b"OK") if is_one else (b"400", b"not a node of this cluster")
            doorman.send_multipart([version, request, code, text, b"", b""])

    def close(self) -> None:
        for replica in list(self._links):
            self.forget(replica)
        self._context.destroy(linger=0)
