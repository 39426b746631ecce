"""Turns the values of a request into parameters, so that a request with other values reuses its plans.

    {miles: {gt: 500}, id: {in: [1, 2]}}   ->   {miles: {gt: Slot(0)}, id: {in: Slot(1)}}    structure: miles{gt} id{in}
                                                parameters  [500, [1, 2]]

Cursors and ids of nodes are PackedValues: several values in one opaque text.
"""

from __future__ import annotations

import base64
import binascii
from collections.abc import Hashable, Iterable
from typing import Any

from graphql import (
    GraphQLError,
    GraphQLID,
    GraphQLInputType,
    GraphQLScalarType,
    get_named_type,
    is_enum_type,
    is_input_object_type,
    is_list_type,
    is_non_null_type,
)
from msgspec import Struct

from phantomdb.plugin import (
    ANY,
    FeatureNotSupported,
    PhantomError,
    Type,
    decode_document,
    encode_document,
    type_of_value,
)

from ..schema.enums import Labels
from ..schema.scalars import ALL_SCALARS
from .conditions import Slot

_PLAIN_SCALARS = frozenset(scalar.graphql for scalar in ALL_SCALARS)


class PackedValues(Struct, frozen=True):
    """The values that pack() has put into a text. `tag` says what they belong to; plans depend on it. `values` are
    pairs of a value or Slot and its type, or None for NULL."""

    tag: int | str
    values: tuple[tuple[Any, Type] | None, ...]


def type_of(value: object) -> Type:
    """The type of a row's value; `any` for classes that only documents have, such as ObjectId."""
    try:
        return type_of_value(value)
    except FeatureNotSupported:
        return ANY


def pack(tag: int | str, values: Iterable[object]) -> str:
    return base64.urlsafe_b64encode(encode_document([tag, *values])).decode()


def unpack(text: Any, name: str) -> PackedValues:
    """The inverse of pack(). Raises GraphQLError, which calls the text a `name`, if it cannot be read."""
    try:
        decoded: Any = decode_document(base64.urlsafe_b64decode(text))
        tag, *values = decoded
        if not isinstance(tag, int | str):
            raise TypeError
        return PackedValues(tag, tuple(None if value is None else (value, type_of(value)) for value in values))
    except (PhantomError, binascii.Error, TypeError, ValueError):
        raise GraphQLError(f"this is not {name}") from None


def node_id(text: str) -> PackedValues:
    """The id of a row; the tag is the name of the row's type. Raises GraphQLError."""
    return unpack(text, "the id of a node")


def is_one_slot(type_: GraphQLInputType) -> bool:
    """Whether with_slots() makes one Slot of any value of this type except null."""
    named = get_named_type(type_)
    return isinstance(named, Labels) or named in _PLAIN_SCALARS


def with_slots(value: Any, type_: Any, parameters: list[object]) -> tuple[Any, Hashable]:
    """Returns an input of `type_` with a Slot in place of each parameter, and its structure, by which plans are
    cached."""
    if value is None:
        return None, None
    if is_non_null_type(type_):
        type_ = type_.of_type
    if is_enum_type(type_) and not isinstance(type_, Labels):
        return value, repr(value)
    if is_input_object_type(type_):
        slotted, structure = {}, []
        for name, item in value.items():
            slotted[name], own = with_slots(item, type_.fields[name].type, parameters)
            structure.append((name, own))
        return slotted, tuple(structure)
    if is_list_type(type_) and not isinstance(get_named_type(type_), GraphQLScalarType | Labels):
        pairs = [with_slots(item, type_.of_type, parameters) for item in value]
        return [item for item, _ in pairs], ("list", *(structure for _, structure in pairs))
    if type_ is GraphQLID:
        value = node_id(value)
    if isinstance(value, PackedValues):
        values: list[tuple[object, Type] | None] = []
        for pair in value.values:
            if pair is not None:
                parameters.append(pair[0])
                pair = Slot(len(parameters) - 1), pair[1]
            values.append(pair)
        return PackedValues(value.tag, tuple(values)), (value.tag, *(pair and pair[1] for pair in values))
    parameters.append(value)
    return Slot(len(parameters) - 1), True
