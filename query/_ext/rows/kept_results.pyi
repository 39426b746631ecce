"""The results of a STABLE function within one run, by its arguments (query/plans/repeated_calls.py)."""

from collections.abc import Callable, Iterable, Sequence
from typing import Any

from phantomdb.query._ext.values import RowExpression
from phantomdb.query.context import StepCounter

def exact_key(values: Sequence[object]) -> tuple[object, ...] | None:
    """A key that only these very values have, if there is one. It has their classes, since Python's True equals 1."""

class KeptCall(RowExpression):
    """Like FunctionValue, but it keeps its results in `kept`. `varying`: the positions of the arguments that depend on
    the row. Beyond `most_bytes` the results are dropped, and gathered anew. A result is kept only if the counter
    that `find_counter` gives shows the same number before and after the call."""

    def __init__(
        self,
        function: Callable[..., object],
        arguments: Iterable[RowExpression],
        varying: Iterable[int],
        is_strict: bool,
        kept: dict[Any, Any],
        most_bytes: int,
        find_counter: Callable[[], StepCounter | None],
    ) -> None: ...
