"""Binds a stored expression again, over columns that have changed."""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from phantomdb.frontends.sql.binding.names import Names
from phantomdb.frontends.sql.binding.queries import QueryBinder
from phantomdb.frontends.sql.definitions.nodes import Written
from phantomdb.frontends.sql.resolving.printer import Style, printed
from phantomdb.frontends.sql.upgrade import resolved_of
from phantomdb.query.catalog.objects import StoredExpression, Table
from phantomdb.query.errors import QueryError
from phantomdb.query.plans.builder import Builder


def bound_again(
    names: Names, table: Table, stored: StoredExpression, bind: Callable[[QueryBinder, Written], StoredExpression]
) -> StoredExpression:
    """Returns the expression with a new plan, and with the same meaning of its names and constants."""
    resolved = resolved_of(names.catalog, table, stored)
    text = stored.text if resolved is None else printed(names.catalog, table, resolved, Style.QUALIFIED)
    own = Names(names.catalog, names.database.name, names.search_path if resolved is None else ())
    try:
        again = bind(QueryBinder(Builder(), own), Written.parsed(text))
    except QueryError as error:
        error.position = None  # it points into that text
        raise
    return replace(again, text=stored.text)
