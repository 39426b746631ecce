"""The SQLAlchemy dialects of databases that several programs use.

    phantomdb://host:8643/main        phantomdb:///main?host=a:8643&host=b:8643        phantomdb:///data?shared=true

Their catalog is in another process, so an Inspector asks for it by the queries of SQLAlchemy's PostgreSQL dialect.
"""

from __future__ import annotations

from functools import cached_property
from inspect import getattr_static
from typing import Any

from sqlalchemy import sql
from sqlalchemy.dialects.postgresql.base import PGDialect

from phantomdb.sqlalchemy.awaited import AsyncPhantomDialect
from phantomdb.sqlalchemy.base import BaseDialect
from phantomdb.sqlalchemy.reflection import ReflectingDialect

__all__ = ["AsyncSharedDialect", "SharedDialect"]


class _ByQueries(PGDialect):
    """Restores the methods of PostgreSQL's dialect that ReflectingDialect overrides."""

    supports_statement_cache = True

    @cached_property
    def _index_query(self) -> Any:
        """The query counts the columns of an index from 0; servers of release 799e944 count from 1."""

        def replaced(element: Any, **_options: object) -> Any:
            is_position = isinstance(element, sql.functions.Function) and element.name == "generate_subscripts"
            return element - sql.func.array_lower(*element.clauses) if is_position else None

        return sql.visitors.replacement_traverse(super()._index_query, {}, replaced)


for _name in vars(ReflectingDialect):
    if not _name.startswith("__") and hasattr(PGDialect, _name):
        setattr(_ByQueries, _name, getattr_static(PGDialect, _name))


class SharedDialect(_ByQueries, BaseDialect):
    supports_statement_cache = True


class AsyncSharedDialect(_ByQueries, AsyncPhantomDialect):
    supports_statement_cache = True
