"""The bounds of partitions: their order, and the conditions that say which rows are within them.

The conditions are over the stored columns of the root, by their ids, and are never NULL.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import lru_cache
from typing import Any

from msgspec.structs import replace

from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Bound, Partitioning
from phantomdb.query.catalog.partitions import tree
from phantomdb.query.errors import InvalidObjectDefinition
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.values import BIGINT, BOOL
from phantomdb.query.values.ordering import compared_by

DEFAULT = Bound()
MINVALUE, MAXVALUE = "MINVALUE", "MAXVALUE"
_Point = tuple[plan.Expression | str, ...]


@lru_cache(maxsize=16384)
def _place(value: plan.Expression | str) -> tuple[Any, ...]:
    """What orders one value of a bound."""
    if isinstance(value, str):
        return (-1 if value == MINVALUE else 1,)
    found, key = compile_expression(value, {}, EvaluationContext())(()), compared_by(value.type)
    return (2,) if found is None else (0, found if key is None else key(found))


def _order(point: _Point) -> list[tuple[Any, ...]]:
    return list(map(_place, point))


def in_order(bounds: Iterable[Bound]) -> list[Bound]:
    """Ranges from the lowest to the highest; other bounds as they come."""
    return sorted(bounds, key=lambda bound: _order(bound.low))


def _overlap(a: Bound, b: Bound) -> bool:
    if DEFAULT in (a, b):
        return a == b
    if a.modulus:
        smaller = min(a.modulus, b.modulus)
        return a.remainder % smaller == b.remainder % smaller
    if a.listed:
        return not set(map(_place, a.listed)).isdisjoint(map(_place, b.listed))
    return _order(a.low) < _order(b.high) and _order(b.low) < _order(a.high)


def require_free(catalog: Catalog, parent: int, name: str, bound: Bound) -> None:
    """Raises InvalidObjectDefinition if the bound is empty, or another partition has a part of it."""
    if bound.low and _order(bound.low) >= _order(bound.high):
        raise InvalidObjectDefinition(f'empty range bound specified for partition "{name}"')
    for view, other in tree.children(catalog, parent):
        if bound.modulus and max(bound.modulus, other.bound.modulus) % min(bound.modulus, other.bound.modulus):
            raise InvalidObjectDefinition("every hash partition modulus must be a factor of the next larger modulus")
        if _overlap(bound, other.bound):
            how = "conflicts with existing default" if bound == DEFAULT else "would overlap"
            raise InvalidObjectDefinition(f'partition "{name}" {how} partition "{view.name}"')


# -------------------------------------------------------------------- conditions


def _all(conditions: Sequence[plan.Expression]) -> plan.Expression:
    flat = [
        part
        for condition in conditions
        if condition != plan.TRUE
        for part in (
            condition.arguments if isinstance(condition, plan.Call) and condition.name == "and" else (condition,)
        )
    ]
    return Builder.both(*flat) or plan.TRUE


def _any(conditions: Sequence[plan.Expression]) -> plan.Expression:
    return plan.Call(BOOL, "or", tuple(conditions)) if len(conditions) > 1 else next(iter(conditions), plan.FALSE)


def _beyond(key: Sequence[plan.Expression], point: _Point, operator: str) -> plan.Expression:
    """key >= point, or key < point, column by column."""
    first, builder = point[0], Builder()
    if isinstance(first, str):
        return plan.TRUE if (first == MINVALUE) is (operator == ">=") else plan.FALSE
    if len(key) == 1:
        return builder.compare(operator, key[0], first)
    if isinstance(point[1], str):
        return builder.compare(operator[0] + "=" * (_beyond(key[1:], point[1:], operator) == plan.TRUE), key[0], first)
    return _any(
        [
            builder.compare(operator[0], key[0], first),
            _all([builder.compare("=", key[0], first), _beyond(key[1:], point[1:], operator)]),
        ]
    )


def _remainder(partitioning: Partitioning, modulus: int) -> plan.Expression:
    key = [part.bound for part in partitioning.key]
    return Builder().call("partition remainder", [plan.Literal(BIGINT, modulus), *key])


def _within(partitioning: Partitioning, bound: Bound) -> plan.Expression:
    key, builder = [part.bound for part in partitioning.key], Builder()
    if bound.modulus:
        return builder.compare("=", _remainder(partitioning, bound.modulus), plan.Literal(BIGINT, bound.remainder))
    present = [plan.Call(BOOL, "is not null", (part,)) for part in key]
    if bound.low:
        return _all([*present, _beyond(key, bound.low, ">="), _beyond(key, bound.high, "<")])
    values = [value for value in bound.listed if value != plan.Literal(value.type, None)]
    listed = [plan.Call(BOOL, "in", (key[0], *values))] * bool(values)
    return (
        _any([plan.Call(BOOL, "is null", (key[0],)), *listed])
        if len(values) < len(bound.listed)
        else _all([*present, *listed])
    )


def _within_any(partitioning: Partitioning, bounds: Sequence[Bound]) -> plan.Expression:
    """Neighbouring ranges are joined, so that a row costs the same for a thousand partitions as for one."""
    joined: list[Bound] = []
    for bound in in_order(bounds):
        if joined and (bound.listed or (bound.low and _order(bound.low) == _order(joined[-1].high))):
            joined[-1] = replace(joined[-1], listed=joined[-1].listed + bound.listed, high=bound.high)
        else:
            joined.append(bound)
    if partitioning.strategy == "hash" and bounds:
        most = max(bound.modulus for bound in bounds)
        if sum(most // bound.modulus for bound in bounds) == most:
            return plan.TRUE
    return _any([_within(partitioning, bound) for bound in joined])


def within_span(partitioning: Partitioning, bounds: Sequence[Bound]) -> plan.Expression:
    """Whether a row is within one of some bounds of in_order(), or in a gap between their ranges."""
    if partitioning.strategy != "hash":
        listed = tuple([value for bound in bounds for value in bound.listed])
        return _within(partitioning, replace(bounds[0], listed=listed, high=bounds[-1].high))
    by_modulus: dict[int, list[plan.Expression]] = {}
    for bound in bounds:
        by_modulus.setdefault(bound.modulus, []).append(plan.Literal(BIGINT, bound.remainder))
    return _any(
        [plan.Call(BOOL, "in", (_remainder(partitioning, modulus), *some)) for modulus, some in by_modulus.items()]
    )


def _own_condition(catalog: Catalog, parent: int, bound: Bound) -> plan.Expression:
    partitioning = tree.partitioning_of(catalog, parent)
    assert partitioning is not None
    if bound != DEFAULT:
        return _within(partitioning, bound)
    others = [other.bound for _, other in tree.children(catalog, parent) if other.bound != DEFAULT]
    return Builder.negate(_within_any(partitioning, others)) if others else plan.TRUE


def condition_of(catalog: Catalog, number: int) -> plan.Expression:
    """Whether a row of the root is one of this partition."""
    partitions = (tree.partition_of(catalog, above) for above in reversed(tree.ancestors(catalog, number)))
    return _all([_own_condition(catalog, item.parent, item.bound) for item in partitions if item is not None])


def has_partition(catalog: Catalog, number: int) -> plan.Expression:
    """Whether a row of this table or partition finds a partition that is not divided further."""
    partitioning = tree.partitioning_of(catalog, number)
    if partitioning is None:
        return plan.TRUE
    below = [(partition.bound, has_partition(catalog, view.id)) for view, partition in tree.children(catalog, number)]
    bounds = [bound for bound, _ in below]
    return _all(
        [
            plan.TRUE if DEFAULT in bounds else _within_any(partitioning, bounds),
            *(
                plan.Case(BOOL, ((_own_condition(catalog, number, bound), inner),), plan.TRUE)
                for bound, inner in below
                if inner != plan.TRUE
            ),
        ]
    )
