"""What nodes send each other for sharded tables, from format 2 on. The root's messages (messages.py) travel bare."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

from phantomdb.cluster.checkpoints import CheckpointMessage
from phantomdb.cluster.keys import KeyMessage
from phantomdb.cluster.members import Members
from phantomdb.cluster.messages import AnyMessage, Number

HASH_SLOT_COUNT = 32  # over which the keys of sharded tables are hashed; also the most groups
GroupNumber = Annotated[int, Meta(ge=0, lt=HASH_SLOT_COUNT)]


class GroupMessage(Struct, frozen=True, array_like=True):
    group: GroupNumber
    message: AnyMessage


class GroupCheckpointMessage(Struct, frozen=True, array_like=True):
    group: GroupNumber
    message: CheckpointMessage


class Request(Struct, frozen=True):
    """A frame of the node's Service (node.py), with requests and answers. The transport does not decode it."""

    sender: int
    body: memoryview


class ReplicaReport(Struct, frozen=True, array_like=True):
    """A replica as its own node sees it. New fields come last and have a default."""

    group: GroupNumber
    replica: Number
    is_lost: bool = False  # its folder is gone or its store has failed, and it needs a successor
    term: Number = 0
    bytes: Number = 0  # of tables, values and memtables
    requests: Number = 0  # served since the node started
    requests_per_s: float = 0.0
    differs: bool = False  # only from the leader: the replicas' data differs, and none has a majority
    members: Members | None = None  # only from the leader: the committed members
    current: tuple[Number, ...] = ()  # only from the leader: the replicas that take its new entries, itself included
    copying: tuple[Number, Number] | None = None  # bytes of a checkpoint: those that have arrived, and all
    split: tuple[Number, Annotated[int, Meta(ge=1, lt=HASH_SLOT_COUNT)]] | None = (
        None  # the last split: its entry, and how many hash slots the group kept
    )
    is_split_held_up: bool = False  # only from the leader: open transactions have long delayed a split
    is_hand_over_held_up: bool = False  # the same for a change of leader


class Report(Struct, frozen=True, array_like=True):
    """The replicas that a node holds and leads. Each node sends its report to all others every few seconds, and at once
    when it begins to lead a group."""

    sender: Number
    map_version: Number
    replicas: Annotated[tuple[ReplicaReport, ...], Meta(max_length=HASH_SLOT_COUNT)]
    root_bytes: Number = 0
    problem: str = ""  # why the node cannot make or remove a replica


class LinkState(Struct, frozen=True, array_like=True):
    """The links of one node (runtime/routes.py)."""

    version: Number
    links: dict[Number, Number]  # by neighbour: the version since which the link has been up
    missed: tuple[Number, ...] = ()  # the nodes to which it has had no link for long enough to take a detour


class LinkStates(Struct, frozen=True, array_like=True):
    sender: Number
    states: dict[Number, LinkState]  # by node


class Relayed(Struct, frozen=True, array_like=True):
    """A frame on its way around a cut link."""

    path: Annotated[tuple[Number, ...], Meta(min_length=3)]  # from its sender to its recipient
    kind: bytes
    body: bytes
    is_bulk: bool


Rare = CheckpointMessage | KeyMessage | GroupCheckpointMessage | Report | LinkStates
Received = AnyMessage | GroupMessage | Request | Relayed | Rare
