"""Columns that are never read are neither computed nor read from the table.

For each kind of node, a function takes the node and the ids of the columns that the nodes above it read.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import compress
from typing import Any

from msgspec.structs import replace

from phantomdb.query.planning.optimizer.walks import transform_where, with_plan
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import COMMON, EFFECTS, LOCKS, VOLATILE, facts
from phantomdb.query.plans.rewrite import references, walk

Read = frozenset[int]
_NONE: Read = frozenset()


def prune_columns(query: plan.Query) -> plan.Query:
    return with_plan(query, _pruned(query.plan, _ids(query.columns)))


def _pruned(node: plan.Node, read: Read) -> plan.Node:
    prune = _OF_NODE.get(node.__class__)
    return node if prune is None else prune(node, read)


def _ids(columns: Iterable[plan.Column]) -> Read:
    return frozenset([column.id for column in columns])


def _reading(read: Read, items: Iterable[plan.Item | plan.SortKey]) -> Read:
    """`read` with the columns that the items read."""
    return read.union(*[facts(item.expression).columns for item in items])


def _kept(items: tuple[plan.Item, ...], read: Read) -> tuple[plan.Item, ...]:
    """The items whose columns are read, and those that have effects."""
    kept = [item for item in items if item.column.id in read or facts(item.expression).traits & EFFECTS]
    return items if len(kept) == len(items) else tuple(kept)


def _scan(node: plan.Scan | plan.VirtualTable, read: Read) -> plan.Node:
    kept = [item for item in node.columns if item.column.id in read]
    return node if len(kept) == len(node.columns) else replace(node, columns=tuple(kept))


def _filter(node: plan.Filter, read: Read) -> plan.Node:
    source = _pruned(node.input, read | facts(node.condition).columns)
    return node if source is node.input else plan.Filter(source, node.condition)


def _sort(node: plan.Sort, read: Read) -> plan.Node:
    source = _pruned(node.input, _reading(read, node.keys))
    return node if source is node.input else plan.Sort(source, node.keys)


def _limit(node: plan.Limit, read: Read) -> plan.Node:
    source = _pruned(node.input, read)
    return node if source is node.input else replace(node, input=source)


def _lock(node: plan.Lock, read: Read) -> plan.Node:
    return plan.Lock(_pruned(node.input, read | _ids(row.key for row in node.rows)), node.rows)


def _project(node: plan.Project, read: Read) -> plan.Node:
    items = _kept(node.items, read)
    source = _pruned(node.input, _reading(_NONE, items))
    return node if source is node.input and items is node.items else plan.Project(source, items)


def _project_set(node: plan.ProjectSet, read: Read) -> plan.Node:
    """Prunes the input. Every function stays, since the functions decide the number of rows."""
    source = _pruned(node.input, read.union(*[facts(function).columns for function in node.functions]))
    return node if source is node.input else replace(node, input=source)


def _join(node: plan.Join, read: Read) -> plan.Node:
    if node.condition is not None:
        read |= facts(node.condition).columns
    right = _pruned(node.right, read)
    if node.is_lateral and facts(right).traits & VOLATILE and facts(right).columns != facts(node.right).columns:
        right = node.right  # it runs for each left row because it names that row, even in a column that nobody reads
    left = _pruned(node.left, read | facts(right).columns if node.is_lateral else read)
    return node if left is node.left and right is node.right else replace(node, left=left, right=right)


def _aggregate(node: plan.Aggregate, read: Read) -> plan.Node:
    items = _kept(node.aggregates, read)
    source = _pruned(node.input, _reading(_NONE, node.keys + items))
    return node if source is node.input and items is node.aggregates else replace(node, input=source, aggregates=items)


def _window(node: plan.Window, read: Read) -> plan.Node:
    items = _kept(node.items, read)
    source = _pruned(node.input, _reading(read, items))
    if not items:
        return source
    return node if source is node.input and items is node.items else plan.Window(source, items)


def _distinct(node: plan.Distinct, read: Read) -> plan.Node:
    columns, deciding = node.columns, _NONE
    if node.on is not None:  # otherwise all columns decide which rows are equal
        columns = tuple([column for column in columns if column.id in read])
        deciding = _reading(_NONE, node.order_by).union(*[facts(part).columns for part in node.on])
    source = _pruned(node.input, _ids(columns) | deciding)
    is_same = source is node.input and len(columns) == len(node.columns)
    return node if is_same else replace(node, input=source, columns=columns)


def _set_operation(node: plan.SetOperation, read: Read) -> plan.Node:
    """Only UNION ALL compares no rows, and so may lose columns."""
    are_read = [column.id in read for column in node.columns]
    if node.kind is plan.SetKind.UNION and node.is_all and not all(are_read):
        node = replace(
            node,
            columns=tuple(compress(node.columns, are_read)),
            left_columns=tuple(compress(node.left_columns, are_read)),
            right_columns=tuple(compress(node.right_columns, are_read)),
        )
    left, right = _pruned(node.left, _ids(node.left_columns)), _pruned(node.right, _ids(node.right_columns))
    return node if left is node.left and right is node.right else replace(node, left=left, right=right)


def _with(node: plan.With, read: Read) -> plan.Node:
    """A table loses the outputs that its only scan does not need. The last goes first, since it may scan the others."""
    body, tables, readers = _pruned(node.input, read), list[plan.CommonTable](), _Readers(read)
    readers.add(body)
    narrowed: dict[int, list[bool]] = {}
    for table in reversed(node.tables):
        if _may_lose_outputs(table) and not all(are_read := readers.of_outputs(table)):
            narrowed[table.id], table = are_read, replace(table, outputs=tuple(compress(table.outputs, are_read)))
        tables.append(_common_table(table))
        readers.add(tables[-1])

    def narrow(part: plan.Part) -> plan.Part:
        if isinstance(part, plan.CommonScan) and part.table in narrowed:
            return replace(part, columns=tuple(compress(part.columns, narrowed[part.table])))
        return part

    pruned = plan.With(tuple(reversed(tables)), body)
    return transform_where(COMMON, pruned, narrow) if narrowed else pruned


class _Readers:
    """What the parts of a WITH read of the tables before them."""

    def __init__(self, read: Read) -> None:
        self._read, self._are_known = set(read), True
        self._scans: dict[int, list[plan.CommonScan]] = {}

    def add(self, tree: plan.Node | plan.CommonTable) -> None:
        self._read |= references(tree)
        for part in walk(tree):
            if isinstance(part, plan.CommonScan):
                self._scans.setdefault(part.table, []).append(part)
            elif isinstance(part, plan.Values) and not part.rows:  # it may stand for a change: apart_from_changes()
                self._are_known = False

    def of_outputs(self, table: plan.CommonTable) -> list[bool]:
        """Whether each output of the table is needed. PostgreSQL computes all for several scans, and a statement may
        rely on their errors."""
        if not self._are_known or len(scans := self._scans.get(table.id, [])) != 1:
            return [True] * len(table.outputs)
        return [column.id in self._read for column in scans[0].columns]


def _may_lose_outputs(table: plan.CommonTable) -> bool:
    """What is volatile or MATERIALIZED is computed whole, as in PostgreSQL. Values would gain nothing."""
    is_kept_whole = table.recursive is not None or table.is_materialized or isinstance(table.plan, plan.Values)
    return not (is_kept_whole or facts(table.plan).traits & (VOLATILE | EFFECTS | LOCKS))


def _common_table(table: plan.CommonTable) -> plan.CommonTable:
    tree = _pruned(table.plan, _ids(table.outputs))
    step = None if table.recursive is None else _pruned(table.recursive, _ids(table.recursive_outputs))
    return table if tree is table.plan and step is table.recursive else replace(table, plan=tree, recursive=step)


_OF_NODE: dict[type, Callable[[Any, Read], plan.Node]] = {
    plan.Scan: _scan,
    plan.VirtualTable: _scan,
    plan.FrameScan: _scan,
    plan.GivenRows: _scan,
    plan.Filter: _filter,
    plan.Sort: _sort,
    plan.Limit: _limit,
    plan.Lock: _lock,
    plan.Project: _project,
    plan.ProjectSet: _project_set,
    plan.Join: _join,
    plan.Aggregate: _aggregate,
    plan.Window: _window,
    plan.Distinct: _distinct,
    plan.SetOperation: _set_operation,
    plan.With: _with,
}
