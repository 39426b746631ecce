"""The method for MongoDB's indexes with a collation: a multi-key index in which sort keys stand for texts.

    {"name": "Ada"}, {"name": "ADA"}    under "en@colStrength=secondary" both have the entry "2b312b0107"

Only calls of the document frontend that have the same collation search it. A column of SQL needs none of this, since
its collation is part of its type.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from phantomdb.query.catalog.objects import Index, Table
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.indexes.access import Request
from phantomdb.query.indexes.keys import Row
from phantomdb.query.indexes.layout import IndexLayout
from phantomdb.query.indexes.method import IndexMethod
from phantomdb.query.indexes.ordered import OrderedLayout
from phantomdb.query.indexes.registry import register_index_method
from phantomdb.query.plans import plan
from phantomdb.query.values import Value, collators


class Collated(IndexMethod):
    name = "collated"

    def key_formats(self, index: Index, table: Table) -> tuple[str, ...]:
        if not table.is_flexible or index.ttl_s is not None or any(part.expression for part in index.columns):
            raise FeatureNotSupported(
                "an index with a collation is over fields of a collection, and has no time to live; "
                "in a table use COLLATE"
            )
        collators.collation_key(index.collation)
        return (f"{self.version} ICU {collators.VERSION}",) * len(index.columns)

    def layout(self, index: Index, table: Table, positions: dict[int, int]) -> IndexLayout:
        return _CollatedLayout(index, table, positions)

    def match(self, index: Index, request: Request, covered: Sequence[plan.Expression]) -> None:
        return None


class _CollatedLayout(OrderedLayout):
    def __init__(self, index: Index, table: Table, positions: dict[int, int]) -> None:
        super().__init__(replace(index, is_multi_key=True, key_formats=()), table, positions)
        self.index, self._key = index, collators.collation_key(index.collation)

    def document_index(self) -> None:
        return None

    def values(self, row: Sequence[Value]) -> Iterable[Row]:
        return [tuple(collators.with_sort_keys(values, self._key)) for values in super().values(row)]


register_index_method(Collated())
