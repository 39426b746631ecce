"""The extension cube: a box of any number of dimensions between two corners, (0, 0),(2, 3), or a point, (1, 2).

Where two cubes meet, the one with fewer dimensions has 0 in the others.
"""

from __future__ import annotations

import math
import struct
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import zip_longest

from phantomdb.query.errors import ArraySubscriptError, InvalidTextRepresentation, ProgramLimitExceeded
from phantomdb.query.functions.registry import scalar
from phantomdb.query.support.pattern import pattern
from phantomdb.query.types import DataType
from phantomdb.query.types.registry import register
from phantomdb.query.values import BOOL, DOUBLE, INT, Type, array
from phantomdb.query.values.keys import part_key
from phantomdb.query.values.numbers import read_float, write_float

DIMENSIONS_MAX = 100
Side = tuple[float, float]  # of one dimension
_CORNERS = pattern(r"\(([^()]*+)\)(?:\s*+,\s*+\(([^()]*+)\))?")
_IS_POINT = 1 << 31  # in the header of the binary format


def text_of(first: Sequence[float], second: Sequence[float]) -> str:
    """The cube between two corners, which have the same number of dimensions."""
    if len(first) > DIMENSIONS_MAX:
        raise ProgramLimitExceeded(f"a cube cannot have more than {DIMENSIONS_MAX} dimensions")
    is_point = all(a == b for a, b in zip(first, second, strict=True)) or first is second
    return ",".join([f"({', '.join(map(write_float, corner))})" for corner in (first, second)[: 2 - is_point]])


def _corners(cube: str) -> tuple[list[float], list[float]]:
    corners = [list(map(float, corner.split(","))) if corner else [] for corner in cube[1:-1].split("),(")]
    return corners[0], corners[-1]


def _sides(cube: str) -> list[Side]:
    """The lower and the upper end in each dimension."""
    return [(min(a, b), max(a, b)) for a, b in zip(*_corners(cube), strict=True)]


def _of_sides(sides: Iterable[Side]) -> str:
    listed = list(sides)
    return text_of([low for low, _ in listed], [high for _, high in listed])


def _paired(a: str, b: str) -> Iterator[tuple[Side, Side]]:
    return zip_longest(_sides(a), _sides(b), fillvalue=(0.0, 0.0))


@register
class Cube(DataType):
    name, oid, array_oid = "cube", 14060, 14061
    extension, is_canonical = "cube", False  # either pair of opposite corners describes it
    is_guessed_last = True

    def parse(self, text: str) -> str:
        inner = text.strip()
        inner = inner[1:-1].strip() if inner[:1] + inner[-1:] == "[]" and inner.count("(") == 2 else inner
        match = _CORNERS.fullmatch(inner)
        written = [part for part in match.groups() if part is not None] if match else [inner]
        try:
            corners = [
                [] if match and not corner.strip() else [read_float(part, 64) for part in corner.split(",")]
                for corner in written
            ]
            if len(corners[0]) == len(corners[-1]) <= DIMENSIONS_MAX:
                return text_of(corners[0], corners[-1])
        except InvalidTextRepresentation:
            pass
        raise InvalidTextRepresentation(f'invalid input syntax for cube: "{text}"')

    def key(self, value: str) -> bytes:
        """By the lower corner, then by the upper one. Unlike in PostgreSQL, fewer dimensions always come first."""
        sides = _sides(value)
        ends = [side[end] for end in (0, 1) for side in sides]
        return bytes([len(sides)]) + b"".join(map(part_key(DOUBLE), ends))

    def send(self, value: str, encoding: str) -> bytes:
        first, second = _corners(value)
        numbers = first if first is second else first + second
        return struct.pack(f">I{len(numbers)}d", len(first) | _IS_POINT * (first is second), *numbers)

    def receive(self, data: bytes, encoding: str) -> str:
        (header,) = struct.unpack_from(">I", data)
        count = header & ~_IS_POINT
        numbers = struct.unpack(f">{count if header & _IS_POINT else 2 * count}d", data[4:])
        return text_of(numbers, numbers) if header & _IS_POINT else text_of(numbers[:count], numbers[count:])


CUBE = Cube.declare()


def _of_arrays(first: list[float], second: list[float] | None = None) -> str:
    second = first if second is None else second
    if None in (*first, *second) or len(first) != len(second):
        raise ArraySubscriptError("the corners of a cube are arrays of the same length, without NULL")
    return text_of(first, second)


def _extended(cube: str, a: float, b: float | None = None) -> str:
    first, second = _corners(cube)
    return text_of([*first, a], [*second, a if b is None else b])


def lower_end(cube: str, dimension: int) -> float:
    return _end(0, cube, dimension)


def _end(end: int, cube: str, dimension: int) -> float:
    sides = _sides(cube)
    return sides[dimension - 1][end] if 0 < dimension <= len(sides) else 0.0


def _coordinate(cube: str, index: int) -> float:
    first, second = _corners(cube)
    if not 0 < index <= 2 * len(first):
        raise ArraySubscriptError(f"cube index {index} is out of bounds")
    return [*first, *second][index - 1]


def _gaps(a: str, b: str) -> list[float]:
    return [max(0.0, other[0] - one[1], one[0] - other[1]) for one, other in _paired(a, b)]


def distance(a: str, b: str) -> float:
    return math.sqrt(sum([gap * gap for gap in _gaps(a, b)]))


def enlarged(cube: str, radius: float, dimensions: int) -> str:
    sides = _sides(cube)
    sides += [(0.0, 0.0)] * (min(dimensions, DIMENSIONS_MAX) - len(sides) if radius > 0 else 0)
    moved = [(low - radius, high + radius) for low, high in sides]
    return _of_sides([(low, high) if low <= high else ((low + high) / 2,) * 2 for low, high in moved])


def _contains(a: str, b: str) -> bool:
    """As in PostgreSQL, the dimensions that only `a` has do not count."""
    pairs = list(_paired(a, b))[: len(_sides(b))]
    return all(one[0] <= other[0] and other[1] <= one[1] for one, other in pairs)


def _union(a: str, b: str) -> str:
    return _of_sides([(min(one[0], other[0]), max(one[1], other[1])) for one, other in _paired(a, b)])


def _intersection(a: str, b: str) -> str:
    return _of_sides([(max(one[0], other[0]), min(one[1], other[1])) for one, other in _paired(a, b)])


def _size(cube: str) -> float:
    sides = _sides(cube)
    return math.prod([high - low for low, high in sides]) if sides else 0.0


def _define(names: str, arguments: tuple[Type, ...], result: Type, python: Callable[..., object], summary: str) -> None:
    for name in names.split():
        scalar(name, arguments, result, python, None, summary, extension="cube")


_PAIR, _NUMBERS = (CUBE, CUBE), array(DOUBLE)
_define("cube", (DOUBLE,), CUBE, lambda a: text_of([a], [a]), "a point of one dimension")
_define("cube", (DOUBLE, DOUBLE), CUBE, lambda a, b: text_of([a], [b]), "a cube of one dimension")
_define("cube", (_NUMBERS,), CUBE, _of_arrays, "a point")
_define("cube", (_NUMBERS, _NUMBERS), CUBE, _of_arrays, "the cube between two corners")
_define("cube", (CUBE, DOUBLE), CUBE, _extended, "the cube with one more dimension")
_define("cube", (CUBE, DOUBLE, DOUBLE), CUBE, _extended, "the cube with one more dimension")
_define("cube_dim", (CUBE,), INT, lambda cube: len(_sides(cube)), "the number of dimensions")
_define("cube_is_point", (CUBE,), BOOL, lambda cube: "),(" not in cube, "whether its corners are the same")
_define("cube_ll_coord", (CUBE, INT), DOUBLE, lower_end, "its lower end in a dimension")
_define("cube_ur_coord", (CUBE, INT), DOUBLE, partial(_end, 1), "its upper end in a dimension")
_define("-> cube_coord", (CUBE, INT), DOUBLE, _coordinate, "a coordinate of a cube, counted through both corners")
_define("cube_size", (CUBE,), DOUBLE, _size, "its volume")
_define("cube_enlarge", (CUBE, DOUBLE, INT), CUBE, enlarged, "the cube widened by a radius, in at least n dimensions")
_define("cube_union", _PAIR, CUBE, _union, "the smallest cube around two")
_define("cube_inter", _PAIR, CUBE, _intersection, "the intersection of two cubes")
_define("@> cube_contains", _PAIR, BOOL, _contains, "whether a cube contains another")
_define("<@ cube_contained", _PAIR, BOOL, lambda a, b: _contains(b, a), "whether a cube is inside another")
_define("&& cube_overlap", _PAIR, BOOL, lambda a, b: not any(_gaps(a, b)), "whether two cubes overlap")
_define("<-> cube_distance", _PAIR, DOUBLE, distance, "the Euclidean distance of two cubes")
_define("<#> distance_taxicab", _PAIR, DOUBLE, lambda a, b: sum(_gaps(a, b), 0.0), "their taxicab distance")
_define("<=> distance_chebyshev", _PAIR, DOUBLE, lambda a, b: max(_gaps(a, b), default=0.0), "their Chebyshev distance")
