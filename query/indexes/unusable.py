"""Stands in for the method of an index whose entries this process cannot make.

The table can be read without the index, and the index can be dropped. A write that concerns the index is refused, since
it would leave the index out of step with the table.
"""

from __future__ import annotations

from collections.abc import Sequence

from phantomdb.query.catalog.objects import Index, Table
from phantomdb.query.errors import NotInThatState
from phantomdb.query.indexes.access import Access, Request
from phantomdb.query.indexes.conditions import Condition
from phantomdb.query.indexes.keys import OrderedKeys, Row
from phantomdb.query.indexes.layout import IndexLayout
from phantomdb.query.indexes.method import IndexMethod, expression_of
from phantomdb.query.indexes.terms import Sources
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import columns_of
from phantomdb.query.values import BYTES, Value


class Unusable(IndexMethod):
    name = "unusable"

    def __init__(self, reason: str) -> None:
        self._reason = reason

    def layout(self, index: Index, table: Table, positions: dict[int, int]) -> IndexLayout:
        def refuse(_row: Sequence[Value]) -> list[Row]:
            raise NotInThatState(f'index "{index.name}" cannot be kept up: {self._reason}', table=table.name)

        inputs = [positions[column] for part in index.columns for column in columns_of(expression_of(part, table))]
        return IndexLayout(index, OrderedKeys(index.id, [BYTES], [False], [False]), positions, inputs, refuse)

    def match(self, index: Index, request: Request, covered: Sequence[plan.Expression]) -> Access | None:
        return None

    def ordering(self, index: Index, table: Table, value: plan.Expression, sources: Sources) -> Condition | None:
        return None
