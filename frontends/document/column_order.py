"""Sort keys for the columns that documents show as texts, though their types have another order or equality.

    priority enum ('low', 'high')      "low" < "high"
    mail citext                        "Ada" == "ADA"

The same holds for inet, ranges, ltree, composites, intervals and texts with a collation. Filters, sorts and
expressions are compiled without a table. So the call's arguments are first marked with the classes here, where they
meet such a column (filters/columns.py), and the compilers compare marked arguments by their keys.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Self

from phantomdb.frontends.document import collation
from phantomdb.frontends.document.errors import BadValue, CommandNotSupported
from phantomdb.frontends.document.values import OrderKey, order_key
from phantomdb.plugin import Interval, Kind, QueryError, Type, Value, part_key
from phantomdb.query.types.registry import is_registered
from phantomdb.query.values import in_documents

# The types of the parts of a value, by their paths in it; "" is the value itself. An array has that of its elements.
Types = Mapping[str, Type]


def has_own_order(type_: Type) -> bool:
    """Whether the type's texts compare by its keys. A call's collation takes the place of a column's."""
    if type_.kind is Kind.INTERVAL:
        return True
    if not type_.has_key or in_documents(type_).kind is not Kind.TEXT or not type_.data_type.is_comparable:
        return False
    return not (type_.is_text and collation.current() is not None)


def has_own_equality(type_: Type) -> bool:
    """Documents tell a month from 30 days, which in a column are equal."""
    return not type_.is_canonical or type_.kind is Kind.INTERVAL


def ordered(types: Types) -> Types:
    return {path: type_ for path, type_ in types.items() if has_own_order(type_)}


def equated(types: Types) -> Types:
    """The types in which different texts may be equal."""
    return {path: type_ for path, type_ in ordered(types).items() if has_own_equality(type_)}


def below(types: Types, path: str) -> dict[str, Type]:
    """The types of the value at a path. A position in an array is no step."""
    path = ".".join([step for step in path.split(".") if not step.isdigit()]) if path not in types else path
    return {name[len(path) + 1 :]: type_ for name, type_ in types.items() if f"{name}.".startswith(f"{path}.")}


def within(path: str, types: Types) -> dict[str, Type]:
    """The inverse of below()."""
    return {f"{path}.{name}" if name else path: type_ for name, type_ in types.items()}


def parsed(type_: Type, text: str) -> Value:
    """The stored value for a text. Raises BadValue, and UndefinedObject if this process lacks the type."""
    try:
        value: Value = type_.data_type.parse(text)
    except QueryError as error:
        if not is_registered(type_):  # the text may well be a value, so a filter must not take it for none
            raise
        raise BadValue(str(error)) from None
    return value


def key_of_shown(type_: Type) -> Callable[[str], bytes]:
    """The sort key for a text that a column has shown."""
    key = type_.data_type.key
    return key if in_documents(type_) is type_ else lambda text: key(parsed(type_, text))


def with_keys(value: object, types: Types, *, is_strict: bool = False) -> object:
    """The value with sort keys in place of its typed texts. A text that is no value of its type stays, and so equals no
    key; with `is_strict` it raises BadValue, since it has no place in the order."""
    if not types:
        return value
    if isinstance(value, str | Interval) and (type_ := types.get("")) is not None:
        key = part_key(type_) if type_.kind is Kind.INTERVAL else type_.data_type.key
        try:
            return key(parsed(type_, str(value)) if isinstance(value, str) else value)
        except BadValue:
            if is_strict:
                raise
    elif type(value) is list or type(value) is tuple:
        return [with_keys(item, types, is_strict=is_strict) for item in value]
    elif isinstance(value, Mapping):
        return fields_with_keys(value, types, is_strict=is_strict)
    return value


def fields_with_keys(fields: Mapping[str, object], types: Types, *, is_strict: bool = False) -> dict[str, object]:
    """with_keys() of a document."""
    keyed = dict(fields)
    for name in {path.partition(".")[0] for path in types} & keyed.keys():
        keyed[name] = with_keys(keyed[name], below(types, name), is_strict=is_strict)
    return keyed


def order_key_in(types: Types) -> Callable[[object], OrderKey]:
    """order_key() for the values of these types."""
    return (lambda value: order_key(with_keys(value, types))) if types else order_key


def refusal(what: str, types: Types) -> CommandNotSupported:
    return CommandNotSupported(
        f"{what} cannot compare values of the type {next(iter(types.values()))}: use SQL, or compare them as strings"
        " by $toString"
    )


class TypedText(str):
    """An operand that is compared in the order of `type`."""

    __slots__ = ("type",)
    type: Type

    def __new__(cls, text: str, type_: Type) -> Self:
        typed = super().__new__(cls, text)
        typed.type = type_
        return typed

    @property
    def is_shown_as_text(self) -> bool:
        return self.type.kind is not Kind.INTERVAL

    @property
    def key(self) -> bytes:
        return key_of_shown(self.type)(str(self))


def unmarked(operand: object) -> object:
    """An operand as a value that its column takes."""
    if isinstance(operand, TypedText) and not operand.is_shown_as_text:
        return parsed(operand.type, str(operand))
    return operand


def types_in(operand: object) -> dict[str, Type]:
    """The types of the marked texts in an operand."""
    if isinstance(operand, TypedText):
        return {"": operand.type}
    if isinstance(operand, list | tuple):
        return {path: type_ for item in operand for path, type_ in types_in(item).items()}
    if isinstance(operand, Mapping):
        return {path: type_ for name, item in operand.items() for path, type_ in within(name, types_in(item)).items()}
    return {}


class TypedDirection(int):
    """1 or -1 in a sort by a value that has these `types`."""

    types: Types

    def __new__(cls, direction: int, types: Types) -> Self:
        typed = super().__new__(cls, direction)
        typed.types = types
        return typed


class SortKeys(dict[str, object]):
    """An expression: with_keys() of the value of another one. explain() shows it as {"$sortKey": ...}."""

    def __init__(self, expression: object, types: Types, *, is_strict: bool = False) -> None:
        super().__init__({"$sortKey": expression})
        self.expression, self.types, self.is_strict = expression, types, is_strict
