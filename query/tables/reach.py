"""What a change of a table may involve, through the actions of foreign keys."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.query.catalog.objects import Action
from phantomdb.query.plans.plan import Expression

if TYPE_CHECKING:
    from phantomdb.query._ext.rows.writing import Operation
    from phantomdb.query.catalog.objects import StoredExpression


class Reach(NamedTuple):
    fences: frozenset[int]  # the tables whose definitions it relies on
    has_triggers: bool
    expires: bool  # it meets a table whose rows expire
    expressions: tuple[Expression, ...]  # of defaults, generated columns, checks, indexes and WHEN


def reach_of(operations: Iterable[tuple[Operation, Iterable[int]]]) -> Reach:
    """Returns what the operations can reach, directly or through others. `operations`: each with the positions of the
    columns that may get their defaults."""
    fences, expressions, has_triggers, expires = set[int](), list[Expression](), False, False
    waiting = [(operation, tuple(defaulted)) for operation, defaulted in operations]
    seen = set[tuple[int, str, tuple[int, ...], tuple[int, ...]]]()
    while waiting:
        operation, defaulted = waiting.pop()
        if (identity := (operation.rules.number, operation.event, operation.positions, defaulted)) in seen:
            continue
        seen.add(identity)
        fences.update([operation.rules.number], (key.parent.table.id for key in operation.parents))
        layouts = [
            operation.rules.layout,
            *(key.parent for key in operation.parents),
            *(key.child for key in operation.children),
        ]
        has_triggers |= bool(operation.before or operation.after_row or operation.for_statement)
        expires |= any(layout.expiry is not None for layout in layouts)
        expressions += [item.bound for item in _expressions(operation, defaulted) if item is not None]
        waiting += _actions(operation)
        if operation.move is not None:  # its row may be deleted for good, or get any values
            rules, columns = operation.rules, operation.move.arriving.positions
            waiting += [(rules.deleting(), ()), (rules.inserting(columns), ())]
    return Reach(frozenset(fences), has_triggers, expires, tuple(expressions))


def _expressions(operation: Operation, defaulted: Iterable[int]) -> Iterator[StoredExpression | None]:
    table, checked = operation.rules.table, dict(operation.checks)
    yield from (table.columns[position].default for position in defaulted)
    yield from (table.columns[position].generated for position, _ in operation.generated)
    yield from (check.condition for check in table.checks if check.name in checked)
    for trigger in (*operation.before, *operation.after_row, *(trigger for trigger, _ in operation.for_statement)):
        yield from (trigger.trigger.condition, *(step.value for step in trigger.trigger.steps))
    for rule in operation.indexes:
        yield from (rule.layout.index.predicate, *(part.expression for part in rule.layout.index.columns))


def _actions(operation: Operation) -> Iterator[tuple[Operation, tuple[int, ...]]]:
    """The changes of children that may follow."""
    for reference in operation.children:
        is_delete = operation.event == "DELETE"
        action = reference.key.on_delete if is_delete else reference.key.on_update
        rules, positions = operation.rules.of_table(reference.child.table.id), reference.child_positions
        if action is Action.CASCADE and is_delete:
            yield rules.deleting(), ()
        elif action not in (Action.NO_ACTION, Action.RESTRICT):
            yield rules.updating(positions), positions if action is Action.SET_DEFAULT else ()
