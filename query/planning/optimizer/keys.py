"""Removes the work that primary keys make needless. Mappers write it whenever they count or page through a join.

    SELECT count(DISTINCT o.id) FROM orders o LEFT JOIN customer c ON c.id = o.customer_id
    SELECT count(o.id) FROM orders o

    SELECT e.id, e.settings, count(*) FROM event e JOIN talk t ON t.event_id = e.id GROUP BY e.id, e.settings
    SELECT e.id, any_value(e.settings), count(*) FROM event e JOIN talk t ON t.event_id = e.id GROUP BY e.id

Unlike the other rules, this one needs the catalog. It takes a query whose unread columns are pruned.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.query.catalog.objects import Table
from phantomdb.query.functions.properties import Operation
from phantomdb.query.planning.optimizer.pruning import prune_columns
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import conjuncts
from phantomdb.query.plans.facts import EFFECTS, MODIFIES, VOLATILE, facts
from phantomdb.query.plans.rewrite import outputs, parts_among, references, transform
from phantomdb.query.values import Kind, Type

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog

_CONCERNED: frozenset[type[plan.Part]] = frozenset({plan.Join, plan.Distinct, plan.Aggregate, plan.AggregateCall})


def use_keys(query: plan.Query, catalog: Catalog) -> plan.Query:
    parts = parts_among(query.plan, _CONCERNED)
    if not parts or facts(query.plan).traits & MODIFIES:
        return query
    keys = _Keys(catalog)
    for join in filter(keys.only_adds_columns, [part for part in parts if type(part) is plan.Join]):
        without = transform(query, partial(_without_join, join))
        if references(without).isdisjoint(facts(join.right).created):
            return use_keys(prune_columns(without), catalog)  # the join may have been the last reader of another
    if any(isinstance(part, plan.Distinct) or getattr(part, "is_distinct", False) for part in parts):
        query = transform(query, keys.without_distinct)
    has_costly_keys = any(_is_costly(key) for part in parts for key in _keys_of(part))
    return transform(query, keys.without_dependent_keys) if has_costly_keys else query


def _keys_of(part: plan.Part) -> Sequence[plan.Expression]:
    """What a plain grouping or a plain DISTINCT compares."""
    if isinstance(part, plan.Aggregate) and part.sets is None and not part.grouping:
        return [key.expression for key in part.keys]
    return part.columns if isinstance(part, plan.Distinct) and part.on is None else ()


def _is_costly(key: plan.Expression) -> bool:
    """Whether it is a column whose values have to be converted before they are compared."""
    return isinstance(key, plan.Column) and (key.type.innermost.kind is Kind.JSON or key.type.for_equality.has_key)


def _any_values(node: plan.Aggregate) -> list[plan.Item]:
    """The outputs of any_value(), each with its argument."""
    return [
        plan.Item(item.column, call.arguments[0])
        for item in node.aggregates
        if isinstance(call := item.expression, plan.AggregateCall)
        and call.operation is Operation.ANY_VALUE
        and not call.condition
    ]


def _without_join(join: plan.Join, part: plan.Part) -> plan.Part:
    return join.left if part is join else part


class _Keys:
    def __init__(self, catalog: Catalog) -> None:
        self._catalog = catalog

    def only_adds_columns(self, join: plan.Join) -> bool:
        """Whether the join keeps each left row once, and its right columns serve only its own conditions, as far as
        the join itself tells."""
        if join.kind is not plan.JoinKind.LEFT or join.condition is None:
            return False
        right = facts(join.right)
        return (
            {column.id for column in outputs(join.right)} <= references((join.condition, join.right))
            and not (right.traits | facts(join.condition).traits) & (EFFECTS | VOLATILE)
            and self._has_one_match(join)
        )

    def without_distinct(self, part: plan.Part) -> plan.Part:
        if isinstance(part, plan.Distinct) and part.on is None and not part.order_by:
            if self._are_unique(part.input, {column.id for column in part.columns}):
                return plan.Project(part.input, tuple([plan.Item(column, column) for column in part.columns]))
        elif isinstance(part, plan.Aggregate):
            items = [
                plan.Item(item.column, self._counting_all(part.input, item.expression)) for item in part.aggregates
            ]
            if any(new.expression is not old.expression for new, old in zip(items, part.aggregates, strict=True)):
                return replace(part, aggregates=tuple(items))
        return part

    def without_dependent_keys(self, part: plan.Part) -> plan.Part:
        """Takes any value of a costly key that the primary key of its table determines, instead of comparing it."""
        keys = _keys_of(part)
        if not isinstance(part, plan.Aggregate | plan.Distinct) or not any(map(_is_costly, keys)):
            return part
        cheap = {key.id for key in keys if isinstance(key, plan.Column) and not _is_costly(key)}
        determined = self._determined(part.input, cheap)
        if not (dependent := [key for key in keys if _is_costly(key) and facts(key).columns <= determined]):
            return part
        fewer: plan.Node
        if isinstance(part, plan.Distinct):
            fewer = replace(part, on=tuple([key for key in keys if key not in dependent]))
        else:
            values = [
                plan.Item(key.column, plan.AggregateCall(key.column.type, "any_value", (key.expression,)))
                for key in part.keys
                if key.expression in dependent
            ]
            left = tuple([key for key in part.keys if key.expression not in dependent])
            fewer = replace(part, keys=left, aggregates=(*values, *part.aggregates))
        return plan.Project(fewer, tuple([plan.Item(column, column) for column in outputs(part)]))

    def _determined(self, node: plan.Node, columns: Collection[int]) -> set[int]:
        """The node's columns that are of tables whose primary key is among `columns`."""
        match node:
            case plan.Scan() if self._are_unique(node, columns):
                return {item.column.id for item in node.columns}
            case plan.Filter():
                return self._determined(node.input, columns)
            case plan.Join():
                return self._determined(node.left, columns) | self._determined(node.right, columns)
            case plan.Project():
                passed = {
                    item.column.id: one.id for item in node.items if isinstance(one := item.expression, plan.Column)
                }
                below = self._determined(node.input, {passed[number] for number in columns if number in passed})
                return {number for number, source in passed.items() if source in below}
            case plan.Aggregate(sets=None):
                grouped = {key.column.id for key in node.keys if key.column.id in columns}
                return self._determined(plan.Project(node.input, (*node.keys, *_any_values(node))), grouped)
        return set()

    def _counting_all(self, source: plan.Node, call: plan.Expression) -> plan.Expression:
        match call:
            case plan.AggregateCall(is_distinct=True, arguments=(plan.Column() as column,)):
                if call.operation is Operation.COUNT and self._are_unique(source, {column.id}):
                    return replace(call, is_distinct=False)
        return call

    def _are_unique(self, node: plan.Node, columns: Collection[int]) -> bool:
        """Whether no two rows of the node are equal in these columns."""
        match node:
            case plan.Scan(as_of=None):
                table = self._catalog.get(node.table)
                if not isinstance(table, Table) or table.has_hidden_key or table.is_flexible or table.shard_prefix:
                    return False
                return {item.source for item in node.columns if item.column.id in columns} >= set(table.primary_key)
            case plan.Filter() | plan.Sort() | plan.Limit():
                return self._are_unique(node.input, columns)
            case plan.Project():
                passed = [item.expression for item in node.items if item.column.id in columns]
                return self._are_unique(node.input, {one.id for one in passed if isinstance(one, plan.Column)})
            case plan.Aggregate(sets=None):
                return all(key.column.id in columns for key in node.keys)
            case plan.Join(kind=plan.JoinKind.INNER | plan.JoinKind.LEFT):
                return self._has_one_match(node) and self._are_unique(node.left, columns)
        return False

    def _has_one_match(self, join: plan.Join) -> bool:
        """Whether each left row meets at most one right row."""
        if join.condition is None or join.is_lateral:
            return False
        own = facts(join.right).created
        fixed = {
            column.id
            for term in conjuncts(join.condition)
            if isinstance(term, plan.Call) and term.operation is Operation.EQUAL
            for one, other in (term.arguments, term.arguments[::-1])
            if isinstance(column := one.argument if isinstance(one, plan.Cast) else one, plan.Column)
            and _keeps_apart(column.type, one.type)
            and _keeps_apart(column.type, other.type)
            and own.isdisjoint(facts(other).columns)
            and not facts(other).traits & VOLATILE
        }
        return self._are_unique(join.right, fixed)


def _keeps_apart(key: Type, compared: Type) -> bool:
    """Whether different keys stay different as that type. They may not under another collation, or as floats."""
    if key.is_text and compared.is_text and not (key.is_padded or compared.is_padded):
        return key.collation == compared.collation and compared.length in (None, key.length)
    return key == compared or (key.kind is compared.kind is Kind.INT and key.is_primitive and compared.is_primitive)
