"""The cluster's time of day: the median of its nodes' clocks, as one node has read them.

Each clock is kept as an *epoch*, its time of day less this machine's monotonic clock (core/support/clock.py). An epoch
stays the same while a clock only runs, so readings taken at different times can be compared, and setting one clock
never moves the cluster's time. A node whose own clock is the median uses it, and otherwise the others' time.

Among an even number of clocks the time that the node has used so far casts the deciding vote. After a start that is the
time that another node uses, or else that of the newest commit.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from statistics import median_low
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from phantomdb.cluster.members import Members

SECOND_NS = 1_000_000_000
SLACK_NS = SECOND_NS // 10  # by which a clock may differ from the others, and still be used
STEP_NS = SECOND_NS // 1000  # a larger change of the machine's epoch means that its clock was set
ASK_AGAIN_NS = SECOND_NS  # after its own clock was set, a node waits so long for the clocks of all others
KNOWN_NS = 150 * SECOND_NS  # a reading expires after this; each node is asked far more often


class Reading(NamedTuple):
    """Another node's clock was read between a question and its answer, so its epoch lies between two bounds."""

    earliest_ns: int
    latest_ns: int
    agreed_ns: int | None  # about the epoch that the node uses; None: it has none yet
    answered_ns: int

    def nearest(self, epoch_ns: int, slack_ns: int = 0) -> int:
        """The epoch that this reading allows, and that is closest to the given one."""
        return min(max(epoch_ns, self.earliest_ns - slack_ns), self.latest_ns + slack_ns)


class ClusterTime:
    """One thread calls update(). Any thread may call note(), and read the rest."""

    def __init__(self, node: int, now: Callable[[], float], machine_epoch: Callable[[], int]) -> None:
        self._node, self._now, self.machine_epoch = node, now, machine_epoch
        self.epoch_ns: int | None = None  # None: the cluster's time is not known yet
        self._own_ns = machine_epoch()
        self._set_at_ns: int | None = None  # when this machine's clock was last found to be set
        self._readings: dict[int, Reading] = {}

    @property
    def ahead_s(self) -> float:
        """How far this machine's clock is ahead of the cluster's time."""
        return 0.0 if self.epoch_ns is None else (self._own_ns - self.epoch_ns) / SECOND_NS

    def now_ns(self) -> int:
        return round(self._now() * SECOND_NS)

    def machine_s(self) -> float:
        return (self.now_ns() + self.machine_epoch()) / SECOND_NS

    def agreed_s(self) -> float | None:
        epoch_ns = self.epoch_ns
        return None if epoch_ns is None else (self.now_ns() + epoch_ns) / SECOND_NS

    def note(self, node: int, machine_s: float, agreed_s: float | None, asked_ns: int) -> None:
        """Record a node's answer: its machine's time of day, and the cluster's time as it knows it. The node was asked
        at `asked_ns`, by the monotonic clock."""
        answered_ns, machine_ns = self.now_ns(), round(machine_s * SECOND_NS)
        agreed_ns = None if agreed_s is None else round(agreed_s * SECOND_NS) - answered_ns
        self._readings[node] = Reading(machine_ns - answered_ns, machine_ns - asked_ns, agreed_ns, answered_ns)

    def unread(self, nodes: Iterable[int]) -> list[int]:
        """Return those of the other nodes whose clocks update() is waiting for."""
        if self.epoch_ns is not None and not self._was_just_set():
            return []
        recent = self._recent()
        return [node for node in nodes if node != self._node and node not in recent]

    def update(self, members: Members, newest_commit_ns: int, *, is_overdue: bool = False) -> None:
        """Bring `epoch_ns` up to date. It stays as it is without the clocks of a majority, unless there is none yet
        and `is_overdue`. `newest_commit_ns`: the time of day of this node's newest commit."""
        if abs((own_ns := self.machine_epoch()) - self._own_ns) > STEP_NS:
            self._own_ns, self._set_at_ns = own_ns, self.now_ns()
        recent = {node: reading for node, reading in self._recent().items() if not members.is_gone(node)}
        if self.epoch_ns is None:
            is_new_here = self._node not in members.all  # its log does not name the voters yet
            is_told = any(reading.agreed_ns is not None for reading in recent.values())
            may_update = members.has_majority({self._node, *recent}) or (is_new_here and is_told) or is_overdue
        else:
            may_update = members.has_majority({self._node, *recent}) and not self.unread(members.all)
        if may_update:
            self.epoch_ns = self._median([*recent.values()], newest_commit_ns)

    def _was_just_set(self) -> bool:
        return self._set_at_ns is not None and self.now_ns() < self._set_at_ns + ASK_AGAIN_NS

    def _recent(self) -> dict[int, Reading]:
        """Return the readings that are recent, and were taken since this machine's clock was last set. What has set
        this clock may have set the others too, as when a machine with several nodes wakes up."""
        since_ns = max(self.now_ns() - KNOWN_NS, self._set_at_ns or 0)
        return {node: reading for node, reading in self._readings.copy().items() if reading.answered_ns > since_ns}

    def _median(self, readings: list[Reading], newest_commit_ns: int) -> int:
        own_ns, so_far_ns = self._own_ns, self.epoch_ns
        if so_far_ns is None:
            told = [reading.agreed_ns for reading in readings if reading.agreed_ns is not None]
            so_far_ns = median_low(told) if told else newest_commit_ns - self.now_ns()
        votes = [own_ns, so_far_ns] if len(readings) % 2 else [own_ns]
        if median_low([*votes, *(reading.nearest(own_ns, SLACK_NS) for reading in readings)]) == own_ns:
            return own_ns
        return median_low([*votes, *(reading.nearest(so_far_ns) for reading in readings)])
