"""The texts of values in a session that has set DateStyle, IntervalStyle or bytea_output: see Builder.styled()."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import lru_cache, partial
from typing import Any

from phantomdb.query.functions.properties import Source
from phantomdb.query.functions.registry import Like, Volatility, scalar
from phantomdb.query.types.styles import Styles
from phantomdb.query.values import TEXT, Type, array, casts


@lru_cache(maxsize=256)
def _writer(type_: Type, styles: str) -> Callable[[object], str]:
    return casts.writer(type_, Styles(*styles.split()))


def _text(types: Sequence[Type], value: object, styles: str) -> str:
    return _writer(types[0], styles)(value)


def _elements(type_: Type, value: Any, styles: str) -> object:
    if value is None:
        return None
    if type_.element is None:
        return _writer(type_, styles)(value)
    return [_elements(type_.element, item, styles) for item in value]


def _of_texts(type_: Type) -> Type:
    return TEXT if type_.element is None else array(_of_texts(type_.element))


# A row is kept as a text in UTC, so its type does not tell that it is written in the session's zone.
_styled = partial(scalar, takes_types=True, is_internal=True, volatility=Volatility.STABLE, depends_on=Source.TIME_ZONE)
_styled("styled text", (Like.ANY, TEXT), TEXT, _text, None, "the value as a text")
_styled(
    "styled elements",
    (Like.ARRAY, TEXT),
    lambda types: _of_texts(types[0]),
    lambda types, value, styles: _elements(types[0], value, styles),
    None,
    "each element as a text",
)
