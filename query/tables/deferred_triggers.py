"""The calls of constraint triggers that wait for the commit, in the order of their rows.

The calls lie in a spool, from which none is ever removed. What has run and what was rolled back is known by places in
it, so a savepoint and its rollback take no memory for each call, and read no file.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Collection, Iterator, Mapping
from operator import itemgetter
from types import MappingProxyType
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.query._ext.rows.spilling import Spool

if TYPE_CHECKING:
    from phantomdb.query.indexes.keys import Row
    from phantomdb.query.tables.row_triggers import BlockTrigger

Name = tuple[int, str]  # of a constraint, after the id of its table


class Fired(NamedTuple):
    """The places before which the calls have run: all, and those of single triggers. A savepoint keeps it, so that a
    rollback makes later calls due again."""

    of_all: int = 0
    of_named: Mapping[Name, int] = MappingProxyType({})

    def until(self, place: int, names: Collection[Name] | None) -> Fired:
        """The state after the calls before `place` have run: all, or those of these triggers."""
        return Fired(place) if names is None else Fired(self.of_all, {**self.of_named, **dict.fromkeys(names, place)})


class DeferredTriggers:
    """The queue of one transaction. A mark is a place in the transaction's writes."""

    __slots__ = ("_calls", "_last_mark", "_rollbacks")

    def __init__(self) -> None:
        self._calls: Spool[tuple[BlockTrigger, Row | None, Row | None, int]] = Spool("triggers")
        self._last_mark = 0  # no call that still counts has a later one
        self._rollbacks: list[tuple[int, int]] = []  # (calls before it, the mark to which it went); both rise

    def __len__(self) -> int:
        return len(self._calls)

    def add(self, trigger: BlockTrigger, new: Row | None, old: Row | None, mark: int) -> None:
        """Raises OutOfQueryMemory if the temporary files have no room."""
        self._last_mark = mark
        self._calls.append((trigger, new, old, mark))

    def forget_since(self, mark: int) -> None:
        if mark < self._last_mark:
            while self._rollbacks and self._rollbacks[-1][1] >= mark:
                self._rollbacks.pop()
            self._rollbacks.append((len(self._calls), mark))
            self._last_mark = mark

    def due(
        self, fired: Fired, names: Collection[Name] | None
    ) -> Iterator[tuple[BlockTrigger, Row | None, Row | None]]:
        """Yields (trigger, new row, old row) of the calls that have yet to run: all, or those of these triggers. Calls
        that are added after its start are left out."""
        start = min([fired.of_named.get(name, fired.of_all) for name in names or ()], default=fired.of_all)
        for place, (trigger, new, old, mark) in enumerate(self._calls.between(start, len(self._calls)), start):
            name = trigger.table.id, trigger.trigger.name
            if (names is None or name in names) and place >= fired.of_named.get(name, 0):
                later = bisect_right(self._rollbacks, place, key=itemgetter(0))
                if later == len(self._rollbacks) or mark <= self._rollbacks[later][1]:
                    yield trigger, new, old
