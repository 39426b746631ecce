"""Column types in messages: [kind, bits, precision, scale, length, is_padded, element, form], without trailing
defaults."""

from __future__ import annotations

from typing import Any

from phantomdb.core.values import Kind, Type

_DEFAULTS: list[Any] = [0, 0, None, None, None, False, None, ""]


def type_to_wire(type_: Type) -> list[Any]:
    element = None if type_.element is None else type_to_wire(type_.element)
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
    kind, bits, precision, scale, length, is_padded, element, form = parts + _DEFAULTS[len(parts) :]
    return Type(
        Kind(kind),
        bits,
        precision,
        scale,
        length,
        is_padded,
        None if element is None else type_of_wire(element),
        form=form,
    )
