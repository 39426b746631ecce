"""Parameters of the type void, which do not count as arguments of a function.

JDBC's CallableStatement sends one for each value that it expects back: SELECT * FROM f($1, $2), with $1 declared void.
"""

from __future__ import annotations

from collections.abc import Sequence
from copy import deepcopy
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.syntax.parse import Statement, names_of, nodes_in
from phantomdb.query.values import VOID, Type

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


def without_voids(statement: Statement, declared: Sequence[Type | None]) -> tuple[Statement, list[Type | None]]:
    """Returns the statement without such arguments, and `declared` with those that a cast to void declares."""
    types = list(declared)
    if VOID not in types and "void" not in statement.text.lower():
        return statement, types

    def is_void(argument: pg.Node) -> bool:
        cast = argument.get("TypeCast")
        number = (argument if cast is None else cast["arg"]).get("ParamRef", {}).get("number")
        if number is None or not isinstance(key := statement.parameters[number - 1], int):
            return False
        types.extend([None] * (key + 1 - len(types)))
        if cast is not None and types[key] is None and names_of(cast["typeName"]["names"])[-1] == "void":
            types[key] = VOID
        return types[key] == VOID

    node = deepcopy(statement.node)
    for call in (item["FuncCall"] for item in nodes_in(node) if "FuncCall" in item):
        if kept := [argument for argument in call.pop("args", ()) if not is_void(argument)]:
            call["args"] = kept
    return (statement.inner(node) if VOID in types else statement), types
