"""The effects (query/access/effects.py) of a text that a client sends again, before it runs."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.frontends.sql.syntax.parse import split
from phantomdb.query.errors import QueryError

if TYPE_CHECKING:
    from phantomdb.frontends.sql.base_session import BaseSqlSession
    from phantomdb.frontends.sql.parameters import Parameters


def may_write(sql: BaseSqlSession, text: str, parameters: Parameters) -> bool:
    """Whether an earlier run of the text may have written."""
    try:
        statements = split(text)
    except QueryError:
        return False
    if len(statements) != 1:  # one may change what the next means
        return bool(statements)
    if (statement := statements[0]).kind != "SelectStmt" or statement.is_select_into:
        return statement.kind != "VariableShowStmt"
    try:
        return sql.bind(statement, parameters).effects(sql.session.catalog).may_write
    except (QueryError, LookupError, TypeError, ValueError, RecursionError):  # an earlier run may have got further
        return True
