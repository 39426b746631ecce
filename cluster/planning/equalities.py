"""Carries values across equalities to the hashed columns of sharded tables, so that a tenant's query asks one group.

    item JOIN org ON org.id = item.org WHERE item.org = $1       the scan of org also gets       org.id = $1

Two kinds of knowledge about columns go through an optimized plan. What a node *has* goes up: in each of its rows the
column has that value, or is NULL. What is *wanted* of a node goes down: no row with another value counts. An equality
turns the one into the other, since it is never true for NULL.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TypeGuard

from msgspec.structs import replace

from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Table
from phantomdb.query.functions.properties import Operation
from phantomdb.query.planning.links import is_hashed
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import conjunction, conjuncts, filtered
from phantomdb.query.plans.facts import CONTEXT, EFFECTS, ROUTINE, SUBQUERY, VOLATILE, facts
from phantomdb.query.plans.rewrite import transform, walk, with_parts
from phantomdb.query.tables.sharding_rules import shard_columns
from phantomdb.query.values import BIGINT, BOOL, Kind

Values = Mapping[int, plan.Expression]  # by the id of a column
Pair = tuple[plan.Expression, plan.Expression]


def with_carried_values(query: plan.Query, catalog: Catalog) -> plan.Query:
    """Returns the optimized query with more conditions at its scans, which change no result."""
    return Carrier(catalog).applied(query)


def hashed_columns(scan: plan.Scan, catalog: Catalog) -> list[plan.Column | None]:
    """Returns the scan's column for each that its table is sharded by. None stands for one that it does not read, or
    whose equal values may have different bytes."""
    table = catalog.get(scan.table)
    columns = {item.source: item.column for item in scan.columns if is_hashed(item.column.type)}
    return [columns.get(number) for number in shard_columns(table)] if isinstance(table, Table) else []


def unconverted(expression: plan.Expression) -> plan.Expression:
    """Returns the expression without the conversions that change no value: between integers, and from varchar to
    text."""
    while isinstance(expression, plan.Cast):
        source, target = expression.argument.type, expression.type
        is_same = source.kind is Kind.INT or (source.kind is Kind.TEXT and target.length is None)
        if not (is_same and source.kind is target.kind and is_hashed(source) and is_hashed(target)):
            break
        expression = expression.argument
    return expression


def equal_pairs(conditions: Iterable[plan.Expression]) -> Iterator[Pair]:
    """Yields the unconverted sides of each equality whose values are equal as bytes, in both orders."""
    for condition in conditions:
        if isinstance(condition, plan.Call) and condition.operation is Operation.EQUAL:
            for one, other in same_kinds([(condition.arguments[0], condition.arguments[1])]):
                yield one, other
                yield other, one


def same_kinds(pairs: Iterable[Pair]) -> Iterator[Pair]:
    """Yields, unconverted, the pairs that are equal only if their bytes are."""
    for one, other in pairs:
        if one.type.kind is other.type.kind and is_hashed(one.type) and is_hashed(other.type):
            yield unconverted(one), unconverted(other)


class Carrier:
    """Carries the values of one query. A subclass may carry anything else that is true of equal values alike."""

    carries_constants = True

    def __init__(self, catalog: Catalog) -> None:
        self.catalog = catalog
        self._root: plan.Node = plan.Values((), ())
        self._tables: dict[int, plan.CommonTable] = {}
        self._has: dict[int, Values] = {}  # by table; a chain of them, each read twice, would take exponential time

    def applied(self, query: plan.Query) -> plan.Query:
        try:
            parts = list(walk(query.plan))
            if not any(hashed_columns(part, self.catalog) for part in parts if isinstance(part, plan.Scan)):
                return query
            self._tables = {table.id: table for part in parts if isinstance(part, plan.With) for table in part.tables}
            self._root = query.plan
            return replace(query, plan=_Block(self, query.plan, {}).node(query.plan, {}))
        except RecursionError:
            return query

    def is_fixed(self, value: plan.Expression) -> bool:
        """Whether a copy of the expression gives the same value elsewhere in the query. One that reads settings does
        not if another part may change them, as even a STABLE function can."""
        if facts(value).traits & (SUBQUERY | VOLATILE):
            return False
        if not (facts(value).traits & CONTEXT and facts(self._root).traits & (EFFECTS | ROUTINE)):
            return True
        rest = transform(self._root, lambda part: plan.Literal(value.type, None) if part == value else part)
        return not facts(rest).traits & (EFFECTS | ROUTINE)

    def of_scan(self, scan: plan.Scan, conditions: Sequence[plan.Expression]) -> Values:
        """Returns what the rows that meet the conditions have, beside what their equalities say."""
        return {}

    def narrowed(
        self, scan: plan.Scan, values: Values, conditions: Sequence[plan.Expression]
    ) -> tuple[plan.Scan, list[plan.Expression]]:
        """Returns the scan, and further conditions for the `values` that are wanted of it."""
        there = set(equal_pairs(conditions))
        return scan, [
            equality(column, values[column.id])
            for column in hashed_columns(scan, self.catalog)
            if column is not None and column.id in values and (column, values[column.id]) not in there
        ]

    def of_common(self, scan: plan.CommonScan) -> Values:
        """Returns what the scan has. Columns of the queries around the table are no values where it is read."""
        if (table := self._tables.get(scan.table)) is None:
            return {}
        if table.id not in self._has:
            first = _Block(self, table.plan, {}).has(table.plan)
            known = {at: first[output.id] for at, output in enumerate(table.outputs) if output.id in first}
            self._has[table.id] = self._in_all_steps(table, known)
        has = self._has[table.id]
        return {
            column.id: has[at] for at, column in enumerate(scan.columns) if at in has and not facts(has[at]).columns
        }

    def _in_all_steps(self, table: plan.CommonTable, known: Values) -> Values:
        """Returns what all rows of the table have, of what its first ones have; both by position. It goes by induction:
        the step of a recursion must give each value if the rows before have it."""
        before = self._has
        while known and table.recursive is not None:
            self._has = {**before, table.id: known}
            step = _Block(self, table.recursive, {}).node(table.recursive, {})
            has, self._has = _Block(self, step, {}).has(step), before
            kept = {at: value for at, value in known.items() if has.get(table.recursive_outputs[at].id) == value}
            if len(kept) == len(known):
                break
            known = kept
        return known


class _Block:
    """A query or subquery. The columns of the queries around it are values to it, of which `outer` knows some."""

    def __init__(self, carrier: Carrier, root: plan.Node, outer: Values) -> None:
        self._carrier, self._own, self._outer = carrier, facts(root).created, outer

    def _closed(self, known: Values, conditions: Sequence[plan.Expression]) -> Values:
        """Returns `known` with the values that follow if the conditions are true."""
        values, pairs = dict(known), list(equal_pairs(conditions))
        for _ in pairs:
            count = len(values)
            for column, other in pairs:
                if isinstance(column, plan.Column) and column.id in self._own and (value := self._value(other, values)):
                    values.setdefault(column.id, value)
            if len(values) == count:
                break
        return values

    def _value(self, expression: plan.Expression, known: Values) -> plan.Expression | None:
        if isinstance(expression, plan.Column) and (value := known.get(expression.id, self._outer.get(expression.id))):
            return value
        if not self._carrier.carries_constants:
            return None
        is_outer = self._own.isdisjoint(facts(expression).columns)
        return expression if is_outer and self._carrier.is_fixed(expression) else None

    def _below(self, node: plan.Filter) -> Values:
        if isinstance(node.input, plan.Scan):
            return self._carrier.of_scan(node.input, conjuncts(node.condition))
        return self.has(node.input)

    def has(self, node: plan.Node) -> Values:
        match node:
            case plan.Filter():
                return self._closed(self._below(node), conjuncts(node.condition))
            case plan.Join():
                both = {**self.has(node.left), **self.has(node.right)}
                is_inner = node.kind in (plan.JoinKind.INNER, plan.JoinKind.CROSS)
                return self._closed(both, conjuncts(node.condition)) if is_inner else both
            case plan.Project(items=items) | plan.Aggregate(keys=items):
                below = self.has(node.input)
                return {column: below[source] for column, source in _renamed(items) if source in below}
            case plan.Sort() | plan.Limit() | plan.Lock() | plan.Distinct() | plan.Window() | plan.ProjectSet():
                return self.has(node.input)
            case plan.CommonScan():
                return self._carrier.of_common(node)
        return {}

    def node(self, node: plan.Node, wanted: Values) -> plan.Node:
        """Returns the node with conditions for what is wanted of it, and for what its own equalities want."""
        match node:
            case plan.Scan():
                return filtered(*self._carrier.narrowed(node, wanted, []))
            case plan.Filter():
                return self._filter(node, wanted)
            case plan.Join():
                return self._join(node, wanted)
            case plan.Project(items=items) | plan.Aggregate(keys=items, sets=None):
                below = {source: wanted[column] for column, source in _renamed(items) if column in wanted}
            case plan.Sort() | plan.Lock() | plan.With() | plan.Distinct(on=None) | plan.Limit(is_barrier=True):
                below = dict(wanted)
            case plan.Modify():
                return node
            case _:
                below = {}
        source = getattr(node, "input", None)
        known = self.has(source) if source is not None and facts(node).traits & SUBQUERY else {}

        def of_part(part: plan.Node) -> object:
            return self.node(part, below) if part is source else self._inside(part, known)

        changed: plan.Node = with_parts(node, of_part)
        return changed

    def _filter(self, node: plan.Filter, wanted: Values) -> plan.Node:
        own = conjuncts(node.condition)
        values = self._closed({**self._among(own), **self._below(node), **wanted}, own)
        conditions = [self._condition(condition, values) for condition in own]
        source: plan.Node
        if isinstance(node.input, plan.Scan):
            source, added = self._carrier.narrowed(node.input, values, own)
            conditions += added
        else:
            source = self.node(node.input, values)
        return node if source is node.input and conditions == own else filtered(source, conditions)

    def _among(self, conditions: Sequence[plan.Expression]) -> Values:
        """Returns the values that columns have if they are IN subqueries."""
        values: dict[int, plan.Expression] = {}
        for condition in filter(_is_membership, conditions):
            has = _Block(self._carrier, condition.plan, {}).has(condition.plan)
            for left, output in same_kinds(zip(condition.left, condition.outputs, strict=True)):
                value = has.get(output.id) if isinstance(output, plan.Column) else None
                if isinstance(left, plan.Column) and left.id in self._own and value and not facts(value).columns:
                    values[left.id] = value
        return values

    def _join(self, node: plan.Join, wanted: Values) -> plan.Node:
        conditions, has = conjuncts(node.condition), {**self.has(node.left), **self.has(node.right)}
        values = self._closed({**has, **wanted}, conditions)
        keeps_left = node.kind in (plan.JoinKind.LEFT, plan.JoinKind.FULL)
        keeps_right = node.kind in (plan.JoinKind.RIGHT, plan.JoinKind.FULL)
        left = self.node(node.left, wanted if keeps_left else values)
        if node.is_lateral:
            right = _Block(self._carrier, node.right, self._known(has)).node(node.right, {})
        else:
            right = self.node(node.right, wanted if keeps_right else values)
        changed = [self._condition(condition, has) for condition in conditions]
        return replace(node, left=left, right=right, condition=conjunction(changed) or node.condition)

    def _known(self, values: Values) -> Values:
        return {**self._outer, **values}

    def _condition(self, condition: plan.Expression, values: Values) -> plan.Expression:
        """Goes into the subqueries of a condition that must be true. Of `x IN (...)`, only rows with x's value
        count."""
        if not _is_membership(condition):
            changed = self._inside(condition, values)
            assert isinstance(changed, plan.Expression)
            return changed
        wanted = {
            output.id: value
            for left, output in same_kinds(zip(condition.left, condition.outputs, strict=True))
            if isinstance(output, plan.Column) and (value := self._value(left, values)) and not facts(value).columns
        }
        block = _Block(self._carrier, condition.plan, self._known(values))
        return replace(condition, plan=block.node(condition.plan, wanted))

    def _inside(self, part: object, values: Values) -> object:
        """Goes into the other inputs of a node, and into the subqueries of its expressions."""
        if isinstance(part, plan.Node):
            return _Block(self._carrier, part, self._known(values)).node(part, {})
        if isinstance(part, plan.Expression) and not facts(part).traits & SUBQUERY:
            return part
        return with_parts(part, lambda inner: self._inside(inner, values))


def _is_membership(condition: plan.Expression) -> TypeGuard[plan.Subquery]:
    return (
        isinstance(condition, plan.Subquery) and condition.kind is plan.SubqueryKind.ANY and condition.operator == "="
    )


def _renamed(items: Sequence[plan.Item]) -> Iterator[tuple[int, int]]:
    """Yields the ids of (an item's column, the column whose values it has)."""
    for item in items:
        if isinstance(source := unconverted(item.expression), plan.Column):
            yield item.column.id, source.id


def equality(column: plan.Column, value: plan.Expression) -> plan.Expression:
    sides: Sequence[plan.Expression] = column, value
    if column.type.kind is Kind.INT and column.type != value.type:
        sides = [side if side.type == BIGINT else plan.Cast(BIGINT, side) for side in sides]
    return plan.Call(BOOL, "=", tuple(sides))
