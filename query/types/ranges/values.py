"""The classes in which a Python program gets and passes ranges. Their attributes have psycopg's names."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Generic, Literal, Protocol, TypeVar, overload

from phantomdb.core.errors import InvalidArgument
from phantomdb.query.types.ranges.syntax import EMPTY, Written

T = TypeVar("T")
Bounds = Literal["[)", "[]", "(]", "()"]
BOUNDS: tuple[Bounds, ...] = ("[)", "[]", "(]", "()")


@dataclass(frozen=True, slots=True, repr=False)
class Range(Generic[T]):
    """The values from `lower` to `upper`, where None is no limit. A square bracket in `bounds` includes the bound, and
    a round one excludes it. `Range(isempty=True)` has no values.

    As a parameter it takes the range type that the statement needs.
    """

    lower: T | None = None
    upper: T | None = None
    bounds: Bounds = "[)"
    isempty: bool = False

    def __post_init__(self) -> None:
        if self.bounds not in BOUNDS:
            raise InvalidArgument(f"the bounds of a range are one of {BOUNDS}, not {self.bounds!r}")
        if self.isempty and (self.lower is not None or self.upper is not None):
            raise InvalidArgument("an empty range has no lower or upper bound")
        opening = "(" if self.lower is None else self.bounds[0]
        closing = ")" if self.upper is None else self.bounds[1]
        object.__setattr__(self, "bounds", opening + closing)

    @property
    def lower_inc(self) -> bool:
        """Whether the range includes its lower bound."""
        return self.bounds[0] == "["

    @property
    def upper_inc(self) -> bool:
        """Whether the range includes its upper bound."""
        return self.bounds[1] == "]"

    @property
    def lower_inf(self) -> bool:
        """Whether the range has no lower limit."""
        return self.lower is None and not self.isempty

    @property
    def upper_inf(self) -> bool:
        """Whether the range has no upper limit."""
        return self.upper is None and not self.isempty

    def __contains__(self, value: Any) -> bool:
        is_too_low = self.lower is not None and (value < self.lower if self.lower_inc else value <= self.lower)
        is_too_high = self.upper is not None and (value > self.upper if self.upper_inc else value >= self.upper)
        return not (self.isempty or is_too_low or is_too_high)

    def __bool__(self) -> bool:
        return not self.isempty

    def __str__(self) -> str:
        return range_text(self)

    def __repr__(self) -> str:
        return "Range(isempty=True)" if self.isempty else f"Range({self.lower!r}, {self.upper!r}, {self.bounds!r})"


class Multirange(Sequence[Range[T]]):
    """A set of values as a sequence of ranges. From the database they come in order, and neither overlap nor touch."""

    __slots__ = ("_ranges",)

    def __init__(self, ranges: Iterable[Range[T]] = ()) -> None:
        self._ranges = tuple(ranges)

    @overload
    def __getitem__(self, index: int) -> Range[T]: ...
    @overload
    def __getitem__(self, index: slice) -> Multirange[T]: ...
    def __getitem__(self, index: int | slice) -> Range[T] | Multirange[T]:
        return Multirange(self._ranges[index]) if isinstance(index, slice) else self._ranges[index]

    def __len__(self) -> int:
        return len(self._ranges)

    def __iter__(self) -> Iterator[Range[T]]:
        return iter(self._ranges)

    def __eq__(self, other: object) -> bool:
        return self._ranges == other._ranges if isinstance(other, Multirange) else NotImplemented

    def __hash__(self) -> int:
        return hash(self._ranges)

    def __str__(self) -> str:
        return multirange_text(self)

    def __repr__(self) -> str:
        return f"Multirange({list(self._ranges)!r})"


class AnyRange(Protocol):
    """Range, and the classes of psycopg, asyncpg and SQLAlchemy."""

    @property
    def lower(self) -> object: ...
    @property
    def upper(self) -> object: ...
    @property
    def lower_inc(self) -> bool: ...
    @property
    def upper_inc(self) -> bool: ...
    @property
    def isempty(self) -> bool: ...


def range_text(value: AnyRange) -> str:
    if value.isempty:
        return EMPTY
    lower, upper = (None if bound is None else str(bound) for bound in (value.lower, value.upper))
    return str(Written(lower, upper, ("[" if value.lower_inc else "(") + ("]" if value.upper_inc else ")")))


def multirange_text(ranges: Iterable[AnyRange]) -> str:
    return "{" + ",".join(map(range_text, ranges)) + "}"
