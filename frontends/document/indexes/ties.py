"""Incremental sort: an index gives the order of a sort's first field, and its ties are put in order as they are read.

An index has NaN, MinKey and objects at other places than a sort (DocumentTable.unordered_ranges). For the first field a
few seeks show that there are none. The later fields need such seeks for each value of the earlier ones, so a short run
of ties is sorted instead, and a long one only if the seeks find something.
"""

from __future__ import annotations

import datetime
from collections.abc import Callable, Iterator
from itertools import chain, groupby, islice
from typing import TYPE_CHECKING, Any, Protocol, TypeVar

from phantomdb.frontends.document.paths import get
from phantomdb.frontends.document.sorting import compile_sort_key
from phantomdb.frontends.document.values import MISSING, Document

if TYPE_CHECKING:
    from phantomdb.frontends.document.filters.columns import ColumnOperands
    from phantomdb.plugin import Ties

SHORT_RUN = 8  # reading so many documents costs about as much as the seeks


class _Match(Protocol):
    @property
    def document(self) -> Document: ...


M = TypeVar("M", bound=_Match)
_Sorter = Callable[[Iterator[M], Callable[[M], object]], Iterator[M]]  # one that spills


def in_order(ties: Ties, matches: Iterator[M], operands: ColumnOperands, sorter: _Sorter[M]) -> Iterator[M]:
    """The matches of the index, in the order of the sort."""
    sort = list(operands.sort(ties.sort))
    fields, whole = [_of_match(compile_sort_key([item])) for item in sort], _of_match(compile_sort_key(sort))

    def ordered(rest: Iterator[M], count: int) -> Iterator[M]:
        """`rest` is in the order of the first `count` fields."""
        for _, run in groupby(rest, fields[count - 1]):
            head = list(islice(run, SHORT_RUN))
            if len(head) < SHORT_RUN:
                yield from head if len(head) == 1 else sorted(head, key=whole)
                continue
            tied = chain(head, run)  # noqa: B031 - it goes on behind the head
            if not _is_next_in_order(ties, head[0].document, count):
                yield from sorter(tied, whole)
            else:
                yield from tied if count + 1 == len(sort) else ordered(tied, count + 1)

    return ordered(matches, 1)


def is_in_place(ties: Ties, document: Document) -> bool:
    """Whether a document that is first or last among its ties in the index is so in the sort."""
    return all(_is_next_in_order(ties, document, count) for count in range(1, len(ties.sort)))


def _is_next_in_order(ties: Ties, document: Document, count: int) -> bool:
    """Whether the index has the order of the next field among those that equal the document in `count` fields."""
    paths = [*ties.fixed, *[path for path, _ in ties.sort[:count]]]
    found = [get(document, tuple(path.split("."))) for path in paths]
    if ties.has_unordered is None or any(isinstance(value, datetime.date | dict | list) for value in found):
        return False  # equal values may have several keys
    return not ties.has_unordered([None if value is MISSING else value for value in found])


def _of_match(key: Callable[[Document], object]) -> Callable[[_Match], Any]:
    return lambda match: key(match.document)
