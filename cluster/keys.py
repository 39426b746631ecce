"""The keys that encrypt the traffic between nodes, and the stages in which new ones replace them.

    stage      a node listens with     and connects with
    OFFERED    the previous keys       either
    USED       the newest keys         either
    DONE       the newest keys         the newest keys

A stage begins when all nodes have the one before it on disk (key_renewal.py), so any two nodes can talk at any moment.
"""

from __future__ import annotations

from enum import IntEnum
from typing import NamedTuple

import zmq
from msgspec import Struct

from phantomdb.cluster.messages import Number

KEY_CHARACTERS = 40


class Keys(NamedTuple):
    """A CURVE key pair that every node of a cluster has, as zmq.curve_keypair() makes it."""

    public: bytes
    secret: bytes

    def is_pair(self) -> bool:
        try:
            return len(self.secret) == KEY_CHARACTERS and zmq.curve_public(self.secret) == self.public
        except zmq.ZMQError:
            return False


class Stage(IntEnum):
    OFFERED = 1
    USED = 2
    DONE = 3


class KeySet(Struct, frozen=True):
    """A node's keys. Stored and sent: new fields have a default."""

    newest: Keys
    generation: Number = 0  # how many renewals have begun
    stage: Stage = Stage.DONE
    previous: Keys | None = None

    def __post_init__(self) -> None:
        if (self.previous is None) != (self.stage is Stage.DONE) or not all(keys.is_pair() for keys in self.all):
            raise ValueError("the keys between nodes are not valid")

    @property
    def all(self) -> tuple[Keys, ...]:
        """The key pairs in use. The pair to listen with comes first."""
        if self.previous is None:
            return (self.newest,)
        return (self.previous, self.newest) if self.stage is Stage.OFFERED else (self.newest, self.previous)

    @property
    def rank(self) -> tuple[int, Stage, bytes]:
        """The order of key sets: a higher one replaces a lower. The public key breaks the tie when two leaders have
        each offered new keys."""
        return self.generation, self.stage, self.newest.public

    def next(self) -> KeySet:
        """Return the next stage; after the last stage, an offer of new keys."""
        if self.stage is Stage.DONE:
            return KeySet(Keys(*zmq.curve_keypair()), self.generation + 1, Stage.OFFERED, self.newest)
        if self.stage is Stage.OFFERED:
            return KeySet(self.newest, self.generation, Stage.USED, self.previous)
        return KeySet(self.newest, self.generation)


class KeyMessage(Struct, frozen=True, array_like=True):
    """The keys that the sender has on its disk. It passes only between a leader and its members."""

    sender: Number
    to: Number
    keys: KeySet
