"""Defaults and parts of indexes as the user wrote them, for the console and for SQLAlchemy's reflection, which compares
them with a program's own texts."""

from __future__ import annotations

from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.objects import Column, IndexColumn, Table
from phantomdb.core.catalog.system import definitions
from phantomdb.core.catalog.system.expressions import next_value_text
from phantomdb.core.plans import plan
from phantomdb.core.support.pattern import pattern

_NEXTVAL = pattern(r"^(nextval\('[^']+')\)$")


def default_of(catalog: Catalog, column: Column) -> str | None:
    """An expression, or nextval(...) for a serial column. None for identity columns."""
    if column.default is not None:
        return _NEXTVAL.sub(r"\1::regclass)", column.default.text)  # the form that clients look for
    if column.sequence is not None and not column.identity:
        return next_value_text(catalog, catalog.sequence(column.sequence))
    return None


def index_part(catalog: Catalog, table: Table, part: IndexColumn) -> str:
    """A column, a path with dots, or an expression, in parentheses unless it is a call."""
    if (stored := part.expression) is None:
        return definitions.index_part(catalog, table, part)
    is_call = isinstance(stored.bound, plan.Call) and stored.text.lower().startswith(f"{stored.bound.name}(")
    return stored.text if is_call else f"({stored.text})"
