"""The operator classes of the method for overlaps that fit any type, and the base of those of ranges and networks."""

from __future__ import annotations

from hashlib import blake2b
from typing import Any

from phantomdb.query.indexes.operator_classes import OperatorClass
from phantomdb.query.values import Kind, Type
from phantomdb.query.values.keys import part_key

Extent = tuple[int, int]  # the first and the last point of an interval

STRUCTURE = "intervals"
ONE_SIDED = frozenset({"&<", "&>", "<<", ">>"})  # for ranges

# The points before those of values.
NULL_EXTENT, EMPTY_EXTENT = (0, 0), (1, 1)
FIRST_POINT = 2


class Line:
    """How the values of one type lie on the line of integers."""

    bits = 1  # of a point
    has_only_points = False

    @property
    def last_point(self) -> int:
        return (1 << self.bits) - 1

    def extents(self, value: Any) -> list[Extent]:
        """Returns the intervals of a value that is not NULL."""
        return [NULL_EXTENT]

    def probes(self, operator: str, type_: Type, value: Any) -> list[Extent]:
        """Returns intervals, one of which every `x` overlaps for which `x operator value` is true."""
        return [(0, self.last_point)]


class IntervalClass(OperatorClass):
    """The base class, and the class of a part that the keys leave out."""

    name, structure = "unkeyed_ops", STRUCTURE
    is_in_front = False  # the keys begin with the value
    wide_operators: frozenset[str] = frozenset()  # which hold for a large share of all values

    def line(self, type_: Type) -> Line | None:
        """Returns None if the values are no intervals."""
        return None


class EqualityClass(IntervalClass):
    """Any value that `=` can compare, as PostgreSQL's extension btree_gist allows."""

    name = "equality_ops"
    operators = frozenset({"="})
    is_in_front = True
    is_fallback = True  # ranges and networks are comparable too

    def takes(self, type_: Type) -> bool:
        is_container = type_.kind in (Kind.ARRAY, Kind.JSON, Kind.ANY)  # other methods search for their parts
        return not is_container and type_.data_type.is_comparable


class InequalityClass(IntervalClass):
    """A part of an exclusion constraint WITH <>."""

    name = "inequality_ops"

    def line(self, type_: Type) -> Line:
        return _HashLine(type_)


class _HashLine(Line):
    """Each value is a point, by a hash that is too long for two values to share."""

    bits, has_only_points = 121, True

    def __init__(self, type_: Type) -> None:
        self._key = part_key(type_)

    def extents(self, value: object) -> list[Extent]:
        at = FIRST_POINT + 1 + int.from_bytes(blake2b(self._key(value), digest_size=15).digest())
        return [(at, at)]

    def probes(self, operator: str, type_: Type, value: object) -> list[Extent]:
        at = self.extents(value)[0][0]
        return [(FIRST_POINT, at - 1), (at + 1, self.last_point)]
