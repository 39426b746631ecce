"""Whether a query may run twice, as the server has to know when an answer is lost.

Its words do not tell: a view, an operator or a policy may call a function that writes. So its plan decides.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.core.catalog.objects import Domain, Table, View
from phantomdb.core.errors.statements import QueryError
from phantomdb.core.plans import plan
from phantomdb.core.plans.facts import EFFECTS, LOCKS, MODIFIES, traits_of
from phantomdb.core.plans.rewrite import walk
from phantomdb.frontends.sql.syntax.parse import split

if TYPE_CHECKING:
    from phantomdb.core.catalog.catalog import Catalog
    from phantomdb.frontends.sql.base_session import BaseSqlSession
    from phantomdb.frontends.sql.parameters import Parameters

_QUERIES = ("SelectStmt", "ExplainStmt", "VariableShowStmt")


def has_effects(statement: plan.Statement, catalog: Catalog) -> bool:
    """Whether a statement may write or lock anything, for any role."""
    return not isinstance(statement, plan.Query) or _have_effects([statement.plan], catalog)


def may_reading_write(catalog: Catalog) -> bool:
    """Whether there is a view or a policy by which a plain read has effects."""
    return _have_effects([rule for item in catalog.objects.values() for rule in _rules_of(item)], catalog)


def _have_effects(waiting: list[plan.Part], catalog: Catalog) -> bool:
    seen: set[int] = set()
    has_containers = False
    while waiting:
        if traits_of((tree := waiting.pop(),)) & (EFFECTS | LOCKS | MODIFIES):
            return True
        for part in walk(tree):
            if not has_containers and isinstance(part, plan.Expression) and (part.type.element or part.type.composite):
                has_containers = True  # the checks of their parts are in no plan
                domains = [item for item in catalog.objects.values() if isinstance(item, Domain)]
                waiting += [check.condition.bound for domain in domains for check in domain.checks]
            if isinstance(part, plan.Scan | plan.ViewScan):
                relation = part.table if isinstance(part, plan.Scan) else part.view
                waiting += [] if relation in seen else _rules_of(catalog.get(relation))
                seen.add(relation)
    return False


def _rules_of(relation: object) -> list[plan.Part]:
    """Returns what core/access/guard.py may add to a plan that reads this relation."""
    if isinstance(relation, View):
        return [relation.query.plan]
    policies = relation.policies if isinstance(relation, Table) else ()
    return [policy.using.bound for policy in policies if policy.using is not None]


def hides_effects(sql: BaseSqlSession, text: str, parameters: Parameters) -> bool:
    """Whether a text has only queries, and may have effects all the same."""
    try:
        statements = split(text)
    except QueryError:
        return False
    if any(statement.kind not in _QUERIES for statement in statements):
        return False
    if len(statements) != 1:  # one may change what the next means
        return bool(statements)
    if (statement := statements[0]).kind != "SelectStmt" or statement.is_select_into:
        return statement.kind != "VariableShowStmt"
    try:
        return has_effects(sql.bind(statement, parameters).statement, sql.session.catalog)
    except (QueryError, LookupError, TypeError, ValueError, RecursionError):  # an earlier run may have got further
        return True
