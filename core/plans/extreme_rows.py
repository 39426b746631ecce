"""ANY and ALL with <, <=, > or >=, for which only the least or greatest value of the subquery counts.

    price >= ALL (SELECT price FROM item)

Comparing each row with each would take quadratic time.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from phantomdb.core._ext.rows.row_expressions import EvaluationContext
from phantomdb.core.plans.plan import Subquery, SubqueryKind
from phantomdb.core.values import Value
from phantomdb.core.values.ordering import sort_key

Row = Sequence[Value]
RowsOf = Callable[[Row], Iterable[Row]]  # from an outer row to the rows of a subquery


def extreme_rows(subquery: Subquery, rows_of: RowsOf, context: EvaluationContext) -> RowsOf:
    """Narrows `rows_of` to the deciding value, and a NULL if there is one. These are kept while it gives the same
    object, and at most until the run ends."""
    choose = max if subquery.operator.startswith("<") == (subquery.kind is SubqueryKind.ANY) else min
    key = sort_key(subquery.left[0].type)

    def deciding(outer: Row) -> list[Row]:
        rows = rows_of(outer)
        kept: tuple[object, list[Row]] | None = context.kept.get(deciding)
        if kept is None or kept[0] is not rows:
            values = [row[0] for row in rows]
            known = [value for value in values if value is not None]
            found: list[Row] = [(choose(known, key=key),)] if known else []
            if len(known) < len(values):
                found.append((None,))
            kept = context.kept[deciding] = rows, found
        return kept[1]

    return deciding
