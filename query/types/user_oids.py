"""The oids of what users define: four for each id of the catalog, for the object, its type, arrays of that, and its
primary key's index. The binary forms of arrays and rows contain them."""

from __future__ import annotations

FIRST, HASHED = 16384, 1 << 30
TYPE, ARRAY, PRIMARY_INDEX = 1, 2, 3  # the parts of an object
PARTS = 4  # with the object itself


def oid(number: int, part: int = 0) -> int:
    """The oid of the object with this id in the catalog, or of a part of it."""
    return FIRST + PARTS * number + part


def id_of(number: int, part: int = 0) -> int:
    """The inverse of oid(); 0, which no object has, for any other number."""
    whole, rest = divmod(number - FIRST, PARTS)
    return whole if FIRST <= number < HASHED and rest == part else 0
