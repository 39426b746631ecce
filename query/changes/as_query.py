"""Decides which changes run as a node of a query, and makes that query.

    WITH a AS (...) UPDATE ... RETURNING (SELECT ... FROM a)        With(a)
                                                                      Modify(Update)

A plain change is a program whose query runs to its end first, in either executor (programs.py). That does not do for a
change that locks rows, has other changes in WITH, or has subqueries or calls which must run between its rows.
"""

from __future__ import annotations

from msgspec.structs import replace

from phantomdb.query.changes.effects import between_rows, has_effects_in_query
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import COMMON, EFFECTS, LOCKS, MODIFIES, SUBQUERY, facts, shares_row, traits_of
from phantomdb.query.plans.rewrite import outputs, substitute


def as_it_runs(change: plan.Change) -> plan.Statement:
    """Returns the change itself if it can run as a program, or else a query with a row for each changed row."""
    return change if is_plain(change) else as_query(change)


def as_query(change: plan.Change) -> plan.Query:
    source = change.source
    node: plan.Node = plan.Modify(change)
    if isinstance(source, plan.With):
        node = plan.With(source.tables, plan.Modify(replace(change, source=source.input)))
    columns = outputs(node)
    return plan.Query(node, tuple([column.name for column in columns]), columns)


def is_plain(change: plan.Change) -> bool:
    """Whether the change can run as a program."""
    source = change.source
    if isinstance(source, plan.With) and isinstance(source.input, plan.Values):  # only a program knows DEFAULT
        return False
    traits = traits_of(change)
    if traits & (LOCKS | MODIFIES):
        return False
    if traits & EFFECTS and has_effects_in_query(change):
        return False
    if not traits & SUBQUERY:
        return True
    cells = [cell for row in source.rows for cell in row] if isinstance(source, plan.Values) else []
    return not any(map(_needs_its_turn, _subqueries((*cells, *between_rows(change)))))


def _needs_its_turn(subquery: plan.Subquery) -> bool:
    """Whether the subquery cannot be computed in advance, as a query of its own."""
    return shares_row(subquery) or bool(
        facts(subquery.plan).columns or facts(subquery.plan).traits & (EFFECTS | COMMON)
    )


def _subqueries(expressions: tuple[plan.Expression, ...]) -> list[plan.Subquery]:
    """The outermost subqueries."""
    found: list[plan.Subquery] = []

    def note(part: object, is_inside: bool) -> None:
        if isinstance(part, plan.Subquery) and not is_inside:
            found.append(part)

    substitute(expressions, note)
    return found
