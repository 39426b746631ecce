"""WITH in the row executor."""

from collections.abc import Callable, Iterable
from typing import Any, final

from .row_operators import Operator

@final
class CommonRows:
    """The rows of a WITH query so far. `outputs`: the positions of its columns in the frame."""

    def __init__(self, source: Operator | None, outputs: Iterable[int]) -> None: ...
    def repeat(
        self,
        step: Operator,
        outputs: Iterable[int],
        latest: CommonRows,
        functions: list[Callable[[Any], object] | None] | None,
        limit_rounds: Callable[[int], None] | None = None,
    ) -> None:
        """Makes the query recursive: `step` runs over the `latest` rows until it gives no new ones. `functions`: for
        UNION, the key function of each column. `limit_rounds` gets the number of each round, and may raise."""

@final
class CommonScanRows(Operator):
    """The rows of `table`, at `base` of the frame."""

    def __init__(self, table: CommonRows, base: int) -> None: ...

@final
class WithRows(Operator):
    """The rows of `source`. Each start computes the `tables` anew."""

    def __init__(self, source: Operator, tables: Iterable[CommonRows]) -> None: ...
