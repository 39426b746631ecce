"""The intents that one transaction has in a group, and the points to which it may roll them back."""

from __future__ import annotations

from typing import NamedTuple

from phantomdb.core._ext.storage.sharding import Checks, Holding
from phantomdb.core.storage.sharding.router import Return, Step


class _RollbackPoint(NamedTuple):
    """The intents before a statement."""

    step: int
    marks: tuple[object, ...]
    follows_savepoint: bool


class HeldIntents:
    """A transaction's intents at a participant.

    A savepoint sends no message: the next statement that comes to the group says that there was one. The group keeps a
    rollback point before each such statement, and before the newest statement."""

    __slots__ = ("_points", "holding")

    def __init__(self, holding: Holding) -> None:
        self.holding = holding
        self._points: list[_RollbackPoint] = []

    def note(self, step: Step) -> None:
        """Keeps a rollback point if one is needed. Called before each attempt to validate and lock a statement."""
        points = self._points
        if points and points[-1].step >= step.number:
            return
        if points and not points[-1].follows_savepoint:
            points.pop()
        points.append(_RollbackPoint(step.number, self.holding.marks(), not points or step.saved > points[-1].step))

    def give_back(self, given: Return) -> None:
        marks = None
        while given.step is not None and self._points and self._points[-1].step >= given.step:
            marks = self._points.pop().marks
        self.holding.give_back(given.successor, marks, Checks(0, given.locks, b"", False))
