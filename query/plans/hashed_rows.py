"""IN and NOT IN with a subquery, whose rows are put into a set: once, if they are the same for all outer rows.

    id NOT IN (SELECT owner FROM note)            kind = 'open' OR id IN (SELECT owner FROM note)

Neither can be a semi-join, and comparing each row with each would take quadratic time.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence

from phantomdb.query._ext.rows.spilling import KeyCounts
from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.plans.subquery_values import Row, derived
from phantomdb.query.values import Type, Value
from phantomdb.query.values.ordering import row_key

Keys = tuple[object, ...]  # of the values of a row; None for NULL
Positions = tuple[int, ...]
PROJECTIONS_MAX = 16  # that are kept of a group; enough for all patterns of NULLs in four columns


def _known(row: Keys) -> Positions:
    return tuple([position for position, key in enumerate(row) if key is not None])


def _projected(row: Keys, positions: Positions) -> Keys:
    return tuple([row[position] for position in positions])


def _set_of(rows: Iterable[Keys]) -> KeyCounts[Keys]:
    keys: KeyCounts[Keys] = KeyCounts("subquery")
    for row in rows:
        keys.add(row)
    return keys


class _Group:
    """Rows that have values at the same positions, and NULL at the others."""

    def __init__(self, known: Positions, rows: Iterable[Keys]) -> None:
        self._known, self._rows = known, rows
        self._projections: dict[Positions, KeyCounts[Keys]] = {}

    def may_equal(self, wanted: Keys) -> bool:
        """Whether some row equals `wanted` wherever both have values."""
        compared = tuple([position for position in self._known if wanted[position] is not None])
        if not compared:
            return True
        if compared not in self._projections:
            projection = (_projected(row, compared) for row in self._rows)
            if len(self._projections) == PROJECTIONS_MAX:
                return _projected(wanted, compared) in projection
            self._projections[compared] = _set_of(projection)
        return _projected(wanted, compared) in self._projections[compared]


class _HashedRows:
    """A row with a NULL equals no other. But it may make the answer unknown, if no pair of values differs."""

    def __init__(self, rows: Iterable[Keys]) -> None:
        self._complete = _set_of(())
        by_known: defaultdict[Positions, KeyCounts[Keys]] = defaultdict(lambda: _set_of(()))
        for row in rows:
            (by_known[_known(row)] if None in row else self._complete).add(row)
        self._with_nulls = [_Group(known, group) for known, group in by_known.items()]
        self._groups = list(self._with_nulls)
        if self._complete:
            self._groups.append(_Group(_known(next(iter(self._complete))), self._complete))

    def contains(self, wanted: Keys) -> bool | None:
        if wanted in self._complete:
            return True
        for group in self._groups if None in wanted else self._with_nulls:
            if group.may_equal(wanted):
                return None
        return False


def membership(
    types: Sequence[Type],
    values: Sequence[Callable[[Row], Value]],
    rows_of: Callable[[Row], Iterable[Row]],
    context: EvaluationContext,
) -> Callable[[Row], bool | None]:
    """Returns the function from an outer row to the result of `values` IN (`rows_of`)."""
    keys_of = row_key(types)
    hashed = derived(lambda rows: _HashedRows(map(keys_of, rows)), rows_of, context)

    def is_among(outer: Row) -> bool | None:
        wanted = keys_of([evaluate(outer) for evaluate in values])
        return hashed(outer).contains(wanted)

    return is_among
