"""The clauses that only calls of aggregates and window functions may have, wherever a call stands."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.frontends.sql.syntax.parse import names_of
from phantomdb.query.errors import WrongObjectType

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

OF_AGGREGATES = ("agg_star", "agg_distinct", "agg_order", "agg_filter", "agg_within_group", "over")


def require_plain(call: pg.FuncCall) -> None:
    """Raises WrongObjectType if the call has a clause of aggregates or window functions."""
    name, position = names_of(call["funcname"])[-1], call.get("location")
    if "over" in call:
        raise WrongObjectType(f"{name} is not a window function nor an aggregate function", position=position)
    if any(option in call for option in OF_AGGREGATES):
        raise WrongObjectType(f"{name} is not an aggregate function", position=position)
