"""Where a statement means json, and where jsonb.

json keeps its text. Columns of earlier releases hold documents under that name (JSON_AS_JSONB). For those, the
functions of jsonb stand in.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from phantomdb.query import values
from phantomdb.query.errors import ArraySubscriptError, QueryError
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder, is_untyped
from phantomdb.query.values import JSON, JSON_AS_JSONB, JSON_TEXT, TEXT, Kind

_PARTS = ("->", "#>")
_READERS = frozenset(  # their first argument is json
    """json_array_elements json_array_elements_text json_array_length json_each json_each_text json_extract_path
    json_extract_path_text json_object_keys json_strip_nulls json_typeof""".split()
)


def reads_text(builder: Builder, argument: plan.Expression) -> bool:
    """Returns whether a function of json reads this argument as a text. A program's document has an order of keys to
    keep."""
    return argument.type.kind not in (Kind.JSON, Kind.ANY) or builder.is_programs_document(argument)


def meant(builder: Builder, name: str, arguments: Sequence[plan.Expression]) -> str:
    """Returns the built-in function that a call means: the named one, or its twin of jsonb."""
    if name not in _READERS or not arguments:
        return name
    return name if reads_text(builder, arguments[0]) else name.replace("json", "jsonb")


def labelled(name: str, arguments: Sequence[plan.Expression], value: plan.Expression) -> plan.Expression:
    """Returns the result of a call with the type json, if a function of jsonb has stood in for one of json."""
    if value.type.kind is not Kind.JSON:
        return value
    is_part = name in _PARTS and arguments[0].type.name == JSON_AS_JSONB.name
    is_json = is_part or name.startswith("json_") or name.endswith("to_json")
    return replace(value, type=JSON_AS_JSONB) if is_json else value


def of_fields(
    builder: Builder, function: str, names: Sequence[str], fields: Sequence[plan.Expression]
) -> plan.Expression:
    """Returns the object that `function` makes of a row with these fields."""
    if "jsonb" in function:
        pairs = [part for name, field in zip(names, fields, strict=True) for part in (plan.Literal(TEXT, name), field)]
        return builder.call("jsonb_build_object", pairs)
    from phantomdb.query.values.json import write_json

    template = ",".join([f"{write_json(name).replace('%', '%%')}:%s" for name in names])
    return builder.call("json of fields", [plan.Literal(TEXT, f"{{{template}}}"), *fields])


def call(builder: Builder, name: str, arguments: Sequence[plan.Expression], position: int | None) -> plan.Expression:
    """Returns a call of a built-in scalar function, or of its twin."""
    function = meant(builder, name, arguments)
    if function in ("json_object", "jsonb_object"):
        arguments = _as_written(builder, arguments, position)
    return builder.call(function, arguments, position)


def _as_written(builder: Builder, arrays: Sequence[plan.Expression], position: int | None) -> list[plan.Expression]:
    """Returns the arguments of json_object(). A quoted literal gets the dimensions that it has: one, or two if it is
    alone."""
    texts = values.array(TEXT)
    typed = [builder.cast(item, texts, position=position) if is_untyped(item) else item for item in arrays]
    too_deep = values.array(values.array(texts) if len(arrays) == 1 else texts)
    if any(item.type == too_deep for item in typed):
        raise ArraySubscriptError("wrong number of array subscripts", position=position)
    return typed


def as_jsonb(builder: Builder, value: plan.Expression) -> plan.Expression:
    """Returns json as jsonb, and any other value as it is."""
    return builder.cast(value, JSON, is_explicit=False) if value.type == JSON_TEXT else value


def joined(builder: Builder, operands: Sequence[plan.Expression]) -> list[plan.Expression]:
    """Returns the operands of ||. Beside json, a quoted literal that is JSON and a parameter are merged as jsonb. Any
    other literal is joined as a text, as in PostgreSQL."""
    has_json = any(operand.type == JSON_TEXT for operand in operands)
    is_merged = has_json and any(is_untyped(operand) and _may_be_json(operand) for operand in operands)
    return [as_jsonb(builder, operand) if is_merged else operand for operand in operands]


def _may_be_json(operand: plan.Expression) -> bool:
    try:
        if isinstance(operand, plan.Literal):
            from phantomdb.query.values.casts import caster

            caster(TEXT, JSON)(operand.value)
    except QueryError:
        return False
    return True
