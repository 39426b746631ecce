"""The triggers of a table, as the writer of its rows calls them.

BlockTrigger       its function runs in the session that writes
RedundancyTrigger  suppress_redundant_updates_trigger()
TsvectorTrigger    tsvector_update_trigger() and tsvector_update_trigger_column()
CompiledTrigger    as release 799e944 stored a function that only sets columns: expressions, and jumps between them
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from copy import copy
from functools import cached_property
from typing import TYPE_CHECKING, Any, Literal, Protocol, cast

from phantomdb.query._ext.values import Constant, EvaluationContext
from phantomdb.query.catalog.objects import OLD, OPERATION, StoredExpression, Table, Trigger
from phantomdb.query.plans.evaluate import Evaluator, compile_expression
from phantomdb.query.plans.facts import CONTEXT, facts
from phantomdb.query.support.library_contents import service
from phantomdb.query.values.casts import output_text

if TYPE_CHECKING:
    from phantomdb.query.values import Value

Row = tuple[Any, ...]
Changes = Sequence[tuple[Row | None, Row | None]]  # (new, old) of each row that a statement has changed
Event = Literal["INSERT", "UPDATE", "DELETE"]
_NO_CONTEXT = EvaluationContext()  # expressions in a definition have no parameters or subqueries


class Routines(Protocol):
    """Runs the blocks of triggers."""

    @property
    def is_replica(self) -> bool:
        """Whether session_replication_role is `replica`."""

    def as_owner(self, table: Table) -> AbstractContextManager[None]:
        """A context with the rights of the role that owns the table."""

    def defer(self, trigger: BlockTrigger, new: Row | None, old: Row | None) -> bool:
        """Leaves a constraint trigger to the commit if it is deferred at present, and returns whether it has."""

    def with_transition(self, changes: Changes) -> AbstractContextManager[None]:
        """A context in which the transition tables of a trigger have these rows."""

    def fire(self, table: Table, trigger: Trigger, operation: str, new: Row | None, old: Row | None) -> Row | None:
        """The row that the function returns; None: NULL."""


class BlockTrigger:
    """A trigger whose function runs as a block. Its expressions read the new row, the old row, and the event."""

    def __init__(self, table: Table, trigger: Trigger, inputs: Mapping[int, int]) -> None:
        self.table, self.trigger = table, trigger
        self.is_of_action = False
        self._of_action: BlockTrigger | None = None
        self.is_before = not trigger.is_after
        self.keeps_rows = bool(trigger.old_table or trigger.new_table)
        self._condition = None if trigger.condition is None else _compiled(_when(trigger, trigger.condition), inputs)
        self.original = self  # of the variants that of_action() and decided() make
        self.has_changing_when = not trigger.for_statement and _may_change(trigger.condition)
        self._decided: dict[bool, BlockTrigger] = {}
        # PostgreSQL runs triggers by name, among them those that it makes for foreign keys
        self.precedes_foreign_keys = trigger.name < "RI_ConstraintTrigger" and not self.keeps_rows
        self._columns = frozenset([inputs[column] for column in trigger.columns])
        # these are computed after the triggers that may change the row, which see NULL
        self._generated = [at for at, column in enumerate(table.columns) if column.generated and not trigger.is_after]

    def of_action(self) -> BlockTrigger:
        """Returns the trigger as it fires for rows that the action of a foreign key has changed. The user who changed
        the parent row has not chosen to run the trigger, so it runs as the owner of its table, even if it is
        deferred."""
        if self._of_action is None:
            self._of_action = copy(self)
            self._of_action.is_of_action = True
        return self._of_action

    def decided(self, routines: Routines | None, new: Row | None, old: Row | None) -> BlockTrigger:
        """Returns the trigger with the verdict that WHEN gives now, for a row that has just been written. By the end of
        the statement a function might see further rows, or another pg_trigger_depth()."""
        if not self.has_changing_when or routines is None:
            return self
        if (is_due := self._is_due(routines, new, old)) not in self._decided:
            variant = copy(self)
            variant._condition, variant._of_action = Constant(is_due), None
            self._decided[is_due] = variant
        return self._decided[is_due]

    def _fired(self, routines: Routines, operation: str, new: Row | None, old: Row | None) -> Row | None:
        if not self.is_of_action:
            return routines.fire(self.table, self.trigger, operation, new, old)
        with routines.as_owner(self.table):
            return routines.fire(self.table, self.trigger, operation, new, old)

    def _holds(self, routines: Routines, values: list[Value]) -> bool:
        """WHEN."""
        assert self._condition is not None
        if not self.is_of_action:
            return self._condition(values) is True
        with routines.as_owner(self.table):
            return self._condition(values) is True

    def is_for(self, event: Event, assigned: Collection[int]) -> bool:
        """Whether the trigger is for this kind of change, and for the columns that an update assigns."""
        is_for_others = event == "UPDATE" and self._columns and self._columns.isdisjoint(assigned)
        return self.trigger.is_on(event) and not is_for_others

    def _is_active(self, routines: Routines) -> bool:
        role = self.trigger.role
        return role == "always" or routines.is_replica is (role == "replica")

    def _is_due(self, routines: Routines, new: Sequence[Value] | None, old: Sequence[Value] | None) -> bool:
        return self._is_active(routines) and (self._condition is None or self._holds(routines, _side_by_side(new, old)))

    def fire(
        self, routines: Routines | None, new: Sequence[Value] | None, old: Sequence[Value] | None
    ) -> Sequence[Value] | None:
        """The row that the trigger returns; the unchanged row unless WHEN holds."""
        if routines is None or not self._is_due(routines, new, old):
            return old if new is None else new
        return self.call(routines, new, old)

    def fire_after(
        self, routines: Routines | None, new: Row | None, old: Row | None, transitions: Mapping[BlockTrigger, Changes]
    ) -> None:
        """At the end of a statement, for one of its rows. `transitions`: the rows of the triggers that keep them."""
        if routines is None or self.trigger.for_statement or not self._is_due(routines, new, old):
            return
        if self.keeps_rows:
            with routines.with_transition(transitions[self.original]):
                self.call(routines, new, old)
        elif not (self.trigger.is_deferrable and routines.defer(self, new, old)):
            self.call(routines, new, old)

    def call(
        self, routines: Routines, new: Sequence[Value] | None, old: Sequence[Value] | None
    ) -> Sequence[Value] | None:
        """Runs the function for a row, whatever WHEN says."""
        if new is None or old is None:
            return (
                self._fired(routines, "DELETE", None, tuple(old or ()))
                if new is None
                else self._fired(routines, "INSERT", tuple(new), None)
            )
        if self._generated:
            new = [None if at in self._generated else value for at, value in enumerate(new)]
        return self._fired(routines, "UPDATE", tuple(new), tuple(old))

    def fire_once(self, routines: Routines | None, operation: str, changes: Changes = ()) -> None:
        """FOR EACH STATEMENT. `changes`: the rows of its transition tables."""
        if routines is None or not self._is_active(routines):
            return
        if self._condition is None or self._holds(routines, [*[None] * (2 * len(self.table.columns)), operation]):
            with routines.with_transition(changes) if self.keeps_rows else nullcontext():
                self._fired(routines, operation, None, None)


class RedundancyTrigger(BlockTrigger):
    """Skips an update that would store the row as it is. Equal values may differ, as 1.0 and 1.00 do."""

    def call(
        self, routines: Routines, new: Sequence[Value] | None, old: Sequence[Value] | None
    ) -> Sequence[Value] | None:
        assert new is not None and old is not None
        for column, one, other in zip(self.table.columns, new, old, strict=True):
            if one is other or column.generated:
                continue
            if one is None or other is None or output_text(one, column.type) != output_text(other, column.type):
                return new
        return None


class TsvectorTrigger(BlockTrigger):
    """Sets a tsvector to the lexemes of some texts of its row. Its arguments name the tsvector, the configuration and
    the texts. As in PostgreSQL they are checked only when it fires, and an update must assign one of the texts."""

    @cached_property
    def _updated(self) -> Callable[[Sequence[Value]], Sequence[Value]]:
        make = cast(
            "Callable[[Table, Trigger], Callable[[Sequence[Value]], Sequence[Value]]]",
            service("tsvector_update_trigger"),
        )
        return make(self.table, self.trigger)

    def is_for(self, event: Event, assigned: Collection[int]) -> bool:
        unassigned = {column.name for at, column in enumerate(self.table.columns) if at not in assigned}
        keeps_texts = event == "UPDATE" and unassigned.issuperset(self.trigger.arguments[2:])
        return super().is_for(event, assigned) and not keeps_texts

    def call(
        self, routines: Routines, new: Sequence[Value] | None, old: Sequence[Value] | None
    ) -> Sequence[Value] | None:
        assert new is not None
        return self._updated(new)


class CompiledTrigger(BlockTrigger):
    """A trigger BEFORE a change that consists of steps: (position, new value, 0), or (None, condition, the step to
    continue at unless the condition is true)."""

    def __init__(self, table: Table, trigger: Trigger, inputs: Mapping[int, int]) -> None:
        super().__init__(table, trigger, inputs)
        self._steps = [
            (None if step.column is None else inputs[step.column], _compiled(step.value, inputs), step.otherwise)
            for step in trigger.steps
        ]

    def fire(
        self, routines: Routines | None, new: Sequence[Value] | None, old: Sequence[Value] | None
    ) -> Sequence[Value] | None:
        if routines is not None and not self._is_active(routines):
            return new
        whole = _side_by_side(new, old)
        at = 0 if self._condition is None or self._condition(whole) is True else len(self._steps)
        while at < len(self._steps):
            position, value, otherwise = self._steps[at]
            result = value(whole)
            at += 1
            if position is not None:
                whole[position] = result
            elif result is not True:
                at = otherwise
        return whole[: len(self.table.columns)]


_BUILT_IN: dict[str, type[BlockTrigger]] = {
    "suppress_redundant_updates_trigger": RedundancyTrigger,
    "tsvector_update_trigger": TsvectorTrigger,
    "tsvector_update_trigger_column": TsvectorTrigger,
}


def triggers_of(table: Table, positions: Mapping[int, int]) -> tuple[BlockTrigger, ...]:
    """The enabled triggers of a table in the order in which they run: by name."""
    if not table.triggers:
        return ()
    width = len(positions)
    inputs = {
        **positions,
        **{OLD + number: width + position for number, position in positions.items()},
        OPERATION: 2 * width,
    }
    return tuple(
        [
            _BUILT_IN.get(trigger.built_in, BlockTrigger if trigger.is_block else CompiledTrigger)(
                table, trigger, inputs
            )
            for trigger in sorted(table.triggers, key=lambda trigger: trigger.name)
            if trigger.is_enabled
        ]
    )


def fire_for_truncate(table: Table, routines: Routines | None, *, is_after: bool) -> None:
    for trigger in triggers_of(table, {column.id: position for position, column in enumerate(table.columns)}):
        if trigger.trigger.on_truncate and trigger.trigger.is_after is is_after:
            trigger.fire_once(routines, "TRUNCATE")


def _side_by_side(new: Sequence[Value] | None, old: Sequence[Value] | None) -> list[Value]:
    nulls = [None] * len(new or old or ())
    return [*(new or nulls), *(old or nulls), "DELETE" if new is None else "INSERT" if old is None else "UPDATE"]


def _may_change(condition: StoredExpression | None) -> bool:
    return condition is not None and bool(facts(condition.bound).traits & CONTEXT)


def _when(trigger: Trigger, condition: StoredExpression) -> StoredExpression:
    """The condition under which a trigger fires; that of a partition includes the partition's bound."""
    if trigger.partition is None:
        return condition
    from phantomdb.query.catalog.partitions.shown import updating_in_old_partition

    return updating_in_old_partition(condition)


def _compiled(stored: StoredExpression, inputs: Mapping[int, int]) -> Evaluator:
    return compile_expression(stored.bound, inputs, _NO_CONTEXT)
