"""The outer side of a loop whose inner side reads a sharded table."""

from collections.abc import Iterable
from typing import final

from .row_operators import Operator

@final
class ReadAhead(Operator):
    """The rows of `outer`, whose columns are at `positions`. `inner`: operators that will be started for each; they
    must keep nothing from one start to the next, and only read. The first batch has `first_rows`. `scans`: how many
    of theirs may each need the rows of the one before. `is_validated`: what they read ahead counts as read."""

    def __init__(
        self,
        outer: Operator,
        positions: Iterable[int],
        inner: Iterable[Operator],
        first_rows: int = 1024,
        scans: int = 1,
        is_validated: bool = False,
    ) -> None: ...
