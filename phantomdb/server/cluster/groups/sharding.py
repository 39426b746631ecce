"""`cluster spread`. The command only commits the first map. Whoever leads the root does the rest, by the map's phase.

founding      the nodes make their replicas, and these elect the leaders that the map names
rewriting     the tables that were declared with PARTITION BY HASH before move into the groups
spread        all is done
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
from phantomdb.cluster.members import FORMAT_OF_GROUPS, node_of
from phantomdb.core.errors import InvalidArgument, PhantomError, RetryableConflict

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
    """`rewrite` moves the declared tables that are still in the root, and tells its argument before each one the name,
    how many are done, and how many there are. It may be called again after any interruption."""

    def __init__(self, groups: GroupManager, rewrite: Rewrite) -> None:
        self._groups, self._rewrite = groups, rewrite
        self._thread: threading.Thread | None = None
        self._rewritten = "", 0, 0
        self._problem = ""

    def ask(self, copies: int | None) -> Progress:
        """For the root's leader: begin, unless that has happened; say how far it has come. Raises InvalidArgument."""
        known = self._groups.refresh()
        if not known.groups:
            with suppress(RetryableConflict):  # the same command, from somebody else
                self._groups.change(self._first_map(placement.COPIES[0] if copies is None else copies))
            known = self._groups.refresh()
        if copies not in (None, known.copies):
            raise InvalidArgument(f"this cluster is spread already, with {known.copies} replicas of each group")
        progress = Progress(known.phase, len(known.groups), known.copies, problem=self._problem)
        if known.phase == "founding":
            progress.done, progress.total = self._founded(known), len(known.groups)
        elif known.phase == "rewriting":
            progress.table, progress.done, progress.total = self._rewritten
        return progress

    def _first_map(self, copies: int) -> GroupMap:
        node = self._groups.node
        members = node.raft.members
        if type(copies) is not int or copies not in placement.COPIES:
            raise InvalidArgument(f"a group has 3 or 5 replicas, not {copies!r}")
        if members.format < FORMAT_OF_GROUPS:
            raise InvalidArgument(
                "the cluster still uses the format of an older version: upgrade all nodes, then run "
                "phantomdb cluster finalize"
            )
        if len(members.all) < copies:
            raise InvalidArgument(
                f"{copies} replicas take {copies} nodes, and this cluster has {len(members.all)}: let more join first"
            )
        others = [other for other in members.all if other != node.number]
        if silent := [str(other) for other in others if other not in node.there]:
            raise InvalidArgument(f"these nodes do not answer: {', '.join(silent)}. Start them first, or remove them")
        first = placement.first_map([*others, node.number], copies)  # the root's leader has other work
        zones = self._groups.view().zones
        return balancer.kept_apart(first, {other: zones.get(other, "") for other in members.all})

    def _founded(self, known: GroupMap) -> int:
        """How many groups have the leader that they should have; any leader counts if that node is down or unfit."""
        node = self._groups.node
        leaders, fit = self._groups.reports.of_leaders(), {*node.there, node.number} - node.unfit
        return sum(
            group.number in leaders
            and (node_of(leaders[group.number].replica) == group.leader or group.leader not in fit)
            for group in known.groups
        )

    def tick(self) -> None:
        """For the root's leader, several times a second. Raises the errors of a commit."""
        known = self._groups.map
        if known.groups and known.phase == "founding" and self._founded(known) == len(known.groups):
            known = self._groups.change(replace(known, phase="rewriting"))
        if known.phase == "rewriting" and not (self._thread and self._thread.is_alive()):
            self._thread = threading.Thread(target=self._finish, name="phantomdb-spread", daemon=True)
            self._thread.start()

    def _finish(self) -> None:
        try:
            self._rewrite(self._note)
            self._groups.change(replace(self._groups.refresh(), phase="spread"))
        except PhantomError as error:
            if str(error) != self._problem:
                log.warning("cluster", extra={"facts": {"spreading_waits": str(error)}})
            self._problem = str(error)
        else:
            self._problem = ""

    def _note(self, table: str, done: int, total: int) -> None:
        self._rewritten = table, done, total
