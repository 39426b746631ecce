"""Gathers the facts of a part of a plan from those of its parts, and keeps them with it. core/plans/facts.py tells this
module what each class adds, and exports its functions."""

from collections.abc import Callable
from types import ModuleType

def set_rules(rule_of: Callable[[type], tuple[object, ...]], facts_class: type, plan: ModuleType, of_null: int) -> None:
    """`rule_of`: the Rule of any class. `of_null`: the traits of a constant that is NULL."""

def facts(part: object) -> object:
    """The facts of an expression or a node. Raises RecursionError if it is nested too deeply for Python; a long chain
    of operators is not."""

def traits_of(tree: object) -> int:
    """The traits of all parts of a statement, a node or a plain tuple."""
