"""Lossless conversion: the casts of a load, which refuse what the cast of an assignment would round, cut or complete.

Whoever writes INSERT sees the value beside its column. Nobody looks at each value of a file, so there 1.5 must not
become 2, nor the year 65 become 2065. A value is cast both to its column's type and to the widest type of that kind,
and the two results must be equal.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable
from decimal import Context, Decimal
from functools import partial

from phantomdb.core.errors.statements import InvalidParameterValue
from phantomdb.core.values import DOUBLE, INTERVAL, NUMERIC, TEXT, TIME, TIMESTAMP, TIMESTAMPTZ, Kind, Type, array
from phantomdb.core.values.casts import caster, to_text

Cast = Callable[[object], object]
_WIDEST = {
    Kind.INT: NUMERIC,
    Kind.DECIMAL: NUMERIC,
    Kind.DATE: TIMESTAMP,
    Kind.TIMESTAMP: TIMESTAMPTZ,
    Kind.TIMESTAMPTZ: TIMESTAMPTZ,
    Kind.TIME: TIME,
    Kind.INTERVAL: INTERVAL,
}
_DATED = (Kind.DATE, Kind.TIMESTAMP, Kind.TIMESTAMPTZ)
_FLOAT_DIGITS = Context(prec=15)  # further ones are noise, as in 0.1 + 0.2
_PART_OF_CENT = re.compile(r"\.\d\d0*[1-9]")
_CLOCK_OR_ZONE = re.compile(r"\d+:\d\S*|\s[+-]\d+")
_YEAR = re.compile(r"(?<!\d)(\d{3,5}|\d{7,})(?!\d)|^\D*$")  # also 20240131, and words such as infinity


def may_change(source: Type, target: Type) -> bool:
    """Whether the cast of an assignment may give another value than it gets. Floats are approximate by their type."""
    source, target = source.innermost, target.innermost
    if source == target or target.kind not in _WIDEST or not (target.is_primitive or target.name == "money"):
        return False
    if source.is_number:
        is_fraction_cut = source.kind is not Kind.INT and (target.kind is Kind.INT or target.precision is not None)
        return target.is_number and (is_fraction_cut or source.kind is Kind.FLOAT)
    if source.kind is Kind.TEXT and target.kind is Kind.INTERVAL:  # whose fields decide what 2:03 means
        return False
    if source.kind is Kind.TEXT:
        return target.kind in _DATED or target.precision is not None
    is_cut = target.precision is not None or target.kind is Kind.DATE
    return is_cut and (source.kind is target.kind or {source.kind, target.kind} <= {*_DATED})


def exact_caster(source: Type, target: Type) -> Cast:
    """As caster(), but the function raises InvalidParameterValue for a value that the target cannot hold as it is."""
    assign = caster(source, target, False)
    if not may_change(source, target):
        return assign
    if source.element is not None and target.element is not None:
        return partial(_of_elements, exact_caster(source.element, target.element))
    if source.kind is Kind.FLOAT:
        return partial(_of_float, source, target)
    widest = _WIDEST[target.innermost.kind] if target.element is None else array(_WIDEST[target.innermost.kind])
    whole, widened = caster(source, widest, False), caster(target, widest, False)
    needs_year = source.kind is Kind.TEXT and target.kind in _DATED
    is_amount = source.kind is Kind.TEXT and target.innermost.name == "money"  # numeric does not read $1,000

    def convert(value: object) -> object:
        kept = assign(value)
        if kept is None:
            return None
        if needs_year and not _YEAR.search(_CLOCK_OR_ZONE.sub("", str(value))):
            raise InvalidParameterValue(f'"{value}" has no century: write the year with four digits')
        if _PART_OF_CENT.search(str(value)) if is_amount else not _is_equal(whole(value), widened(kept)):
            raise _refusal(value, source, kept, target)
        return kept

    return convert


def _of_elements(convert: Cast, value: object) -> object:
    return [_of_elements(convert, item) for item in value] if isinstance(value, list) else convert(value)


def _of_float(source: Type, target: Type, value: object) -> object:
    """A float stands for its shortest decimal, of which the cast to numeric would keep only the first digits."""
    if not isinstance(value, float) or not math.isfinite(value):
        return caster(source, target, False)(value)
    is_whole = source == DOUBLE and value.is_integer() and abs(value) < 1 << 63
    number = Decimal(int(value)) if is_whole else caster(TEXT, NUMERIC)(to_text(value, source))
    kept = caster(NUMERIC, target, False)(number)
    if kept not in (number, _FLOAT_DIGITS.plus(number)):
        raise _refusal(value, source, kept, target)
    return kept


def decimal128(number: Decimal) -> object:
    """The number for a document. Raises InvalidParameterValue if it has more than 34 digits."""
    from bson import Decimal128

    try:
        return Decimal128(number)
    except ArithmeticError:
        raise InvalidParameterValue(f"{number} has more digits than a number of a document can have") from None


def _is_equal(one: object, other: object) -> bool:
    if isinstance(one, list) and isinstance(other, list):
        return all(map(_is_equal, one, other))
    return one == other or (isinstance(one, Decimal) and one.is_nan())


def _refusal(value: object, source: Type, kept: object, target: Type) -> InvalidParameterValue:
    return InvalidParameterValue(
        f"{to_text(value, source)} would become {to_text(kept, target)} in a column of type {target}: "
        "change the value, or give the column a type that holds it"
    )
