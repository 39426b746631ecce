"""Changes of rows for other frontends, which write views by SQL's rules but have conditions of their own."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.binding.changes import ChangeBinder
from phantomdb.frontends.sql.syntax import parse
from phantomdb.query.plugins import frontend
from phantomdb.query.plugins.services import BoundChange

if TYPE_CHECKING:
    from phantomdb.query.plans import plan
    from phantomdb.query.plans.builder import Builder
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.values import Type


def bind_change(
    session: Session,
    text: str,
    types: Sequence[Type],
    condition: Callable[[Builder, Sequence[plan.Expression]], plan.Expression | None],
) -> BoundChange:
    """The service "change binder"."""
    sql, [statement] = frontend("sql").session(session), parse.split(text)
    queries = sql.binder(statement, types)
    with sql.binding(queries.names):
        change = ChangeBinder(queries, partial(condition, queries.builder)).bind(statement.node)
    return BoundChange(change, tuple(sorted(queries.names.used)))
