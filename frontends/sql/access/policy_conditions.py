"""The condition of a policy, as it is bound and stored."""

from __future__ import annotations

from msgspec.structs import replace

from phantomdb.frontends.sql.binding.clauses import Clause
from phantomdb.frontends.sql.binding.expressions import ExpressionBinder
from phantomdb.frontends.sql.binding.from_clause import FromBinder
from phantomdb.frontends.sql.binding.names import Names
from phantomdb.frontends.sql.binding.queries import QueryBinder
from phantomdb.frontends.sql.definitions.nodes import Written
from phantomdb.frontends.sql.resolving.resolver import stored_expression
from phantomdb.frontends.sql.routines.inlining import inlined
from phantomdb.query.catalog.objects import StoredExpression, Table
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.plans.facts import ROUTINE, facts
from phantomdb.query.plans.rewrite import transform

_POLICY = Clause("policy expressions")
_OF_SUBQUERIES = 1 << 24  # added to the numbers of their columns, so that none is the id of a stored one


def bind_condition(outer: Names, table: Table, written: Written) -> StoredExpression:
    """Binds the condition behind USING or CHECK. The fields of collections have no known types here: a policy holds for
    documents of any shape."""
    names = Names(outer.catalog, outer.database.name, outer.search_path, outer.fields.kept())
    names.keeps_views, names.used = True, outer.used
    queries = QueryBinder(Builder(), names)
    own = FromBinder(queries, None).stored(table, table.name)
    assert isinstance(own.plan, plan.Scan)
    stored = {item.column.id: item.stored for item in own.plan.columns}

    def numbered(part: object) -> object:
        if not isinstance(part, plan.Column):
            return part
        return replace(part, id=stored.get(part.id, part.id + _OF_SUBQUERIES))

    with queries.noting() as meanings:
        bound = transform(ExpressionBinder(queries, own.scope, _POLICY).condition(written.node, "POLICY"), numbered)
    condition = stored_expression(names, meanings, written, own.scope.relations, bound)
    if facts(bound).traits & ROUTINE:
        return replace(condition, bound=inlined(queries, bound, only_values=True), with_calls=bound)
    return condition
