"""Renews the keys between nodes while they run; keys.py has the stages.

The current leader drives a renewal: it sends its keys to each member until the member reports the same keys, and begins
the next stage when all members have. A node stores keys before it uses or reports them. So any node may die at any
point, and one that is down only delays the renewal until it is back or removed.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from typing import NamedTuple

from phantomdb.cluster.keys import KeyMessage, KeySet, Stage
from phantomdb.cluster.raft import Raft

REPEAT_S = 0.25
logger = logging.getLogger("phantomdb.cluster")


class Progress(NamedTuple):
    generation: int
    is_done: bool
    waiting_for: list[int]


class KeyRenewal:
    """One node's part in renewals. Only for the node's loop. `adopt` stores keys durably and puts them to use, or
    raises OSError."""

    def __init__(
        self, raft: Raft, keys: KeySet, adopt: Callable[[KeySet], None], send: Callable[[KeyMessage], None]
    ) -> None:
        self._raft, self.keys, self._adopt, self._send = raft, keys, adopt, send
        self._reports: dict[int, KeySet] = {}
        self._due = float("-inf")

    def renew(self, generation: int) -> Progress:
        """Begin a renewal unless the keys have reached this generation, and return its progress. Only on the leader.

        Generation 0 means the renewal under way, or else a new one. Raises OSError if the new keys cannot be stored."""
        if self.keys.stage is Stage.DONE and not 0 < generation <= self.keys.generation:
            self._take(self.keys.next())
        waiting_for = self._waiting_for()
        return Progress(self.keys.generation, self.keys.stage is Stage.DONE and not waiting_for, waiting_for)

    def _waiting_for(self) -> list[int]:
        """Return the members that have not reached this leader's stage."""
        return [
            replica
            for replica in self._raft.members.all
            if replica != self._raft.replica and self._reports.get(replica) != self.keys
        ]

    def tick(self, now: float) -> None:
        if not self.keys.generation or now < self._due:
            return
        self._due = now + REPEAT_S
        if self._raft.leading:
            if self.keys.stage is not Stage.DONE and not self._waiting_for():
                self._try(self.keys.next())
            for replica in self._waiting_for():
                self._tell(replica)
        elif self.keys.stage is not Stage.DONE and self._raft.leader:
            self._tell(self._raft.leader)  # a new leader may not know of the renewal

    def step(self, message: KeyMessage) -> None:
        raft = self._raft
        if message.to != raft.replica or raft.has_removed(message.sender):
            return
        self._reports[message.sender] = message.keys
        if message.keys.rank > self.keys.rank:
            self._try(message.keys)
        if message.sender == raft.leader:
            self._tell(message.sender)

    def _tell(self, replica: int) -> None:
        self._send(KeyMessage(self._raft.replica, replica, self.keys))

    def _try(self, keys: KeySet) -> None:
        try:
            self._take(keys)
        except OSError as error:  # the leader asks again
            logger.warning("keys between nodes", extra={"facts": {"node": self._raft.replica, "error": str(error)}})

    def _take(self, keys: KeySet) -> None:
        self._adopt(keys)
        self.keys = keys
        logger.info(
            "keys between nodes",
            extra={
                "facts": {"node": self._raft.replica, "generation": keys.generation, "stage": keys.stage.name.lower()}
            },
        )
