"""Functions by which a session reaches others (core/query/backends.py)."""
from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.core.query import backends, context
from phantomdb.core.query.errors import FeatureNotSupported
from phantomdb.core.query.functions.numbers import scalar
from phantomdb.core.query.functions.registry import FunctionKind, Overload, Volatility, register
from phantomdb.core.values import BIGINT, BOOL, INT, TEXT, VOID

if TYPE_CHECKING:
    from phantomdb.core.query.session_state import SessionState
    from phantomdb.core.tables.rows import RowTransaction


def _caller() -> tuple[SessionState, RowTransaction]:
    caller = context.current().caller
    if caller is None:
        raise FeatureNotSupported("this function needs a session")
    return caller


def _notify(channel: str | None, payload: str | None) -> str:
    backends.notify(*_caller(), channel or "", payload or "")
    return ""


scalar("pg_notify", (TEXT, TEXT), VOID, _notify, None, "sends a notification when the transaction commits",
       volatility=Volatility.VOLATILE, is_strict=False)
scalar("pg_cancel_backend", (INT,), BOOL, lambda number: backends.signal(_caller()[0], number, ends=False), None,
       "cancels the statement of a PostgreSQL client of this server", volatility=Volatility.VOLATILE)
scalar("pg_terminate_backend", (INT, BIGINT), BOOL,
       lambda number, _timeout=0: backends.signal(_caller()[0], number, ends=True), None,
       "ends the connection of a PostgreSQL client of this server", volatility=Volatility.VOLATILE, optional=1)
register(Overload("pg_listening_channels", FunctionKind.TABLE, (), TEXT, lambda: sorted(_caller()[0].channels), None,
                  summary="the channels of the session's LISTEN", volatility=Volatility.VOLATILE))
