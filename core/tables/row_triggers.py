"""The triggers of a table, as the writer of its rows calls them.

    BlockTrigger       its function runs in the session that writes
    CompiledTrigger    as release 799e944 stored a function that only sets columns: expressions, and jumps between them
"""
from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple, Protocol

from phantomdb.core._ext.rows.row_expressions import EvaluationContext
from phantomdb.core.catalog.objects import OLD, OPERATION, StoredExpression, Table, Trigger
from phantomdb.core.query.rows.evaluate import Evaluator, compile_expression

Row = tuple[Any, ...]
_NO_CONTEXT = EvaluationContext()    # expressions in a definition have no parameters or subqueries


class Routines(Protocol):
    """Runs the blocks of triggers."""

    def fire(self, table: Table, trigger: Trigger, operation: str, new: Row | None, old: Row | None) -> Row | None:
        """The row that the function returns; None: NULL."""


class SkippedRow(Exception):
    """Raised when a trigger suppresses the write of a row."""


class CompiledTrigger(NamedTuple):
    """`steps`: (position, new value, 0), or (None, condition, the step to continue at unless the condition is true)."""

    on_insert: bool
    on_update: bool
    condition: Evaluator | None
    steps: tuple[tuple[int | None, Evaluator, int], ...]

    def change(self, row: list[Any], old: Sequence[Any] | None, _routines: Routines | None) -> None:
        """Applies the trigger to `row`, which is about to be written; `old`: the row that it replaces, if any."""
        if not (self.on_insert if old is None else self.on_update):
            return
        whole = [*row, *(old or [None] * len(row)), "INSERT" if old is None else "UPDATE"]
        if self.condition is not None and self.condition(whole) is not True:
            return
        at = 0
        while at < len(self.steps):
            position, value, otherwise = self.steps[at]
            result = value(whole)
            at += 1
            if position is not None:
                row[position] = whole[position] = result
            elif result is not True:
                at = otherwise


class BlockTrigger:
    """A trigger whose function runs as a block."""

    def __init__(self, table: Table, trigger: Trigger, inputs: Mapping[int, int]) -> None:
        self.table, self.trigger = table, trigger
        self._condition = None if trigger.condition is None else _compiled(trigger.condition, inputs)
        self._columns = [inputs[column] for column in trigger.columns]

    def is_for(self, new: Sequence[Any] | None, old: Sequence[Any] | None) -> bool:
        """Whether the trigger is for this kind of change, and for the columns that an update has changed."""
        if new is None or old is None:
            return self.trigger.on_delete if new is None else self.trigger.on_insert
        return self.trigger.on_update and (
            not self._columns or any(new[position] is not old[position] for position in self._columns))

    def fire(self, routines: Routines | None, new: Sequence[Any] | None, old: Sequence[Any] | None) -> Row | None:
        """The row that the trigger returns; the unchanged row if the trigger does not apply to this change."""
        row = old if new is None else new
        assert row is not None
        trigger, width = self.trigger, len(row)
        operation = "DELETE" if new is None else "INSERT" if old is None else "UPDATE"
        if routines is None or not self.is_for(new, old):
            return tuple(row)
        if self._condition is not None and self._condition(
                [*(new or [None] * width), *(old or [None] * width), operation]) is not True:
            return tuple(row)
        return routines.fire(self.table, trigger, operation, None if new is None else tuple(new),
                             None if old is None else tuple(old))

    def fire_once(self, routines: Routines | None, operation: str) -> None:
        """FOR EACH STATEMENT."""
        if routines is not None and (self._condition is None or self._condition(
                [*[None] * (2 * len(self.table.columns)), operation]) is True):
            routines.fire(self.table, self.trigger, operation, None, None)

    def change(self, row: list[Any], old: Sequence[Any] | None, routines: Routines | None) -> None:
        """BEFORE INSERT OR UPDATE. SkippedRow: the function returns NULL."""
        returned = self.fire(routines, row, old)
        if returned is None:
            raise SkippedRow
        row[:] = returned


Triggers = tuple[CompiledTrigger | BlockTrigger, ...]


def triggers_of(table: Table, positions: Mapping[int, int]) -> tuple[Triggers, tuple[BlockTrigger, ...],
                                                                      tuple[BlockTrigger, ...]]:
    """(for new rows before they are written, before a row is removed, after the statement), by name. Their expressions
    read the new row, the old row, and the name of the operation."""
    if not table.triggers:
        return (), (), ()
    inputs = _inputs(positions)
    triggers = [trigger for trigger in _enabled(table) if trigger.on_insert or trigger.on_update or trigger.on_delete]
    return (tuple([BlockTrigger(table, trigger, inputs) if trigger.is_block else _of_steps(trigger, inputs)
                   for trigger in triggers if not trigger.is_after and (trigger.on_insert or trigger.on_update)]),
            tuple([BlockTrigger(table, trigger, inputs) for trigger in triggers
                   if trigger.on_delete and not trigger.is_after]),
            tuple([BlockTrigger(table, trigger, inputs) for trigger in triggers if trigger.is_after]))


def fire_for_truncate(table: Table, routines: Routines | None, *, is_after: bool) -> None:
    inputs = _inputs({column.id: position for position, column in enumerate(table.columns)})
    for trigger in _enabled(table):
        if trigger.on_truncate and trigger.is_after is is_after:
            BlockTrigger(table, trigger, inputs).fire_once(routines, "TRUNCATE")


def _enabled(table: Table) -> list[Trigger]:
    return sorted([trigger for trigger in table.triggers if trigger.is_enabled], key=lambda trigger: trigger.name)


def _inputs(positions: Mapping[int, int]) -> dict[int, int]:
    width = len(positions)
    return {**positions, **{OLD + number: width + position for number, position in positions.items()},
            OPERATION: 2 * width}


def _of_steps(trigger: Trigger, inputs: Mapping[int, int]) -> CompiledTrigger:
    condition = None if trigger.condition is None else _compiled(trigger.condition, inputs)
    return CompiledTrigger(
        trigger.on_insert, trigger.on_update, condition,
        tuple([(None if step.column is None else inputs[step.column], _compiled(step.value, inputs), step.otherwise)
               for step in trigger.steps]))


def _compiled(stored: StoredExpression, inputs: Mapping[int, int]) -> Evaluator:
    return compile_expression(stored.bound, inputs, _NO_CONTEXT)
