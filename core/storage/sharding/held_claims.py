"""The claims that one transaction has in a group, and the moments to which it may return."""

from __future__ import annotations

from typing import NamedTuple

from phantomdb.core._ext.spread.leading import Checks, Holding
from phantomdb.core.storage.sharding.router import Return, Step


class _Moment(NamedTuple):
    """The claims before a statement."""

    step: int
    marks: tuple[object, ...]
    follows_savepoint: bool


class HeldClaims:
    """A savepoint sends no message: the next statement that comes to the group says that there was one. The group
    remembers the moment before each such statement, and before the last of all."""

    __slots__ = ("_moments", "holding")

    def __init__(self, holding: Holding) -> None:
        self.holding = holding
        self._moments: list[_Moment] = []

    def note(self, step: Step) -> None:
        """Called before each attempt to settle a statement."""
        moments = self._moments
        if moments and moments[-1].step >= step.number:
            return
        if moments and not moments[-1].follows_savepoint:
            moments.pop()
        moments.append(_Moment(step.number, self.holding.marks(), not moments or step.saved > moments[-1].step))

    def give_back(self, given: Return) -> None:
        marks = None
        while given.step is not None and self._moments and self._moments[-1].step >= given.step:
            marks = self._moments.pop().marks
        self.holding.give_back(given.successor, marks, Checks(0, given.locks, b"", False))
