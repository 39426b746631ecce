"""The SQLAlchemy 2 dialect: PostgreSQL's, over phantomdb.dbapi.

    engine = create_engine("phantomdb:///data")              a folder, relative
    engine = create_engine("phantomdb:////var/lib/data?durability=none&memtable_bytes=33554432")
    engine = create_engine("phantomdb:///:memory:")          without files, of this engine alone
    engine = create_engine("phantomdb://", connect_args={"database": db})       one from phantomdb.open()
    engine = create_async_engine("phantomdb:///data")        for asyncio: awaited.py

The query of the URL has the options of phantomdb.open(), and `name` and `isolation` of phantomdb.dbapi.connect().
The database is closed with the last connection: engine.dispose().

This module chooses the dialect for a URL. base.py has what all of them share.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.sqlalchemy.base import BaseDialect

if TYPE_CHECKING:
    from sqlalchemy.engine import URL, Dialect

__all__ = ["PhantomDialect"]


class PhantomDialect(BaseDialect):
    """The dialect that is registered in the entry point group sqlalchemy.dialects."""

    supports_statement_cache = True

    @classmethod
    def get_dialect_cls(cls, url: URL) -> type[Dialect]:
        from phantomdb.sqlalchemy.shared import SharedDialect

        return SharedDialect if _is_shared(url) else cls

    @classmethod
    def get_async_dialect_cls(cls, url: URL) -> type[Dialect]:
        from phantomdb.sqlalchemy.awaited import AsyncPhantomDialect
        from phantomdb.sqlalchemy.shared import AsyncSharedDialect

        return AsyncSharedDialect if _is_shared(url) else AsyncPhantomDialect


def _is_shared(url: URL) -> bool:
    return bool(url.host or "host" in url.query) or str(url.query.get("shared", "")).lower() in (
        "1",
        "true",
        "yes",
        "on",
    )
