"""$text: what the rest of a filter says to a text index."""

from __future__ import annotations

from typing import TYPE_CHECKING
from uuid import UUID

from bson import Int64, ObjectId

from phantomdb.frontends.document.errors import ExpressionError
from phantomdb.frontends.document.indexes.partial import has_all

if TYPE_CHECKING:
    from phantomdb.frontends.document.filters.compiler import Filter
    from phantomdb.plugin import Index

_KEY_VALUES = (int, Int64, str, bool, ObjectId, UUID)  # which are stored as they are given


def key_values(index: Index, filter_: Filter) -> list[tuple[str, object]]:
    """The values by path that can narrow the search. Raises ExpressionError if the index may lack matches."""
    if not has_all(index, [], filter_.conjuncts):
        raise ExpressionError(291, "the text index is partial: add its partialFilterExpression to the filter")
    plain = [one for one in filter_.conjuncts if one.operator == "eq" and not one.denies]
    return [(one.path, one.value) for one in plain if type(one.value) in _KEY_VALUES]
