"""Puts the messages between nodes into frames. A subclass carries these: ../transport.py, or the simulator.

The groups of sharded tables share the connections, and their messages of one turn share a frame (frames.py). A frame
of requests has the sender's number, 4 bytes, and then whatever the node's service has given.

A frame for a node to which the link is cut goes by way of others (routes.py), on the same kind of connection.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterable, Sequence
from functools import partial

import msgspec

from phantomdb.cluster._ext import decode_request
from phantomdb.cluster.checkpoints import CheckpointMessage
from phantomdb.cluster.frames import (
    GroupCheckpointMessage,
    GroupMessage,
    LinkStates,
    Received,
    Relayed,
    Report,
    Request,
)
from phantomdb.cluster.keys import KeyMessage
from phantomdb.cluster.members import node_of
from phantomdb.cluster.messages import AnyMessage, Append, encode
from phantomdb.cluster.pieces import PIECE_BYTES, WHOLE_BYTES_MAX
from phantomdb.cluster.runtime.routes import Routes

CONSENSUS, CHECKPOINTS, KEYS = b"c", b"p", b"k"
GROUPS, GROUP_CHECKPOINTS, REPORTS, REQUESTS = b"g", b"h", b"s", b"r"
LINKS, RELAYED = b"l", b"d"
SHARED_BYTES = 1 << 20  # of entries of several groups in one frame
CALM_S = 0.5  # between looks at the connections, while all are up and have nothing to send
_SENDER = struct.Struct("<I")

DECODERS: dict[bytes, Callable[[memoryview | bytearray], Sequence[Received]]] = {
    CONSENSUS: msgspec.msgpack.Decoder(list[AnyMessage]).decode,
    CHECKPOINTS: msgspec.msgpack.Decoder(list[CheckpointMessage]).decode,
    KEYS: msgspec.msgpack.Decoder(list[KeyMessage]).decode,
    GROUPS: msgspec.msgpack.Decoder(list[GroupMessage]).decode,
    GROUP_CHECKPOINTS: msgspec.msgpack.Decoder(list[GroupCheckpointMessage]).decode,
    REPORTS: msgspec.msgpack.Decoder(list[Report]).decode,
    LINKS: msgspec.msgpack.Decoder(list[LinkStates]).decode,
    RELAYED: msgspec.msgpack.Decoder(list[Relayed]).decode,
    REQUESTS: partial(decode_request, Request),
}


class Messaging:
    """For the node's loop."""

    refused: int  # frames that were malformed

    def begin(self, node: int) -> None:
        """Set the number of this node."""
        self.node, self.routes = node, Routes(node)

    def send(self, messages: list[AnyMessage]) -> list[int]:
        """Send each message to its recipient. Return the replicas for which entries were dropped."""
        control: dict[int, list[AnyMessage]] = {}
        entries = []
        for message in messages:
            if type(message) is Append:
                entries.append(message)
            else:
                control.setdefault(message.to, []).append(message)
        for replica, batch in control.items():
            self._control(replica, CONSENSUS, encode(batch))
        return [message.to for message in entries if not self._bulk(message.to, CONSENSUS, encode([message]))]

    def send_checkpoint_message(self, message: CheckpointMessage) -> None:
        """The message may be dropped; the receiver of the checkpoint then asks again."""
        self._bulk(message.to, CHECKPOINTS, encode([message]))

    def send_key_message(self, message: KeyMessage) -> None:
        self._control(message.to, KEYS, encode([message]))

    def send_of_groups(self, messages: list[GroupMessage]) -> list[GroupMessage]:
        """Send each message to the node of its recipient. Return the entries that were dropped."""
        if len(messages) == 1:  # the usual case, as most groups have nothing to say in most passes
            message = messages[0].message
            if type(message) is Append:
                return [] if self._bulk(node_of(message.to), GROUPS, encode(messages)) else messages
            self._control(node_of(message.to), GROUPS, encode(messages))
            return []
        control: dict[int, list[GroupMessage]] = {}
        bulk: list[tuple[int, list[GroupMessage]]] = []
        last_of: dict[int, tuple[list[GroupMessage], int]] = {}  # by node: its last frame of entries, and the size
        for wrapped in messages:
            message = wrapped.message
            node = node_of(message.to)
            if type(message) is Append:
                batch, size = last_of.get(node) or ([], 0)
                if not batch or size + len(message.data) > SHARED_BYTES:
                    batch, size = [], 0
                    bulk.append((node, batch))
                batch.append(wrapped)
                last_of[node] = batch, size + len(message.data)
            else:
                control.setdefault(node, []).append(wrapped)
        for node, batch in control.items():
            self._control(node, GROUPS, encode(batch))
        return [wrapped for node, batch in bulk if not self._bulk(node, GROUPS, encode(batch)) for wrapped in batch]

    def send_group_checkpoint_message(self, group: int, message: CheckpointMessage) -> None:
        self._bulk(node_of(message.to), GROUP_CHECKPOINTS, encode([GroupCheckpointMessage(group, message)]))

    def send_report(self, report: Report) -> None:
        """Send this node's report to all other nodes."""
        body = encode([report])
        for node in self._nodes():
            self._control(node, REPORTS, body)

    def send_request(self, node: int, body: bytes) -> bool:
        """Send a frame to another node's service. Return False if the frame was certainly dropped; True promises
        nothing."""
        body = _SENDER.pack(self.node) + body
        if len(body) <= PIECE_BYTES:
            return self._control(node, REQUESTS, body)
        return len(body) <= WHOLE_BYTES_MAX - PIECE_BYTES and self._bulk(node, REQUESTS, body)

    def _control(self, node: int, kind: bytes, body: bytes) -> bool:
        if path := self.routes.detours.get(node):
            return self._pass_on(Relayed(path, kind, body, False), path[1])
        return self._send_control(node, kind, body)

    def _bulk(self, node: int, kind: bytes, body: bytes) -> bool:
        if path := self.routes.detours.get(node):
            return self._pass_on(Relayed(path, kind, body, True), path[1])
        return self._send_bulk(node, kind, body)

    # ---- around cut links ------------------------------------------------------------------------

    def reachable(self, now: float) -> set[int]:
        """Return the nodes that have been connected since the last call, or on the same detour. Call it at each
        tick."""
        reachable = self.routes.update(self.connected(), now)
        for node, states in self.routes.take_news():
            self._send_control(node, LINKS, encode([states]))
        return reachable

    def relay(self, relayed: Relayed) -> Sequence[Received]:
        """Pass a frame on, or return its messages if it is for this node."""
        path = relayed.path
        if self.node in path[:-1]:
            node = path[path.index(self.node) + 1]
            if not self._pass_on(relayed, node) and relayed.kind == REQUESTS:
                self.routes.note_loss(node)
        elif self.routes.is_current(path):
            try:
                return DECODERS[relayed.kind](memoryview(relayed.body))
            except (KeyError, ValueError, msgspec.DecodeError):
                self.refused += 1
        return ()

    def _pass_on(self, relayed: Relayed, node: int) -> bool:
        return (self._send_bulk if relayed.is_bulk else self._send_control)(node, RELAYED, encode([relayed]))

    # ---- what a subclass does; Transport says more -----------------------------------------------

    @property
    def is_calm(self) -> bool:
        return False

    def arriving(self) -> dict[int, int]:
        return {}

    def connect(self, replica: int, address: str) -> None:
        raise NotImplementedError

    def forget(self, replica: int) -> None:
        raise NotImplementedError

    def connected(self) -> set[int]:
        raise NotImplementedError

    def receive(self) -> list[Received]:
        raise NotImplementedError

    def _nodes(self) -> Iterable[int]:
        raise NotImplementedError

    def _send_control(self, node: int, kind: bytes, body: bytes) -> bool:
        raise NotImplementedError

    def _send_bulk(self, node: int, kind: bytes, body: bytes) -> bool:
        raise NotImplementedError
