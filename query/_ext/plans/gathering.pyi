"""Gathers the facts of a part of a plan from those of its parts, and keeps them with it. query/plans/facts.py has the
rules for what each class adds."""

from collections.abc import Callable
from typing import final

from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import Facts, Rule

@final
class Gatherer:
    def __init__(self, rule_of: Callable[[type], Rule], facts_class: type[Facts], of_null: int) -> None:
        """`of_null`: the traits of a constant that is NULL."""

    def facts(self, part: plan.Part) -> Facts:
        """The facts of an expression or a node. Raises RecursionError if it is nested too deeply for Python; a long
        chain of operators is not."""

    def traits_of(self, tree: plan.Statement | plan.Node | tuple[object, ...]) -> int:
        """The traits of all parts of a statement, a node or a plain tuple."""
