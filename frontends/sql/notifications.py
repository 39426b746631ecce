"""LISTEN, UNLISTEN and NOTIFY."""
from __future__ import annotations

from phantomdb.core.query import backends
from phantomdb.core.query.result import Result
from phantomdb.frontends.sql.base_session import BaseSqlSession
from phantomdb.frontends.sql.parse import Statement, part


def run(sql: BaseSqlSession, statement: Statement) -> Result:
    """InvalidParameterValue, InsufficientPrivilege, FeatureNotSupported."""
    session, (kind, node) = sql.session, part(statement.node)
    channel = node.get("conditionname")
    if kind == "NotifyStmt":
        session.run(lambda rows: backends.notify(session, rows, node["conditionname"], node.get("payload", "")),
                    writes=False)
    elif kind == "ListenStmt":
        backends.listen(session, node["conditionname"])
    else:
        backends.unlisten(session, channel)
    return Result(tag=kind.removesuffix("Stmt").upper())
