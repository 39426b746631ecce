"""Conditions on the fields of documents, and the access path that serves them: ranges of the keys of a table or of an
index, or the union of several such paths."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

from msgspec import Struct, field

from phantomdb.core._ext.storage.transactions import TransactionKeySpace
from phantomdb.query.catalog.keys import ROWS_PREFIX
from phantomdb.query.indexes.access import Access
from phantomdb.query.indexes.keys import ByteRange
from phantomdb.query.indexes.layout import IndexLayout

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.query.catalog.objects import Table
    from phantomdb.query.tables.layout import TableLayout


class Conjunct(Struct):
    """A condition that must hold, and that an index can serve. `operator`: eq, lt, lte, gt, gte; in, whose value is a
    list; exists, missing. The value None also means "missing".

    `denies`: the comparison must be false, so that missing values and those of other classes match, too. `is_whole`: an
    array is compared as one value, not by its elements. `element`: conditions with the same number must hold for the
    same element of an array; 0: each may hold for another one."""

    path: str
    operator: str
    value: Any
    denies: bool = False
    is_whole: bool = False
    element: int = 0


class Ties(Struct, frozen=True):
    """What an incremental sort needs of an index. `fixed`: the index's paths before those of `sort`. `has_unordered`:
    whether the next part of the index has a value out of order behind these values; None: the index does not have the
    values as documents do."""

    fixed: Sequence[str]
    sort: Sequence[tuple[str, int]]
    has_unordered: Callable[[Sequence[object]], bool] | None


class AccessPath(Struct):
    """How to read the documents. `index`: None for the table's own keys."""

    index: IndexLayout | None = None
    ranges: list[ByteRange] = field(default_factory=list)
    is_reverse: bool = False
    is_sorted: bool = False  # documents come in the requested order
    ties: Ties | None = None  # but only for the first field of the sort, so the reader has to order its ties
    may_repeat: bool = False  # a document may come more than once
    planned: Access | None = None  # None: a scan of everything
    parts: Sequence[AccessPath] = ()  # instead of all this: each gives some documents
    is_natural: bool = False  # the order of inserts is requested, which only a capped collection keeps
    after: int = 0  # in that order, the position to begin behind

    def describe(self, table: Table) -> str:
        """One line."""
        return " or ".join(part.describe(table) for part in self.parts) or (self.planned or Access()).describe(table)

    def few_entries(self, core: TransactionCore, too_many: int) -> list[list[tuple[bytes, bytes]]] | None:
        """For each part, the keys in its ranges, and for an index their values. None: there are
        `too_many`, or no condition narrows the path."""
        space, left, found = TransactionKeySpace(core, ROWS_PREFIX), too_many, []
        for part in self.parts or [self]:
            if part.planned is None or part.planned.is_everything:
                return None
            entries: list[tuple[bytes, bytes]] = []
            for start, stop in part.ranges:
                scan = space.scan(start, stop, False, left - len(entries))
                entries += [(key, b"") for key, _ in scan] if part.index is None else scan
                if len(entries) >= left:
                    return None
            found.append(entries)
            left -= len(entries)
        return found

    def row_keys(self, layout: TableLayout, entries: list[list[tuple[bytes, bytes]]]) -> set[bytes]:
        """The row keys that the result of few_entries() leads to."""
        skipped = len(layout.keys.prefix)
        return {
            key[skipped:] if part.index is None else part.index.row_key(key, value)
            for part, own in zip(self.parts or [self], entries, strict=True)
            for key, value in own
        }
