"""What moves between nodes, how far it is, and what holds it up; and the commands that move something."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Literal

from msgspec import Struct

from phantomdb.cluster.groups import admin_commands, balancer
from phantomdb.cluster.groups.map import Group, GroupMap
from phantomdb.cluster.members import node_of
from phantomdb.core.errors import InvalidArgument, RetryableConflict

if TYPE_CHECKING:
    from phantomdb.cluster.groups.manager import GroupManager
    from phantomdb.cluster.groups.view import View

ADMIN_COMMANDS: dict[str, Callable[..., GroupMap]] = {
    "drain": admin_commands.drain,
    "cancel_drain": admin_commands.cancel_drain,
    "move": admin_commands.move,
    "lead": admin_commands.lead,
    "balance": admin_commands.balance,
}
REPORT_S, PAUSE_S = 2.5, 0.05  # within the first, every node that is up has reported


class Move(Struct):
    """A replica on its way. `source` is null if the group lacks one, `target` if it only loses one. About `copied` of
    `bytes` have arrived."""

    group: int
    source: int | None
    target: int | None
    copied: int
    bytes: int


class Split(Struct):
    """`group` gives the upper half of its hash slots to `new_group`. `step`: waiting, for a moment at which no
    transaction holds anything in it; electing, the new group's replicas are made and elect a leader."""

    group: int
    new_group: int
    step: Literal["waiting", "electing"]


class Balance(Struct):
    """`steps`: the moves and splits under way, and those and the changes of leaders that will follow. `waits`: what
    holds them up, in words. `is_at_rest`: nothing moves, and nothing will until something happens."""

    is_paused: bool
    replace_after_s: float
    draining: list[int]
    moves: list[Move]
    splits: list[Split]
    steps: int
    waits: list[str]
    is_at_rest: bool


def run_command(groups: GroupManager, name: str, *arguments: object) -> None:
    """Commit the change of the map that a command asks for; the cluster does the rest. Only for the root's leader.
    Raises InvalidArgument if the command cannot be carried out."""
    deadline = time.monotonic() + REPORT_S
    while True:
        group_map, view = groups.refresh(), groups.view()
        try:
            if (changed := ADMIN_COMMANDS[name](group_map, view, *arguments)) != group_map:
                groups.change(changed)
            return
        except RetryableConflict:  # with a step of the balancer
            if time.monotonic() > deadline:
                raise
        except InvalidArgument:
            # A node that has just joined, or a group that is just changing its leader, is no reason to refuse.
            is_known = len(view.led) == len(group_map.groups) and all(
                view.answers(node)
                for node in view.silent_s
                if node in groups.node.connected or node not in groups.reports.last()
            )
            if is_known or not group_map.groups or time.monotonic() > deadline:
                raise
        time.sleep(PAUSE_S)


def seen(groups: GroupManager, group_map: GroupMap) -> Balance:
    """Return what is moving, and what holds it up."""
    view = groups.view()
    moves = [move for group in group_map.groups for move in _moves(groups, group, view)]
    handing_over = sum(
        groups.leader(group.number) != group.leader and group.leader in map(node_of, view.sound(group))
        for group in group_map.groups
        if view.is_stable(group)
    )
    splits = [
        Split(group.parent, group.number, "electing")
        if group.is_new
        else Split(group.number, group.number + group.hash_slot_count // 2, "waiting")
        for group in group_map.groups
        if group.is_new or group.is_splitting
    ]
    steps = len(moves) + len(splits) + handing_over + sum(1 for _ in balancer.steps_ahead(group_map, view))
    waits = [
        *_waits(group_map, view, moves),
        *(
            f"node {node} cannot hold a shard: {report.problem}"
            for node, report in groups.reports.recent().items()
            if report.problem
        ),
        *(
            f"the {'split' if report.is_split_held_up else 'change of leader'} of shard {group} waits for open "
            "transactions that have written or locked its rows"
            for group, report in groups.reports.of_leaders().items()
            if report.is_split_held_up or report.is_hand_over_held_up
        ),
    ]
    return Balance(
        group_map.is_paused,
        group_map.replace_after_s,
        [*group_map.draining],
        moves,
        splits,
        steps,
        waits,
        not steps and (group_map.is_paused or balancer.is_calm(group_map, view)),
    )


def _moves(groups: GroupManager, group: Group, view: View) -> Iterator[Move]:
    led = view.led.get(group.number)
    size = led.bytes if led else 0
    joining = [replica for replica in group.replicas if led and replica not in led.members.voters]
    sources = [*map(node_of, group.leaving)]
    for replica in joining:
        report = groups.reports.of_replica(group.number, replica)
        copied, total = (0, size) if report is None else report.copying or (min(report.bytes, size), size)
        yield Move(group.number, sources.pop() if sources else None, node_of(replica), copied, total)
    for source in sources:
        yield Move(group.number, source, None, size, size)


def _waits(group_map: GroupMap, view: View, moves: list[Move]) -> Iterator[str]:
    holders = {node_of(replica) for group in group_map.groups for replica in group.replicas}
    for node, silent_s in sorted(view.silent_s.items()):
        if silent_s and any(move.target == node for move in moves):
            yield (
                f"node {node} does not answer; the move to it is given up after "
                f"{min(balancer.GIVE_UP_S, group_map.replace_after_s):g} s"
            )
        elif silent_s and not view.is_dead(group_map, node):
            yield (
                f"node {node} does not answer; after {group_map.replace_after_s:g} s "
                + ("its replicas are replaced" if node in holders else "the others even out without it")
            )
    if stopped := [
        group.number
        for group in group_map.groups
        if group.number not in view.led and not (group.is_new and all(map(view.answers, group.nodes)))
    ]:
        yield f"nothing can move without a leader in {_groups(stopped)}"
    if homeless := [
        group.number
        for group in group_map.groups
        if not balancer.places(group_map, view, group)
        and (
            len(group.replicas) < group_map.copies
            or any(node in group_map.draining or view.is_dead(group_map, node) for node in map(node_of, group.replicas))
        )
        and not group.leaving
    ]:
        yield f"no node is free for a replica of {_groups(homeless)}; let another one join"


def _groups(numbers: list[int]) -> str:
    return f"shard{'s' if len(numbers) > 1 else ''} {', '.join(map(str, numbers))}"
