"""The operators around a ranked scan: one tells it when to stop, and one replaces it under a narrow condition."""

from collections.abc import Callable, Iterable
from typing import final

from phantomdb.query._ext.values import RowExpression

from .row_operators import Operator

@final
class BestRows(Operator):
    """Those rows of `source` that are among the best so far, by the least `value`. `bounds`: a LIMIT and perhaps an
    OFFSET. The slot `rank` gets the value of each row, and `worst` the greatest value that is still wanted."""

    def __init__(
        self,
        source: Operator,
        value: RowExpression,
        rank: int,
        worst: int,
        bounds: Iterable[RowExpression],
        number: Callable[[int | None, bool], int | None],
        keeps_ties: bool,
    ) -> None: ...

@final
class AdaptiveScan(Operator):
    """The rows of `narrow` if `counted` has at most `most` rows, else those of `ranked`. A row of `narrow` is copied
    from the slots `sources` to those of `ranked`, which are `targets` and `rank`."""

    def __init__(
        self,
        counted: Operator,
        most: int,
        narrow: Operator,
        sources: Iterable[int],
        ranked: Operator,
        targets: Iterable[int],
        rank: int,
    ) -> None: ...
