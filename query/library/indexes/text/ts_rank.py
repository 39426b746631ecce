"""ORDER BY ts_rank(...) DESC with a LIMIT, from the entries of an index.

A rank depends on the positions and weights of the query's lexemes, and their entries have these. So all matches are
ranked without their rows, and only the best rows are read. A normalization divides by the length of the whole tsvector;
the entries give a smaller divisor, and so still a bound.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from phantomdb.query.errors import (
    ArraySubscriptError,
    InvalidParameterValue,
    NullValueNotAllowed,
    ProgramLimitExceeded,
)
from phantomdb.query.functions.properties import Operation
from phantomdb.query.indexes.conditions import Condition
from phantomdb.query.indexes.terms import Sources, is_fixed, is_stored, stored_expression
from phantomdb.query.library._ext.search import ScoredRows
from phantomdb.query.library.text_search import queries
from phantomdb.query.library.text_search.ranks import RANKS, checked_weights
from phantomdb.query.plans import plan
from phantomdb.query.values import INT, Kind

if TYPE_CHECKING:
    from phantomdb.query.library._ext.search import Rows
    from phantomdb.query.library.indexes.text.search import Field


def ordering(parts: Sequence[plan.Expression], value: plan.Expression, sources: Sources) -> Condition | None:
    """If `value` is minus the rank of an indexed tsvector: that call, with the last arguments of ranked()."""
    if not (isinstance(value, plan.Call) and value.operation is Operation.NEGATE):
        return None
    (call,) = value.arguments
    while isinstance(call, plan.Cast) and call.type.kind is Kind.FLOAT:
        call = call.argument
    if not (isinstance(call, plan.Call) and call.operation is Operation.TEXT_RANK):
        return None
    weights = call.arguments[:1] if call.arguments[0].type.element is not None else ()
    vector, query, *normalization = call.arguments[len(weights) :]
    arguments = (query, *(normalization or [plan.Literal(INT, 0)]), *weights)
    if not is_stored(vector, sources) or not all(is_fixed(argument, sources) for argument in arguments):
        return None
    stored = stored_expression(vector, sources)
    return Condition(parts.index(stored), call.name, arguments, value) if stored in parts else None


def ranked(
    field: Field, among: Rows, name: str, query: bytes, normalization: int, given: Sequence[float | None] | None = None
) -> Iterator[tuple[float, bytes]]:
    """(a bound of minus the rank, row key), ascending."""
    lists = sorted(_lists(field, query).items())
    # An error here could tell of a hidden row. The executor raises it again for a row that is visible.
    with suppress(ArraySubscriptError, InvalidParameterValue, NullValueNotAllowed, OverflowError, ProgramLimitExceeded):
        weights = None if given is None else checked_weights(given)
        return ScoredRows.by_rank(among, lists, RANKS[name], query, normalization, weights)
    return ((-math.inf, row_key) for row_key in among)


def _lists(field: Field, query: bytes) -> dict[bytes, Rows]:
    """The rows of each lexeme that a term of the query stands for."""
    terms = {(item.lexeme, not item.is_prefix) for item in queries.items(query) if isinstance(item, queries.Operand)}
    lists: dict[bytes, Rows] = {}
    prefix = None
    for lexeme, is_whole in sorted(terms):  # so a prefix comes just before the terms that it includes
        if prefix is not None and lexeme.startswith(prefix):
            continue
        if is_whole:
            lists[lexeme] = field.rows(lexeme)
        else:
            prefix = lexeme
            lists |= field.lists_from(prefix)
    return lists
