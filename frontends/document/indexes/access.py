"""What MongoDB adds to the choice of an access path (query/collections/choice.py): hints, and the order $natural."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from phantomdb.frontends.document.errors import BadValue
from phantomdb.frontends.document.scores import TEXT_SCORE, is_meta, not_available
from phantomdb.frontends.document.sorting import compile_sort_key
from phantomdb.plugin import AccessPath, cheapest_path

if TYPE_CHECKING:
    from phantomdb.frontends.document.arguments import Hint, IndexKeys
    from phantomdb.frontends.document.filters.compiler import Filter
    from phantomdb.frontends.document.storage.documents import Documents
    from phantomdb.frontends.document.storage.tables import DocumentTable
    from phantomdb.plugin import Index

Sort = Sequence[tuple[str, int]]
NATURAL = "$natural"


class _Hinted(NamedTuple):
    """An index of a table, by its name or its keys."""

    table: DocumentTable
    hint: IndexKeys

    def allows(self, index: Index | None) -> bool:
        table, hint = self
        if isinstance(hint, str):
            return hint == table.index_name(index)
        wanted = list(hint.items()) if hasattr(hint, "items") else [tuple(item) for item in hint]
        return wanted == table.index_keys(index)

    def refusal(self) -> BadValue:
        return BadValue(f"error processing query: hint {self.hint!r} does not correspond to an existing index")


def choose(documents: Documents, filter_: Filter, sort: Sort, limit: int, hint: Hint) -> AccessPath:
    """The cheapest access path. Raises BadValue if there is no index as `hint` says."""
    for _, order in sort:
        if type(order) is not int and is_meta(order):
            compile_sort_key(sort)  # its errors come first
            raise not_available(TEXT_SCORE)
    table = documents.table
    is_sorted = len(sort) == 1 and sort[0][0] == NATURAL
    if (is_sorted or hint is not None) and (direction := _natural_direction(sort if is_sorted else hint)):
        return AccessPath(None, [table.layout.range()], direction < 0, is_sorted, is_natural=True)
    hinted, statistics = None if hint is None else _Hinted(table, hint), documents.engine.statistics.of(table.table)
    return cheapest_path(documents.core, table, filter_, sort, limit, hinted, statistics)


def _natural_direction(keys: Any) -> int:
    """Returns 1 or -1 for a sort or a hint by $natural, and otherwise 0."""
    if isinstance(keys, str):
        return 0
    pairs = list(keys.items()) if hasattr(keys, "items") else [tuple(item) for item in keys]
    if not pairs or pairs[0][0] != NATURAL:
        return 0
    if pairs[0][1] not in (1, -1):
        raise BadValue("$natural must be 1 or -1")
    return int(pairs[0][1])
