"""When a change makes its calls with effects. PostgreSQL computes a row and writes it before it computes the next.

    INSERT INTO invoice SELECT id, next_number() FROM orders           each call sees the invoices before it
    INSERT INTO comment VALUES (DEFAULT, currval('comment_id_seq'))    the default comes first, as its column does

Computing all rows first is faster, so a change is *interleaved* only if a call could tell the difference.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.query.catalog.objects import Column, Table
from phantomdb.query.functions.properties import Operation
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import EFFECTS, VOLATILE, WRITES, facts, traits_of
from phantomdb.query.plans.rewrite import walk

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog

_Assignments = tuple[plan.Assignment, ...]


def is_interleaved(change: plan.Change, catalog: Catalog, of_with: int) -> bool:
    """Whether each row must be written before the next is computed: a user's VOLATILE function may read the table, and
    any other call with effects may meet those of the row writer. `of_with`: see compile_change()."""
    if not (traits_of(change) | of_with) & EFFECTS:
        return False
    computed, table = (change.source, *assigned(change)), catalog.get(change.table)
    if not (traits := traits_of(computed) | of_with) & EFFECTS:
        return False
    if traits & WRITES or not isinstance(table, Table) or table.triggers:
        return True
    if traits_of((*between_rows(change), *[check.condition.bound for check in table.checks])) & EFFECTS:
        return True
    defaulted = {column.id for column in table.columns if _has_default_with_effects(column)}
    if isinstance(change, plan.Merge) or any(isinstance(part, plan.Default) for part in walk(computed)):
        return bool(defaulted)
    return isinstance(change, plan.Insert) and not defaulted <= {item.target for item in change.assignments}


def assigned(change: plan.Change) -> list[plan.Expression]:
    """The expressions over the rows of the source."""
    if isinstance(change, plan.Merge):
        values = [item.expression for clause in change.clauses for item in clause.assignments]
        return [*values, *[clause.condition or plan.TRUE for clause in change.clauses]]
    return [] if isinstance(change, plan.Delete) else [item.expression for item in change.assignments]


def between_rows(change: plan.Change) -> list[plan.Expression]:
    """The expressions that the row writer computes."""
    if isinstance(change, plan.Merge):
        return []
    expressions = [item.expression for item in (change.returning.items if change.returning else ())]
    if not isinstance(change, plan.Delete):
        expressions += [check.condition for check in change.checks]
    if isinstance(change, plan.Insert) and (conflict := change.on_conflict) is not None:
        expressions += [conflict.condition or plan.TRUE, *[item.expression for item in conflict.assignments]]
    return expressions


def has_effects_in_query(change: plan.Change) -> bool:
    """Whether the change has calls that its query must make itself, and that could tell when their rows are written.
    Those of VALUES, SET and the outermost SELECT list can mostly be left to the row writer."""
    source, values = change.source, assigned(change)
    if isinstance(change, plan.Insert):
        if isinstance(source, plan.Values):
            return False
        if isinstance(source, plan.Project):
            values += [item.expression for item in source.items]
            source = source.input
    return bool(facts(source).traits & EFFECTS) or any(map(_needs_query, walk(tuple(values))))


def _needs_query(part: object) -> bool:
    """Only a query runs subqueries, and any of its parts may read what set_config() has set."""
    if isinstance(part, plan.Subquery):
        return bool(facts(part).traits & EFFECTS)
    return isinstance(part, plan.Call) and part.operation is Operation.CHANGE_SETTING


def depends_on_order(expression: plan.Expression) -> bool:
    """Whether an interleaved change must compute the expression when the turn of its row has come."""
    return bool(facts(expression).traits & VOLATILE) or any(
        isinstance(part, plan.Call) and part.operation is Operation.SETTING for part in walk(expression)
    )


def in_order_of_calls(change: plan.Change, table: Table) -> plan.Change:
    """The change with its assignments in the order in which PostgreSQL computes them. That is the order of the columns,
    with the defaults among them. But a query, or several rows of VALUES, are computed as they are written, and the
    defaults of other columns afterwards."""
    match change:
        case plan.Insert():
            if conflict := change.on_conflict:
                conflict = replace(conflict, assignments=_by_column(conflict.assignments, table, inserts=False))
                change = replace(change, on_conflict=conflict)
            source = change.source
            while isinstance(source, plan.ProjectSet):  # VALUES (generate_series(...))
                source = source.input
            if isinstance(source, plan.Values) and len(source.rows) == 1:
                return replace(change, assignments=_by_column(change.assignments, table, inserts=True))
        case plan.Update():
            return replace(change, assignments=_by_column(change.assignments, table, inserts=False))
        case plan.Merge():
            clauses = [
                replace(one, assignments=_by_column(one.assignments, table, one.action is plan.MergeAction.INSERT))
                for one in change.clauses
            ]
            return replace(change, clauses=tuple(clauses))
    return change


def _by_column(assignments: _Assignments, table: Table, inserts: bool) -> _Assignments:
    given = {item.target: item for item in assignments}
    return tuple(
        [
            given.get(column.id) or plan.Assignment(column.id, plan.Default(column.type))
            for column in table.columns
            if column.id in given or (inserts and _has_default_with_effects(column))
        ]
    )


def _has_default_with_effects(column: Column) -> bool:
    return column.sequence is not None if column.default is None else bool(facts(column.default.bound).traits & EFFECTS)
