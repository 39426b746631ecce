"""What a run of a statement may do besides reading. This decides whether it may run twice, or at another node.

Its words do not tell, and neither does its plan alone: a view, a policy or the check of a domain may call a function
that writes. They count here for every role, so that the answer depends only on the plan and the catalog.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from phantomdb.query.catalog.objects import Table, View
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import EFFECTS, LOCKS, MODIFIES, VOLATILE, traits_of
from phantomdb.query.plans.rewrite import parts_among, walk

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog

_SCANS: set[type[plan.Scan | plan.ViewScan]] = {plan.Scan, plan.ViewScan}


class Effects(NamedTuple):
    """`may_write`: a second run may change something again. `is_volatile`: it locks rows, or two runs at one snapshot
    may give different rows; policies are left out of that, since few who write one declare its functions STABLE."""

    may_write: bool
    is_volatile: bool


def effects_of(statement: plan.Statement, catalog: Catalog) -> Effects:
    if not isinstance(statement, plan.Query):
        return Effects(may_write=True, is_volatile=True)
    policies: list[plan.Part] = []
    traits = _traits([statement.plan], policies, catalog)
    return Effects(
        may_write=bool((traits | _traits(policies, policies, catalog)) & (EFFECTS | MODIFIES)),
        is_volatile=bool(traits & (VOLATILE | LOCKS)),
    )


def _traits(waiting: list[plan.Part], policies: list[plan.Part], catalog: Catalog) -> int:
    """Empties `waiting`, and returns its traits with those of the views and domains that it uses. Adds the conditions
    that guard.py may put on its tables to `policies`."""
    traits, seen, has_containers = 0, set[int](), False
    while waiting:
        traits |= traits_of((tree := waiting.pop(),))
        if not has_containers and (has_containers := _has_containers(tree)):  # the checks of their parts are in no plan
            waiting += [check.condition.bound for domain in catalog.all_domains for check in domain.checks]
        for part in parts_among(tree, _SCANS):
            if (number := part.table if isinstance(part, plan.Scan) else part.view) not in seen:
                seen.add(number)
                if isinstance(relation := catalog.get(number), View):
                    waiting.append(relation.query.plan)
                elif isinstance(relation, Table):
                    policies += [policy.using.bound for policy in relation.policies if policy.using is not None]
    return traits


def _has_containers(tree: plan.Part) -> bool:
    return any(part.type.element or part.type.composite for part in walk(tree) if isinstance(part, plan.Expression))
