"""Comparisons of values of the type `any`, each of which has a type of its own.

A category holds the types that convert to each other: all numbers; dates and timestamps; any other type by itself.
Values of two categories are not equal, and neither is less. A quoted text has no type yet, so it comes as the array of
its *readings*, one for each type that can parse it, and the value beside it chooses one.

query/plans/dynamic_comparisons.py puts these functions into plans.
"""

from __future__ import annotations

import datetime
import operator
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from decimal import Decimal
from functools import partial
from typing import Any

from phantomdb.core._ext.codec import decode
from phantomdb.core.errors import PhantomError
from phantomdb.query import context
from phantomdb.query.errors import DatatypeMismatch
from phantomdb.query.functions.properties import Operation, Source
from phantomdb.query.functions.registry import Like, Pattern, Volatility, scalar
from phantomdb.query.roles import Role
from phantomdb.query.values import (
    ANY,
    BOOL,
    BYTES,
    DATE,
    DOUBLE,
    INT,
    INTERVAL,
    JSON,
    NUMERIC,
    TEXT,
    TIME,
    TIMESTAMP,
    TIMESTAMPTZ,
    UUID_TYPE,
    JsonNull,
    Kind,
    Type,
    array,
)
from phantomdb.query.values.casts import cast
from phantomdb.query.values.dynamic_types import type_of
from phantomdb.query.values.order_bytes import any_bytes, json_bytes
from phantomdb.query.values.ordering import any_key

_ORDERS = {"<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge}
_ADVICE = "give the field values of one type, or CAST it"
_OF_JSON = (str, int, float, Decimal, dict, list, JsonNull)
_DATETIMES = (TIMESTAMPTZ, TIMESTAMP, DATE)
_OBJECT_ID = re.compile(r"[0-9a-fA-F]{24}")
_MONTH_OR_DAY = "jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec|mon|tue|wed|thu|fri|sat|sun"
# How a text of each type begins. A parser that fails is slow, and most texts are only texts.
_BEGINNINGS = [
    (re.compile(beginning, re.IGNORECASE), types)
    for beginning, types in {
        r"[-+]?([\d.]+(e[-+]?\d+)?|inf|infinity|nan)$": (NUMERIC,),
        r"(t|tr|tru|true|y|ye|yes|on|1|f|fa|fal|fals|false|n|no|of|off|0)$": (BOOL,),
        rf"\d+[-/. t]|j?\d{{6,8}}$|\d*({_MONTH_OR_DAY})\D*\d|([-+]?infinity|epoch|now|today|tomorrow|yesterday)\b": (
            _DATETIMES
        ),
        r"[^:]*\d:\d|t?\d{4,6}$|(now|allballs)$": (TIME,),
        r"[-+@ ]*[\d.]+([-: hmswy]|d(?![\db-f])|$)|pt?-?\d": (INTERVAL,),
        r"\{?[-\da-f]{32,39}\}?$": (UUID_TYPE,),
        r"\\": (BYTES,),
        r"[\[{]": (JSON,),
    }.items()
]
_ANY_BEGINNING = re.compile("|".join([_OBJECT_ID.pattern, *[one.pattern for one, _ in _BEGINNINGS]]), re.IGNORECASE)
_CATEGORIES = {
    kind: kinds
    for kinds in ((Kind.INT, Kind.FLOAT, Kind.DECIMAL), (Kind.DATE, Kind.TIMESTAMP, Kind.TIMESTAMPTZ))
    for kind in kinds
}


def is_only_text(text: str) -> bool:
    """Whether a quoted text has no other reading, in any session."""
    return not (_OBJECT_ID.fullmatch(text) or _possible_types(text))


def may_be_time(text: str) -> bool:
    """Whether a quoted text may have a reading that depends on the session's TimeZone or DateStyle."""
    return TIMESTAMPTZ in _possible_types(text)


def has_other_readings_in_utc(text: str) -> bool:
    return may_be_time(text) and _readings((TEXT,), text) != _readings_in_utc((TEXT,), text)


def _possible_types(text: str) -> list[Type]:
    stripped = text.strip()
    return [type_ for beginning, types in _BEGINNINGS if beginning.match(stripped) for type_ in types]


def _readings_of(text: str) -> Iterator[object]:
    """The text itself, and then its value in each type that can parse it."""
    yield text
    yield from _conversions(text)


def _conversions(text: str, without: Sequence[Kind] = ()) -> Iterator[object]:
    if _OBJECT_ID.fullmatch(text):
        with suppress(TypeError):  # without PyMongo no document has an object id
            yield decode(bytes((Kind.OBJECT_ID,)) + bytes.fromhex(text))
    for type_ in _possible_types(text):
        if type_.kind not in without:
            with suppress(PhantomError):
                yield cast(text, TEXT, type_)


def other_readings(kind: Kind, *quoted: object) -> list[object]:
    """The readings of quoted texts, or of arrays of them, beside the values that are not of this kind."""
    found: list[object] = []
    for text in quoted:
        if isinstance(text, list):
            found += other_readings(kind, *text)
        elif isinstance(text, str):
            found += () if kind is Kind.TEXT else (text,)
            if _ANY_BEGINNING.match(text.strip()):
                found += _conversions(text, _CATEGORIES.get(kind, (kind,)))
    return found


def _equal_values(value: object) -> Iterator[object]:
    """The value, and a date or timestamp also in each of the other two types that holds it."""
    yield value
    if isinstance(value, datetime.date):
        for type_ in _DATETIMES:
            with suppress(PhantomError):
                if type_ != type_of(value) and _promoted(other := cast(value, ANY, type_)) == _promoted(value):
                    yield other


def _readings(types: Sequence[Type], *operands: Any) -> list[object] | None:
    """All values that equal one of the operands, or an element of one. Those of the type text count as quoted."""
    found: list[object] = []
    for type_, operand in zip(types, operands, strict=True):
        if operand is None and type_.element is not None:
            return None
        for item in (operand,) if type_.element is None else operand:
            found += _readings_of(item) if type_.innermost == TEXT and isinstance(item, str) else _equal_values(item)
    return found


def _json_readings(types: Sequence[Type], *operands: object) -> list[object]:
    """The JSON values, or the elements of arrays of them, and for a string also the values that JSON lacks and writes
    so, such as times."""
    found: list[object] = []
    for type_, operand in zip(types, operands, strict=True):
        for item in operand if type_.element is not None and isinstance(operand, list | tuple) else (operand,):
            found.append(item)
            if isinstance(item, str) and _ANY_BEGINNING.match(item):
                found += _conversions(item, (Kind.DECIMAL, Kind.BOOL, Kind.JSON))
    return found


def _readings_in_utc(types: Sequence[Type], *operands: object) -> list[object] | None:
    with context.use(context.StatementContext(context.current().now)):
        return _readings(types, *operands)


def _promoted(value: object) -> object:
    """A date or timestamp as a timestamptz, in which SQL compares them; any other value as it is."""
    if isinstance(value, datetime.date) and getattr(value, "tzinfo", None) is None:
        with suppress(PhantomError):  # at the ends of the calendar
            return cast(value, ANY, TIMESTAMPTZ)
    return value


def _key(value: object) -> tuple[Any, ...]:
    """The category of a value, followed by its place in that category."""
    if isinstance(value, dict | list):  # as jsonb, which a field of only such values is
        return any_key(type(value)())[0], json_bytes(value)
    return any_key(_promoted(value))


def _beside(readings: list[object], value: object) -> object:
    """The reading that has the type of `value`, or else the text."""
    if value is not None and len(readings) > 1:
        own = type_of(value)
        wanted = NUMERIC if own.is_number else own
        for reading in readings:
            if type_of(reading) == wanted:
                return reading
    return readings[0]


def _with_readings(function: Callable[..., object], types: Sequence[Type]) -> Callable[..., object]:
    """`function` for operands of which those with an array type are readings."""
    quoted = [place for place, type_ in enumerate(types) if type_.element is not None]
    typed = [place for place in range(len(types)) if place not in quoted]

    def chosen(*operands: Any) -> object:
        values, model = list(operands), None
        for place in typed:
            if (model := operands[place]) is not None:
                break
        for place in quoted:
            values[place] = _beside(operands[place], model)
        return function(*values)

    return chosen if quoted else function


def _ordered(
    test: Callable[..., bool], unordered: Callable[[object, object], bool | None], left: object, right: object
) -> bool | None:
    """Compares two values. For those of two categories it calls `unordered`, and returns NULL."""
    if left is None or right is None:
        return None
    if type(left) is type(right) and type(left) in (int, str):
        return test(left, right)
    if type(left) is datetime.datetime and type(right) is datetime.datetime and left.tzinfo and right.tzinfo:
        return test(left, right)
    first, second = _key(left), _key(right)
    return test(first, second) if first[0] == second[0] else unordered(left, right)


def _warn(_left: object, _right: object) -> None:
    """Warns of values that have no order. A role of the catalog is not told: a policy may hide the row."""
    if (running := context.running()) is not None and isinstance(running.role, Role):
        context.warn(f"values of unlike types have no order, so their comparison is NULL; {_ADVICE}")


def _refuse(left: object, right: object) -> None:
    """For where NULL would be taken for an answer."""
    raise DatatypeMismatch(
        f"a value of type {type_of(left)} cannot be compared with one of type {type_of(right)}; {_ADVICE}"
    )


def _equal(left: object, right: object) -> bool | None:
    return None if left is None or right is None else any_key(_promoted(left)) == any_key(_promoted(right))


def _is_same(left: object, right: object) -> bool:
    return left is right or bool(_equal(left, right))


def _of_arrays(test: Callable[[object, object], bool | None], left: list[object], right: list[object]) -> bool | None:
    """The first elements that differ decide, of which NULL is the greater; or else the lengths."""
    for one, other in zip(left, right, strict=False):
        if not _is_same(one, other):
            return test(one is None, other is None) if one is None or other is None else test(one, other)
    return test(len(left), len(right))


def _extreme(test: Callable[..., bool], *values: object) -> object:
    best = None
    for value in values:
        if best is None or _ordered(test, _refuse, value, best):
            best = value
    return best


def _first_equal(value: object, *others: object) -> int:
    return next((place for place, other in enumerate(others) if _equal(value, other)), len(others))


def _quantified(
    test: Callable[[object, object], bool | None], is_any: bool, read: Callable[..., object], types: Sequence[Type]
) -> Callable[..., object]:
    """ANY or ALL. The value may be readings, and the elements of an array of texts count as quoted."""
    are_quoted = types[1].element == TEXT
    compare = _with_readings(test, (types[0], array(ANY) if are_quoted else ANY))

    def quantified(value: object, items: list[object] | None) -> bool | None:
        if items is None:
            return None
        results = {compare(value, read((TEXT,), item) if are_quoted else item) for item in items}
        return is_any if is_any in results else None if None in results else not is_any

    return quantified


def _define(
    name: str, arguments: tuple[Pattern, ...], result: Type, python: Callable[..., object], **more: Any
) -> None:
    scalar(
        name,
        arguments,
        result,
        python,
        summary="a part of a comparison of values of any type",
        volatility=Volatility.STABLE,
        depends_on=Source.TIME_ZONE,
        is_internal=True,
        **more,
    )


def _define_comparison(name: str, result: Type, make: Callable[..., object], shown_as: str, **more: Any) -> None:
    _define(
        name, (Like.ANY, Like.ANY), result, make, is_strict=False, is_made_for_types=True, shown_as=shown_as, **more
    )


for _name, _read in {"dynamic readings": _readings, "dynamic readings in UTC": _readings_in_utc}.items():
    _define(
        _name,
        (Like.ANY,),
        array(ANY),
        _read,
        is_variadic=True,
        is_strict=False,
        takes_types=True,
        operation=Operation.READINGS,
        shown_as="{all}",
    )
for _name, _type in {"dynamic readings of json": ANY, "json readings": JSON}.items():
    _define(
        _name,
        (Like.ANY,),
        array(_type),
        _json_readings,
        is_variadic=True,
        is_strict=False,
        takes_types=True,
        operation=Operation.READINGS,
        shown_as="{all}",
    )
_define("json lacks", (JSON,), BOOL, lambda value: not isinstance(value, _OF_JSON), is_leakproof=True)
_define("dynamic promoted", (ANY,), ANY, _promoted, operation=Operation.PROMOTE)
_define("dynamic category", (ANY,), DOUBLE, lambda value: float(_key(value)[0]), shown_as="category({0})")
scalar("dynamic rank", (ANY,), BYTES, any_bytes, summary="the place of a value in ORDER BY", is_internal=True)

_TESTS: dict[str, Callable[[object, object], bool | None]] = {
    "dynamic =": _equal,
    "dynamic <>": lambda left, right: None if (is_equal := _equal(left, right)) is None else not is_equal,
    **{f"dynamic {symbol}": partial(_ordered, test, _warn) for symbol, test in _ORDERS.items()},
    **{f"checked {symbol}": partial(_ordered, test, _refuse) for symbol, test in _ORDERS.items()},
}
for _name, _test in _TESTS.items():
    _mode, _symbol = _name.split()
    _define_comparison(
        _name, BOOL, partial(_with_readings, _test), f"({{0}} {_symbol} {{1}})", is_leakproof=_mode == "dynamic"
    )
    if _symbol in _ORDERS:
        _arrays, _shown = (array(ANY), array(ANY)), f"({{0}} {_symbol} {{1}})"
        _define(f"{_mode} array {_symbol}", _arrays, BOOL, partial(_of_arrays, _test), shown_as=_shown)
    for _word in ("any", "all"):
        _shown = f"({{0}} {_symbol} {_word.upper()} ({{1}}))"
        _make = partial(_quantified, _test, _word == "any")
        _operation = Operation.QUANTIFIED_READINGS if _mode == "dynamic" else Operation.OTHER
        _define_comparison(f"{_name} {_word}", BOOL, partial(_make, _readings), _shown, operation=_operation)
        if _mode == "dynamic":
            _define_comparison(f"{_name} {_word} in UTC", BOOL, partial(_make, _readings_in_utc), _shown)

_OTHERS: dict[str, tuple[Type, Callable[..., object], str]] = {
    "is distinct from": (BOOL, lambda left, right: not _is_same(left, right), "({0} IS DISTINCT FROM {1})"),
    "is not distinct from": (BOOL, _is_same, "({0} IS NOT DISTINCT FROM {1})"),
    "nullif": (ANY, lambda left, right: None if _equal(left, right) else left, "NULLIF({all})"),
    "greatest": (ANY, partial(_extreme, operator.gt), "GREATEST({all})"),
    "least": (ANY, partial(_extreme, operator.lt), "LEAST({all})"),
    "first equal": (INT, _first_equal, "CASE {0} WHEN {rest}"),
}
for _name, (_result, _function, _shown) in _OTHERS.items():
    _define_comparison(f"dynamic {_name}", _result, partial(_with_readings, _function), _shown, is_variadic=True)
