"""A warning that a plan gives on each run in which it computes a value. Binding happens only once, so it cannot."""

from __future__ import annotations

from operator import itemgetter

from phantomdb.core import context
from phantomdb.core.functions.registry import Like, Volatility, scalar
from phantomdb.core.values import TEXT


def _with_warning(value: object, text: str) -> object:
    context.warn(text)
    return value


scalar(
    "with warning",
    (Like.ANY, TEXT),
    itemgetter(0),
    _with_warning,
    None,
    "the value, after a warning",
    volatility=Volatility.STABLE,
    is_internal=True,
    shown_as="{0}",
)
