"""Walks and rewrites plans: generic passes over the structs of plan.py, for expressions and nodes alike.

`transform(tree, function)` rebuilds a tree from the leaves up: the function gets each expression or node after its
parts, and returns its replacement. Unchanged parts are shared, so a pass that changes nothing returns the tree itself.
The passes that every statement makes many times are compiled (query/_ext/plans/walks.pyx).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TypeVar

from msgspec.structs import replace

from phantomdb.query._ext import plans as walks
from phantomdb.query.plans import plan
from phantomdb.query.values import Type

T = TypeVar("T")
U = TypeVar("U")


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


def columns_of(tree: object) -> set[int]:
    """The ids of all columns in `tree`, whether it reads or creates them."""
    return {part.id for part in walk(tree) if isinstance(part, plan.Column)}


def columns_and_fields(tree: object) -> Iterator[tuple[int, tuple[str, ...]]]:
    """The id and an empty path for each column in `tree`; for a field of a column, each beginning of its path."""
    for part in walk(tree):
        if isinstance(part, plan.Column):
            yield part.id, ()
        elif isinstance(part, plan.Field) and isinstance(part.document, plan.Column):
            yield from ((part.document.id, part.path[: length + 1]) for length in range(len(part.path)))


walk, parts_among, outermost, references = walks.walk, walks.parts_among, walks.outermost, walks.references
transform, substitute, with_parts = walks.transform, walks.substitute, walks.with_parts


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
