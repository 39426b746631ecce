"""The rows of a ranking for a reader that may need any number of them."""

from collections.abc import Iterable
from typing import final

from .row_operators import Operator

@final
class RankedRounds(Operator):
    """The rows of `source`, which gives the best ones in their order, as many as the slot `count` says: `first_count`,
    and more whenever these are used up. The slots `keys` tell which rows were given before."""

    def __init__(self, source: Operator, count: int, first_count: int, keys: Iterable[int]) -> None: ...
