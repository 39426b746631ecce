"""LISTEN, UNLISTEN and NOTIFY."""

from __future__ import annotations

from phantomdb.frontends.sql.base_session import BaseSqlSession
from phantomdb.frontends.sql.syntax.parse import Statement
from phantomdb.query.execution.notifications import listen, notify, unlisten
from phantomdb.query.result import Result


def run(sql: BaseSqlSession, statement: Statement) -> Result:
    """Raises InvalidParameterValue for a bad channel or payload, InsufficientPrivilege if the role may not, and
    FeatureNotSupported if the session cannot listen."""
    session, node = sql.session, statement.node
    if "NotifyStmt" in node:
        channel, payload = node["NotifyStmt"]["conditionname"], node["NotifyStmt"].get("payload", "")
        session.run_statement(lambda rows: notify(session, rows, channel, payload), writes=False)
    elif "ListenStmt" in node:
        listen(session, node["ListenStmt"]["conditionname"])
    else:
        unlisten(session, node["UnlistenStmt"].get("conditionname"))
    return Result(tag=statement.kind.removesuffix("Stmt").upper())
