"""What policies depend on, and how they are dropped with it."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.query.catalog.objects import Policy, StoredExpression, Table
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import facts
from phantomdb.query.plans.rewrite import references, walk

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog

PolicyOn = tuple[Table, Policy]


def conditions_of(policy: Policy) -> list[StoredExpression]:
    return [stored for stored in (policy.using, policy.check) if stored is not None]


def policies_using(catalog: Catalog, table: Table, column: int) -> list[PolicyOn]:
    """The policies that read a column: the table's own, and those that have it in a subquery."""

    def uses(owner: Table, condition: plan.Expression) -> bool:
        named = references(condition)
        return (owner.id == table.id and column in facts(condition).columns) or any(
            item.source == column and item.column.id in named
            for part in walk(condition)
            if isinstance(part, plan.Scan) and part.table == table.id
            for item in part.columns
        )

    owners = {table.id: table} | {owner.id: owner for owner, _ in catalog.policies_over(table.id)}
    return [
        (owner, policy)
        for owner in owners.values()
        for policy in owner.policies
        if any(uses(owner, stored.bound) for stored in conditions_of(policy))
    ]


def describe_policy(owner: Table, policy: Policy) -> str:
    return f"policy {policy.name} on table {owner.name}"


def without_policies(catalog: Catalog, policies: Iterable[PolicyOn]) -> Catalog:
    for owner, policy in policies:
        table = catalog.table(owner.id)
        catalog = catalog.with_object(
            replace(table, policies=tuple([other for other in table.policies if other.name != policy.name]))
        )
    return catalog


def with_conditions(policy: Policy, change: Callable[[StoredExpression], StoredExpression]) -> Policy:
    return replace(policy, using=policy.using and change(policy.using), check=policy.check and change(policy.check))
