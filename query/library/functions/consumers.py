"""Functions that create, move and drop consumers (query/consumers/)."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from phantomdb.query import context
from phantomdb.query.consumers import positions
from phantomdb.query.errors import FeatureNotSupported, NullValueNotAllowed
from phantomdb.query.functions.registry import Volatility, scalar
from phantomdb.query.values import BIGINT, TEXT, VOID


def _call(function: Callable[..., int | None], *arguments: str | int | None) -> int | str:
    if (caller := context.caller()) is None:
        raise FeatureNotSupported("this function needs a session")
    if None in arguments:
        raise NullValueNotAllowed("the name and the timestamp of a consumer must not be NULL")
    result = function(*caller, *arguments)
    return "" if result is None else result


_writing = partial(scalar, volatility=Volatility.VOLATILE, is_strict=False, needs_rows_if_volatile=True)
_writing(
    "pg_create_consumer",
    (TEXT,),
    BIGINT,
    partial(_call, positions.create),
    None,
    "creates a consumer of changes at the transaction's snapshot, unless it exists; returns its position",
)
_writing(
    "pg_acknowledge",
    (TEXT, BIGINT),
    VOID,
    partial(_call, positions.acknowledge),
    None,
    "moves a consumer past the commit with this timestamp, when the transaction commits",
)
_writing(
    "pg_acknowledge",
    (TEXT, BIGINT, TEXT),
    VOID,
    partial(_call, positions.acknowledge),
    None,
    "the same, and refuses to run in another database than the named one",
)
_writing("pg_drop_consumer", (TEXT,), VOID, partial(_call, positions.drop), None, "drops a consumer of changes")
