"""pgvector's operator classes. Each maps its values to points, and a bound between points to one of its operator."""

from __future__ import annotations

import math
import struct
from typing import TYPE_CHECKING, Any

from phantomdb.query.indexes.operator_classes import OperatorClass
from phantomdb.query.library.types.vectors.data_types import Halfvec, Vector
from phantomdb.query.values import Type

if TYPE_CHECKING:
    from phantomdb.query.library.indexes.vectors.centres import CentreSet

STRUCTURE = "vectors"
_COSINE_ROUNDING = 1e-6  # the operator sums in 32 bits
_OF_QUERY = 0.9  # a row's difference from the query may be a little less even than the centre's
_OF_DIGIT = {ord(digit): struct.pack("<f", int(digit)).decode("latin-1") for digit in "01"}


class VectorClass(OperatorClass):
    """The class of `<->`. A point is the floats of 32 bits of a vector."""

    structure = STRUCTURE
    suffix, operator = "l2", "<->"
    is_product = False  # points are ranked by their negated inner product, not by their squared distance
    is_taxicab = False

    def __init__(self, type_name: str) -> None:
        self.type_name, self.name = type_name, f"{type_name}_{self.suffix}_ops"
        self.ordering_operators = frozenset({self.operator})
        self.is_default = type(self) is VectorClass
        self._values = Halfvec.values if type_name == Halfvec.name else Vector.values

    def takes(self, type_: Type) -> bool:
        return type_.name == self.type_name

    def point(self, value: Any) -> bytes | None:
        """Returns the point by which a value is indexed, or None if the value has no distance from any other."""
        return self._values.reals(value)

    def bound(self, between_points: float, query: Any) -> float:
        """The least value of the operator for a bound between the points."""
        return math.sqrt(between_points) if between_points > 0 else 0.0

    def stretch(self, centres: CentreSet, point: bytes) -> float:
        """The factor for the bounds between a query's point and those of the rows under a set."""
        return 1.0


class Taxicab(VectorClass):
    """The distance is at least the Euclidean one. A set of centres knows how much more it is among its rows."""

    suffix, operator = "l1", "<+>"
    is_taxicab = True

    def stretch(self, centres: CentreSet, point: bytes) -> float:
        """If a few elements make up most of a query's difference from the rows, the two distances are closer."""
        centre = centres.points[: len(point)]
        square = Vector.values.squared_distance(point, centre)
        ratio = Vector.values.l1_distance(point, centre) ** 2 / square if 0 < square < math.inf else math.inf
        return min(centres.stretch, max(_OF_QUERY * ratio, 1.0))


class Product(VectorClass):
    suffix, operator = "ip", "<#>"
    is_product = True

    def bound(self, between_points: float, query: bytes) -> float:
        return between_points


class Cosine(VectorClass):
    """Points have the length 1."""

    suffix, operator = "cosine", "<=>"

    def point(self, value: bytes) -> bytes | None:
        point = Vector.values.normalized(self._values.reals(value))
        return point if Vector.values.inner_product(point, point) else None

    def bound(self, between_points: float, query: bytes) -> float:
        distance = between_points / 2 - _COSINE_ROUNDING
        return distance if distance > 0 else 0.0


class Hamming(VectorClass):
    """Between points of zeros and ones, the squared distance is the number of different bits."""

    suffix, operator = "hamming", "<~>"

    def point(self, value: str) -> bytes | None:
        return value.translate(_OF_DIGIT).encode("latin-1")

    def bound(self, between_points: float, query: str) -> float:
        return float(math.ceil(max(between_points, 0.0)))


class Jaccard(Hamming):
    """The bits of either are at most those of the query and the different ones."""

    suffix, operator = "jaccard", "<%>"

    def bound(self, between_points: float, query: str) -> float:
        different, ones = super().bound(between_points, query), query.count("1")
        return float(1 - ones / (ones + different)) if ones else 1.0


CLASSES = (
    *[kind(name) for name in (Vector.name, Halfvec.name) for kind in (VectorClass, Taxicab, Product, Cosine)],
    Hamming("bit"),
    Jaccard("bit"),
)
