"""What the rest of the database may know of a range type."""

from __future__ import annotations

from collections.abc import Callable
from functools import cached_property
from typing import ClassVar

from phantomdb.query.types import Composite, DataType, Kind, Type, UserRange
from phantomdb.query.types.ranges.syntax import Written


class AbstractRange(DataType):
    """A range type or a multirange type. `read` splits the text of a value into the texts of its bounds."""

    range_type: Type
    multirange_type: Type
    element_type: Type
    read: ClassVar[Callable[[str], list[Written]]]

    @cached_property
    def bounds_type(self) -> Type:
        """The text of a range has the two bounds as the text of this record has two fields, only in other brackets."""
        return Composite(0, 0, "record", ("lower", "upper"), (self.element_type,) * 2).type


def types_of(of_range: UserRange, of_multirange: UserRange) -> tuple[Type, Type]:
    """Returns the range type and the multirange type."""
    pair = of_range, of_multirange
    return Type(Kind.TEXT, name="range", user_ranges=pair), Type(Kind.TEXT, name="multirange", user_ranges=pair)
