"""The types vector and halfvec, whose elements have 32 and 16 bits.

A value is stored as the bytes of its elements, little-endian. Programs pass and get lists of floats. That is why an
array of numbers converts implicitly, where pgvector wants a CAST.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, ClassVar

from phantomdb.query import errors as statements
from phantomdb.query.errors import InvalidParameterValue, InvalidVector
from phantomdb.query.library._ext.search import MAX_DIMENSIONS, VectorFormat
from phantomdb.query.types import Cast, Context, DataType, Kind, Type
from phantomdb.query.types.registry import register
from phantomdb.query.values import DOUBLE, array

if TYPE_CHECKING:
    import pyarrow as pa


class _Vector(DataType):
    extension = "vector"
    storage = Kind.BYTES
    is_canonical = False  # -0 equals 0
    list_type = document_type = array(DOUBLE)
    takes_float_arrays = True
    values: ClassVar[VectorFormat]

    @classmethod
    def declare(cls, modifiers: Sequence[int] = ()) -> Type:
        if len(modifiers) > 1:
            raise InvalidParameterValue("invalid type modifier")
        if modifiers and modifiers[0] < 1:
            raise InvalidParameterValue(f"dimensions for type {cls.name} must be at least 1")
        if modifiers and modifiers[0] > MAX_DIMENSIONS:
            raise InvalidParameterValue(f"dimensions for type {cls.name} cannot exceed {MAX_DIMENSIONS}")
        return Type(Kind.BYTES, length=modifiers[0] if modifiers else None, name=cls.name)

    def fit(self, value: bytes, is_explicit: bool) -> bytes:
        if (count := len(value) // self.values.width) != self.type.length:
            raise InvalidVector(f"expected {self.type.length} dimensions, not {count}")
        return value

    def parse(self, text: str) -> bytes:
        return self.values.parse(text)

    def format(self, value: bytes) -> str:
        return self.values.format(value)

    def send(self, value: bytes, encoding: str) -> bytes:
        return self.values.send(value)

    def receive(self, data: bytes, encoding: str) -> bytes:
        return self.values.receive(bytes(data))

    def key(self, value: bytes) -> bytes:
        return self.values.key(value)

    def cast_from(self, source: Type) -> Cast | None:
        inner = source.innermost
        if source.element is not None and inner.is_primitive and (inner.is_number or inner.kind is Kind.NULL):
            return Cast(Context.IMPLICIT, self.values.of_numbers)
        if isinstance(source.data_type, _Vector):
            other = source.data_type.values
            context = Context.IMPLICIT if self.values.width < other.width else Context.ASSIGNMENT
            return Cast(context, lambda value: self.values.of_reals(other.reals(value)))
        return None

    def cast_to(self, target: Type) -> Cast | None:
        if target.element is not None and target.element.kind is Kind.FLOAT:
            is_implicit = (self.values.width, target.element.bits) == (4, 32)
            return Cast(Context.IMPLICIT if is_implicit else Context.ASSIGNMENT, self.values.numbers)
        return None

    def to_python(self, value: bytes) -> list[float]:
        return self.values.numbers(value)

    to_json = to_python

    def to_arrow(self, column: pa.Array) -> pa.Array:
        """Lists of float32."""
        import pyarrow as pa

        reals = [self.values.reals(value or b"") for value in column.to_pylist()]
        offsets = [0]
        for value in reals:
            offsets.append(offsets[-1] + len(value) // 4)
        elements = pa.Array.from_buffers(pa.float32(), offsets[-1], [None, pa.py_buffer(b"".join(reals))])
        return pa.ListArray.from_arrays(pa.array(offsets, pa.int32()), elements, mask=column.is_null())


@register
class Vector(_Vector):
    name, oid, array_oid = "vector", 14040, 14041
    values = VectorFormat(name, 4, statements)


@register
class Halfvec(_Vector):
    name, oid, array_oid = "halfvec", 14042, 14043
    values = VectorFormat(name, 2, statements)


VECTOR, HALFVEC = Vector.declare(), Halfvec.declare()
