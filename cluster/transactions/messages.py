"""The requests of the protocol. Parts of transactions and requests for rows are the storage's bytes
(core/storage/sharding/messages.py).

A Method's name is sent, and nodes of the previous release must know it. So some names differ from those in the code."""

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
    """HashSlotsMoved on its way to the coordinator."""

    code, advice = "trees_moved", "the shard no longer has these rows"


class _Message(Struct, frozen=True, array_like=True, gc=False):
    pass


class TimestampGrant(_Message, frozen=True):
    """A timestamp from the root's leader, and the range of timestamps after it, which only groups may use."""

    ts: Number = 0  # 0: the grant has no range, since nothing is sharded
    index: Number = 0  # an entry of the root that is committed; the next entry comes after the range
    term: Number = 0  # of the root's leader


class GrantAnswer(TimestampGrant, frozen=True):
    lease_s: float = 0.0  # of the asking node's lease on the root, counted from its request


class Intents(_Message, frozen=True):
    """Identifies the intents that a transaction holds in one group before its commit."""

    holder: Number
    token: Number  # from the answer to its last LockRequest there; 0: none


class Read(_Message, frozen=True):
    group: int
    request: bytes


class LockRequest(_Message, frozen=True):
    """Asks a group to validate and lock a statement's part, or to take explicit locks."""

    group: int
    part: bytes
    intents: Intents
    step: Step = Step()


class LockAnswer(_Message, frozen=True):
    outcome: int  # the result of TransactionCore.validate_and_lock()
    token: Number  # differs each time that a group begins to hold intents for the transaction


class GiveBack(_Message, frozen=True):
    group: int
    given: Return


class Release(_Message, frozen=True):
    group: int
    holder: Number
    token: Number = 0  # the answer says whether these intents were still there; 0: it need not


class Prepare(_Message, frozen=True):
    group: int
    name: Name
    part: bytes
    grant: TimestampGrant
    intents: Intents | None
    primary: int
    is_piece: bool  # of a large transaction: more will come


class Commit(_Message, frozen=True):
    group: int
    name: Name
    part: bytes
    grant: TimestampGrant
    intents: Intents | None
    above: Number  # the newest of its prepares
    root_part: bytes | None  # what it has read in the root, as far as `part` lacks that
    term: Number  # of the root, which must not have ended


class Stamp(_Message, frozen=True):
    """The timestamp of an entry, and a grant with which a node's replica of the root is complete up to it."""

    ts: Number
    grant: TimestampGrant


class ResolveIntents(_Message, frozen=True):
    """Tells a prepared group the outcome, so that it turns the intents into versions or discards them."""

    group: int
    name: Name
    outcome: Stamp  # timestamp 0: it is aborted


class CheckOutcome(_Message, frozen=True):
    """Asks the primary for a transaction's outcome. A transaction that is not committed by then is aborted."""

    group: int
    name: Name


class CheckedOutcome(_Message, frozen=True):
    outcome: Stamp
    is_certain: bool  # False: it is so old that its commit may have been swept away


class ListPrepared(_Message, frozen=True):
    """Asks a group for the names of its prepared transactions."""

    group: int
    count: Number  # of its hash slots, by the asker's map


class Open(_Message, frozen=True):
    """Asks a coordinator about its transactions. The answer has those that it still works on."""

    names: list[Name]
    holders: list[Number]


class Fenced(_Message, frozen=True):
    token: bytes  # empty: the cluster's format has none
    entry: TimestampGrant  # of the root, which has stored it


class Horizon(_Message, frozen=True):
    oldest: Number  # the oldest snapshot in the cluster; 0: not known yet
    grant: TimestampGrant  # the newest
    consumers: list[Number] = []  # their positions, ascending


# The request says whether a timestamp range is needed.
GRANT = Method("tick", bool, GrantAnswer, timeout_s=1.0, is_repeatable=True)
FENCE = Method("fence", int, Fenced, is_repeatable=True)  # the request: a group
READ = Method("read", Read, bytes, is_repeatable=True)
VALIDATE_AND_LOCK = Method("settle", LockRequest, LockAnswer, is_repeatable=True)
LOCK = Method("lock", LockRequest, LockAnswer, is_repeatable=True)
GIVE_BACK = Method("give_back", GiveBack, bool, is_repeatable=True)
RELEASE = Method("release", Release, bool, is_repeatable=True)
PREPARE = Method("prepare", Prepare, Stamp, timeout_s=COMMIT_S)
COMMIT = Method("commit", Commit, Stamp, timeout_s=COMMIT_S)
RESOLVE_INTENTS = Method("finish", ResolveIntents, bool, timeout_s=COMMIT_S, is_repeatable=True)
CHECK_OUTCOME = Method("resolve", CheckOutcome, CheckedOutcome, is_repeatable=True)
PREPARED = Method("prepared", ListPrepared, list[Name], is_repeatable=True)
OPEN = Method("open", Open, Open, timeout_s=HELD_UP_S)
HORIZON = Method("horizon", int, Horizon, is_repeatable=True)  # the request: the node's oldest snapshot
