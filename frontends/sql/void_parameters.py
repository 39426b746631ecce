"""Parameters of the type void, which do not count as arguments of a function.

JDBC's CallableStatement sends one for each value that it expects back: SELECT * FROM f($1, $2), with $1 declared void.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from phantomdb.core.values import VOID, Type
from phantomdb.frontends.sql.syntax.parse import Node, Statement, names_of


def without_voids(statement: Statement, declared: Sequence[Type | None]) -> tuple[Statement, list[Type | None]]:
    """The statement without such arguments, and `declared` with those that a cast to void declares."""
    types = list(declared)
    if VOID not in types and "void" not in statement.text.lower():
        return statement, types

    def is_void(argument: Node) -> bool:
        cast = argument.get("TypeCast")
        number = (argument if cast is None else cast["arg"]).get("ParamRef", {}).get("number")
        if number is None or not isinstance(key := statement.parameters[number - 1], int):
            return False
        types.extend([None] * (key + 1 - len(types)))
        if cast is not None and types[key] is None and names_of(cast["typeName"]["names"])[-1] == "void":
            types[key] = VOID
        return types[key] == VOID

    def cleared(part: Any, name: str = "") -> Any:
        if isinstance(part, list):
            return [cleared(item) for item in part]
        if not isinstance(part, dict):
            return part
        if name == "FuncCall" and "args" in part:
            part = {**part, "args": [argument for argument in part["args"] if not is_void(argument)]}
        return {key: cleared(value, key) for key, value in part.items() if value != []}

    node = cleared(statement.node)
    return (statement.inner(node) if VOID in types else statement), types
