"""Recognizes queries that are one call of the row reader (statements.py).

SELECT columns FROM t WHERE key = ?                       KeyRead
SELECT ... FROM a JOIN b ON b.key = a.x WHERE a.key = ?   KeyRead, joined
SELECT columns FROM t WHERE indexed = ? AND next > ?      range or through,
    ORDER BY the index, either way, LIMIT ?                   if the range covers all conditions
"""

from __future__ import annotations

from collections.abc import Callable
from uuid import UUID

from phantomdb.core._ext.rows.row_reads import RangeQuery
from phantomdb.core._ext.rows.runs.statements import ComparedRead, KeyRead
from phantomdb.core.catalog.objects import Table
from phantomdb.core.functions.properties import Operation
from phantomdb.core.indexes.access import Access
from phantomdb.core.plans import plan
from phantomdb.core.plans.conditions import conjuncts
from phantomdb.core.plans.rewrite import walk
from phantomdb.core.query.fast.parts import (
    NotFast,
    Preparer,
    SimpleScan,
    are_exact,
    column_of,
    expressions_of,
    operand_of,
    simple_scan_of,
    values_of,
)
from phantomdb.core.query.planning.access import choose
from phantomdb.core.query.planning.barriers import is_leakproof
from phantomdb.core.values import BIGINT, INT, TEXT, Kind, Type

Read = tuple[Callable[..., object], bool]  # DirectRun.read, and Prepared.is_exact
_CLASSES: dict[Type, type] = {TEXT: str, INT: int, BIGINT: int, Type(Kind.UUID): UUID}  # where == is SQL's =


class ReadPreparer(Preparer):
    def query(self, query: plan.Query) -> Read:
        if isinstance(query.plan, plan.Project) and isinstance(query.plan.input, plan.Join):
            return self.join(query, query.plan, query.plan.input)
        simple = simple_scan_of(query.plan)
        layout = self.layout(simple.scan.table)
        if (compared := self.compared(query, simple)) is not None:
            return compared
        access = self.access(simple.scan, simple.conditions)
        reader = layout.reader(self.engine, [self.source(simple.sources[column.id]) for column in query.columns])
        equal = [operand_of(expression) for expression in access.equal]
        if access.is_unique and access.index is None and layout.keys.is_plain and simple.limit is None:
            return KeyRead(reader, expressions_of(equal)), are_exact(equal)
        keys = layout.keys if access.index is None else layout.index(access.index.id).keys
        low, high = (None if bound is None else operand_of(bound.expression) for bound in (access.low, access.high))
        read = RangeQuery(
            reader,
            keys,
            access.index is not None,
            values_of(equal),
            low,
            high,
            access.low is None or access.low.is_inclusive,
            access.high is None or access.high.is_inclusive,
            simple.limit,
            _is_reverse(layout.table, access, simple),
        )
        used = [operand for operand in (*equal, low, high, simple.limit) if operand is not None]
        return read, are_exact(used)

    def is_search(self, query: plan.Query) -> bool:
        """Whether the query gives columns of the rows that the method of an index finds, and computes nothing else."""
        try:
            simple = simple_scan_of(query.plan)
            table = self.catalog.table(simple.scan.table)
            if all(index.is_ordered for index in table.indexes):
                return False
            searched = choose(table, simple.scan, simple.conditions).searched
            for condition in searched:
                for argument in condition.arguments:
                    operand_of(argument)
        except NotFast:
            return False
        served = [condition.whole for condition in searched]
        return bool(served) and all(condition in served or is_leakproof(condition) for condition in simple.conditions)

    def compared(self, query: plan.Query, simple: SimpleScan) -> Read | None:
        """A read by key under a policy such as `owner = claim`."""
        if simple.limit is not None or not any(
            isinstance(part, plan.Limit) and part.is_barrier for part in walk(query.plan)
        ):
            return None
        match choose(self.catalog.table(simple.scan.table), simple.scan, simple.conditions):
            case Access(
                is_unique=True,
                index=None,
                rest=[
                    plan.Call(
                        operation=Operation.EQUAL, arguments=(plan.Column() as column, plan.Parameter() as value)
                    ) as test
                ],
            ) if column.type == value.type and column.type in _CLASSES:
                key = self.key(simple.scan, [condition for condition in simple.conditions if condition != test])
            case _:
                return None
        indexes = [part.index for part in key if isinstance(part, plan.Parameter)]
        if len(indexes) != len(key):
            return None
        stored = next(item.stored for item in simple.scan.columns if item.column.id == column.id)
        reader = self.layout(simple.scan.table).reader(
            self.engine,
            [self.source(number) for number in (*(simple.sources[column.id] for column in query.columns), stored)],
        )
        return ComparedRead(reader.get, tuple(indexes), value.index, _CLASSES[column.type]).read, True

    @staticmethod
    def source(number: int) -> int:
        if number <= 0 and number != plan.ROW_KEY:
            raise NotFast
        return number

    def join(self, query: plan.Query, project: plan.Project, join: plan.Join) -> Read:
        if join.kind is not plan.JoinKind.INNER or join.is_lateral:
            raise NotFast
        for first, second in ((join.left, join.right), (join.right, join.left)):
            try:
                return self.joined(
                    query, project, simple_scan_of(first), simple_scan_of(second), conjuncts(join.condition)
                )
            except NotFast:
                continue
        raise NotFast

    def joined(
        self,
        query: plan.Query,
        project: plan.Project,
        first: SimpleScan,
        second: SimpleScan,
        conditions: list[plan.Expression],
    ) -> Read:
        key = self.key_operands(first)
        linked = self.key(second.scan, conditions + second.conditions)
        items = {item.column.id: item.expression for item in project.items}
        wanted = [column_of(items[column.id]) for column in query.columns]
        # the first row gives its columns of the result, then the key of the second row
        ours = [column.id for column in wanted if column.id in first.sources]
        links = [column_of(expression).id for expression in linked]
        theirs = [column.id for column in wanted if column.id in second.sources]
        if len(ours) + len(theirs) != len(wanted) or not all(number in first.sources for number in links):
            raise NotFast
        reader = self.layout(first.scan.table).reader(
            self.engine, [self.source(first.sources[number]) for number in (*ours, *links)]
        )
        other = self.layout(second.scan.table).reader(
            self.engine, [self.source(second.sources[number]) for number in theirs]
        )
        width = len(ours) + len(links)
        positions = [
            ours.index(column.id) if column.id in first.sources else width + theirs.index(column.id)
            for column in wanted
        ]
        read = KeyRead(reader, expressions_of(key), other, tuple(range(len(ours), width)), tuple(positions))
        return read, are_exact(key)


def _is_reverse(table: Table, access: Access, simple: SimpleScan) -> bool:
    """Whether to read the range backward. Raises NotFast if the range does not give the order. Columns that may be NULL
    do not count as ordered, since the position of NULLs may differ."""
    if not simple.order or access.is_unique:
        return False
    parts: list[tuple[int, bool]] = []
    if access.index is not None:
        parts = [(part.column or 0, part.is_descending) for part in access.index.columns]
    # entries with equal values are in the order of the row key; a hidden key is not a column
    parts += [(number, False) for number in table.key_columns]
    order = []
    for number, is_descending in parts[len(access.equal) :]:
        if number <= 0 or (table.column_by_id(number).is_nullable and number not in table.primary_key):
            break
        order.append((number, is_descending))
    del order[len(access.order) :]  # keys of an outdated format have no order
    wanted = simple.order
    if order[: len(wanted)] == wanted:
        return False
    if [(number, not is_descending) for number, is_descending in order[: len(wanted)]] == wanted:
        return True
    raise NotFast
