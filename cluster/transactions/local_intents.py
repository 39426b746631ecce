"""Intents of this node's transactions in the groups that it leads, which a statement's own thread takes and releases.

They are the same intents that a request takes, with the same records at coordinator and leader. So any later step of
the transaction may be a request, and may go to other groups. Like those of a request they need no lease: the commit
fails if they were taken at a leader that had been deposed.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from phantomdb.cluster.transactions.coordinator import Coordinator
from phantomdb.cluster.transactions.leadership import Leadership, Leaderships
from phantomdb.core.storage.sharding.participant import Participant


class LocalIntents:
    """Any thread may call the methods, a finalizer too. `tokens` is the source of the leaders' tokens."""

    def __init__(self, node: int, leaderships: Leaderships, coordinator: Coordinator, tokens: Iterator[int]) -> None:
        self._node, self._leaderships, self._coordinator, self._tokens = node, leaderships.by_group, coordinator, tokens
        self.arriving: set[int] = set()  # new numbers of transactions, which their groups may not know yet

    def _leadership(self, group: int, holder: int) -> Leadership | None:
        leadership = self._leaderships.get(group)
        return leadership if leadership is not None and leadership.is_ready and holder not in self.arriving else None

    def participant(self, group: int, holder: int) -> Participant | None:
        """Return the participant at which the transaction may take intents. Return None if it has to send a request,
        because this node does not lead the group, or because its intents there are lost."""
        if (leadership := self._leadership(group, holder)) is None:
            return None
        tokens = self._coordinator.tokens.setdefault(holder, {})  # first: from now on this node vouches for it
        if group not in tokens:
            tokens[group] = leadership.intents.setdefault(holder, (self._node, next(self._tokens)))[1]
        elif leadership.intents.get(holder) != (self._node, tokens[group]):
            return None
        return leadership.ready.value

    def release(self, holder: int, groups: Sequence[int]) -> Leadership | None:
        """End a transaction's intents, if they all lie in one group that is led here and have lasted until now. Return
        that group's leadership, or None if nothing was done."""
        if len(groups) != 1 or (leadership := self._leadership(groups[0], holder)) is None:
            return None
        if not leadership.is_confirmed:  # a deposed leader cannot tell that they have lasted
            return None
        if leadership.intents.get(holder) != (self._node, self._coordinator.tokens.get(holder, {}).get(groups[0])):
            return None
        leadership.intents.pop(holder, None)
        leadership.ready.value.release(holder)
        self._coordinator.forget(holder)
        return leadership
