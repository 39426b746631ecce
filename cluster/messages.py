"""The messages between replicas.

Messages may be lost, repeated, delayed and reordered, so each is self-contained. They are encoded as MessagePack arrays
that begin with the message's tag, and `decode` checks types, ranges and members. New fields come last and have a
default, so that neighbouring versions understand each other.
"""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import Meta, Struct

from phantomdb.cluster.log import Section

Number = Annotated[int, Meta(ge=0, le=(1 << 63) - 1)]
TERMS_MAX = 64  # how many of a log's newest terms a Refusal lists


class Message(Struct, frozen=True, array_like=True):
    """`term` is the sender's, except in a pre-vote, where it is the term that the candidate would begin."""

    sender: Number
    to: Number  # a replica, not a machine: messages for the machine's former replica are dropped
    term: Number


class VoteRequest(Message, frozen=True, array_like=True, tag=1):
    last: Number  # the candidate's newest entry
    last_term: Number
    pre_vote: bool = False  # only asks whether the vote would be granted
    is_transfer: bool = False  # the leader itself has asked the candidate to take over


class VoteReply(Message, frozen=True, array_like=True, tag=2):
    granted: bool
    pre_vote: bool = False


class Heartbeat(Message, frozen=True, array_like=True, tag=3):
    round: Number
    committed: Number
    match: Number = 0  # the newest entry that the follower has acknowledged
    match_term: Number = 0
    last: Number = 0  # the leader's newest entry
    is_quiet: bool = False  # the next heartbeat may take Settings.quiet_s


class HeartbeatReply(Message, frozen=True, array_like=True, tag=4):
    round: Number  # 0 from a replica that knows a later term
    went_back: bool = False  # its log lacks the heartbeat's `match`


class Append(Message, frozen=True, array_like=True, tag=5):
    """Entries that follow `after`: perhaps a mark, then data of the same section. With neither, it asks whether the
    follower has `after`."""

    after: Number
    after_term: Number
    last: Number  # the last entry here; `after` when there is none
    committed: Number
    mark: Section | None = None
    data: bytes = b""


class AppendReply(Message, frozen=True, array_like=True, tag=6):
    last: Number  # the follower's log matches the leader's up to here, and is on disk


class Refusal(Message, frozen=True, array_like=True, tag=7):
    """The follower does not have `after`. `terms` lists its last entry of each term, newest first. From that the leader
    finds where the logs diverge: they agree up to the earlier of their ends in the newest common term."""

    after: Number
    terms: Annotated[tuple[tuple[Number, Number], ...], Meta(max_length=TERMS_MAX)]


class Behind(Message, frozen=True, array_like=True, tag=8):
    """The leader cannot send the entries up to `start`: its log begins there, or a compaction has removed a large value
    of the next one. A follower that lacks them has to fetch a checkpoint."""

    start: Number


class TakeOver(Message, frozen=True, array_like=True, tag=9):
    """Tells the recipient to campaign: the leader has stopped taking commits, and the recipient has all of them."""

    wait_s: float = 0.0  # before it does, until the read leases of followers have ended


class Gone(Message, frozen=True, array_like=True, tag=10):
    """Tells the recipient that the group has removed it, by a committed change."""


class ReadRequest(Message, frozen=True, array_like=True, tag=11):
    """Asks which entry a follower must apply to see all that was committed before this request."""

    number: Number


class ReadReply(Message, frozen=True, array_like=True, tag=12):
    number: Number
    index: Number


AnyMessage = (
    VoteRequest
    | VoteReply
    | Heartbeat
    | HeartbeatReply
    | Append
    | AppendReply
    | Refusal
    | Behind
    | TakeOver
    | Gone
    | ReadRequest
    | ReadReply
)

encode = msgspec.msgpack.Encoder().encode
decode = msgspec.msgpack.Decoder(AnyMessage).decode  # raises msgspec.DecodeError, or its ValidationError
