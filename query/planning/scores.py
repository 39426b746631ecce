"""Finds the index whose statistics `text <@> query` needs.

    SELECT body <@> 'tea' FROM doc            "bm25 score"(body, 'tea', doc, its index, 0)

That is done when a statement is prepared, so a view or a function names no index, and survives its replacement. The
text may come from its table through subqueries, WITH and GROUP BY. Where a policy or a view may hide some of the
table's rows, the call is "bm25 row score": statistics would let a role count the hidden texts that have a word.
"""

from __future__ import annotations

from typing import TypeVar

from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Table
from phantomdb.query.errors import UndefinedObject
from phantomdb.query.functions.properties import Operation
from phantomdb.query.indexes.implication import Premises
from phantomdb.query.indexes.scoring import ROW_SCORE, SCORE, STRUCTURE, scoring_index
from phantomdb.query.indexes.terms import stored_expression
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import conjuncts
from phantomdb.query.plans.rewrite import columns_of, substitute, transform, walk
from phantomdb.query.values import BIGINT

T = TypeVar("T", bound=plan.Statement)
NO_INDEX = (
    "<@> needs an index on the text at its left: CREATE INDEX ON t USING bm25 (body) WITH (text_config = 'english')"
)


class _Origins:
    """Where the columns of a statement come from."""

    def __init__(self, statement: plan.Statement) -> None:
        parts = list(walk(statement))
        self.scores = [part for part in parts if isinstance(part, plan.Call) and part.operation is Operation.SCORE]
        self._filters = [part for part in parts if isinstance(part, plan.Filter)]
        self._barriers = [part for part in parts if isinstance(part, plan.Limit) and part.is_barrier]
        self._scans: dict[int, plan.Scan] = {}
        self._meanings: dict[int, plan.Expression] = {}
        tables = {table.id: table for part in parts if isinstance(part, plan.With) for table in part.tables}
        for part in parts:
            if isinstance(part, plan.Scan):
                self._scans |= {item.column.id: part for item in part.columns}
            elif isinstance(part, plan.Project | plan.Aggregate):
                items = part.items if isinstance(part, plan.Project) else part.keys
                self._meanings |= {item.column.id: item.expression for item in items if item.expression != item.column}
            elif isinstance(part, plan.CommonScan) and part.table in tables and tables[part.table].recursive is None:
                numbers = [column.id for column in part.columns]
                self._meanings |= zip(numbers, tables[part.table].outputs, strict=True)

    def of(self, text: plan.Expression) -> tuple[plan.Scan, plan.Expression] | None:
        """The one scan whose columns make the text, and the text in terms of stored columns."""
        text = self._in_scans(text)
        scans = [self._scans.get(number) for number in columns_of(text)]
        if not scans or (scan := scans[0]) is None or any(other is not scan for other in scans):
            return None
        return scan, stored_expression(text, {item.column.id: item.source for item in scan.columns})

    def may_hide_rows(self, scan: plan.Scan) -> bool:
        """Whether the scan is below a barrier that does more than choose columns."""
        below = [[part for part in walk(one.input) if isinstance(part, plan.Node)] for one in self._barriers]
        return any(any(node is scan for node in nodes) and not all(map(_keeps_rows, nodes)) for nodes in below)

    def premises(self, scan: plan.Scan) -> Premises:
        """What the filters of the statement say of the scan's rows."""
        conditions = [self._in_scans(one) for node in self._filters for one in conjuncts(node.condition)]
        return Premises(conditions, {item.column.id: item.source for item in scan.columns})

    def _in_scans(self, value: plan.Expression) -> plan.Expression:
        for _ in self._meanings:
            if self._meanings.keys().isdisjoint(columns_of(value) - self._scans.keys()):
                break
            value = substitute(value, self._meaning)
        return value

    def _meaning(self, part: object, _: bool) -> plan.Expression | None:
        return self._meanings.get(part.id) if isinstance(part, plan.Column) and part.id not in self._scans else None


def _keeps_rows(node: plan.Node) -> bool:
    return node.is_barrier if isinstance(node, plan.Limit) else isinstance(node, plan.Scan | plan.Project | plan.Sort)


def with_indexes(statement: T, catalog: Catalog) -> T:
    """The statement with a call of SCORE for each `<@>`. Raises UndefinedObject if its text has no index."""
    origins = _Origins(statement)

    def resolved(part: object) -> object:
        if not isinstance(part, plan.Call) or part.operation is not Operation.SCORE or part.overload.is_internal:
            return part
        scan, text = origins.of(part.arguments[0]) or (None, None)
        if scan is None or text is None or not isinstance(table := catalog.get(scan.table), Table):
            raise UndefinedObject(NO_INDEX)
        if (found := scoring_index(table, text, origins.premises(scan))) is None:
            waiting = [index.name for index in table.indexes if index.structure == STRUCTURE and not index.serves_reads]
            raise UndefinedObject(f'index "{waiting[0]}" for <@> is not ready yet' if waiting else NO_INDEX)
        numbers = [plan.Literal(BIGINT, number) for number in (table.id, found[0].id, found[1])]
        name = ROW_SCORE if origins.may_hide_rows(scan) else SCORE
        return plan.Call(part.type, name, (*part.arguments, *numbers, *filter(None, [scan.as_of])))

    return transform(statement, resolved)


def scored_tables(query: plan.Query) -> set[int]:
    """The tables of which every row counts for the scores of the query."""
    origins = _Origins(query)
    return {found[0].table for call in origins.scores if (found := origins.of(call.arguments[0])) is not None}
