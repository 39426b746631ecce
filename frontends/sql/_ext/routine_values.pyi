"""The variables of a routine as the parameters of one of its statements (frontends/sql/routines/embedded.py)."""

from collections.abc import Iterable
from typing import Final

from phantomdb.query._ext.values import RowExpression

WHOLE: Final[int]  # instead of the position of a field
IS_NULL: Final[int]

class Arguments(RowExpression):
    """From the values of a frame to the list of the parameters, or to the value of `expression` over that list.
    `inputs`: (slot, field) of each."""

    def __init__(self, inputs: Iterable[tuple[int, int]], expression: RowExpression | None = None) -> None: ...
