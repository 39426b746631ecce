"""Walks and rewrites plans: generic passes over the structs of plan.py, for expressions and nodes alike.

`transform(tree, function)` rebuilds a tree from the leaves up: the function gets each expression or node after its
parts, and returns its replacement. Unchanged parts are shared, so a pass that changes nothing returns the tree itself.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from functools import partial
from inspect import get_annotations
from typing import Any, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.core.plans import plan
from phantomdb.core.values import Type

T = TypeVar("T")
U = TypeVar("U")

_CLASSES = {
    name: class_
    for name, class_ in vars(plan).items()
    if isinstance(class_, type) and class_.__module__ == plan.__name__ and issubclass(class_, Struct)
}
# Most parts are of these. A look-up is quicker than isinstance(), which has to ask the metaclass of structs.
_LEAVES: frozenset[type] = frozenset({plan.Column, plan.Literal, plan.Parameter})


class _PartNames(dict[type, tuple[str, ...]]):
    """By class, the fields that hold parts of a plan; none for classes outside of plan.py."""

    def __missing__(self, cls: type) -> tuple[str, ...]:
        written = {name: text for base in reversed(cls.__mro__) for name, text in get_annotations(base).items()}
        names = self[cls] = tuple(
            name
            for name in getattr(cls, "__struct_fields__", ())
            if _CLASSES.keys() & re.findall(r"\w+", str(written[name]))
        )
        return names


_PART_NAMES = _PartNames()


def transform(tree: T, function: Callable[[Any], Any]) -> T:
    """`tree` with `function` applied to every expression and node in it, from the leaves up."""

    def changed(part: Any) -> Any:
        if part.__class__ in _LEAVES:
            return function(part)
        if part.__class__ is plan.Call:
            return along(part, lambda call, first: function(with_operands(call, first, changed)))
        rebuilt = with_parts(part, changed)
        return function(rebuilt) if isinstance(rebuilt, plan.Part) else rebuilt

    result: T = changed(tree)
    return result


def along(
    call: plan.Call, step: Callable[[plan.Call, U | None], U], is_part: Callable[[plan.Call], bool] | None = None
) -> U:
    """Folds a chain of calls like a + b + c + ..., where each is the first argument of the next, without a Python frame
    for each: `step(call, result of the step before)`, from the innermost call, which gets None. `is_part` decides
    whether a first argument belongs to the chain."""
    chain = [call]
    while (
        (arguments := chain[-1].arguments)
        and isinstance(first := arguments[0], plan.Call)
        and (is_part is None or is_part(first))
    ):
        chain.append(first)
    value = step(chain.pop(), None)
    while chain:
        value = step(chain.pop(), value)
    return value


def chain(call: plan.Call) -> list[plan.Expression]:
    """The terms of a AND (b AND c) AND ..., in order, without recursion: such chains may be long."""
    terms: list[plan.Expression] = []
    waiting = list(reversed(call.arguments))
    while waiting:
        term = waiting.pop()
        if isinstance(term, plan.Call) and term.name == call.name:
            waiting.extend(reversed(term.arguments))
        else:
            terms.append(term)
    return terms


def with_operands(
    call: plan.Call, first: plan.Expression | None, function: Callable[[plan.Expression], plan.Expression]
) -> plan.Call:
    """`call` with `first` as its first argument, unless that is None, and `function` applied to the others."""
    arguments = call.arguments if first is None else call.arguments[1:]
    operands = tuple(map(function, arguments))
    if first is not None:
        operands = (first, *operands)
    for before, after in zip(call.arguments, operands, strict=True):
        if before is not after:
            return plan.Call(call.type, call.name, operands)
    return call


def with_parts(tree: Any, function: Callable[[Any], Any]) -> Any:
    """`tree` with `function` applied to each item of a tuple, or to the fields of a part."""
    if tree.__class__ is tuple:
        parts = tuple(map(function, tree))
        for before, after in zip(tree, parts, strict=True):
            if before is not after:
                return parts
        return tree
    changes = None
    for name in _PART_NAMES[tree.__class__]:
        before = getattr(tree, name)
        if before is not None and (after := function(before)) is not before:
            changes = changes or {}
            changes[name] = after
    return replace(tree, **changes) if changes else tree


def walk(tree: Any) -> Iterator[Any]:
    """Every expression and node in `tree`, itself included, from the top down; also those of subqueries."""
    waiting = [tree]
    while waiting:
        part = waiting.pop()
        if part.__class__ is tuple:
            waiting += part[::-1]
        elif part.__class__ in _LEAVES:
            yield part
        else:
            if isinstance(part, plan.Part):
                yield part
            for name in reversed(_PART_NAMES[part.__class__]):
                waiting.append(getattr(part, name))


def columns_of(tree: object) -> set[int]:
    """The ids of all columns in `tree`, whether it reads or creates them."""
    return {part.id for part in walk(tree) if isinstance(part, plan.Column)}


# Fields that hold the columns that a part creates, not those that it reads.
_CREATED: dict[type, set[str]] = {
    plan.ScanColumn: {"column"},
    plan.Item: {"column"},
    plan.Values: {"columns"},
    plan.CommonScan: {"columns"},
    plan.TableFunction: {"columns", "ordinality"},
    plan.SetOperation: {"columns"},
    plan.Aggregate: {"grouping"},
}
_reading: dict[type, tuple[str, ...]] = {}


def reading_names(cls: type) -> tuple[str, ...]:
    """The fields of _PART_NAMES that hold what a part reads."""
    names = _reading.get(cls)
    if names is None:
        created = _CREATED.get(cls, ())
        names = _reading[cls] = tuple(name for name in _PART_NAMES[cls] if name not in created)
    return names


def references(tree: Any) -> set[int]:
    """The ids of the columns that parts of `tree` read."""
    columns: set[int] = set()
    waiting = [tree]
    while waiting:
        part = waiting.pop()
        cls = part.__class__
        if cls is tuple:
            waiting += part
        elif cls is plan.Column:
            columns.add(part.id)
        else:
            is_skipped = cls is plan.Distinct and part.on is not None
            waiting += [getattr(part, name) for name in reading_names(cls) if not (is_skipped and name == "columns")]
    return columns


def outputs(node: plan.Node) -> tuple[plan.Column, ...]:
    """The output columns of a node."""
    match node:
        case plan.Scan() | plan.VirtualTable() | plan.RowsByKey() | plan.ViewScan():
            return tuple(item.column for item in node.columns)
        case plan.Values() | plan.CommonScan() | plan.SetOperation() | plan.Distinct(on=None):
            return node.columns
        case plan.TableFunction():
            return node.columns + ((node.ordinality,) if node.ordinality else ())
        case plan.Project():
            return tuple(item.column for item in node.items)
        case plan.Aggregate():
            return (
                *(item.column for item in node.keys),
                *(item.column for item in node.aggregates),
                *(column for column, _ in node.grouping),
            )
        case plan.Window():
            return (*outputs(node.input), *(item.column for item in node.items))
        case plan.ProjectSet():
            return (*outputs(node.input), *(column for function in node.functions for column in function.columns))
        case plan.Join():
            return (*outputs(node.left), *outputs(node.right))
        case plan.Filter() | plan.Sort() | plan.Limit() | plan.With() | plan.Distinct() | plan.Lock():
            return outputs(node.input)
        case plan.Modify():
            returning = None if isinstance(node.change, plan.Merge) else node.change.returning
            return () if returning is None else tuple(item.column for item in returning.items)
    raise AssertionError(type(node).__name__)


def created_columns(node: plan.Node) -> tuple[plan.Column, ...]:
    """The output columns that do not come from the node's inputs."""
    if isinstance(node, plan.Window):
        return tuple(item.column for item in node.items)
    if isinstance(
        node, (plan.Filter, plan.Sort, plan.Limit, plan.With, plan.Join, plan.ProjectSet, plan.Distinct, plan.Lock)
    ):
        return ()
    return outputs(node)


def substitute(tree: T, function: Callable[[Any, bool], object]) -> T:
    """Rewrites `tree` from the top down. A result of `function(part, inside)` other than None replaces the part and is
    not searched further. `inside`: the part belongs to a subquery of the expression."""
    result: T = _substitute(function, False, tree)
    return result


def _substitute(function: Callable[[Any, bool], Any], inside: bool, tree: Any) -> Any:
    if tree.__class__ in _LEAVES:
        replacement = function(tree, inside)
        return tree if replacement is None else replacement
    if tree.__class__ is tuple:
        return with_parts(tree, partial(_substitute, function, inside))
    if not isinstance(tree, plan.Expression):
        return with_parts(tree, partial(_substitute, function, inside or isinstance(tree, plan.Node)))
    of_part = partial(_substitute, function, inside)
    chain = []  # a + b + c + ..., see along()
    while (replacement := function(tree, inside)) is None and tree.__class__ is plan.Call and tree.arguments:
        chain.append(tree)
        tree = tree.arguments[0]
    if replacement is None:
        replacement = with_parts(tree, of_part)
    for call in reversed(chain):
        replacement = with_operands(call, replacement, of_part)
    return replacement


def apart_from_changes(
    tree: T, function: Callable[[T], T], of_change: Callable[[plan.Change], plan.Change] = lambda change: change
) -> T:
    """Returns `function(tree)`, for which each Modify is a leaf, and with `of_change` applied to the change of each."""
    changes: dict[int, tuple[plan.Node, plan.Modify]] = {}  # by the id of the leaf, which the value keeps alive

    def detached(part: plan.Part) -> plan.Part:
        if not isinstance(part, plan.Modify):
            return part
        leaf = plan.Values(outputs(part), ())
        changes[id(leaf)] = leaf, plan.Modify(of_change(part.change))
        return leaf

    changed = function(transform(tree, detached))
    return transform(changed, lambda part: changes[id(part)][1] if id(part) in changes else part)


def renumbered(
    query: plan.Query, new_column: Callable[[Type, str], plan.Column], new_table: Callable[[], int]
) -> plan.Query:
    """A copy of a stored query with new numbers for its columns and common tables."""
    columns: dict[int, plan.Column] = {}
    tables: dict[int, int] = {}

    def fresh(part: plan.Part) -> plan.Part:
        if isinstance(part, plan.Column):
            if part.id not in columns:
                columns[part.id] = new_column(part.type, part.name)
            return columns[part.id]
        if isinstance(part, plan.CommonScan):
            return plan.CommonScan(tables.setdefault(part.table, new_table()), part.columns)
        if isinstance(part, plan.With):
            return plan.With(tuple(_with_number(table, tables, new_table) for table in part.tables), part.input)
        return part

    return plan.Query(
        transform(query.plan, fresh), query.names, tuple(columns.get(column.id, column) for column in query.columns)
    )


def _with_number(table: plan.CommonTable, tables: dict[int, int], new_table: Callable[[], int]) -> plan.CommonTable:
    if table.id not in tables:
        tables[table.id] = new_table()
    return replace(table, id=tables[table.id])
