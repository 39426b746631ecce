"""Estimates what the functions of a plan read, from the names in their bodies."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from phantomdb.query.catalog.objects import Function, Table, View
from phantomdb.query.functions.properties import Operation
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import walk

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog

_DYNAMIC = frozenset({"execute", "ts_rewrite", "ts_stat"})  # they run a query that they get as a text


def named_by_functions(catalog: Catalog, tree: object) -> tuple[list[Function | View], frozenset[int]]:
    """(the functions that a plan may call and the views that these may read, directly or not; the tables that they may
    read). It may find too many, but never too few."""
    found: dict[int, object] = {}
    waiting = _called(tree, catalog)
    while waiting:
        if (number := waiting.pop()) in found:
            continue
        item = found[number] = catalog.get(number)
        if isinstance(item, Function):
            waiting += _named_in(f"{item.text} {item.block}".lower(), catalog)
            waiting += [support.function for support in item.aggregate.supports] if item.aggregate else ()
        elif isinstance(item, View):
            waiting += (*item.depends_on, *_called(item.query, catalog))
        elif isinstance(item, Table):  # a function without SECURITY DEFINER reads it under its policies
            for policy in item.policies:
                waiting += (*policy.depends_on, *_called(policy.using.bound, catalog)) if policy.using else ()
    return (
        [item for _, item in sorted(found.items()) if isinstance(item, Function | View)],
        frozenset(number for number, item in found.items() if isinstance(item, Table)),
    )


def _called(tree: object, catalog: Catalog) -> list[int]:
    parts = list(walk(tree))
    if any(
        isinstance(part, plan.Call | plan.TableFunction) and part.operation is Operation.DYNAMIC_QUERY for part in parts
    ):
        return _named_in("execute", catalog)
    return [number for part in parts if (number := plan.called_routine(part)) is not None]


def _named_in(text: str, catalog: Catalog) -> list[int]:
    """The ids of what the body of a function may name. With EXECUTE that is anything."""
    words = set(re.findall(r"\w+", text))
    return [
        item.id
        for item in catalog.objects.values()
        if isinstance(item, Table | View | Function)
        and (words & _DYNAMIC or words.issuperset(re.findall(r"\w+", item.name.lower())))
    ]
