"""The ways in which rules go through a plan. Parts that do not change are kept, and their facts with them."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from msgspec.structs import replace

from phantomdb.query._ext import plans as walks
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import facts

T = TypeVar("T")


def transform_where(traits: int, tree: T, function: Callable[..., object]) -> T:
    """rewrite.transform(), but it may skip the parts whose facts have none of the traits."""
    return walks.transform_where(facts, traits, tree, function)


def with_plan(query: plan.Query, tree: plan.Node) -> plan.Query:
    return query if tree is query.plan else replace(query, plan=tree)
