"""pg_show_all_settings(), which pgAdmin calls in place of the view pg_settings."""

from __future__ import annotations

from phantomdb.frontends.sql import system
from phantomdb.frontends.sql.system import lookup
from phantomdb.query import context
from phantomdb.query.functions.registry import FunctionKind, Overload, Volatility, register
from phantomdb.query.values import TEXT

_SETTINGS = system.all_tables()["pg_catalog.pg_settings"]

register(
    Overload(
        "pg_show_all_settings",
        FunctionKind.TABLE,
        (),
        TEXT,
        lambda: _SETTINGS.rows(system.VirtualContext(lookup.catalog(), context.current().database)),
        volatility=Volatility.STABLE,
        summary="the rows of pg_settings",
        columns=_SETTINGS.columns,
    )
)
