"""The requests of the protocol. Parts of transactions and requests for rows are the storage's bytes
(core/storage/sharding/messages.py)."""

from __future__ import annotations

import struct
from typing import Annotated

from msgspec import Meta, Struct

from phantomdb.cluster.messages import Number
from phantomdb.cluster.transactions.requests import Method
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.sharding.router import Return, Step

_NAME = struct.Struct(">QIQ")  # of a transaction: snapshot, coordinator, a number; old ones sort first
Name = Annotated[bytes, Meta(min_length=_NAME.size, max_length=_NAME.size)]
COMMIT_S = 30.0  # how long an entry may wait for a majority that is slow, but there
HELD_UP_S = 5.0  # how long a coordinator that is connected may be silent


def name_of(snapshot: int, node: int, number: int) -> bytes:
    return _NAME.pack(snapshot, node, number)


def snapshot_of(name: bytes) -> int:
    return int(_NAME.unpack(name)[0])


def coordinator_of(name: bytes) -> int:
    return int(_NAME.unpack(name)[1])


class Moved(PhantomError):
    """TreesMoved on its way to the coordinator."""

    code, advice = "trees_moved", "the group no longer has these rows"


class _Message(Struct, frozen=True, array_like=True, gc=False):
    pass


class Tick(_Message, frozen=True):
    """A moment, and a room of timestamps after it in which only groups stamp."""

    ts: Number = 0  # 0: it has no room, as nothing is spread
    index: Number = 0  # an entry of the root that is committed; the next one comes after the room
    term: Number = 0  # of the root's leader


class Claims(_Message, frozen=True):
    """What a transaction holds in one group before its commit."""

    holder: Number
    token: Number  # from the answer to its last Settle there; 0: none


class Read(_Message, frozen=True):
    group: int
    request: bytes


class Settle(_Message, frozen=True):
    group: int
    part: bytes
    claims: Claims
    step: Step = Step()


class Settled(_Message, frozen=True):
    outcome: int  # as of TransactionCore.settle()
    token: Number  # differs each time that a group begins to hold claims for the transaction
    can_give_back: bool = False  # not so in version 0.2.0


class GiveBack(_Message, frozen=True):
    group: int
    given: Return


class Release(_Message, frozen=True):
    group: int
    holder: Number
    token: Number = 0  # the answer says whether these claims were still there; 0: it need not


class Prepare(_Message, frozen=True):
    group: int
    name: Name
    part: bytes
    tick: Tick
    claims: Claims | None
    anchor: int
    is_piece: bool  # of a large transaction: more will come


class Commit(_Message, frozen=True):
    group: int
    name: Name
    part: bytes
    tick: Tick
    claims: Claims | None
    above: Number  # the newest of its prepares
    root_part: bytes | None  # what it has read in the root, unless that is the anchor
    term: Number  # of the root, which must not have ended


class Stamp(_Message, frozen=True):
    """The timestamp of an entry, and a tick with which a node's replica of the root is complete up to it."""

    ts: Number
    tick: Tick


class Finish(_Message, frozen=True):
    group: int
    name: Name
    outcome: Stamp  # timestamp 0: it is aborted


class Resolve(_Message, frozen=True):
    group: int
    name: Name


class Resolved(_Message, frozen=True):
    outcome: Stamp
    is_certain: bool  # False: it is so old that its commit may have been swept away


class Trees(_Message, frozen=True):
    group: int
    count: Number  # as the asker's map has it


class Open(_Message, frozen=True):
    """Transactions of one coordinator; the answer has those that it still works on."""

    names: list[Name]
    holders: list[Number]


class Horizon(_Message, frozen=True):
    oldest: Number  # snapshot in the cluster; 0: not known yet
    tick: Tick  # the newest


TICK = Method("tick", bool, Tick, timeout_s=1.0, is_repeatable=True)  # (whether it needs a room)
READ = Method("read", Read, bytes, is_repeatable=True)
SETTLE = Method("settle", Settle, Settled, is_repeatable=True)
LOCK = Method("lock", Settle, Settled, is_repeatable=True)
GIVE_BACK = Method("give_back", GiveBack, bool, is_repeatable=True)
RELEASE = Method("release", Release, bool, is_repeatable=True)
PREPARE = Method("prepare", Prepare, Stamp, timeout_s=COMMIT_S)
COMMIT = Method("commit", Commit, Stamp, timeout_s=COMMIT_S)
FINISH = Method("finish", Finish, bool, timeout_s=COMMIT_S, is_repeatable=True)
RESOLVE = Method("resolve", Resolve, Resolved, is_repeatable=True)
PREPARED = Method("prepared", Trees, list[Name], is_repeatable=True)
OPEN = Method("open", Open, Open, timeout_s=HELD_UP_S)
HORIZON = Method("horizon", int, Horizon, is_repeatable=True)  # (the node's oldest snapshot)
