"""Column types in messages: [kind, bits, precision, scale, length, is_padded, element, name], without trailing
defaults."""

from __future__ import annotations

from typing import Any

from phantomdb.query.types import UserRange
from phantomdb.query.values import Kind, Type

_DEFAULTS: list[object] = [0, 0, None, None, None, False, None, ""]


def type_to_wire(type_: Type) -> list[Any]:
    inner = type_.user_ranges[0].subtype if type_.user_ranges else type_.element
    element = None if inner is None else type_to_wire(inner)
    parts = [
        int(type_.kind),
        type_.bits,
        type_.precision,
        type_.scale,
        type_.length,
        type_.is_padded,
        element,
        type_.form,
    ]
    while len(parts) > 1 and parts[-1] == _DEFAULTS[len(parts) - 1]:  # a scale or precision of 0 is not a default
        parts.pop()
    return parts


def type_of_wire(parts: list[Any]) -> Type:
    kind, bits, precision, scale, length, is_padded, element, name = parts + _DEFAULTS[len(parts) :]
    if element is not None and name in ("range", "multirange"):  # of CREATE TYPE: `element` is the type of its bounds
        subtype = type_of_wire(element)
        pair = UserRange(0, 0, "range", subtype, 0), UserRange(0, 0, "multirange", subtype, 0, True)
        return Type(Kind(kind), name=name, user_ranges=pair)
    inner = None if element is None else type_of_wire(element)
    return Type(Kind(kind), bits, precision, scale, length, element=inner, name="bpchar" if is_padded else name)
