"""What an expression makes of the rows of a subquery: once, if they are the same for all outer rows.

    ARRAY(SELECT id FROM item)            price >= ALL (SELECT price FROM item)

Going through them for each outer row would take quadratic time.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import TypeVar

from phantomdb.query._ext.rows.spilling import Holding
from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.plans.plan import Subquery, SubqueryKind
from phantomdb.query.values import Value
from phantomdb.query.values.ordering import sort_key

T = TypeVar("T")
Row = Sequence[Value]


def derived(
    derive: Callable[[Iterable[Row]], T], rows_of: Callable[[Row], Iterable[Row]], context: EvaluationContext
) -> Callable[[Row], T]:
    """Returns the function from an outer row to derive(rows_of(row)). The result is kept while `rows_of` gives the same
    object, and at most until the run ends."""

    def value_of(outer: Row) -> T:
        rows = rows_of(outer)
        kept: tuple[object, T] | None = context.kept.get(value_of)
        if kept is None or kept[0] is not rows:
            kept = context.kept[value_of] = rows, derive(rows)
        return kept[1]

    return value_of


def first_column(rows: Iterable[Row]) -> list[Value]:
    """Raises OutOfQueryMemory, as array_agg() would."""
    counted = Holding("array").counted
    return [counted(row[0]) for row in rows]


def deciding_rows(subquery: Subquery) -> Callable[[Iterable[Row]], list[Row]]:
    """For ANY or ALL with <, <=, > or >=, returns the function that narrows the rows to the least or greatest value,
    and a NULL if there is one."""
    choose = max if subquery.operator.startswith("<") == (subquery.kind is SubqueryKind.ANY) else min
    key = sort_key(subquery.left[0].type)

    def narrowed(rows: Iterable[Row]) -> list[Row]:
        best = choose((row[0] for row in rows if row[0] is not None), key=key, default=None)
        found: list[Row] = [] if best is None else [(best,)]
        return [*found, (None,)] if any(row[0] is None for row in rows) else found

    return narrowed
