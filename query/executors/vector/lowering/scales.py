"""Digits after the point that numerics without a declared scale have in DuckDB.

    avg(x) 24     x / y 24     0.2 * avg(x) 25     a column of such a type: not known, the scan finds out

DuckDB multiplies natively, and exactly, where the scales are known and their sum is within its limit.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from decimal import Decimal

from phantomdb.query.errors import NumericTooWide
from phantomdb.query.executors.vector.functions import raise_sql
from phantomdb.query.functions.duckdb_casts import DECIMAL_DIGITS_MAX, FREE_SCALE, PRODUCT_SCALE, ROUNDED_SCALE
from phantomdb.query.functions.duckdb_sql import once
from phantomdb.query.functions.properties import Digits, Operation
from phantomdb.query.planning.digits import OF_NULL, rounded_digits
from phantomdb.query.plans.plan import (
    AggregateCall,
    Call,
    Case,
    Cast,
    Column,
    Expression,
    Literal,
    Parameter,
    WindowCall,
)
from phantomdb.query.values import NUMERIC, Kind, Type

BIGINT_DIGITS = 19
NATIVE_SCALE_MAX = 32  # of a product that DuckDB computes: six digits before the point at least


def scale_of(expression: Expression, definitions: Mapping[int, Expression], parameters: Sequence[object]) -> int | None:
    """The scale of a numeric expression, or of the elements of an array; None if it is unknown."""

    def of(part: Expression) -> int | None:
        return scale_of(part, definitions, parameters)

    def of_all(parts: Iterable[Expression]) -> int | None:
        scales = [of(part) for part in parts]
        return None if None in scales else max(scale or 0 for scale in scales)

    type_ = expression.type.innermost
    if type_.kind is Kind.INT or (isinstance(expression, Literal) and expression.value is None):
        return 0
    if type_.kind is not Kind.DECIMAL:
        return None
    if type_.precision is not None:
        return type_.scale or 0
    if expression.type.kind is Kind.ARRAY and not isinstance(expression, Literal | Parameter):
        return None
    match expression:
        case Literal():
            return _digits(expression.value)
        case Parameter():
            return _digits(parameters[expression.index])
        case Column():
            return of(definitions[expression.id]) if expression.id in definitions else None
        case Cast():
            return of(expression.argument) if expression.argument.type.kind in (Kind.DECIMAL, Kind.INT) else FREE_SCALE
        case WindowCall():
            return of(expression.call)
        case AggregateCall() | Call() if expression.overload.digits is Digits.ROUNDED:
            return ROUNDED_SCALE
        case Call() if (digits := rounded_digits(expression, definitions)) is not None:
            return digits
        case AggregateCall() | Call() if expression.overload.digits is Digits.OF_FIRST:
            return of(expression.arguments[0])
        case Call() if expression.operation is Operation.MULTIPLY:
            product_scale = native_product(expression, definitions, parameters)
            return PRODUCT_SCALE if product_scale is None else product_scale
        case Call() if expression.overload.unites_arguments or expression.operation in (
            Operation.ADD,
            Operation.SUBTRACT,
        ):
            return of_all(expression.arguments)
        case Case():
            return of_all([*(value for _, value in expression.branches), expression.default])
    return None


def native_product(call: Call, definitions: Mapping[int, Expression], parameters: Sequence[object]) -> int | None:
    """The scale of a product that DuckDB may compute; None: it may not."""
    if call.operation is not Operation.MULTIPLY or call.type != NUMERIC:
        return None
    total = 0
    for argument in call.arguments:
        scale = scale_of(argument, definitions, parameters)
        if scale is None:
            return None
        total += scale
    return total if total <= NATIVE_SCALE_MAX else None


def may_round(types: Sequence[Type]) -> bool:
    """Whether these are numbers, or arrays of them, whose common type may need more digits than DuckDB has."""
    numbers = [type_.innermost for type_ in types if type_.innermost.kind is not Kind.NULL]
    if len(types) < 2 or any(type_.kind not in (Kind.INT, Kind.DECIMAL) for type_ in numbers):
        return False
    whole = max([(type_.precision or BIGINT_DIGITS) - (type_.scale or 0) for type_ in numbers] + [0])
    return NUMERIC in numbers or any(whole + (type_.scale or 0) > DECIMAL_DIGITS_MAX for type_ in numbers)


def common_scale(
    parts: Sequence[Expression], definitions: Mapping[int, Expression], parameters: Sequence[object]
) -> int:
    """The scale for numerics that get one type. Left to itself, DuckDB would keep their digits before the point and
    round off the others."""
    scales = [scale_of(part, definitions, parameters) for part in parts]
    unknown = FREE_SCALE if any(part.type.kind is Kind.ARRAY for part in parts) else PRODUCT_SCALE
    return max(unknown if scale is None else scale for scale in scales)


def rescaled(sql: str, scale: int, own_scale: int | None, type_: Type = NUMERIC) -> str:
    """SQL that gives a numeric this scale, and raises NumericTooWide rather than round it. `own_scale`: if known."""
    if type_.element is not None:
        return f"list_transform({sql}, lambda item: {rescaled('item', scale, own_scale, type_.element)})"
    type_name = f"DECIMAL({DECIMAL_DIGITS_MAX},{scale})"
    if own_scale is not None and own_scale <= scale:
        return f"CAST({sql} AS {type_name})"
    refusal = raise_sql(NumericTooWide.code, f"a numeric has more than {scale} digits after the point")
    template = f"(CASE WHEN {{0}} <> round({{0}}, {scale}) THEN {refusal} ELSE CAST({{0}} AS {type_name}) END)"
    return once([sql], lambda names: template.format(*names))


def written_with(value: str, scale: str) -> str:
    """SQL for the text of a numeric with so many digits after the point, or as many more as its value needs."""

    def body(names: Sequence[str]) -> str:
        text, digits = names
        fraction = f"rtrim(split_part({text}, '.', 2), '0')"
        padded = f"{fraction} || repeat('0', {digits} - strlen({fraction}))"
        whole = f"split_part({text}, '.', 1)"  # DuckDB writes no zero before the point of a DECIMAL(2,2)
        return f"({whole} || if({whole} IN ('', '-'), '0', '') || rtrim('.' || {padded}, '.'))"

    return once([f"CAST({value} AS VARCHAR)", scale], body)


def of_constant(value: object) -> int | None:
    """The scale of a constant, for planning/digits.py; None if the elements of an array differ."""
    if isinstance(value, list):
        scales = set(map(of_constant, value)) - {OF_NULL}
        return None if len(scales) > 1 else next(iter(scales), OF_NULL)
    return OF_NULL if value is None else _digits(value) or 0


def _digits(value: object) -> int | None:
    if isinstance(value, list):
        return max([_digits(item) or 0 for item in value], default=0)
    if not isinstance(value, Decimal):
        return None
    exponent = value.as_tuple().exponent
    return max(-exponent, 0) if isinstance(exponent, int) else None
