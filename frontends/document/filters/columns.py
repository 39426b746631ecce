"""Converts the operands of filters, sorts and expressions to the types of a table's columns, as SQL does.

    numeric             19.99 becomes Decimal("19.99"), which as a float it only comes near
    double precision    Decimal("19.99") becomes 19.99
    real, vector        0.1 becomes the nearest float of 32 bits
    char(4)             "ab" becomes "ab  "
    uuid, date, time    a string becomes that value
    macaddr, inet       a string becomes the text that the column shows
    enum, citext        ... and is marked for the order of the type: column_order.py

Each method returns the very object that it has got if nothing in it needs a conversion.
"""

from __future__ import annotations

import datetime
import math
from collections.abc import Iterable, Mapping, Sequence
from decimal import Decimal
from operator import is_
from typing import TypeVar

from bson import Decimal128
from msgspec.structs import replace

from phantomdb.frontends.document import values
from phantomdb.frontends.document.arguments import Projection
from phantomdb.frontends.document.column_order import (
    SortKeys,
    TypedDirection,
    TypedText,
    Types,
    below,
    equated,
    has_own_order,
    ordered,
    parsed,
    refusal,
    within,
)
from phantomdb.frontends.document.datetimes import in_utc
from phantomdb.frontends.document.errors import BadValue
from phantomdb.frontends.document.filters.conjuncts import has_operators
from phantomdb.plugin import DOUBLE, Interval, Kind, QueryError, Type, array, caster
from phantomdb.query.values import in_documents
from phantomdb.query.values.numbers import to_real

_Parts = TypeVar("_Parts", bound=Iterable[object])
_ORDERING = frozenset("$lt $lte $gt $gte".split())
_COMPARING = _ORDERING.union("$eq $ne $in $nin $all $not $elemMatch".split())
_FROM_STRINGS = {Kind.UUID, Kind.DATE, Kind.TIME, Kind.TIMESTAMP, Kind.TIMESTAMPTZ, Kind.INTERVAL}

# Operators of expressions: those that compare two arguments; that order or equate values inside; that give one of their
# arguments, or elements of them.
_COMPARISONS = _ORDERING.union("$eq $ne $cmp $in".split())
_SORTING = frozenset("$min $max $minN $maxN $sortArray".split())
_EQUATING = frozenset(
    "$addToSet $indexOfArray $setDifference $setEquals $setIntersection $setIsSubset $setUnion".split()
)
_PASSING = frozenset(
    """$addToSet $arrayElemAt $bottom $bottomN $concatArrays $cond $filter $first $firstN $ifNull $last $lastN $let
    $locf $map $max $maxN $mergeObjects $min $minN $push $reduce $reverseArray $setDifference $setIntersection
    $setUnion $shift $slice $sortArray $switch $top $topN""".split()
)
_ITERATING = ("$filter", "$map", "$reduce")
_NOT_PASSED = ("if", "case", "cond", "vars", "as", "limit", "n", "sortBy")  # names of arguments


def needs_conversion(type_: Type) -> bool:
    if type_.kind in (Kind.DECIMAL, Kind.FLOAT) or type_.kind in _FROM_STRINGS or type_.is_padded:
        return True
    return type_.has_key and not type_.is_json if type_.is_primitive else not type_.is_json


class ColumnOperands:
    """The conversions for some documents. `types`: by path, or by "$$name" for a variable."""

    def __init__(self, types: Types) -> None:
        self.types = {path: inner for path, type_ in types.items() if needs_conversion(inner := type_.innermost)}

    def with_variables(self, variables: Mapping[str, Types]) -> ColumnOperands:
        own = {f"$${name}" for name in variables}
        types = {path: type_ for path, type_ in self.types.items() if path.partition(".")[0] not in own}
        for name, inner in variables.items():
            types |= within(f"$${name}", inner)
        return ColumnOperands(types)

    # ---- filters and sorts

    def filter(self, filter_: Mapping[str, object]) -> Mapping[str, object]:
        """A valid filter with its values converted."""
        converted: dict[str, object] = {}
        for name, value in filter_.items():
            if name in ("$and", "$or", "$nor") and isinstance(value, list | tuple):
                converted[name] = same_or(value, [self.filter(part) for part in value])
            elif name == "$expr":
                converted[name] = self.expression(value)
            else:
                converted[name] = value if name.startswith("$") else self.operand(name, value)
        return same_or(filter_, converted)

    def operand(self, path: str, value: object, *, is_ordered: bool = False) -> object:
        """A value, a list of them or an object of operators, converted for the column at the path. `is_ordered`: it is
        a bound, so that a text which is no value of the type raises BadValue."""
        return _operand(below(self.types, path), value, is_ordered)

    def sort(self, sort: Sequence[tuple[str, object]]) -> Sequence[tuple[str, object]]:
        return same_or(sort, [self._sort_key(pair) for pair in sort])

    def sort_object(self, sort: object) -> object:
        if not isinstance(sort, Mapping):
            return sort
        return same_or(sort, dict(self.sort(list(sort.items()))))

    def _sort_key(self, pair: tuple[str, object]) -> tuple[str, object]:
        path, direction = pair
        types = ordered(below(self.types, path)) if direction in (1, -1) else None
        return (path, TypedDirection(1 if direction == 1 else -1, types)) if types else pair

    def projection(self, projection: Projection) -> Projection:
        """A valid projection of find(), which may have conditions and expressions."""
        if not self.types or not isinstance(projection, Mapping):
            return projection
        converted = {
            path: self.operand(path, part)
            if isinstance(part, Mapping) and has_operators(part) and "$elemMatch" in part
            else self.expression(part)
            for path, part in projection.items()
        }
        return same_or(projection, converted)

    # ---- expressions

    def types_of(self, expression: object) -> dict[str, Type]:
        """The types in the value of an expression, as far as it passes on the values of columns."""
        if isinstance(expression, str) and expression.startswith("$"):
            name, _, rest = expression.partition(".")
            if name in ("$$ROOT", "$$CURRENT"):
                fields = {path: type_ for path, type_ in self.types.items() if not path.startswith("$$")}
                return below(fields, rest) if rest else fields
            return below(self.types, expression if name.startswith("$$") else expression[1:])
        if isinstance(expression, list | tuple):
            return _joined(map(self.types_of, expression))
        if not isinstance(expression, Mapping):
            return {}
        if not has_operators(expression):
            return _joined([within(name, self.types_of(item)) for name, item in expression.items()])
        name, argument = next(iter(expression.items()))
        return self._inside(name, argument)._passed(name, argument) if name in _PASSING else {}

    def _passed(self, name: str, argument: object) -> dict[str, Type]:
        if name == "$cond" and isinstance(argument, list | tuple):
            return self.types_of(argument[1:])
        if not isinstance(argument, Mapping) or has_operators(argument) or name in ("$push", "$addToSet", "$first"):
            return self.types_of(argument)
        if name in ("$last", "$min", "$max", "$mergeObjects"):
            return self.types_of(argument)
        if "in" in argument:
            return self.types_of(argument["in"])
        parts = [item for label, item in argument.items() if label not in (*_NOT_PASSED, "branches")]
        return self.types_of([*parts, *[branch.get("then") for branch in argument.get("branches", ())]])

    def _inside(self, name: str, argument: object) -> ColumnOperands:
        """With the variables that an operator defines."""
        if name == "$let" and isinstance(argument, Mapping):
            return self.with_variables({label: self.types_of(item) for label, item in argument["vars"].items()})
        if name in _ITERATING and isinstance(argument, Mapping):
            return self.with_variables({argument.get("as", "this"): self.types_of(argument.get("input"))})
        return self

    def expression(self, expression: object) -> object:
        """A valid expression whose comparisons take place in the types of the columns. Raises CommandNotSupported for
        an operator that would compare their texts instead."""
        if isinstance(expression, list | tuple):
            return same_or(expression, list(map(self.expression, expression)))
        if not isinstance(expression, Mapping) or isinstance(expression, SortKeys) or "$literal" in expression:
            return expression
        return same_or(expression, {name: self._argument(name, item) for name, item in expression.items()})

    def _argument(self, name: str, argument: object) -> object:
        converted = self._inside(name, argument).expression(argument)
        if name in _COMPARISONS and isinstance(converted, list | tuple):
            return self._compared(name, converted)
        if name in ("$top", "$topN", "$bottom", "$bottomN") and isinstance(converted, Mapping):
            return same_or(converted, {**converted, "sortBy": self.sort_object(converted["sortBy"])})
        if name in _SORTING or name in _EQUATING:
            types: Types = self._passed(name, argument)
            if name == "$sortArray" and isinstance(argument, Mapping) and isinstance(argument["sortBy"], Mapping):
                types = _joined([within(path, below(types, path)) for path in argument["sortBy"]])
            if types := ordered(types) if name in _SORTING else equated(types):
                raise refusal(name, types)
        return converted

    def _compared(self, name: str, arguments: Sequence[object]) -> object:
        types, is_ordered = self.types_of(arguments), name not in ("$eq", "$ne", "$in")
        if keyed := ordered(types) if is_ordered else equated(types):
            return [SortKeys(argument, keyed, is_strict=is_ordered) for argument in arguments]
        return same_or(arguments, [_constant(types, argument) for argument in arguments])


def _joined(many: Iterable[Types]) -> dict[str, Type]:
    return {path: type_ for types in many for path, type_ in types.items()}


def same_or(old: _Parts, new: _Parts) -> _Parts:
    """`old` if `new` has the very same items."""
    items = [one.values() if isinstance(one, Mapping) else one for one in (old, new)]
    return old if all(map(is_, *items)) else new


def _constant(types: Types, expression: object) -> object:
    """An expression beside a column: a constant is converted."""
    if isinstance(expression, list | tuple):
        return same_or(expression, [_constant(types, item) for item in expression])
    if isinstance(expression, Mapping) and "$literal" in expression:
        value = expression["$literal"]
    elif isinstance(expression, Mapping) or (isinstance(expression, str) and expression.startswith("$")):
        return expression
    else:
        value = expression
    converted = _operand(types, value, False)
    return expression if converted is value else {"$literal": converted}


def _operand(types: Types, value: object, is_ordered: bool) -> object:
    if not types:
        return value
    if type(value) is list or type(value) is tuple:
        return same_or(value, [_operand(types, item, is_ordered) for item in value])
    if not isinstance(value, Mapping):
        return _converted(value, types[""], is_ordered) if "" in types else value
    if has_operators(value) and next(iter(value)) in ("$and", "$or", "$nor"):  # in $elemMatch
        return ColumnOperands(types).filter(value)
    if has_operators(value):
        parts = {
            name: _operand(types, one, name in _ORDERING) if name in _COMPARING else one for name, one in value.items()
        }
    else:  # an _id of several columns, or the fields of an element
        parts = {name: _operand(below(types, name), one, is_ordered) for name, one in value.items()}
    return same_or(value, parts)


def _converted(value: object, type_: Type, is_ordered: bool) -> object:
    if isinstance(value, Interval) and type_.kind is Kind.INTERVAL:
        return TypedText(type_.data_type.format(value), type_)
    if type(value) is str:
        try:
            return _of_string(value, type_, is_ordered)
        except BadValue:
            if is_ordered:
                raise
            return value  # it equals nothing
    if type_.kind is Kind.DECIMAL and isinstance(value, float) and math.isfinite(value):
        return Decimal128(repr(float(value)))
    if type_.kind is Kind.FLOAT and isinstance(value, Decimal | Decimal128):
        number = Decimal(values.number_of(value))
        value = float(number) if number.is_finite() and math.isfinite(number) else value
    if type_.kind is Kind.FLOAT and type_.bits == 32 and isinstance(value, float):
        return real if math.isfinite(real := to_real(value)) and real else value  # beyond its range, nothing is equal
    if type_.list_type is not None and isinstance(value, float):
        try:
            return type_.data_type.to_python(caster(array(DOUBLE), replace(type_, length=None))([value]))[0]
        except QueryError:
            return value
    return value


def _of_string(text: str, type_: Type, is_ordered: bool) -> object:
    """Raises BadValue if the text is no value of the type."""
    if type_.kind in _FROM_STRINGS:
        value = parsed(type_, text)
        if type_.kind is Kind.INTERVAL:
            return TypedText(text, type_)
        return in_utc(value) if isinstance(value, datetime.date) else value
    if in_documents(type_).kind is not Kind.TEXT:
        return text
    shown = text
    if type_.is_padded and type_.length is not None and len(text) != type_.length:
        shown = text.rstrip(" ").ljust(type_.length)
    elif not type_.is_primitive:
        value = parsed(type_, text)
        shown = str(value) if in_documents(type_) is type_ else type_.data_type.to_python(value)
    if has_own_order(type_) and (is_ordered or not type_.is_canonical):
        return TypedText(shown, type_)
    return text if shown == text else shown
