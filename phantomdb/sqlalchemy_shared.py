"""The SQLAlchemy dialects of databases that several programs use.

    phantomdb://host:8643/main        phantomdb:///main?host=a:8643&host=b:8643        phantomdb:///data?shared=true

Their catalog is in another process, so an Inspector asks for it by the queries of SQLAlchemy's PostgreSQL dialect.
"""
from __future__ import annotations

import operator
from functools import cached_property
from inspect import getattr_static
from typing import TYPE_CHECKING, Any
from urllib.parse import quote, urlencode, urlunsplit

from sqlalchemy import sql
from sqlalchemy.dialects.postgresql.base import PGDialect

from phantomdb.sqlalchemy import PhantomDialect
from phantomdb.sqlalchemy_async import AsyncPhantomDialect
from phantomdb.sqlalchemy_reflection import ReflectingDialect

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sqlalchemy.engine import URL

__all__ = ["AsyncSharedDialect", "SharedDialect", "is_shared"]


# URL options for the client (client/servers.py) rather than for dbapi.connect().
_OF_CLIENTS = "server", "read", "max_staleness_s"


def is_shared(url: URL) -> bool:
    return bool(url.host or "host" in url.query) or str(url.query.get("shared", "")).lower() in (
        "1", "true", "yes", "on")


def address_of(url: URL) -> tuple[str | None, dict[str, str | tuple[str, ...]]]:
    """(the address of the servers, or None for a folder; the other options). Several hosts are written as in
    PostgreSQL's dialects: phantomdb://KEY@/main?host=a:8643&host=b:8643."""
    query = dict(url.query)
    hosts = query.pop("host", ())
    named = [hosts] if isinstance(hosts, str) else list(hosts)
    if url.host:
        host = f"[{url.host}]" if ":" in url.host else url.host
        named.insert(0, host if url.port is None else f"{host}:{url.port}")
    if not named:
        return None, query
    options = [(name, value) for name in _OF_CLIENTS if name in query for value in _each(query.pop(name))]
    user = "" if url.username is None else f"{quote(url.username, safe='')}@"
    return urlunsplit(("phantomdb", user + ",".join(named), url.database or "", urlencode(options), "")), query


def _each(value: str | Sequence[str]) -> Sequence[str]:
    return [value] if isinstance(value, str) else value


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


class SharedDialect(_ByQueries, PhantomDialect):
    supports_statement_cache = True


class AsyncSharedDialect(_ByQueries, AsyncPhantomDialect):
    supports_statement_cache = True
