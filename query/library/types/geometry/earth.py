"""The extension earthdistance: distances along the surface of a spherical earth.

A location is either a cube, with three coordinates in metres from the centre, or a point (longitude, latitude). The
distances of points are in statute miles.
"""

from __future__ import annotations

import math
from collections.abc import Callable

from phantomdb.query.errors import NumericValueOutOfRange
from phantomdb.query.functions.registry import scalar
from phantomdb.query.library.types.geometry.cubes import CUBE, distance, enlarged, lower_end, text_of
from phantomdb.query.library.types.geometry.points import POINT, coordinates
from phantomdb.query.values import DOUBLE, Type

RADIUS_M, RADIUS_MILES = 6378168.0, 3958.747716


def _radians(*degrees: float) -> list[float]:
    if not all(map(math.isfinite, degrees)):
        raise NumericValueOutOfRange("a latitude or longitude must be a finite number")
    return list(map(math.radians, degrees))


def _location(latitude: float, longitude: float) -> str:
    north, east = _radians(latitude, longitude)
    corner = [
        RADIUS_M * math.cos(north) * math.cos(east),
        RADIUS_M * math.cos(north) * math.sin(east),
        RADIUS_M * math.sin(north),
    ]
    return text_of(corner, corner)


def _latitude(location: str) -> float:
    return math.degrees(math.asin(min(max(lower_end(location, 3) / RADIUS_M, -1), 1)))


def _longitude(location: str) -> float:
    return math.degrees(math.atan2(lower_end(location, 2), lower_end(location, 1)))


def _arc(chord: float) -> float:
    return 2 * RADIUS_M * math.asin(min(max(chord / (2 * RADIUS_M), 0), 1))


def _chord(arc: float) -> float:
    return 2 * RADIUS_M * math.sin(min(max(arc / (2 * RADIUS_M), 0), math.pi / 2))


def _miles(a: str, b: str) -> float:
    east_a, north_a, east_b, north_b = _radians(*coordinates(a), *coordinates(b))
    across = math.cos(north_a) * math.cos(north_b) * math.sin((east_a - east_b) / 2) ** 2
    return 2 * RADIUS_MILES * math.asin(min(math.sqrt(max(math.sin((north_a - north_b) / 2) ** 2 + across, 0)), 1))


def _define(name: str, arguments: tuple[Type, ...], result: Type, python: Callable[..., object], summary: str) -> None:
    scalar(name, arguments, result, python, None, summary, extension="earthdistance")


_define("earth", (), DOUBLE, lambda: RADIUS_M, "the radius of the earth, in metres")
_define("ll_to_earth", (DOUBLE, DOUBLE), CUBE, _location, "the location at a latitude and a longitude")
_define("latitude", (CUBE,), DOUBLE, _latitude, "the latitude of a location")
_define("longitude", (CUBE,), DOUBLE, _longitude, "the longitude of a location")
_define("sec_to_gc", (DOUBLE,), DOUBLE, _arc, "the distance along the surface for one through the earth")
_define("gc_to_sec", (DOUBLE,), DOUBLE, _chord, "the distance through the earth for one along the surface")
_define("earth_distance", (CUBE, CUBE), DOUBLE, lambda a, b: _arc(distance(a, b)), "the metres between two points")
_define(
    "earth_box",
    (CUBE, DOUBLE),
    CUBE,
    lambda location, metres: enlarged(location, _chord(metres), 3),
    "a cube around all points within so many metres, and some more",
)
for _name in ("<@>", "geo_distance"):
    _define(_name, (POINT, POINT), DOUBLE, _miles, "the statute miles between two points (longitude, latitude)")
