"""Functions by which a session reaches others (query/notifications/, query/activity/)."""

from __future__ import annotations

from typing import TYPE_CHECKING, cast

from phantomdb.query import context
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.execution import notifications
from phantomdb.query.functions.registry import FunctionKind, Overload, Volatility, register, scalar
from phantomdb.query.roles import Role
from phantomdb.query.values import BIGINT, BOOL, INT, OID, TEXT, TIMESTAMPTZ, VOID, array

if TYPE_CHECKING:
    from phantomdb.frontends.sql.system.activity import Viewer
    from phantomdb.query.execution.session_state import SessionState
    from phantomdb.query.tables.rows import RowTransaction


def _caller() -> tuple[SessionState, RowTransaction]:
    caller = context.caller()
    if caller is None:
        raise FeatureNotSupported("this function needs a session")
    return caller


def _notify(channel: str | None, payload: str | None) -> str:
    notifications.notify(*_caller(), channel or "", payload or "")
    return ""


def _viewer() -> Viewer:
    from phantomdb.frontends.sql.system.activity import Viewer

    session, rows = _caller()
    return Viewer(session, rows.catalog)


def _export_snapshot() -> str:
    from phantomdb.query.sessions.snapshots import export_snapshot

    return export_snapshot(*_caller())


def _temporary_files(_tablespace: int = 0) -> list[tuple[str, int, None]]:
    """The files have no names, so each holder's count as one."""
    _caller()[0].identity.require(Role.ADMIN, "list temporary files")
    holders = [row for row in _viewer().memory() if row["holder"] not in ("process", "rows")]
    return [(str(row["holder"]), size, None) for row in holders if (size := cast("int", row["temporary_bytes"]))]


def _reset() -> str:
    _viewer().reset()
    return ""


def _reset_counts() -> str:
    _viewer().reset_counts()
    return ""


scalar(
    "pg_notify",
    (TEXT, TEXT),
    VOID,
    _notify,
    None,
    "sends a notification when the transaction commits",
    volatility=Volatility.VOLATILE,
    is_harmless=True,
    is_strict=False,
    needs_rows_if_volatile=True,
)
scalar(
    "pg_cancel_backend",
    (INT,),
    BOOL,
    lambda pid: _viewer().signal(pid, ends=False),
    None,
    "cancels the statement of a session",
    volatility=Volatility.VOLATILE,
)
scalar(
    "pg_terminate_backend",
    (INT, BIGINT),
    BOOL,
    lambda pid, timeout_ms=0: _viewer().signal(pid, ends=True, timeout_ms=timeout_ms),
    None,
    "ends the statement, the transaction and the locks of a session",
    volatility=Volatility.VOLATILE,
    optional=1,
)
scalar(
    "pg_blocking_pids",
    (INT,),
    array(INT),
    lambda pid: _viewer().blocking(pid),
    None,
    "the sessions for whose lock a session waits",
    volatility=Volatility.VOLATILE,
    is_harmless=True,
)
scalar(
    "pg_export_snapshot",
    (),
    TEXT,
    _export_snapshot,
    None,
    "an identifier of the transaction's snapshot, for SET TRANSACTION SNAPSHOT in other sessions",
    volatility=Volatility.VOLATILE,
    needs_rows_if_volatile=True,
)
scalar("pg_stat_statements_reset", (), VOID, _reset, None, "empties pg_stat_statements", volatility=Volatility.VOLATILE)
scalar("pg_stat_reset", (), VOID, _reset_counts, None, "zeroes the database's counters", volatility=Volatility.VOLATILE)
for _name, _summary in (
    ("pg_stat_clear_snapshot", "does nothing, since each statement reads the counters anew"),
    ("pg_stat_force_next_flush", "does nothing, since counts show at once"),
):
    scalar(_name, (), VOID, lambda: "", None, _summary, volatility=Volatility.VOLATILE, is_harmless=True)
register(
    Overload(
        "pg_listening_channels",
        FunctionKind.TABLE,
        (),
        TEXT,
        lambda: sorted(_caller()[0].settings.channels),
        None,
        summary="the channels of the session's LISTEN",
        volatility=Volatility.VOLATILE,
        is_harmless=True,
    )
)
register(
    Overload(
        "pg_ls_tmpdir",
        FunctionKind.TABLE,
        (OID,),
        TEXT,
        _temporary_files,
        optional=1,
        summary="a row for each sort, join or the like of this process that has spilled to disk",
        columns=(("name", TEXT), ("size", BIGINT), ("modification", TIMESTAMPTZ)),
        volatility=Volatility.VOLATILE,
    )
)
