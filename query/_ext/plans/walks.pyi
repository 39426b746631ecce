"""The generic passes over plans. query/plans/rewrite.py exports them.
The last two pass over any structs, for the definitions of the catalog."""

from collections.abc import Callable, Container, Iterator
from typing import Any, TypeVar

from msgspec import Struct

from phantomdb.query.plans.facts import Facts
from phantomdb.query.plans.plan import Part

_T = TypeVar("_T")

def walk(tree: object) -> Iterator[Any]:
    """Every expression and node in `tree`, itself included, from the top down; also those of subqueries."""

def parts_among(tree: object, classes: Container[type[_T]]) -> list[_T]:
    """Those parts of walk() that have exactly one of the classes."""

def outermost(tree: object, cls: type[_T]) -> list[_T]:
    """The parts of that class which `tree` reads, without those inside them; the last comes first."""

def references(tree: object) -> set[int]:
    """The ids of the columns that parts of `tree` read."""

def with_parts(tree: Any, function: Callable[[Any], Any]) -> Any:
    """`tree` with `function` applied to each item of a tuple, or to the fields of a part."""

def transform(tree: _T, function: Callable[[Any], Any]) -> _T:
    """`tree` with `function` applied to every expression and node in it, from the leaves up."""

def transform_where(facts: Callable[[Part], Facts], traits: int, tree: _T, function: Callable[[Any], object]) -> _T:
    """transform(), but it may skip the parts whose facts have none of the traits."""

def substitute(tree: _T, function: Callable[[Any, bool], object]) -> _T:
    """Rewrites `tree` from the top down. A result of `function(part, inside)` other than None replaces the part and is
    not searched further. `inside`: the part belongs to a subquery of the expression."""

def parts(value: object, is_entered: Callable[[Struct], bool] | None = None) -> Iterator[Struct]:
    """A node of a definition, and all nodes below it, except those below one that is not entered."""

def with_parts_replaced(value: Any, replacement: Callable[[Struct], object]) -> Any:
    """A definition in which each node is exchanged for what `replacement` returns. Where that is None, the nodes below
    it are. All that stays the same is shared."""
