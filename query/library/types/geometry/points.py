"""point: two coordinates on a plane, (1.5,2). Unlike in PostgreSQL, points are ordered: by x, then by y."""

from __future__ import annotations

import math
import operator
import struct
from collections.abc import Callable
from functools import partial

from phantomdb.query.errors import ArraySubscriptError, DivisionByZero, InvalidTextRepresentation
from phantomdb.query.functions.registry import scalar
from phantomdb.query.types import DataType
from phantomdb.query.types.registry import register
from phantomdb.query.values import BOOL, DOUBLE, INT
from phantomdb.query.values.keys import part_key
from phantomdb.query.values.numbers import float_in_range, read_float, write_float

EPSILON = 1e-6  # coordinates that differ by no more are the same to the operators, as in PostgreSQL
_BINARY = struct.Struct(">dd")


def _text(x: float, y: float) -> str:
    return f"({write_float(x)},{write_float(y)})"


def coordinates(point: str) -> tuple[float, float]:
    x, _, y = point[1:-1].partition(",")
    return float(x), float(y)


@register
class Point(DataType):
    name, oid, array_oid = "point", 600, 1017
    category, size, is_canonical = "G", 16, False  # -0 equals 0
    is_guessed_last = True

    def parse(self, text: str) -> str:
        inner = text.strip()
        x, _, y = (inner[1:-1] if inner[:1] + inner[-1:] == "()" else inner).partition(",")
        try:
            return _text(read_float(x, 64), read_float(y, 64))
        except InvalidTextRepresentation:
            raise InvalidTextRepresentation(f'invalid input syntax for type point: "{text}"') from None

    def key(self, value: str) -> bytes:
        return b"".join(map(part_key(DOUBLE), coordinates(value)))

    def send(self, value: str, encoding: str) -> bytes:
        return _BINARY.pack(*coordinates(value))

    def receive(self, data: bytes, encoding: str) -> str:
        return _text(*_BINARY.unpack(data))


POINT = Point.declare()


def _coordinate(point: str, index: int) -> float | None:
    return coordinates(point)[index] if index in (0, 1) else None


def _with_coordinate(point: str | None, index: int | None, value: float | None) -> str | None:
    if point is None or value is None:
        return point
    if index not in (0, 1):
        raise ArraySubscriptError("array subscript out of range")
    x, y = coordinates(point)
    return _text(x, value) if index else _text(value, y)


def _computed(operation: Callable[[complex, complex], complex], a: str, b: str) -> str:
    """Points are added, multiplied and divided as complex numbers."""
    one, other = coordinates(a), coordinates(b)
    try:
        result = operation(complex(*one), complex(*other))
    except ZeroDivisionError:
        raise DivisionByZero("division by zero") from None
    was_finite = all(map(math.isfinite, (*one, *other)))
    return _text(*[float_in_range(part, 64, was_finite=was_finite) for part in (result.real, result.imag)])


def _is_near(a: float, b: float) -> bool:
    return a == b or abs(a - b) <= EPSILON


def _is_same(a: str, b: str) -> bool:
    return a == b or all(map(_is_near, coordinates(a), coordinates(b)))


def _along(axis: int, test: Callable[[float, float], bool], a: str, b: str) -> bool:
    return test(coordinates(a)[axis], coordinates(b)[axis])


_PAIR = POINT, POINT
scalar("point", (DOUBLE, DOUBLE), POINT, _text, None, "the point with these coordinates")
scalar("subscript", (POINT, INT), DOUBLE, _coordinate, None, "point[0] is x", is_internal=True, shown_as="{0}[{1}]")
scalar(
    "with element",
    (POINT, INT, DOUBLE),
    POINT,
    _with_coordinate,
    None,
    "point[0] = x",
    is_strict=False,
    is_internal=True,
)
scalar("<->", _PAIR, DOUBLE, lambda a, b: math.dist(coordinates(a), coordinates(b)), None, "the distance of two points")
scalar("~=", _PAIR, BOOL, _is_same, None, "whether two points are the same, within 0.000001")
for _name, _operation in {"+": operator.add, "-": operator.sub, "*": operator.mul, "/": operator.truediv}.items():
    scalar(_name, _PAIR, POINT, partial(_computed, _operation), None, "of two points, as of complex numbers")
for _name, _axis, _test, _summary in (
    ("<<", 0, lambda a, b: a + EPSILON < b, "left of"),
    (">>", 0, lambda a, b: a > b + EPSILON, "right of"),
    ("<<|", 1, lambda a, b: a + EPSILON < b, "below"),
    ("|>>", 1, lambda a, b: a > b + EPSILON, "above"),
    ("?|", 0, _is_near, "on a vertical line with"),
    ("?-", 1, _is_near, "on a horizontal line with"),
):
    scalar(_name, _PAIR, BOOL, partial(_along, _axis, _test), None, f"whether a point is {_summary} another")
