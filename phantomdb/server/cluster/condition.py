"""The condition that nodes report to each other every second or two, and what a leader concludes from it.

A leader hands over when its disk is nearly full, because commits would fail, or when its clock is far ahead of the
others', because commits would get future timestamps, which AS OF and TTLs rely on. Nothing else depends on clocks.

The clients' keys travel with the condition: the most recently changed file wins on all nodes.
"""

from __future__ import annotations

import logging
import shutil
import time
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from phantomdb.server import keys

if TYPE_CHECKING:
    from collections.abc import Iterable

AHEAD_S = 5.0
KNOWN_S = 10.0  # a report expires after this
log = logging.getLogger("phantomdb.server")


class Condition(msgspec.Struct, frozen=True):
    clock: float  # its time of day, as time.time()
    free_bytes: int
    keys_ns: int = 0  # mtime and content of its key file
    keys: bytes = b""
    committed: int = 0  # the timestamp of its newest visible commit; 0 from older versions
    differs: bool | None = None  # see comparison.py; None from older versions, which do not compare


class Conditions:
    """What one node knows of the condition of all. `reserve_bytes` is the free space that a leader should have."""

    def __init__(self, replica: int, directory: str, secrets: Path, reserve_bytes: int) -> None:
        self._replica, self._directory, self._secrets = replica, directory, secrets
        self._reserve_bytes = reserve_bytes
        self._others: dict[int, tuple[float, float, Condition]] = {}  # (heard at, how far it is ahead, ...)

    def own(self, committed: int, differs: bool) -> Condition:
        file = self._secrets / keys.FILE_NAME
        changed_ns, data = (file.stat().st_mtime_ns, file.read_bytes()) if file.exists() else (0, b"")
        return Condition(now(), free_bytes(self._directory), changed_ns, data, committed, differs)

    def learn(self, replica: int, data: bytes) -> Condition:
        """Record the condition that another node has packed."""
        condition = msgspec.msgpack.decode(data, type=Condition)
        self._others[replica] = time.monotonic(), condition.clock - now(), condition
        if keys.adopt(self._secrets, condition.keys, condition.keys_ns):
            log.info("keys", extra={"facts": {"from_node": replica}})
        return condition

    def is_current(self, replica: int) -> bool:
        """Whether a node is known to run a version that compares data, and checks the term of forwarded requests."""
        return replica == self._replica or (replica in self._others and self._others[replica][2].differs is not None)

    def note_differs(self, replica: int) -> None:
        """A node that has reported its condition differs, until its next report."""
        heard, ahead_s, condition = self._others[replica]
        self._others[replica] = heard, ahead_s, msgspec.structs.replace(condition, differs=True)

    def differing(self) -> set[int]:
        """The other nodes that last said that their data differs."""
        return {replica for replica, (_, _, condition) in list(self._others.items()) if condition.differs}

    def better(self, voters: Iterable[int]) -> tuple[int, str]:
        """Who should lead instead of this node, and why; (0, ""): nobody."""
        recent = {
            replica: (ahead_s, condition)
            for replica in voters
            if replica in self._others
            for heard, ahead_s, condition in [self._others[replica]]
            if time.monotonic() < heard + KNOWN_S
        }
        clocks = sorted([0.0, *(ahead_s for ahead_s, _ in recent.values())])
        middle_s = clocks[(len(clocks) - 1) // 2]
        fit = [
            replica
            for replica, (ahead_s, condition) in recent.items()
            if condition.free_bytes >= self._reserve_bytes and ahead_s - middle_s < AHEAD_S and not condition.differs
        ]
        reason = (
            "its disk is nearly full"
            if free_bytes(self._directory) < self._reserve_bytes
            else f"its clock is {-middle_s:.0f} s ahead"
            if -middle_s > AHEAD_S
            else ""
        )
        return (fit[0], reason) if reason and fit else (0, "")


def packed(condition: Condition) -> bytes:
    return msgspec.msgpack.encode(condition)


def free_bytes(directory: str) -> int:
    return shutil.disk_usage(directory).free


def now() -> float:
    return time.time()
