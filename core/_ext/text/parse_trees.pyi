"""Walks the trees of PostgreSQL's parser."""

from collections.abc import Iterable
from typing import Any, TypeAlias

_Node: TypeAlias = dict[str, Any]

def names_of(nodes: Iterable[_Node]) -> list[str]:
    """The parts of a dotted name, which is a list of String nodes; `*` at its end is "*"."""

def location_of(node: object) -> int | None:
    """Where a node, or a list of nodes, begins in the parser's text; None: nothing in it says so."""

def column_references(statement: _Node | None) -> list[tuple[list[_Node], bool]]:
    """The parts of each name of a column in the statement, and whether that name is an item of a SELECT list."""
