"""The ways in which rules go through a plan. Parts that do not change are kept, and their facts with them."""

from __future__ import annotations

from msgspec.structs import replace

from phantomdb.core._ext.plans import walks
from phantomdb.core.plans import plan

transform_where = walks.transform_where


def with_plan(query: plan.Query, tree: plan.Node) -> plan.Query:
    return query if tree is query.plan else replace(query, plan=tree)
