"""The functions, operators and aggregates of the extension vector."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from phantomdb.query.errors import InvalidVector
from phantomdb.query.functions import aggregates, registry
from phantomdb.query.functions.properties import Operation
from phantomdb.query.library._ext.search import Mean, VectorFormat
from phantomdb.query.library.types.vectors.data_types import HALFVEC, VECTOR, Halfvec, Vector
from phantomdb.query.values import BIT, DOUBLE, INT, Type

scalar = partial(registry.scalar, extension="vector")
aggregate = partial(aggregates.aggregate, extension="vector")


def _joined(values: VectorFormat, a: bytes, b: bytes) -> bytes:
    return values.of_reals(values.reals(a + b))


def _part(values: VectorFormat, value: bytes, start: int, count: int) -> bytes:
    first, stop = max(start - 1, 0), max(start - 1 + count, 0)
    return values.of_reals(values.reals(value[first * values.width : stop * values.width]))


def _distance(name: str, type_: Type, function: Callable[..., float], summary: str) -> None:
    commutator = "" if name.isidentifier() else name
    scalar(name, (type_, type_), DOUBLE, function, None, summary, commutator=commutator, operation=Operation.DISTANCE)


def _define(type_: Type, values: VectorFormat, norm: str) -> None:
    one, two = (type_,), (type_, type_)
    for names, function, summary in (
        (("<->", "l2_distance"), values.l2_distance, "Euclidean distance"),
        (("<=>", "cosine_distance"), values.cosine_distance, "1 - the cosine of the angle"),
        (("<+>", "l1_distance"), values.l1_distance, "sum of the absolute differences"),
        (("<#>", f"{type_}_negative_inner_product"), values.negative_inner_product, "inner product, negated"),
        (("inner_product",), values.inner_product, "inner product"),
        ((f"{type_}_l2_squared_distance",), values.squared_distance, "square of the Euclidean distance"),
    ):
        for name in names:
            _distance(name, type_, function, summary)
    scalar("+", two, type_, values.add, None, "sum of each pair of elements")
    scalar("-", two, type_, values.subtract, None, "difference of each pair of elements")
    scalar("*", two, type_, values.multiply, None, "product of each pair of elements")
    scalar("||", two, type_, partial(_joined, values), None, "the two joined")
    scalar("vector_dims", one, INT, lambda value: len(value) // values.width, None, "number of dimensions")
    scalar(norm, one, DOUBLE, values.norm, None, "Euclidean length")
    scalar("l2_normalize", one, type_, values.normalized, None, "the vector with the length 1")
    scalar("binary_quantize", one, BIT, values.signs, None, "a bit for each element: whether it is positive")
    scalar("subvector", (type_, INT, INT), type_, partial(_part, values), None, "n elements from a position on")
    aggregate("sum", one, type_, partial(aggregates.Fold, values.add), None, "sum of the vectors")
    aggregate("avg", one, type_, partial(Mean, values), None, "mean of the vectors")


_define(VECTOR, Vector.values, "vector_norm")
_define(HALFVEC, Halfvec.values, "l2_norm")


# -------------------------------------------------------------------- bit strings


def _numbers(a: str, b: str) -> tuple[int, int]:
    if len(a) != len(b):
        raise InvalidVector(f"different bit lengths {len(a)} and {len(b)}")
    return int(a or "0", 2), int(b or "0", 2)


def _hamming_distance(a: str, b: str) -> float:
    x, y = _numbers(a, b)
    return float((x ^ y).bit_count())


def _jaccard_distance(a: str, b: str) -> float:
    x, y = _numbers(a, b)
    return 1 - (x & y).bit_count() / ((x | y).bit_count() or 1)


for _symbol, _name, _function, _summary in (
    ("<~>", "hamming_distance", _hamming_distance, "number of bits that differ"),
    ("<%>", "jaccard_distance", _jaccard_distance, "1 - the bits set in both / those set in either"),
):
    _distance(_symbol, BIT, _function, _summary)
    _distance(_name, BIT, _function, _summary)
