"""`@@`, ts_rank() and ts_rank_cd(), which SQL calls for a row; an index calls the ranks for its entries."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from phantomdb.query import context
from phantomdb.query.errors import (
    ArraySubscriptError,
    InvalidParameterValue,
    NullValueNotAllowed,
    ProgramLimitExceeded,
)
from phantomdb.query.library._ext import text_search as tsquery
from phantomdb.query.library._ext.text_search import DEFAULT_WEIGHTS, Ranker
from phantomdb.query.support.long_calls import check_call

Weights = tuple[float, ...]
Rank = Callable[[bytes, bytes, int, Weights | None], float]  # of a tsvector, a tsquery and a normalization


def _check() -> None:
    context.current().check()
    check_call()  # the context has no cancellation on a fast path, nor during planning


_RANKER = Ranker(_check)
matches = partial(tsquery.matches, _check)  # (a tsvector, a tsquery)


def _by_covers(vector: bytes, query: bytes, normalization: int = 0, weights: Weights | None = None) -> float:
    try:
        return _RANKER.by_covers(vector, query, normalization, weights)
    except OverflowError as error:
        raise ProgramLimitExceeded(str(error)) from None


RANKS: dict[str, Rank] = {"ts_rank": _RANKER.by_frequency, "ts_rank_cd": _by_covers}


def checked_weights(given: Sequence[float | None]) -> Weights:
    """The weights of D, C, B and A. A negative one stands for the default."""
    if len(given) < len(DEFAULT_WEIGHTS):
        raise ArraySubscriptError("array of weight is too short; it takes the weights of D, C, B and A")
    if None in given:
        raise NullValueNotAllowed("array of weight must not contain nulls")
    weights = [
        weight if weight is not None and weight >= 0 else default
        for weight, default in zip(given, DEFAULT_WEIGHTS, strict=False)
    ]
    if max(weights) > 1:
        raise InvalidParameterValue("weight out of range; the greatest is 1")
    return tuple(weights)
