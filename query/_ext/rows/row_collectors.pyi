"""Operators that buffer rows: sort, hash join, grouping, DISTINCT, and also appending."""

from collections.abc import Callable, Iterable, Sequence
from typing import Any, Final

from phantomdb.query._ext.values import RowExpression

from .row_operators import Operator

# What an aggregate does with the values of a group.
COUNT_ROWS: Final[int]  # how many rows
COUNT: Final[int]  # how many values
ADD: Final[int]  # finish(count, sum) of whole numbers
LEAST: Final[int]  # of values that Python compares as SQL does
GREATEST: Final[int]
GATHER: Final[int]  # finish(count, list of values); finish.shortened(list) may replace a long list
CALL: Final[int]  # state = make(); state.add(*values) for each row; state.result()
KEEP: Final[int]  # likewise, and the state keeps the values

_Compared = Callable[[Any], object] | None  # what to compare a value by, None for itself
_Item = tuple[int, tuple[Any, ...], tuple[object, ...], tuple[object, ...]]

class Collector(Operator):
    """Buffers all its rows before it returns the first, each as a tuple of the values at the positions `saved`."""

class SortRows(Collector):
    """Rows in the order of `keys`: (expression, sort key function or None, is_descending, nulls_first)."""

    def __init__(
        self, source: Operator, keys: Iterable[tuple[RowExpression, _Compared, bool, bool]], saved: Iterable[int]
    ) -> None: ...
    def keep_first(self, count: RowExpression, offset: RowExpression | None) -> None:
        """Promises that no more rows are read than this LIMIT and OFFSET need, so that others may be left out. Both
        are computed once more for each start."""

class WindowRows(Operator):
    """Rows with window function values. compute(rows, is_all) gets (its number, values of `expressions`, saved values,
    ()) for each row, and yields these with the values for `positions` in the last place. The first row that fails one
    of `tests` ends them.

    With `first_count` it reads only that many rows at first, and twice as many each time that more are needed. Unless
    these are all, `compute` leaves out the last rows, whose values later ones may change."""

    def __init__(
        self,
        source: Operator,
        expressions: Iterable[RowExpression],
        compute: Callable[[Sequence[_Item], bool], Iterable[_Item]],
        saved: Iterable[int],
        positions: Iterable[int],
        first_count: int,
        tests: Iterable[RowExpression],
    ) -> None: ...

class Accumulator:
    """The state of one aggregate for one group."""

class Folding:
    """One aggregate: see AggregateRows."""

    def __init__(
        self,
        kind: int,
        arguments: Iterable[RowExpression],
        condition: RowExpression | None,
        distinct: _Compared,
        finish: Callable[..., object] | None,
    ) -> None: ...

class AggregateRows(Collector):
    """A row for each group. `keys`: (expression, key function or None). `folds`: (one of the constants above,
    arguments, condition or None, key function for DISTINCT or None, make or finish or None). Without keys there is one
    group, even of no rows. `saved`: positions of the keys, then of the folds."""

    def __init__(
        self,
        source: Operator,
        keys: Iterable[tuple[RowExpression, _Compared]],
        folds: Iterable[tuple[int, Iterable[RowExpression], RowExpression | None, _Compared, Any]],
        saved: Iterable[int],
    ) -> None: ...

class DistinctRows(Operator):
    """The first of the rows that are equal in all `keys`: (expression, key function or None)."""

    def __init__(self, source: Operator, keys: Iterable[tuple[RowExpression, _Compared]]) -> None: ...

class GroupRows(Operator):
    """The next rows of `source` that are equal in `key`; each start() begins a group. `function`: the key function, or
    None. The row that ends a group waits here, with the values at the positions `saved`. See EachGroup."""

    def __init__(self, source: Operator, key: RowExpression, function: _Compared, saved: Iterable[int]) -> None: ...

class EachGroup(Operator):
    """The rows of `collector`, which reads `groups`, for one group after the other."""

    def __init__(self, collector: Operator, groups: GroupRows) -> None: ...

class KeyedRows(Operator):
    """The rows of `source` whose `key` equals `probe`, which depends on the outer rows. `source` does not, so it is
    read once per run, however often this is started. `functions`: as for HashJoin; `saved`: positions of the
    columns."""

    def __init__(
        self,
        source: Operator,
        key: Iterable[RowExpression],
        probe: Iterable[RowExpression],
        functions: Iterable[_Compared],
        saved: Iterable[int],
    ) -> None: ...

class HashJoin(Operator):
    """Joins the rows of `left` with those of `right` that have the same key and pass all tests. `functions`: a key
    function or None for each value of the key. `saved`: positions of the right columns. The modes are those of
    NestedLoop."""

    def __init__(
        self,
        left: Operator,
        right: Operator,
        left_key: Iterable[RowExpression],
        right_key: Iterable[RowExpression],
        functions: Iterable[_Compared],
        mode: int,
        tests: Iterable[RowExpression],
        saved: Iterable[int],
    ) -> None: ...

class AppendRows(Operator):
    """The rows of each source, one source after the other. `sources`: for each the positions that are copied to
    `targets`."""

    def __init__(
        self, inputs: Iterable[Operator], sources: Iterable[Sequence[int]], targets: Iterable[int]
    ) -> None: ...

class MergeRows(AppendRows):
    """The rows of sources that are each in the order of `keys`, in that order. A key is (index among the copied values,
    sort key function or None, is_descending, nulls_first). Of equal rows, that of the earlier source comes first."""

    def __init__(
        self,
        inputs: Iterable[Operator],
        sources: Iterable[Sequence[int]],
        targets: Iterable[int],
        keys: Iterable[tuple[int, _Compared, bool, bool]],
    ) -> None: ...
