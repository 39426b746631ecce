"""The SQLAlchemy dialects of databases that several programs use.

    phantomdb://host:8643/main        phantomdb:///main?host=a:8643&host=b:8643        phantomdb:///data?shared=true

Their catalog is in another process, so an Inspector asks for it by the queries of SQLAlchemy's PostgreSQL dialect.
"""
from __future__ import annotations

import operator
from functools import cached_property
from inspect import getattr_static
from typing import Any

from sqlalchemy import sql
from sqlalchemy.dialects.postgresql.base import PGDialect

from phantomdb.sqlalchemy_async import AsyncPhantomDialect
from phantomdb.sqlalchemy_base import BaseDialect
from phantomdb.sqlalchemy_reflection import ReflectingDialect

__all__ = ["AsyncSharedDialect", "SharedDialect"]


class _ByQueries(PGDialect):
    """Restores the methods of PostgreSQL's dialect that ReflectingDialect overrides."""

    supports_statement_cache = True

    @cached_property
    def _index_query(self) -> Any:
        """PostgreSQL's int2vector counts the columns of an index from 0; our array counts from 1."""
        def replaced(element: Any, **_options: Any) -> Any:
            is_next = isinstance(element, sql.elements.BinaryExpression) and element.operator is operator.add
            return element.left if is_next and getattr(element.left, "name", "") == "ord" else None

        return sql.visitors.replacement_traverse(super()._index_query, {}, replaced)


for _name in vars(ReflectingDialect):
    if not _name.startswith("__") and hasattr(PGDialect, _name):
        setattr(_ByQueries, _name, getattr_static(PGDialect, _name))


class SharedDialect(_ByQueries, BaseDialect):
    supports_statement_cache = True


class AsyncSharedDialect(_ByQueries, AsyncPhantomDialect):
    supports_statement_cache = True
