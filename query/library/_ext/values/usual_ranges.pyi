"""Ranges of integers, dates and timestamps, as programs write them and as they are stored."""

from collections.abc import Callable
from typing import final

from phantomdb.query.library.types.ranges.algebra import Bound, Spans

INTEGERS: int
DATES: int
TIMESTAMPS: int
MOMENTS: int

@final
class UsualRanges:
    """The ranges of one type. `bits`: of integers. `lowest`, `highest`: the infinite bounds. `parse_other` and
    `spans_of_other` get the texts that are not usual."""

    def __init__(
        self,
        kind: int,
        bits: int,
        is_discrete: bool,
        lowest: Bound,
        highest: Bound,
        parse_other: Callable[[str], str],
        spans_of_other: Callable[[str], Spans],
    ) -> None: ...
    def parse(self, text: str) -> str:
        """The stored value for a text."""

    def between(self, first: object, last: object, brackets: str) -> str | None:
        """The stored value with these bounds, of which None is infinite; None unless it is usual and has values."""

    def spans(self, value: str) -> Spans:
        """The spans of a stored value."""

    def places(self, value: str) -> tuple[int, int] | None:
        """The bounds of a stored value as query/indexes/intervals/classes.py numbers them; None unless it is usual and
        has two finite bounds."""
