"""Reads virtual tables (catalog/virtual.py), by a key where a condition gives one.

    WHERE c.relname = 'item'        the rows of the objects with that name are made, and no others
    ON a.attrelid = c.oid           likewise for each outer row, in a nested loop
    ON n.oid = c.relnamespace       no key: all rows are made once, and found by a hash table

The estimates are constants, since a plan outlives the size of the catalog. They make a join begin at a key.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any, NamedTuple

from phantomdb.query import context
from phantomdb.query._ext.rows import FunctionRows, Operator
from phantomdb.query.catalog.virtual import Values, Viewpoint, VirtualRows, grouped
from phantomdb.query.executors.rows.parts import Assembly, PhysicalNode, Preparer
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import resolve
from phantomdb.query.indexes.access import ROW_COST
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import conjuncts
from phantomdb.query.plans.facts import ROUTINE, SUBQUERY, VOLATILE, facts
from phantomdb.query.plugins.services import service
from phantomdb.query.values import BOOL, OID, REGPROC, TEXT, Kind, Type

OBJECT_ROWS = 10_000.0  # assumed for a table with rows for the objects of schemas
OTHER_ROWS = 100.0  # ... and for any other
KEY_ROWS = 2.0  # ... with one value of a key
LIST_VALUES = 5.0  # assumed for an array or a subquery
_PLAIN_PATTERNS = {Operation.LIKE: r"((?:[^%_\\]|\\_)*)", Operation.MATCH: r"\^\((\w*)\)\$"}


class _Among(NamedTuple):
    """A condition holds only if the column is one of `values`, or an element of one of `arrays`."""

    column: plan.Column
    values: tuple[plan.Expression, ...]
    arrays: tuple[plan.Expression, ...] = ()

    @property
    def size(self) -> float:
        return len(self.values) + LIST_VALUES * len(self.arrays)


def _is_compared_plainly(column: Type, other: Type) -> bool:
    return column.kind is other.kind and (other == TEXT or (other.kind is Kind.INT and other.is_primitive))


def _only_match(call: plan.Call) -> str | None:
    """The one text that a pattern matches. JDBC asks for a name with LIKE 'item', and psql with ~ '^(item)$'."""
    if call.operation not in _PLAIN_PATTERNS or len(call.arguments) != 2:
        return None
    written = call.arguments[1].argument if isinstance(call.arguments[1], plan.Cast) else call.arguments[1]
    text = written.value if isinstance(written, plan.Literal) else None
    found = re.fullmatch(_PLAIN_PATTERNS[call.operation], text) if isinstance(text, str) else None
    return None if found is None else found[1].replace("\\_", "_")


def _restrictions(condition: plan.Expression, own: frozenset[int]) -> Iterator[_Among]:
    """Yields the restrictions that a condition puts on the table's columns, whose ids are `own`."""
    if not isinstance(condition, plan.Call):
        return
    if condition.operation is Operation.OR:
        first, *others = [
            {among.column.id: among for part in conjuncts(branch) for among in _restrictions(part, own)}
            for branch in condition.arguments
        ]
        for number, among in first.items():
            if all(number in other for other in others):
                more = [among, *(other[number] for other in others)]
                values, arrays = (
                    [one for part in more for one in part.values],
                    [one for part in more for one in part.arrays],
                )
                yield _Among(among.column, tuple(values), tuple(arrays))
        return
    if (name := _only_match(condition)) is not None:
        condition = plan.Call(BOOL, "=", (condition.arguments[0], plan.Literal(TEXT, name)))
    is_equal, is_any = condition.operation is Operation.EQUAL, condition.operation is Operation.EQUAL_ANY
    if not (is_equal or is_any or condition.operation is Operation.IN):
        return
    for tested, *rest in (condition.arguments, condition.arguments[::-1])[: 1 + is_equal]:
        column = tested.argument if isinstance(tested, plan.Cast) else tested
        if (
            isinstance(column, plan.Column)
            and column.id in own
            and _is_compared_plainly(column.type, tested.type)
            and all(_is_compared_plainly(column.type, one.type.element or one.type) for one in rest)
            and all(own.isdisjoint(facts(one).columns) and not facts(one).traits & (VOLATILE | ROUTINE) for one in rest)
        ):
            yield _Among(column, (), tuple(rest)) if is_any else _Among(column, tuple(rest))


def _best(
    table: VirtualRows, node: plan.VirtualTable, conditions: Sequence[plan.Expression]
) -> tuple[_Among, str] | None:
    """The restriction to read by, and the name of its key. Without a key, only one by an outer row is of use."""
    names = {item.column.id: table.names[item.stored] for item in node.columns if item.stored >= 0}
    own, keys = facts(node).created, table.keys
    found = [among for part in conditions for among in _restrictions(part, own) if among.column.id in names]
    # stored views of earlier releases read a regproc as its name
    found = [among for among in found if not among.column.type.names_object]
    if keyed := [among for among in found if names[among.column.id] in keys]:
        best = min(keyed, key=lambda among: (among.size, keys.index(names[among.column.id])))
        return best, names[best.column.id]
    outer = (among for among in found if any(facts(one).columns for one in (*among.values, *among.arrays)))
    return next(((among, "") for among in outer), None)


def system_table(preparer: Preparer, node: plan.VirtualTable, conditions: Sequence[plan.Expression]) -> PhysicalNode:
    """The rows that meet the conditions."""
    table, columns = service("virtual tables")(node.name), tuple([item.column for item in node.columns])
    positions = [item.stored for item in node.columns]
    among, key = _best(table, node, conditions) or (None, "")
    named = [at for at, column in enumerate(columns) if column.type == REGPROC]

    def make(assembly: Assembly) -> Operator:
        assembly.needs_rows, evaluation, token = True, assembly.context, object()

        def read(method: Callable[..., list[Values]], *more: Any) -> list[Values]:
            catalog = preparer.catalog
            if evaluation.rows is not None:  # the plan may be older than the catalog
                evaluation.rows.transaction._has_shown_catalog, catalog = True, evaluation.rows.catalog
            fields = partial(preparer.engine.fields.columns, rows=evaluation.rows)
            now = context.current()
            rows = method(Viewpoint(catalog, now.database, now.user, fields), positions, *more)
            return _with_names(rows, named) if named else rows

        def everything(_frame: Sequence[Any]) -> Any:
            if token not in evaluation.kept:
                rows = read(table.rows)
                evaluation.kept[token] = rows if among is None else grouped(rows, columns.index(among.column))
            return evaluation.kept[token]

        if among is None:
            return FunctionRows(everything, assembly.block(columns))
        at = columns.index(among.column)
        values, arrays = assembly.expressions(among.values), assembly.expressions(among.arrays)

        def by_value(frame: Sequence[Any]) -> list[Values]:
            wanted = dict.fromkeys([value(frame) for value in values])
            for array in arrays:
                wanted.update(dict.fromkeys(_elements(array(frame) or ())))
            wanted.pop(None, None)
            groups = evaluation.kept.setdefault(token, {}) if key else everything(frame)
            if key and (new := [value for value in wanted if value not in groups]):
                found = grouped(read(table.rows_by_key, positions[at], new), at)
                groups.update({value: found.get(value, ()) for value in new})
            return [row for value in wanted for row in groups.get(value, ())]

        return FunctionRows(by_value, assembly.block(columns))

    whole = OBJECT_ROWS if table.keys else OTHER_ROWS
    if among is None:
        return preparer.filtered(PhysicalNode(f"Catalog Scan on {node.name}", make, columns, whole, whole), conditions)
    rows = among.size * (KEY_ROWS if key else whole / OTHER_ROWS)
    subplans = preparer.subplans([one for one in (*among.values, *among.arrays) if facts(one).traits & SUBQUERY])
    scan = PhysicalNode(
        f"Catalog Scan on {node.name}" + f" by {key}" * bool(key),
        make,
        columns,
        rows,
        rows * (1.0 + ROW_COST) + sum(subplan.cost for subplan in subplans),
    )
    return preparer.filtered(scan, conditions)


def _elements(array: Sequence[object]) -> Iterator[object]:
    for element in array:
        yield from _elements(element) if isinstance(element, list) else (element,)


def _with_names(rows: list[Values], positions: Sequence[int]) -> list[Values]:
    """Replaces the oids at `positions` by names, for the stored plan of a view that reads a regproc as its name."""
    name_of = resolve("regproc", [OID]).overload.python
    return [tuple([name_of(value) if at in positions else value for at, value in enumerate(row)]) for row in rows]
