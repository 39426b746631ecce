"""LISTEN, UNLISTEN and NOTIFY."""

from __future__ import annotations

from phantomdb.core.notifications.sessions import listen, notify, unlisten
from phantomdb.core.query.result import Result
from phantomdb.frontends.sql.base_session import BaseSqlSession
from phantomdb.frontends.sql.syntax.parse import Statement, part


def run(sql: BaseSqlSession, statement: Statement) -> Result:
    """Raises InvalidParameterValue for a bad channel or payload, InsufficientPrivilege if the role may not, and
    FeatureNotSupported if the session cannot listen."""
    session, (kind, node) = sql.session, part(statement.node)
    channel = node.get("conditionname")
    if kind == "NotifyStmt":
        session.run(lambda rows: notify(session, rows, node["conditionname"], node.get("payload", "")), writes=False)
    elif kind == "ListenStmt":
        listen(session, node["conditionname"])
    else:
        unlisten(session, channel)
    return Result(tag=kind.removesuffix("Stmt").upper())
