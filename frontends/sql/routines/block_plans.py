"""The plans of the statements in a block of DO before it runs, which tell its route (frontends/sql/routes.py).

No variable has a value yet. So one stands for the constant that it is declared with, or else for NULL.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any

from phantomdb.frontends.sql import _ext as sql_text
from phantomdb.frontends.sql.binding.scope import Variables
from phantomdb.frontends.sql.routines.parse import Body, parse_body
from phantomdb.frontends.sql.syntax.parse import CHANGES, Statement
from phantomdb.query.errors import QueryError, UndefinedParameter

if TYPE_CHECKING:
    from phantomdb.frontends.sql.base_session import BaseSqlSession
    from phantomdb.query.plans import plan
    from phantomdb.query.plans.builder import Builder
    from phantomdb.query.values import Value

_OF_STATEMENT, _OF_EXPRESSION = 0, 2  # the parser's modes


class _Declared(Variables):
    def __init__(self, builder: Builder, body: Body) -> None:
        self._builder = builder
        self._values: dict[str, Value] = {
            name: None for datum in body.datums for _, name in _members(datum, {"refname"})
        }
        declared = [one for of_block in body.declarations.values() for one in of_block]
        self._values |= {one.name: _constant(one.default) for one in declared}

    def find(self, names: Sequence[str]) -> Callable[[], plan.Expression] | None:
        return partial(self._builder.literal, self._values[names[0]]) if names[0] in self._values else None

    def numbered(self, number: int) -> plan.Expression:
        raise UndefinedParameter(f"there is no parameter ${number}")


def plans_of(sql: BaseSqlSession, text: str) -> list[plan.Statement]:
    """Returns the queries and changes of a block, as far as they can be bound now. Returns none if it may need its own
    node: by a file, or by a statement of another kind or of EXECUTE. Raises the errors of its syntax."""
    body, plans = parse_body(text, "inline_code_block", {"found": False}), []
    if any(_members(body.statements, {"PLpgSQL_stmt_dynexecute", "PLpgSQL_stmt_dynfors", "dynquery"})):
        return []
    for statement in map(Statement, _texts(body)):
        if statement.kind not in ("SelectStmt", "CallStmt", *CHANGES):
            return []
        queries = sql.binder(statement, [])
        queries.variables = _Declared(queries.builder, body)
        if statement.kind != "CallStmt":
            with suppress(QueryError), sql.binding(queries.names):
                plans.append(queries.statement(statement.node))
        if queries.opened_frames:
            return []
    return plans


def _texts(body: Body) -> Iterator[str]:
    for _, expression in _members(body.statements, {"PLpgSQL_expr"}):
        text, mode = expression["query"], expression.get("parseMode", _OF_STATEMENT)
        if mode == _OF_STATEMENT:
            yield text
        elif mode == _OF_EXPRESSION and "select" in text.lower():
            yield f"SELECT {text}"


def _members(tree: object, names: set[str]) -> Iterator[tuple[str, Any]]:
    """Yields the members with these names at any depth of the parser's tree, in its order."""
    members = tree.items() if isinstance(tree, dict) else enumerate(tree) if isinstance(tree, list) else ()
    for name, value in members:
        yield from [(name, value)] if name in names else _members(value, names)


def _constant(expression: str) -> Value:
    lifted = sql_text.lift(expression)
    return lifted[1][0] if lifted is not None and len(lifted[1]) == 1 else None
