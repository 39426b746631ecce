"""Grants and policies in scripts. pg_dump writes these, but not the roles that they name."""

from __future__ import annotations

import re

_START = r"\s*(?:--[^\n]*\n\s*)*"
RIGHTS = re.compile(_START + r"(GRANT|REVOKE|ALTER\s+DEFAULT\s+PRIVILEGES|CREATE\s+POLICY)\b", re.IGNORECASE)
# How a dump says who owns the objects that follow.
OWNER = re.compile(_START + r"((?:RE)?SET\s+SESSION\s+AUTHORIZATION)\b", re.IGNORECASE)
GRANT_OPTION = re.compile(r"\s+WITH\s+GRANT\s+OPTION(?=\s*;?\s*$)", re.IGNORECASE)


def grantees_of(text: str) -> list[str]:
    """The roles to which a statement gives privileges on objects or a policy, or from which it takes them.
    SyntaxFailure."""
    from phantomdb.frontends.sql.syntax.parse import Statement, part

    kind, node = part(Statement(text).node)
    node = node.get("action", node)
    roles = node.get("roles", ()) if kind == "CreatePolicyStmt" else node.get("grantees", ())
    return [role["RoleSpec"]["rolename"] for role in roles if "rolename" in role["RoleSpec"]]


def may_be_skipped(text: str) -> bool:
    """Whether the database is no more open without the statement. It is without a restrictive policy."""
    return re.search(r"\bAS\s+RESTRICTIVE\b", text, re.IGNORECASE) is None
