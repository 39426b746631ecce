"""Messages between nodes, over ZeroMQ: a ROUTER that only receives, and a DEALER to each other node that only sends.

All messages of one turn for a node travel as one frame, since a frame costs more than its contents. Nothing depends on
delivery: a frame that does not fit into the queue is dropped, and consensus is told.

    frame := version, 1 byte | cluster, 16 bytes | kind, 1 byte | MessagePack array of messages

Pieces of checkpoints have their own connections, so that heartbeats do not queue behind them.

Without keys a node talks to this machine only. With keys connections are encrypted, and a peer that lacks the cluster's
key is refused before any of its messages is read.
"""
from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from ipaddress import ip_address
from typing import Any, NamedTuple

import msgspec
import zmq
from zmq.utils import z85
from zmq.utils.monitor import recv_monitor_message

from phantomdb.cluster.checkpoints import PIECES_ASKED, CheckpointMessage
from phantomdb.cluster.messages import AnyMessage, encode

VERSION = b"\x01"
CLUSTER_BYTES = 16
CONSENSUS, CHECKPOINTS = b"c", b"p"
HEAD_BYTES = len(VERSION) + CLUSTER_BYTES
FRAME_BYTES_MAX = 64 << 20           # above the largest transaction
FRAMES_WAITING_MAX = 1000            # to one node
FRAMES_A_TURN = 256
_ZAP_DOMAIN = b"phantomdb"

_decode: dict[bytes, Callable[[memoryview], list[Any]]] = {
    CONSENSUS: msgspec.msgpack.Decoder(list[AnyMessage]).decode,
    CHECKPOINTS: msgspec.msgpack.Decoder(list[CheckpointMessage]).decode,
}


class Keys(NamedTuple):
    """A CURVE key pair that every node of a cluster has, as zmq.curve_keypair() makes it."""

    public: bytes
    secret: bytes


class Transport:
    """Used by one thread. `address` is host:port; with port 0 the system picks one, and `address` then has it."""

    def __init__(self, cluster: bytes, address: str, keys: Keys | None = None) -> None:
        if len(cluster) != CLUSTER_BYTES:
            raise ValueError(f"a cluster is named by {CLUSTER_BYTES} bytes")
        self._head = VERSION + cluster
        self._keys = keys
        endpoint = self._endpoint(address)
        self._context = zmq.Context()
        self._context.linger = 0
        self._senders: dict[tuple[int, bytes], zmq.Socket[bytes]] = {}       # (replica, kind)
        self._monitors: dict[int, zmq.Socket[bytes]] = {}
        self._there: set[int] = set()                        # replicas that are connected
        self._addresses: dict[int, str] = {}
        self.refused = 0                                     # frames that were malformed or from another cluster
        if keys:
            # libzmq asks here about each connection before it lets it in.
            self._doorman: zmq.Socket[bytes] | None = self._context.socket(zmq.REP)
            self._doorman.bind("inproc://zeromq.zap.01")
        else:
            self._doorman = None
        self._receiver = self._socket(zmq.ROUTER)
        if keys:
            self._receiver.curve_server = True
            self._receiver.curve_secretkey = keys.secret
            self._receiver.zap_domain = _ZAP_DOMAIN
        try:
            self._receiver.bind(endpoint)
        except zmq.ZMQError:
            self.close()
            raise
        self.address = self._receiver.getsockopt_string(zmq.LAST_ENDPOINT).removeprefix("tcp://")

    def _socket(self, kind: int) -> zmq.Socket[bytes]:
        socket = self._context.socket(kind)
        socket.maxmsgsize = FRAME_BYTES_MAX
        socket.sndhwm = socket.rcvhwm = FRAMES_WAITING_MAX
        # ZeroMQ's own threads exchange these heartbeats, so neither the GIL nor a disk delays them.
        socket.heartbeat_ivl, socket.heartbeat_timeout = 200, 800
        socket.handshake_ivl = 2000
        return socket

    def _endpoint(self, address: str) -> str:
        host = address.rpartition(":")[0].strip("[]")
        if not self._keys and host != "localhost" and not _is_loopback(host):
            raise ValueError(f"{address} is not a loopback address, so it needs the cluster's keys")
        return f"tcp://{address}"

    def sockets(self) -> list[zmq.Socket[bytes]]:
        """To be polled for input; then call receive()."""
        return [self._receiver, *([self._doorman] if self._doorman else [])]

    def connect(self, replica: int, address: str) -> None:
        """Set a replica's address. A host name is resolved again at each attempt to connect."""
        if self._addresses.get(replica) == address:
            return
        endpoint = self._endpoint(address)
        self.forget(replica)
        for kind in _decode:
            sender = self._senders[replica, kind] = self._socket(zmq.DEALER)
            sender.immediate = True                          # queue nothing for a disconnected node
            sender.sndhwm = FRAMES_WAITING_MAX if kind == CONSENSUS else 2 * PIECES_ASKED
            sender.reconnect_ivl, sender.reconnect_ivl_max = 50, 1000
            if self._keys:
                sender.curve_serverkey = sender.curve_publickey = self._keys.public
                sender.curve_secretkey = self._keys.secret
            if kind == CONSENSUS:
                self._monitors[replica] = sender.get_monitor_socket(
                    zmq.EVENT_HANDSHAKE_SUCCEEDED | zmq.EVENT_DISCONNECTED)
            sender.connect(endpoint)
        self._addresses[replica] = address

    def forget(self, replica: int) -> None:
        self._addresses.pop(replica, None)
        if monitor := self._monitors.pop(replica, None):
            monitor.close()
        self._there.discard(replica)
        for kind in _decode:
            if sender := self._senders.pop((replica, kind), None):
                sender.disable_monitor()
                sender.close()

    def there(self) -> set[int]:
        """The replicas that have been connected without interruption since the last call. Their processes are alive,
        even if they are silent."""
        there = set(self._there)
        for replica, monitor in self._monitors.items():
            while monitor.poll(0):
                if recv_monitor_message(monitor)["event"] == zmq.EVENT_DISCONNECTED:
                    there.discard(replica)
                    self._there.discard(replica)
                else:
                    self._there.add(replica)
        return there

    def send(self, messages: list[AnyMessage]) -> list[int]:
        """Send each message to its recipient. Return the replicas that were not reached."""
        packed: dict[int, list[AnyMessage]] = {}
        for message in messages:
            packed.setdefault(message.to, []).append(message)
        return [replica for replica, batch in packed.items() if not self._send(replica, CONSENSUS, encode(batch))]

    def send_checkpoint_message(self, message: CheckpointMessage) -> None:
        """The message may be dropped; the receiver of the checkpoint then asks again."""
        self._send(message.to, CHECKPOINTS, encode([message]))

    def _send(self, replica: int, kind: bytes, body: bytes) -> bool:
        sender = self._senders.get((replica, kind))
        if sender is not None:
            with suppress(zmq.Again):
                sender.send(b"%b%b%b" % (self._head, kind, body), zmq.NOBLOCK)
                return True
        return False

    def receive(self) -> Iterator[AnyMessage | CheckpointMessage]:
        """The received messages, up to FRAMES_A_TURN frames; the rest waits for the next call."""
        if self._doorman:
            self._let_in(self._doorman)
        for _ in range(FRAMES_A_TURN):
            try:
                frame = self._receiver.recv_multipart(zmq.NOBLOCK)[-1]
            except zmq.Again:
                return
            try:
                decode = _decode.get(frame[HEAD_BYTES:HEAD_BYTES + 1])
                if decode is None or frame[:HEAD_BYTES] != self._head:
                    raise msgspec.DecodeError("of another cluster or version")
                messages = decode(memoryview(frame)[HEAD_BYTES + 1:])
            except (msgspec.DecodeError, UnicodeDecodeError):
                self.refused += 1
                continue
            yield from messages

    def _let_in(self, doorman: zmq.Socket[bytes]) -> None:
        """RFC 27: version, request, domain, address, identity, mechanism, then the key that the client has proved."""
        assert self._keys is not None
        while doorman.poll(0):
            version, request, _, _, _, mechanism, *credentials = doorman.recv_multipart()
            is_one = mechanism == b"CURVE" and credentials == [z85.decode(self._keys.public)]
            code, text = (b"200", b"OK") if is_one else (b"400", b"not a node of this cluster")
            doorman.send_multipart([version, request, code, text, b"", b""])

    def close(self) -> None:
        for replica in list(self._addresses):
            self.forget(replica)
        self._context.destroy(linger=0)


def _is_loopback(host: str) -> bool:
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return False
