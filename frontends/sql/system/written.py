"""Defaults and parts of indexes as the user wrote them, for the console and for SQLAlchemy's reflection, which compares
them with a program's own texts."""

from __future__ import annotations

from phantomdb.frontends.sql.system import definitions, lookup
from phantomdb.frontends.sql.system.expressions import next_value_text, string_text
from phantomdb.query import context
from phantomdb.query.catalog.catalog import Catalog, relation_named
from phantomdb.query.catalog.objects import Column, IndexColumn, StoredExpression, Table
from phantomdb.query.catalog.relation_names import relation_texts
from phantomdb.query.plans import plan
from phantomdb.query.support.pattern import pattern

_NEXTVAL = pattern(r"^(nextval\('[^']+')\)$")


def default_of(catalog: Catalog, column: Column) -> str | None:
    """An expression, or nextval(...) for a serial column. None for identity columns."""
    if column.default is not None:
        return _NEXTVAL.sub(r"\1::regclass)", _with_short_names(catalog, column.default))  # as clients expect it
    if column.sequence is not None and not column.identity:
        return next_value_text(catalog, catalog.sequence(column.sequence))
    return None


def _with_short_names(catalog: Catalog, stored: StoredExpression) -> str:
    """The text, in which nextval() and its kin name a schema only if the search path needs it."""
    text, database = stored.text, catalog.database(context.current().database)
    for name in relation_texts(stored.bound):
        if database is not None and (relation := relation_named(catalog, database.id, (), name)):
            text = text.replace(string_text(name), string_text(lookup.name_of(catalog, relation)))
    return text


def index_part(catalog: Catalog, table: Table, part: IndexColumn) -> str:
    """A column, a path with dots, or an expression, in parentheses unless it is a call."""
    if (stored := part.expression) is None:
        return definitions.index_part(catalog, table, part)
    is_call = isinstance(stored.bound, plan.Call) and stored.text.lower().startswith(f"{stored.bound.name}(")
    return stored.text if is_call else f"({stored.text})"
