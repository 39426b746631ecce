"""The operator that reads the rows which the method of an index finds (core/indexes/method.py)."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any

from phantomdb.core._ext.rows.index_search import EntryReader, SearchRead
from phantomdb.core.indexes.keys import ID_BYTES
from phantomdb.core.indexes.method import Search
from phantomdb.core.indexes.registry import method_of

if TYPE_CHECKING:
    from phantomdb.core._ext.rows.row_expressions import RowExpression
    from phantomdb.core._ext.rows.row_reader import RowReader
    from phantomdb.core.indexes.access import Access
    from phantomdb.core.query.rows.parts import Assembly
    from phantomdb.core.tables.layout import TableLayout


def search_read(
    assembly: Assembly, layout: TableLayout, access: Access, rows: RowReader, tests: list[RowExpression], base: int
) -> SearchRead:
    """Puts the rows of an access with searched conditions at `base` of the frame, if all `tests` are true."""
    index = access.index
    assert index is not None
    method, keys = method_of(index, layout.table), layout.index(index.id).keys
    parts = method.parts(index, layout.table)
    arguments = [(condition, assembly.expressions(condition.arguments)) for condition in access.searched]

    def row_keys(reader: EntryReader, frame: list[Any]) -> Iterable[bytes]:
        searches = []
        for condition, expressions in arguments:
            values = [expression(frame) for expression in expressions]
            if None in values:  # the operators that an index serves are strict
                return ()
            searches.append(Search(condition, values))
        found = method.scan(reader, keys, parts, searches)
        return reader.suffixes(*layout.range(), ID_BYTES) if found is None else found

    return SearchRead(rows, row_keys, tests, base)
