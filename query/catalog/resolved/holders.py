"""The parts of catalog objects that hold a resolved definition: queries of views, expressions, and bodies in SQL."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.dependencies import parts, with_parts_replaced
from phantomdb.query.catalog.objects import Column, Function, StoredExpression, Table, TriggerStep, View
from phantomdb.query.catalog.resolved import ColumnName, Resolved
from phantomdb.query.plans import plan
from phantomdb.query.values import Type

T = TypeVar("T")
Holder = View | StoredExpression | Function
_WITHOUT_HOLDERS = frozenset({Type, plan.Query, Resolved, TriggerStep})


def with_holders(item: T, change: Callable[[Holder], Holder]) -> T:
    """Returns an object with each of its holders changed, always in the same order. It may be one itself."""

    def replacement(part: Struct) -> object:
        if type(part) is Column:
            return None if part.default or part.generated else part
        if type(part) is StoredExpression or (type(part) is View and part is not item):  # of a materialized view
            return change(part)
        return part if type(part) in _WITHOUT_HOLDERS or isinstance(part, plan.Expression) else None

    changed = with_parts_replaced(item, replacement)
    result: T = change(changed) if isinstance(item, View | Function) else changed  # type: ignore[assignment]
    return result


def holders(item: object) -> list[Holder]:
    found: list[Holder] = []

    def note(holder: Holder) -> Holder:
        found.append(holder)
        return holder

    if isinstance(item, Table):
        item = replace(item, columns=tuple([one for one in item.columns if one.default or one.generated]))
    with_holders(item, note)
    return found


def bodies_using(catalog: Catalog, table: int, column: int) -> list[Function]:
    """Returns the routines whose resolved bodies name a column."""
    return [
        item
        for item in (catalog.objects.values() if catalog.has_functions else ())
        if isinstance(item, Function)
        and (body := item.resolved) is not None
        and any(
            isinstance(piece, ColumnName) and (body.ranges[piece.range].relation, piece.column) == (table, column)
            for piece in parts(body.pieces)
        )
    ]
