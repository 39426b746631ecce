"""Vectors inside documents: arrays of numbers, and BSON's binary vectors."""

from __future__ import annotations

from array import array

from phantomdb.query.errors import InvalidVector, NumericValueOutOfRange, ProgramLimitExceeded
from phantomdb.query.functions.registry import scalar
from phantomdb.query.library.types.vectors.data_types import VECTOR, Vector
from phantomdb.query.values import INT, JSON, TEXT

NAME = "document_vector"
_SUBTYPE = 9  # of a binary vector. It has a byte for the type of its elements, the number of unused bits, the elements.
_INT8, _FLOAT32, _BITS = 0x03, 0x27, 0x10


def vector_of(value: object) -> bytes | None:
    """A value of a document as one of the type vector; None if it is no vector."""
    try:
        if isinstance(value, list):
            is_numeric = all(issubclass(kind, int | float) and kind is not bool for kind in set(map(type, value)))
            return Vector.values.of_numbers(value) if is_numeric else None
        if isinstance(value, bytes) and getattr(value, "subtype", None) == _SUBTYPE and len(value) > 2:
            return _of_binary(value[0], value[1], value[2:])
    except (InvalidVector, NumericValueOutOfRange, ProgramLimitExceeded, OverflowError):
        pass
    return None


def elements_of(value: object) -> list[float] | None:
    """The numbers of a value of a document; None if it is no vector."""
    return None if (vector := vector_of(value)) is None else Vector.values.numbers(vector)


def _of_binary(kind: int, unused_bits: int, elements: bytes) -> bytes | None:
    if kind == _FLOAT32 and len(elements) % 4 == 0:
        return Vector.values.of_reals(elements)
    if kind == _INT8:
        return Vector.values.of_numbers(array("b", elements))
    if kind == _BITS and unused_bits < 8:
        digits = f"{int.from_bytes(elements) >> unused_bits:0{8 * len(elements) - unused_bits}b}"
        return Vector.values.of_numbers(map(int, digits))
    return None


def vector_at(document: object, path: str, dimensions: int) -> bytes | None:
    """The vector at a path through objects; None if there is none of that length."""
    for step in path.split("."):
        document = document.get(step) if isinstance(document, dict) else None
    vector = vector_of(document)
    return vector if vector is not None and len(vector) == 4 * dimensions else None


scalar(NAME, (JSON, TEXT, INT), VECTOR, vector_at, None, "the vector at a path of a document", is_internal=True)
