"""The index of tsvectors, behind USING gin and USING gist.

    entry     index id | number of the part | lexeme | row key  ->  positions with their weights

Since the entries have all that a tsvector has, a search answers `@@` exactly, also for phrases, weights and negations.
The executor does not test that condition again, and so computes no to_tsvector() of an indexed expression.

Parts of other types, as in `USING gin (author, words)`, have the operator classes and entries of the inverted index.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import reduce
from operator import and_
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.query.catalog.objects import Index, Table
from phantomdb.query.indexes.access import Access, Request
from phantomdb.query.indexes.conditions import Condition
from phantomdb.query.indexes.inverted import Inverted
from phantomdb.query.indexes.keys import OrderedKeys
from phantomdb.query.indexes.layout import IndexLayout, compiled
from phantomdb.query.indexes.method import IndexMethod, Part, Ranking, Search
from phantomdb.query.indexes.operator_classes import OperatorClass, operator_class_for, register_operator_class
from phantomdb.query.indexes.registry import register_index_method
from phantomdb.query.indexes.terms import Sources
from phantomdb.query.library._ext.search import add_vector
from phantomdb.query.library.indexes.text import ts_rank
from phantomdb.query.library.indexes.text.search import Field
from phantomdb.query.library.text_search import configurations
from phantomdb.query.library.types.text_search.types import TSVECTOR
from phantomdb.query.plans import plan
from phantomdb.query.values import BYTES, INT, Type, Value

if TYPE_CHECKING:
    from phantomdb.query._ext.rows import EntryReader
    from phantomdb.query.library._ext.search import Rows

RANK_COST = 0.1  # of ts_rank() from the entries of one row, in rows read in key order
_INVERTED = Inverted()


class Vectors(OperatorClass):
    name, structure, operators = "tsvector_ops", "text", frozenset({"@@", "@@@"})

    def takes(self, type_: Type) -> bool:
        return type_ == TSVECTOR


VECTORS = Vectors()


class LexemeMethod(IndexMethod):
    """What the methods of this package share."""

    searches_in_groups = has_counts = True

    def key_types(self, parts: Sequence[Part]) -> list[Type]:
        return [INT, BYTES]

    def match(self, index: Index, request: Request, covered: Sequence[plan.Expression]) -> Access | None:
        if (access := super().match(index, request, covered)) is None:
            return None
        parts = self.parts(index, request.table)
        answered = [condition.whole for condition in access.searched if parts[condition.part].operator_class is VECTORS]
        return replace(access, rest=[condition for condition in access.rest if condition not in answered])


class Text(LexemeMethod):
    name, has_counts = "text", False
    value_cost = 2.0

    def parts(self, index: Index, table: Table) -> list[Part]:
        return [
            part if part.operator_class else replace(part, operator_class=_other_class(column.operator_class, part))
            for part, column in zip(super().parts(index, table), index.columns, strict=True)
        ]

    def key_formats(self, index: Index, table: Table) -> tuple[str, ...] | None:
        """An expression may analyse a text, so its entries depend on the version of the stems."""
        parts, formats = self.parts(index, table), super().key_formats(index, table)
        if formats is None or all(part.operator_class is not VECTORS for part in parts):
            return None
        return tuple(
            [
                text if isinstance(part.expression, plan.Column) else f"{text}; {configurations.version()}"
                for part, text in zip(parts, formats, strict=True)
            ]
        )

    def layout(self, index: Index, table: Table, positions: dict[int, int]) -> IndexLayout:
        layout, parts = super().layout(index, table, positions), self.parts(index, table)
        keys, evaluators = layout.keys, [compiled(part.expression, positions) for part in parts]
        fields = {at: keys.prefix_of([at]) for at, part in enumerate(parts) if part.operator_class is VECTORS}

        def entries_of(row: Sequence[Value], row_key: bytes) -> dict[bytes, bytes]:
            entries: dict[bytes, bytes] = {}
            if not layout.covers(row):
                return entries
            values = [evaluate(row) for evaluate in evaluators]
            for at, field in fields.items():
                if values[at] is not None:
                    add_vector(entries, field, values[at], row_key, False)
                    values[at] = None
            if len(fields) < len(parts):
                entries |= {keys.prefix_of(term) + row_key: b"" for term in _INVERTED.entries(parts, values)}
            return entries

        layout.entries = entries_of
        return layout

    def serves(self, part: Part, condition: Condition) -> bool:
        return super().serves(part, condition) if part.operator_class is VECTORS else _INVERTED.serves(part, condition)

    def scan(
        self, reader: EntryReader, keys: OrderedKeys, parts: Sequence[Part], searches: Sequence[Search]
    ) -> Iterable[bytes] | None:
        rows = _matching(reader, keys, parts, searches, {})
        others = [search for search in searches if parts[search.condition.part].operator_class is not VECTORS]
        found = _INVERTED.scan(reader, keys, parts, others) if others else None
        if rows is None:
            return found
        return rows if found is None or not rows else filter(set(rows).__contains__, found)

    def ordering(self, index: Index, table: Table, value: plan.Expression, sources: Sources) -> Condition | None:
        return ts_rank.ordering([part.expression for part in self.parts(index, table)], value, sources)

    def match_ranked(
        self, index: Index, request: Request, covered: Sequence[plan.Expression], order: Condition
    ) -> Access | None:
        """Only beside `@@` on the same tsvector. Else a NULL would come first, and it has no entries."""
        access = self.match(index, request, covered)
        if access is None or all(condition.part != order.part for condition in access.searched):
            return None
        return replace(access, ranked=order, search_cost=access.search_cost + access.read_rows * RANK_COST)

    def ranked(
        self, reader: EntryReader, keys: OrderedKeys, parts: Sequence[Part], order: Search, searches: Sequence[Search]
    ) -> Ranking:
        field = Field(reader, keys.prefix_of([order.condition.part]))
        among = _matching(reader, keys, parts, searches, {order.condition.part: field})
        return Ranking(ts_rank.ranked(field, among, order.condition.operator, *order.values) if among else (), None)


def _matching(
    reader: EntryReader, keys: OrderedKeys, parts: Sequence[Part], searches: Sequence[Search], fields: dict[int, Field]
) -> Rows | None:
    """The rows for the searches of tsvectors; None: there are none. `fields`: those that the caller has, by part."""
    found = [
        (fields.get(condition.part) or Field(reader, keys.prefix_of([condition.part]))).matching(values[0])
        for condition, values in searches
        if parts[condition.part].operator_class is VECTORS
    ]
    return reduce(and_, found) if found else None


def _other_class(declared: str, part: Part) -> OperatorClass | None:
    return operator_class_for(_INVERTED.name, declared, part.type)


register_index_method(Text())
register_operator_class(VECTORS)
