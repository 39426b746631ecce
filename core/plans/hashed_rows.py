"""IN and NOT IN with a subquery, whose rows are put into a set: once, if they are the same for all outer rows.

    id NOT IN (SELECT owner FROM note)            kind = 'open' OR id IN (SELECT owner FROM note)

Neither can be a semi-join, and comparing each row with each would take quadratic time.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from phantomdb.core._ext.rows.row_expressions import EvaluationContext
from phantomdb.core.values import Type, Value
from phantomdb.core.values.ordering import row_key

Row = Sequence[Value]
Keys = tuple[object, ...]  # of the values of a row; None for NULL


class _HashedRows:
    """A row with a NULL equals no other. But it may make the answer unknown, if no pair of values differs."""

    def __init__(self, source: object, rows: Iterable[Keys]) -> None:
        self.source = source
        self._all = set(rows)
        self._with_nulls = [row for row in self._all if None in row]

    def contains(self, wanted: Keys) -> bool | None:
        has_nulls = None in wanted
        if not has_nulls and wanted in self._all:
            return True
        for row in self._all if has_nulls else self._with_nulls:
            if all(one is None or other is None or one == other for one, other in zip(wanted, row, strict=True)):
                return None
        return False


def membership(
    types: Sequence[Type],
    values: Sequence[Callable[[Row], Value]],
    rows_of: Callable[[Row], Iterable[Row]],
    context: EvaluationContext,
) -> Callable[[Row], bool | None]:
    """Returns the function from an outer row to the result of `values` IN (`rows_of`). The set lasts while `rows_of`
    gives the same object, and at most until the run ends."""
    keys_of = row_key(types)

    def is_among(outer: Row) -> bool | None:
        wanted, rows = keys_of([evaluate(outer) for evaluate in values]), rows_of(outer)
        hashed: _HashedRows | None = context.kept.get(is_among)
        if hashed is None or hashed.source is not rows:
            hashed = context.kept[is_among] = _HashedRows(rows, map(keys_of, rows))
        return hashed.contains(wanted)

    return is_among
