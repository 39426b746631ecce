"""The generic passes over plans. core/plans/rewrite.py tells this module the classes, and exports its functions."""

from collections.abc import Callable, Iterator, Mapping
from types import ModuleType
from typing import Any, TypeVar

_T = TypeVar("_T")

def set_classes(part_names: Mapping[type, tuple[str, ...]], plan: ModuleType) -> None:
    """`part_names`: for any class, its fields that hold parts of a plan."""

def walk(tree: object) -> Iterator[Any]:
    """Every expression and node in `tree`, itself included, from the top down; also those of subqueries."""

def with_operands(call: _T, first: object, function: Callable[[Any], object]) -> _T:
    """`call` with `first` as its first argument, unless that is None, and `function` applied to the others."""

def with_parts(tree: Any, function: Callable[[Any], Any]) -> Any:
    """`tree` with `function` applied to each item of a tuple, or to the fields of a part."""

def transform(tree: _T, function: Callable[[Any], Any]) -> _T:
    """`tree` with `function` applied to every expression and node in it, from the leaves up."""

def substitute(tree: _T, function: Callable[[Any, bool], object]) -> _T:
    """Rewrites `tree` from the top down. A result of `function(part, inside)` other than None replaces the part and is
    not searched further. `inside`: the part belongs to a subquery of the expression."""
