"""Which parameters or constants of a statement say where its rows lie, so that it can be sent to their node.

    SELECT ... FROM line l JOIN stock s USING (w) WHERE l.w = $2        w is hashed:  $2 --> hash slot --> node

Values are followed through equalities, joins, subqueries and the calls of users' functions. A route is a hint: any node
gives the same answer, and a statement that also touches other rows only takes longer.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from phantomdb.core._ext.codec import KeyCodec
from phantomdb.core.storage.sharding.router import HASH_SLOT_COUNT
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Function, Table
from phantomdb.query.catalog.sharding import is_sharded_by_row_number
from phantomdb.query.functions.properties import Operation
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import conjuncts
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.support.bounded import Bounded
from phantomdb.query.values import Type

FUNCTIONS_MAX = 1000
STATEMENTS_MAX = 32  # that are kept of one function
CALL_DEPTH_MAX = 4
_EQUATING = (Operation.EQUAL, Operation.IN)
_LEADING_ARGUMENTS = 3  # of a routine's call: catalog/signatures.py

Given = plan.Parameter | plan.Literal


class HashedColumn(NamedTuple):
    """A column of PARTITION BY HASH, and what a statement says that it equals."""

    type: Type
    given: Given


Route = tuple[HashedColumn, ...]  # in the order of hashing
# A statement of a function's body. The mapping tells which of its parameters is which argument of the function.
BodyStatement = tuple[plan.Statement, Mapping[int, int]]


class FunctionBodies:
    """The statements of users' functions that have been planned in this database. A body is only planned as it runs, so
    a call has a route from its second run on. Thread-safe."""

    def __init__(self) -> None:
        self._planned: Bounded[int, tuple[Function, dict[str, BodyStatement]]] = Bounded(FUNCTIONS_MAX)

    def note(self, function: Function, text: str, statement: BodyStatement) -> None:
        known = self._planned.get(function.id)
        if known is None or known[0] != function:
            known = self._planned.put(function.id, (function, {}))
        if text in known[1] or len(known[1]) < STATEMENTS_MAX:
            known[1][text] = statement

    def of(self, number: int, catalog: Catalog) -> list[BodyStatement]:
        known = self._planned.get(number)
        return [] if known is None or known[0] != catalog.get(number) else list(known[1].values())


def route_of(statement: plan.Statement, catalog: Catalog, bodies: FunctionBodies) -> Route | None:
    """Returns the route of the first sharded table whose hashed columns are all given, or None if there is none. The
    tables that the statement writes or scans come before those of its functions."""
    return next(_routes(statement, catalog, bodies, CALL_DEPTH_MAX), None)


def is_routed(table: Table) -> bool:
    """Whether values tell where the rows of a table lie. No statement gives row numbers, or a field by itself."""
    return bool(table.spread_by) and not (is_sharded_by_row_number(table) or table.spread_paths)


def hash_slot_function(kinds: Sequence[int]) -> Callable[[Sequence[object]], int]:
    """Returns a function from the values of hashed columns of these kinds to their hash slot. It raises TypeError or
    OverflowError for a value of another kind."""
    from mmh3 import hash64

    encode = KeyCodec([(kind, False, False) for kind in kinds]).encode
    return lambda values: hash64(encode(values), signed=False)[0] * HASH_SLOT_COUNT >> 64


def _routes(statement: plan.Statement, catalog: Catalog, bodies: FunctionBodies, depth: int) -> Iterator[Route]:
    parts = list(walk(statement))
    equalities = _Equalities(parts)
    for number, stored in _tables(statement, parts):
        table = catalog.get(number)
        if isinstance(table, Table) and is_routed(table):
            # The entry of a primary key lies by its own hash, and with its row if a sequence has placed it.
            for columns in (table.spread_by, table.primary_key)[: 1 if table.primary_index is None else 2]:
                yield from equalities.route([(table.column_by_id(one).type, stored.get(one)) for one in columns])
    for call in parts if depth else ():
        if isinstance(call, plan.Call | plan.TableFunction) and (function := plan.called_routine(call)) is not None:
            arguments = dict(enumerate(call.arguments[_LEADING_ARGUMENTS:]))
            for inner, places in bodies.of(function, catalog):
                for route in _routes(inner, catalog, bodies, depth - 1):
                    yield from equalities.route(
                        [
                            (type_, arguments.get(places.get(given.index, -1)))
                            if isinstance(given, plan.Parameter)
                            else (type_, given)
                            for type_, given in route
                        ]
                    )


def _tables(
    statement: plan.Statement, parts: Sequence[plan.Part]
) -> Iterator[tuple[int, Mapping[plan.Source, plan.Expression]]]:
    """Yields each table that gets rows or is scanned, with what stands for its stored columns."""
    for change in (statement, *(part.change for part in parts if isinstance(part, plan.Modify))):
        if isinstance(change, plan.Insert):
            yield change.table, {assignment.target: assignment.expression for assignment in change.assignments}
    for scan in parts:
        if isinstance(scan, plan.Scan):
            yield scan.table, {scanned.source: scanned.column for scanned in scan.columns}


class _Equalities:
    """What the columns of a statement are equal to. Of several rows of VALUES only the first counts."""

    def __init__(self, parts: Sequence[plan.Part]) -> None:
        self._equal: dict[int, list[plan.Expression]] = {}  # by the id of a column
        common = {table.id: table for part in parts if isinstance(part, plan.With) for table in part.tables}
        for part in parts:
            for one, other in _equal_pairs(part, common):
                one, other = _without_casts(one), _without_casts(other)
                for column, value in ((one, other), (other, one)):
                    if isinstance(column, plan.Column):
                        self._equal.setdefault(column.id, []).append(value)

    def route(self, hashed: Sequence[tuple[Type, plan.Expression | None]]) -> Iterator[Route]:
        """Yields the route, if all these expressions are given."""
        found = [HashedColumn(type_, given) for type_, expression in hashed if (given := self._given(expression))]
        if len(found) == len(hashed):
            yield tuple(found)

    def _given(self, expression: plan.Expression | None) -> Given | None:
        waiting, seen = [] if expression is None else [_without_casts(expression)], set[int]()
        for part in waiting:
            if isinstance(part, plan.Parameter) or (isinstance(part, plan.Literal) and part.value is not None):
                return part
            if isinstance(part, plan.Column) and part.id not in seen:
                seen.add(part.id)
                waiting += self._equal.get(part.id, ())
        return None


def _equal_pairs(part: plan.Part, common: Mapping[int, plan.CommonTable]) -> Iterator[Sequence[plan.Expression]]:
    if isinstance(part, plan.Filter | plan.Join):
        for condition in conjuncts(part.condition):
            if isinstance(condition, plan.Call) and condition.operation in _EQUATING and len(condition.arguments) == 2:
                yield condition.arguments
    elif isinstance(part, plan.Project | plan.Aggregate):
        yield from (
            (item.column, item.expression) for item in (part.items if isinstance(part, plan.Project) else part.keys)
        )
    elif isinstance(part, plan.Values) and part.rows:
        yield from zip(part.columns, part.rows[0], strict=True)
    elif isinstance(part, plan.CommonScan) and part.table in common:
        yield from zip(part.columns, common[part.table].outputs, strict=False)
    elif isinstance(part, plan.Subquery) and part.kind is plan.SubqueryKind.ANY and part.operator == "=":
        yield from zip(part.left, part.outputs, strict=True)


def _without_casts(expression: plan.Expression) -> plan.Expression:
    while isinstance(expression, plan.Cast):
        expression = expression.argument
    return expression
