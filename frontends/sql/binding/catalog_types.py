"""Where the members of a family of types differ from each other (Type.family).

int2vector, oidvector    arrays that count from 0, also after a cast to smallint[], and whose text is "1 2 3"
name                     name[0] is its first character
"""

from __future__ import annotations

from msgspec.structs import replace

from phantomdb.frontends.sql.binding.json import calls as json_calls
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.plans.collations import with_collation
from phantomdb.query.values import BIGINT, INT, OBJECT_NAMES, REGTYPE, TEXT, VECTORS, Kind, Type

_POSITIONS = {"array_lower", "array_upper", "array_position", "generate_subscripts"}


def counts_from_zero(type_: Type) -> bool:
    return type_.name != type_.family and type_.data_type.first_subscript == 0


def position_in(builder: Builder, array: Type, written: plan.Expression) -> plan.Expression:
    """Returns a subscript as counted from 1. Any number becomes an integer, but for a document, where it is a key."""
    if written.type.is_number and array.kind is not Kind.JSON:
        written = builder.cast(written, INT)
    if not counts_from_zero(array):
        return written
    return builder.call("+", [builder.cast(written, INT), builder.literal(1)])


def converted(builder: Builder, value: plan.Expression, target: Type, position: int | None) -> plan.Expression:
    """Returns value::target, which has the name of the target."""
    source = value.type
    if source.name in VECTORS and target.kind is Kind.TEXT:
        value = builder.call("array_to_string", [value, plan.Literal(TEXT, " ")])
    elif target.name in VECTORS:
        value = builder.resolve_type(value)
    elif source.name == "typeof" and target.kind is Kind.INT:
        value = builder.cast(value, REGTYPE)
    elif counts_from_zero(source) and source.element is not None and target.element is not None:
        target = replace(target, name="from zero")
    elif target == INT and builder.is_sized_by_value(value):  # the plan may run again for a bigint
        value = builder.cast(value, BIGINT)
    elif source.name == "char" and target == INT:
        return builder.call("ascii", [value], position)
    value = builder.cast(value, target, position=position)
    if isinstance(value, plan.Literal) and value.type.is_text:  # else a varchar(3) stays one where a text is asked for
        return replace(value, type=replace(target, collation=value.type.collation))
    named = _named_like(value.type, with_collation(target, value.type.innermost.collation))
    return value if named.full_name == value.type.full_name else replace(value, type=named)


def _named_like(type_: Type, target: Type) -> Type:
    """Returns the member of the family of `type_` that the target is. An array may have more dimensions than the
    target."""
    if type_.element is None or type_ == target:
        return target if type_ == target else type_
    return replace(type_, element=_named_like(type_.element, target.element or target))


def of_call(builder: Builder, name: str, arguments: list[plan.Expression], value: plan.Expression) -> plan.Expression:
    """Returns the value of a built-in function as clients see it."""
    if name in _POSITIONS and counts_from_zero(arguments[0].type):
        return builder.call("-", [value, builder.literal(1)])
    if name.removeprefix("to_") in OBJECT_NAMES and value.type.kind is Kind.INT:
        return builder.cast(value, Type(Kind.TEXT, name=name.removeprefix("to_")))
    return json_calls.labelled(name, arguments, value)
