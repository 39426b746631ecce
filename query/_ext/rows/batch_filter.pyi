"""A filter whose test sees many rows at once."""

from collections.abc import Callable, Iterable, Sequence
from typing import Any, final

from .row_operators import Operator

@final
class FilterBatches(Operator):
    """The rows of `source` that pass. `test` gets rows as their values at `positions`, and gives a verdict for each,
    which is taken only when that row is asked for. wanted(frame) is how many passing rows the nodes above will read."""

    def __init__(
        self,
        source: Operator,
        positions: Iterable[int],
        test: Callable[[Sequence[Sequence[Any]]], Iterable[bool]],
        wanted: Callable[[Sequence[object]], int],
    ) -> None: ...
