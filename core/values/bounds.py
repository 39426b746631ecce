"""Arrays that count from 0, as TG_ARGV does. Their values are plain lists, so their type carries the lower bound."""

from __future__ import annotations

from msgspec.structs import replace

from phantomdb.core.values import Type, array

FROM_ZERO = "from zero"  # the name of an array type whose first subscript is 0


def with_bounds_of(given: Type, declared: Type) -> Type:
    """The type of a variable, parameter or result whose value comes from one of type `given`."""
    if declared.element is None or (given.name == FROM_ZERO) is (declared.name == FROM_ZERO):
        return declared
    return replace(declared, name=FROM_ZERO) if given.name == FROM_ZERO else array(declared.element)
