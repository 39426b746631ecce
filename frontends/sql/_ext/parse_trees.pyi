"""Walks the trees of PostgreSQL's parser."""

from collections.abc import Iterable, Mapping
from typing import Any

def names_of(nodes: Iterable[Mapping[str, object]]) -> list[str]:
    """The parts of a dotted name, which is a list of String nodes; `*` at its end is "*"."""

def location_of(node: object) -> int | None:
    """Where a node, or a list of nodes, begins in the parser's text; None: nothing in it says so."""

def are_alike(one: object, other: object) -> bool:
    """Whether two trees differ at most in their locations."""

def column_references(statement: Mapping[str, object] | None) -> list[tuple[list[Any], bool]]:
    """The parts of each name of a column in the statement, and whether that name is an item of a SELECT list."""
