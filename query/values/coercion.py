"""Which type converts to which: PostgreSQL 15's pg_cast and its rules for UNION and CASE, over our types.

    IMPLICIT     anywhere           integer -> bigint -> numeric -> real -> double precision; date -> timestamp
    ASSIGNMENT   into a column      bigint -> integer, double precision -> numeric, anything -> text
    EXPLICIT     CAST only          text -> anything, jsonb -> number, integer <-> boolean

Each allows what those above it allow. A declared precision or length never decides whether a conversion is allowed.
A field of a flexible table has the type `any`. Every type converts to `any` implicitly, so that comparisons with such
a field work; `any` converts back by assignment. Pure: types in, types out.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from phantomdb.query.types import Context
from phantomdb.query.values import (
    DOUBLE,
    JSON,
    MAX_DECIMAL_PRECISION,
    NULL,
    NUMERIC,
    OID,
    REAL,
    TEXT,
    Kind,
    Type,
    array,
    decimal,
    record,
)

__all__ = [
    "NUMERIC",
    "TEXT",
    "Context",
    "can_cast",
    "category",
    "common_type",
    "compared_type",
    "distance",
    "exact_decimal",
    "is_preferred",
    "product_of_digits",
    "same_shape",
    "sum_of_digits",
    "union_of_digits",
    "without_length",
    "without_parameters",
]


I, A, E = Context

# The least context that allows a cast from one kind to another; same kinds and text are handled in _least_context.
_CASTS: dict[tuple[Kind, Kind], Context] = {
    (Kind.INT, Kind.DECIMAL): I,
    (Kind.INT, Kind.FLOAT): I,
    (Kind.DECIMAL, Kind.FLOAT): I,
    (Kind.DECIMAL, Kind.INT): A,
    (Kind.FLOAT, Kind.INT): A,
    (Kind.FLOAT, Kind.DECIMAL): A,
    (Kind.DATE, Kind.TIMESTAMP): I,
    (Kind.DATE, Kind.TIMESTAMPTZ): I,
    (Kind.TIMESTAMP, Kind.TIMESTAMPTZ): I,
    (Kind.TIMESTAMPTZ, Kind.TIMESTAMP): A,
    (Kind.TIMESTAMP, Kind.DATE): A,
    (Kind.TIMESTAMPTZ, Kind.DATE): A,
    (Kind.TIMESTAMP, Kind.TIME): A,
    (Kind.TIMESTAMPTZ, Kind.TIME): A,
    (Kind.TIME, Kind.INTERVAL): I,
    (Kind.INTERVAL, Kind.TIME): A,
    (Kind.JSON, Kind.BOOL): E,
    (Kind.JSON, Kind.INT): E,
    (Kind.JSON, Kind.DECIMAL): E,
    (Kind.JSON, Kind.FLOAT): E,
}

_EMPTY = array(NULL)  # the type of a parameter that is an empty list, or a list of NULLs
_EXACT = (Kind.INT, Kind.DECIMAL)
_TOWER = (Kind.INT, Kind.DECIMAL, Kind.FLOAT)
_CATEGORIES = {  # plug-ins see these names through category(), so they stay
    Kind.INT: "number",
    Kind.FLOAT: "number",
    Kind.DECIMAL: "number",
    Kind.DATE: "moment",
    Kind.TIME: "moment",
    Kind.TIMESTAMP: "moment",
    Kind.TIMESTAMPTZ: "moment",
}
# PostgreSQL's preferred types, besides double precision.
_PREFERRED = (Kind.BOOL, Kind.TEXT, Kind.TIMESTAMPTZ, Kind.INTERVAL, Kind.ANY)


_CATEGORY_NAMES = {"S": "text", "E": "text", "N": "number", "D": "moment", "I": "network", "V": "bits"}


def category(type_: Type) -> str:
    """Types of one category have a common type; PostgreSQL's typcategory."""
    if not type_.is_primitive:
        return _CATEGORY_NAMES.get(type_.data_type.category, type_.name)
    return _CATEGORIES.get(type_.kind, type_.kind.name.lower())


def is_preferred(type_: Type) -> bool:
    if not type_.is_primitive:
        return type_.data_type.is_preferred
    return type_.kind in _PREFERRED or type_ == DOUBLE


def can_cast(source: Type, target: Type, context: Context) -> bool:
    """Whether `context` allows converting `source` to `target`. The conversion may still fail for a value."""
    least = _least_context(source, target)
    return least is not None and least <= context


def _least_context(source: Type, target: Type) -> Context | None:
    """Returns the least context that allows a cast, or None if there is no such cast."""
    if source.kind is Kind.NULL or target.kind is Kind.ANY:
        return I
    if source.kind is Kind.ANY:
        return None if target.kind is Kind.NULL else A
    if source == _EMPTY and target.kind is Kind.JSON:
        return I
    if not (source.is_primitive and target.is_primitive):
        found = target.data_type.find_cast(source)
        return None if found is None else found.context
    if source.kind is target.kind:
        if source.kind is Kind.ARRAY:
            assert source.element is not None and target.element is not None
            return _least_context(source.element, target.element)
        return A if target.bits < source.bits else I  # assignment alone narrows an int or a float
    if target.kind is Kind.TEXT:
        return A
    if source.kind is Kind.TEXT:
        return None if target.kind is Kind.NULL else E
    if {source.kind, target.kind} == {Kind.BOOL, Kind.INT}:
        return E if 32 in (source.bits, target.bits) else None
    return _CASTS.get((source.kind, target.kind))


def same_shape(a: Type, b: Type) -> bool:
    """Whether the types differ at most in declared precision or length, so that values need no conversion."""
    if a.kind is not b.kind or a.bits != b.bits or a.family != b.family or a.user_type != b.user_type:
        return False
    if a.kind is Kind.ARRAY:
        assert a.element is not None and b.element is not None
        return same_shape(a.element, b.element)
    return True


def without_parameters(type_: Type) -> Type:
    """The type without declared precision or length, which takes every value of the kind."""
    if type_.kind is Kind.ARRAY:
        assert type_.element is not None
        return array(without_parameters(type_.element))
    if type_.precision is None and type_.length is None:
        return type_
    return replace(type_, precision=None, scale=None, length=None)


def undeclared(type_: Type) -> Type:
    """The type without the modifiers that a plan may have derived, also in the fields of a row of no named type. The
    limit of `name` belongs to that type, and the dimensions of a vector never change a value."""
    inner = type_.innermost
    if inner.composite is not None and not inner.composite.id:
        if type_.element is not None:
            return array(undeclared(type_.element))
        return record(inner.composite.names, [undeclared(field) for field in inner.composite.types])
    is_derivable = inner.has_modifiers and inner.list_type is None and inner.data_type.typmod >= 0
    return without_parameters(type_) if is_derivable else type_


def unlimited(type_: Type) -> Type:
    """without_parameters() of a text or a timestamp, whose values every executor keeps alike under any limit."""
    inner = type_.innermost
    return without_parameters(type_) if inner.family == "text" or inner.is_datetime else type_


def without_length(type_: Type) -> Type:
    """Text loses its declared length. A numeric keeps its digits, since they decide how it is written."""
    return without_parameters(type_) if type_.kind is Kind.TEXT else type_


def exact_decimal(source: Type) -> Type:
    """The narrowest numeric type that holds every value of an integer type, so that products of columns keep a known
    number of digits; numeric for other types."""
    if source.kind is Kind.INT:
        return decimal({16: 5, 32: 10, 64: 19}[source.bits])
    return source if source.kind is Kind.DECIMAL else NUMERIC


def distance(source: Type, target: Type) -> int:
    """How many steps up an implicit conversion goes, 0 for none: resolution takes the overload with the fewest."""
    if source.kind is Kind.ARRAY and target.kind is Kind.ARRAY:
        assert source.element is not None and target.element is not None
        return distance(source.element, target.element)
    return abs(_width_order(target) - _width_order(source)) if category(source) == category(target) else 0


def _width_order(type_: Type) -> int:
    if type_.kind in _TOWER:
        return 4 * _TOWER.index(type_.kind) + type_.bits // 32  # smallint 0, integer 1, bigint 2
    return {Kind.TIMESTAMP: 1, Kind.TIMESTAMPTZ: 2}.get(type_.kind, 0)


def common_type(types: Iterable[Type], *, is_compared: bool = False) -> Type | None:
    """The type to which UNION, CASE, VALUES, coalesce() and comparisons convert values of all `types`; None when there
    is none, or no types. A bare NULL fits any type; NULLs alone are text. Numerics of different scales each keep
    their own, unless they are only compared."""
    common: Type | None = None
    is_empty = True
    for type_ in types:
        is_empty = False
        if type_.kind is Kind.NULL:
            continue
        if common is None or common == type_:
            common = type_ if common is None or common.name != common.family else common  # oid stays if all are oids
        elif (common := _meet(common, type_, is_compared)) is None:
            return None
    return TEXT if common is None and not is_empty else common


def compared_type(types: Sequence[Type]) -> Type | None:
    """The type in which values of `types` are compared. A real beside other numbers is compared in double precision,
    without rounding the other side: 0.1::real does not equal 0.1."""
    common = common_type(types, is_compared=True)
    return DOUBLE if common == REAL and any(type_.is_number and type_ != REAL for type_ in types) else common


def _meet(a: Type, b: Type, is_compared: bool) -> Type | None:
    if _EMPTY in (a, b) and (a.is_json or b.is_json):
        return a if a.is_json else b
    if a.is_json and b.is_json:
        return JSON
    if Kind.ANY in (a.kind, b.kind):
        return a if a.kind is Kind.ANY else b
    if a.kind in _EXACT and b.kind in _EXACT and Kind.DECIMAL in (a.kind, b.kind):
        is_of_one_scale = (a.scale or 0) == (b.scale or 0)
        return union_of_digits(exact_decimal(a), exact_decimal(b)) if is_compared or is_of_one_scale else NUMERIC
    if same_shape(a, b):
        return without_parameters(a)
    if a.kind is Kind.ARRAY and b.kind is Kind.ARRAY:
        assert a.element is not None and b.element is not None
        if Kind.NULL in (a.element.kind, b.element.kind):
            return a if b.element.kind is Kind.NULL else b
        element = _meet(a.element, b.element, is_compared)
        return None if element is None else array(element)
    if a.list_type or b.list_type:
        fitting = [one for one, other in ((a, b), (b, a)) if one.list_type and can_cast(other, one, I)]
        return without_parameters(fitting[0]) if fitting else None
    if category(a) != category(b):
        return TEXT if all(_is_taken_for_text(type_) or type_.names_object for type_ in (a, b)) else None
    if Kind.INT in (a.kind, b.kind) and (a.names_object or b.names_object):
        return OID
    if a.composite is not None and b.composite is not None and not a.composite.id:
        if b.composite.id or len(a.composite.types) != len(b.composite.types):
            return b if can_cast(a, b, I) else TEXT
        return record(
            a.composite.names,
            [common_type(pair) or TEXT for pair in zip(a.composite.types, b.composite.types, strict=True)],
        )
    if a.is_text and b.is_text:  # one is padded, the other is not
        padded, other = (a, b) if a.is_padded else (b, a)
        if is_compared:
            return without_parameters(padded) if other.name == "varchar" else TEXT
        return without_parameters(a)
    if _is_taken_for_text(a) and _is_taken_for_text(b):
        return TEXT
    if can_cast(b, a, I):
        return undeclared(a)
    return undeclared(b) if can_cast(a, b, I) else None


def are_other_enumerations(*types: Type) -> bool:
    """Whether the types have labels of several enumerations, which have no common order."""
    return len({inner.id for type_ in types if (inner := type_.innermost.enumeration) is not None}) > 1


def _is_taken_for_text(type_: Type) -> bool:
    return type_.is_text or type_.enumeration is not None


def union_of_digits(a: Type, b: Type, more: int = 0) -> Type:
    """The numeric type that holds the values of both, with `more` additional digits before the point."""
    if a.precision is None or b.precision is None:
        return NUMERIC
    scale = max(a.scale or 0, b.scale or 0)
    whole = max(a.precision - (a.scale or 0), b.precision - (b.scale or 0), 0)
    return _decimal(whole + scale + more, scale)


def sum_of_digits(a: Type, b: Type) -> Type:
    """The numeric type of a + b and a - b."""
    return union_of_digits(a, b, 1)


def product_of_digits(a: Type, b: Type) -> Type:
    """The numeric type of a * b."""
    if a.precision is None or b.precision is None:
        return NUMERIC
    scales = a.scale or 0, b.scale or 0
    return _decimal(max(a.precision, scales[0]) + max(b.precision, scales[1]), sum(scales))


def _decimal(precision: int, scale: int) -> Type:
    return decimal(precision, scale) if precision <= MAX_DECIMAL_PRECISION else NUMERIC


# The name of an array type that counts from 0, as TG_ARGV does. Values are plain lists, so the type carries the bound.
FROM_ZERO = "from zero"
LOST_BOUND = "an array that begins at 0, such as TG_ARGV, cannot be stored or returned; write TG_ARGV[0:]"


def with_bounds_of(given: Type, declared: Type) -> Type:
    """The type of a variable, parameter or result whose value comes from one of type `given`."""
    if declared.element is None or (given.name == FROM_ZERO) is (declared.name == FROM_ZERO):
        return declared
    return replace(declared, name=FROM_ZERO) if given.name == FROM_ZERO else array(declared.element)
