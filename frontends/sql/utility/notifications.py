"""LISTEN, UNLISTEN and NOTIFY."""
from __future__ import annotations

from phantomdb.core.notifications import sessions
from phantomdb.core.query.result import Result
from phantomdb.frontends.sql.base_session import BaseSqlSession
from phantomdb.frontends.sql.syntax.parse import Statement, part


def run(sql: BaseSqlSession, statement: Statement) -> Result:
    """InvalidParameterValue, InsufficientPrivilege, FeatureNotSupported."""
    session, (kind, node) = sql.session, part(statement.node)
    channel = node.get("conditionname")
    if kind == "NotifyStmt":
        session.run(lambda rows: sessions.notify(session, rows, node["conditionname"], node.get("payload", "")),
                    writes=False)
    elif kind == "ListenStmt":
        sessions.listen(session, node["conditionname"])
    else:
        sessions.unlisten(session, channel)
    return Result(tag=kind.removesuffix("Stmt").upper())
