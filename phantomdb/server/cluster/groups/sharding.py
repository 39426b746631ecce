"""`cluster shard`. The command only commits the first map. Whoever leads the root does the rest, by the map's phase.

founding      the nodes make their replicas, and these elect the leaders that the map names
rewriting     the tables that were declared with PARTITION BY HASH before move into the groups
spread        all is done, except for large tables that ALTER TABLE shards later: these move in the same way
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.cluster.groups import balancer, placement
from phantomdb.cluster.groups.map import GroupMap, Phase
from phantomdb.cluster.members import node_of
from phantomdb.core.errors import InvalidArgument, PhantomError, RetryableConflict
from phantomdb.core.storage.sharding import moves
from phantomdb.core.storage.snapshots import local_snapshot

if TYPE_CHECKING:
    from phantomdb.cluster.groups.manager import GroupManager

log = logging.getLogger("phantomdb.server")
Rewrite = Callable[[Callable[[str, int, int], None]], None]


class Progress(Struct):
    """`done` of `total` groups have their leaders, or tables have moved; `table` is moving. `problem`: why the last
    attempt failed; there will be another."""

    phase: Phase
    groups: int
    copies: int
    done: int = 0
    total: int = 0
    table: str = ""
    problem: str = ""


class Sharding:
    """Takes the cluster through the phases of `cluster shard`.

    `rewrite` moves the declared tables that are still in the root. Before each table it calls its argument with the
    table's name, how many are done, and how many there are. It may be called again after any interruption."""

    def __init__(self, groups: GroupManager, rewrite: Rewrite) -> None:
        self._groups, self._rewrite = groups, rewrite
        self._thread: threading.Thread | None = None
        self._rewritten = "", 0, 0
        self._problem = ""

    def ask(self, copies: int | None) -> Progress:
        """Begin to shard unless that has begun, and return the progress. Only for the root's leader. Raises
        InvalidArgument if the cluster cannot have that many `copies`."""
        group_map = self._groups.refresh()
        if not group_map.groups:
            with suppress(RetryableConflict):  # the same command, from somebody else
                self._groups.change(self._first_map(placement.COPIES[0] if copies is None else copies))
            group_map = self._groups.refresh()
        if copies not in (None, group_map.copies):
            raise InvalidArgument(f"this cluster is sharded already, with {group_map.copies} replicas of each shard")
        progress = Progress(group_map.phase, len(group_map.groups), group_map.copies, problem=self._problem)
        if group_map.phase == "founding":
            progress.done, progress.total = self._founded(group_map), len(group_map.groups)
        elif group_map.phase == "rewriting":
            progress.table, progress.done, progress.total = self._rewritten
        return progress

    def _first_map(self, copies: int) -> GroupMap:
        node = self._groups.node
        members = node.raft.members
        if type(copies) is not int or copies not in placement.COPIES:
            raise InvalidArgument(f"a shard has 3 or 5 replicas, not {copies!r}")
        if len(members.all) < copies:
            raise InvalidArgument(
                f"{copies} replicas take {copies} nodes, and this cluster has {len(members.all)}: let more join first"
            )
        others = [other for other in members.all if other != node.number]
        if silent := [str(other) for other in others if other not in node.connected]:
            raise InvalidArgument(f"these nodes do not answer: {', '.join(silent)}. Start them first, or remove them")
        first = placement.first_map([*others, node.number], copies)  # the root's leader has other work
        zones = self._groups.view().zones
        return balancer.across_zones(first, {other: zones.get(other, "") for other in members.all})

    def _founded(self, group_map: GroupMap) -> int:
        """How many groups have the leader that they should have; any leader counts if that node is down or unfit."""
        node = self._groups.node
        leaders, fit = self._groups.reports.of_leaders(), {*node.connected, node.number} - node.unfit
        return sum(
            group.number in leaders
            and (node_of(leaders[group.number].replica) == group.leader or group.leader not in fit)
            for group in group_map.groups
        )

    def tick(self) -> None:
        """Go on to the next phase when it is due. The root's leader calls this several times a second. Raises the
        errors of a commit."""
        group_map = self._groups.map
        if group_map.groups and group_map.phase == "founding" and self._founded(group_map) == len(group_map.groups):
            group_map = self._groups.change(replace(group_map, phase="rewriting"))
        if self._thread and self._thread.is_alive():
            return
        if group_map.phase == "rewriting" or self._has_moves():
            self._thread = threading.Thread(target=self._finish, name="phantomdb-spread", daemon=True)
            self._thread.start()

    def _has_moves(self) -> bool:
        engine = self._groups.node.root.store.engine
        if not engine.has_rules:
            return False
        with local_snapshot(engine, 0) as held:
            return bool(moves.pending(engine, held.timestamp))

    def _finish(self) -> None:
        try:
            self._rewrite(self._note)
            if (group_map := self._groups.refresh()).phase == "rewriting":
                self._groups.change(replace(group_map, phase="spread"))
        except PhantomError as error:
            if str(error) != self._problem:
                log.warning("cluster", extra={"facts": {"spreading_waits": str(error)}})
            self._problem = str(error)
        else:
            self._problem = ""

    def _note(self, table: str, done: int, total: int) -> None:
        self._rewritten = table, done, total
