"""The operator that reads the rows which the method of an index finds (core/indexes/method.py)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.core._ext.rows.index_search import Searcher, SearchRead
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
    search = Searcher(method.scan, keys, parts, Search, arguments, (*layout.range(), ID_BYTES))
    return SearchRead(rows, search, tests, base)
