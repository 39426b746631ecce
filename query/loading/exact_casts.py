"""Lossless conversion: the casts of a load, which refuse what the cast of an assignment would round, cut or complete.

Whoever writes INSERT sees the value beside its column. Nobody looks at each value of a file, so there 1.5 must not
become 2, nor the year 65 become 2065. A value is cast both to its column's type and to the widest type of that kind,
and the two results must be equal. Floats are approximate by their type, so only counts and amounts must survive there.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable
from decimal import Context, Decimal
from functools import partial
from typing import cast

from phantomdb.query.errors import InvalidParameterValue
from phantomdb.query.types.ranges.interface import AbstractRange
from phantomdb.query.values import DOUBLE, INTERVAL, NUMERIC, TEXT, TIME, TIMESTAMP, TIMESTAMPTZ, Kind, Type, array
from phantomdb.query.values.casts import caster, to_text
from phantomdb.query.values.records import read_record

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
_AMOUNT = re.compile(r"\s*[-+]?\d+(?:\.(\d{0,2})0*)?\s*")
_NANOSECONDS = re.compile(r":\d\d?\.\d{6}0*[1-9]|\.\d{6}0*[1-9]\d*\s*s", re.IGNORECASE)
_DAY = re.compile(r"\d[-/.]\w+[-/.]\d+[ T]+\d+:|\d{4}[ T]+\d+:")
_ZONED_TIME = Type(Kind.TEXT, name="timetz")
CENTS_LOST_FROM = {32: 2.0**17, 64: 2.0**46}  # by the bits of a float; below, its steps are finer than 0.01
_CLOCK_OR_ZONE = re.compile(r"\d+:\d\S*|\s[+-]\d+")
_YEAR = re.compile(r"(?<!\d)(\d{3,5}|\d{7,})(?!\d)|^\D*$")  # also 20240131, and words such as infinity


def may_change(source: Type, target: Type) -> bool:
    """Whether the cast of an assignment may give another value than it gets."""
    source, target = source.innermost, target.innermost
    if source == target:
        return False
    if target.composite is not None:
        return source.kind is Kind.TEXT and any(may_change(TEXT, field) for field in target.composite.types)
    if not target.is_primitive and target.name != "money":
        if isinstance(span := target.data_type, AbstractRange):
            return source.kind is Kind.TEXT and may_change(TEXT, span.element_type)
        return source.kind is Kind.TEXT and target.name == _ZONED_TIME.name
    if target.kind is Kind.FLOAT:
        return source.kind is Kind.TEXT or (source.is_number and not (source.kind is Kind.FLOAT and target == DOUBLE))
    if target.kind not in _WIDEST:
        return False
    if source.is_number:
        is_fraction_cut = source.kind is not Kind.INT and (target.kind is Kind.INT or target.precision is not None)
        return target.is_number and (is_fraction_cut or source.kind is Kind.FLOAT)
    if source.kind is Kind.TEXT:
        return not target.is_number or target.precision is not None
    if target.kind is Kind.TIME and source.kind is not Kind.TIME:
        return source.kind in _DATED
    is_cut = target.precision is not None or target.kind is Kind.DATE
    return is_cut and (source.kind is target.kind or {source.kind, target.kind} <= {*_DATED})


def exact_caster(source: Type, target: Type) -> Cast:
    """As caster(), but the function raises InvalidParameterValue for a value that the target cannot hold as it is."""
    assign = caster(source, target, False)
    if not may_change(source, target):
        return assign
    if source.element is not None and target.element is not None:
        return partial(_of_elements, exact_caster(source.element, target.element))
    if target.element is not None:
        split, convert = caster(source, _of_texts(target), False), exact_caster(TEXT, target.innermost)
        return lambda text: _of_elements(convert, split(text))
    if target.composite is not None:
        return partial(_of_fields, assign, [exact_caster(TEXT, field) for field in target.composite.types])
    if isinstance(span := target.data_type, AbstractRange):
        return partial(_of_bounds, assign, span, exact_caster(TEXT, span.element_type))
    if source.kind is Kind.FLOAT and target.kind is not Kind.FLOAT:
        return partial(_of_float, source, target)
    is_kept = _test_of(source, target)
    needs_year = source.kind is Kind.TEXT and target.kind in _DATED
    has_seconds = source.kind is Kind.TEXT and not target.is_number

    def checked(value: object) -> object:
        kept = assign(value)
        if kept is None:
            return None
        if needs_year and not _YEAR.search(_CLOCK_OR_ZONE.sub("", str(value))):
            raise InvalidParameterValue(f'"{value}" has no century: write the year with four digits')
        if (has_seconds and _NANOSECONDS.search(str(value))) or not is_kept(value, kept):
            raise _refusal(value, source, kept, target)
        return kept

    return checked


def _test_of(source: Type, target: Type) -> Callable[[object, object], bool]:
    """The test of whether a value is what its cast has made of it."""
    if target.kind is Kind.FLOAT:
        return partial(_keeps_cents, source, target)
    if source.kind is Kind.TEXT and target.name == "money":  # numeric does not read $1,000
        return lambda value, _: not _PART_OF_CENT.search(str(value))
    if source.kind is Kind.TEXT and target.kind is Kind.INTERVAL:  # whose fields decide what 2:03 means
        return lambda value, kept: target.data_type.parse(str(value)) == kept
    if target.kind is Kind.TIME and source.kind in _DATED:
        return lambda _value, _kept: False
    is_clock = source.kind is Kind.TEXT and target.kind in (Kind.TIME, Kind.TEXT)
    widest = _ZONED_TIME if is_clock else _WIDEST[target.kind]
    whole, widened = caster(source, widest, False), caster(target, widest, False)
    if is_clock:
        return lambda value, kept: not _DAY.search(str(value)) and whole(value) == widened(kept)
    return lambda value, kept: whole(value) == widened(kept) or (isinstance(kept, Decimal) and kept.is_nan())


def _keeps_cents(source: Type, target: Type, value: object, kept: object) -> bool:
    """A number with up to two decimals is a count or an amount. More decimals, or an exponent, mark a measurement,
    which programs print with more digits than it has."""
    near = cast("float", kept)
    if abs(near) < CENTS_LOST_FROM[target.bits] or not (amount := _AMOUNT.fullmatch(text := to_text(value, source))):
        return True
    shortest = to_text(near, target), repr(near)  # they differ for a number halfway between two floats
    return Decimal(text) in map(Decimal, (f"{near:.{len(amount[1] or '')}f}", *shortest))


def _of_texts(type_: Type) -> Type:
    """The array of texts with the dimensions of this one."""
    return TEXT if type_.element is None else array(_of_texts(type_.element))


def _of_bounds(assign: Cast, span: AbstractRange, check: Cast, text: object) -> object:
    kept = assign(text)
    for written in () if kept is None else type(span).read(str(text)):
        check(written.lower)
        check(written.upper)
    return kept


def _of_fields(assign: Cast, checks: list[Cast], text: object) -> object:
    kept = assign(text)
    for check, field in () if kept is None else zip(checks, read_record(str(text)), strict=True):
        check(field)
    return kept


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


def _refusal(value: object, source: Type, kept: object, target: Type) -> InvalidParameterValue:
    return InvalidParameterValue(
        f"{to_text(value, source)} would become {to_text(kept, target)} in a column of type {target}: "
        "change the value, or give the column a type that holds it"
    )
