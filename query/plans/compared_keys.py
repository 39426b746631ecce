"""Finds the stored plans that an earlier release would compute wrongly, because they rely on the keys of data types."""

from __future__ import annotations

from collections.abc import Iterable

from phantomdb.query.functions.properties import COMPARING, EQUATING
from phantomdb.query.plans import plan


def comparison_by_keys(parts: Iterable[object]) -> str | None:
    """Returns a comparison among the parts of a definition that needs format 5, or None. Earlier releases put keys into
    the plan, so they would compare the stored texts in a plan that leaves the keys to the executors."""
    for part in parts:
        if isinstance(part, plan.SortKey):
            compared, needs_order = part.expression.type, True
        elif isinstance(part, plan.Call | plan.AggregateCall) and part.arguments and part.operation in COMPARING:
            compared, needs_order = part.arguments[0].type, part.operation not in EQUATING
        else:
            continue
        if (compared if needs_order else compared.for_equality).has_key:
            return f"a comparison of type {compared}"
    return None
