"""The types of CREATE TYPE ... AS RANGE. Their Type carries the two catalog objects, from which all else follows."""

from __future__ import annotations

from phantomdb.core._ext.codec import unchanged
from phantomdb.query.library.types.ranges import functions  # noqa: F401 (it registers the overloads)
from phantomdb.query.library.types.ranges.data_types import MultirangeType, RangeType, SpanType
from phantomdb.query.types import Cast, Context, Type
from phantomdb.query.types.ranges.interface import types_of
from phantomdb.query.types.user_oids import ARRAY, TYPE, oid
from phantomdb.query.values.keys import key_format


class _UserType(SpanType):
    def __init__(self, type_: Type) -> None:
        self.range_type, self.multirange_type = types_of(*type_.user_ranges)
        self._object = type_.user_ranges[type_ == self.multirange_type]
        self.element_type = type_.user_ranges[0].subtype
        self.key_version = f"1({key_format(self.element_type)})"
        super().__init__(type_)

    @property
    def oids(self) -> tuple[int, int]:
        return oid(self._object.id, TYPE), oid(self._object.id, ARRAY)

    def __str__(self) -> str:
        return self._object.name

    def find_cast(self, source: Type) -> Cast | None:
        if source.name == self.type.name:
            return Cast(Context.IMPLICIT, unchanged) if source == self.type else None
        return super().find_cast(source)


class UserRangeType(_UserType, RangeType):
    name = "range"


class UserMultirangeType(_UserType, MultirangeType):
    name = "multirange"
