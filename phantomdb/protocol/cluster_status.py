"""The answer to the question "status" as a client receives it, for type checkers.

server/cluster/status.py makes the answer, and explains its members.
"""

from __future__ import annotations

from typing import TypedDict


class NodeStatus(TypedDict):
    node: int
    address: str | None
    http: str | None
    format: int | None
    role: str
    is_alive: bool
    silent_s: float | None
    lag_s: float | None
    problem: str | None
    compared_s: float | None
    zone: str | None
    fault: str | None
    app: str | None


class ReplicaStatus(TypedDict):
    node: int
    role: str
    bytes: int | None
    requests: int
    requests_per_s: float
    problem: str | None


class GroupStatus(TypedDict):
    group: int
    trees: int
    leader: int | None
    planned_leader: int
    survives: int | None
    replicas: list[ReplicaStatus]


class MoveStatus(TypedDict):
    group: int
    source: int | None
    target: int | None
    copied: int
    bytes: int


class SplitStatus(TypedDict):
    group: int
    new_group: int
    step: str


class BalanceStatus(TypedDict):
    is_paused: bool
    replace_after_s: float
    draining: list[int]
    moves: list[MoveStatus]
    splits: list[SplitStatus]
    steps: int
    waits: list[str]
    is_at_rest: bool


class ShardingStatus(TypedDict):
    phase: str
    copies: int
    survives: int | None
    groups: list[GroupStatus]
    balance: BalanceStatus


class ClusterStatus(TypedDict):
    cluster: str | None
    term: int
    leader: int | None
    survives: int | None
    format: int
    nodes: list[NodeStatus]
    spread: ShardingStatus | None
    cut_links: list[tuple[int, int]]
