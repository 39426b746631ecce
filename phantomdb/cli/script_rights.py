"""Owners, grants and policies in scripts. pg_dump writes these, but not the roles that they name."""

from __future__ import annotations

import re

_START = r"\s*(?:--[^\n]*\n\s*)*"
RIGHTS = re.compile(_START + r"(GRANT|REVOKE|ALTER\s+DEFAULT\s+PRIVILEGES|CREATE\s+POLICY)\b", re.IGNORECASE)
# How a dump says who owns the objects, or has made the grants, that follow.
OWNER = re.compile(_START + r"((?:RE)?SET\s+SESSION\s+AUTHORIZATION)\b", re.IGNORECASE)
OWNER_TO = re.compile(_START + r"ALTER\b[^;]*\bOWNER\s+TO\b", re.IGNORECASE)


def authorized_in(text: str) -> str | None:
    """Returns the role of SET SESSION AUTHORIZATION; None for RESET or DEFAULT. Raises SyntaxFailure."""
    from phantomdb.frontends.sql.syntax.parse import Statement

    arguments = Statement(text).node["VariableSetStmt"].get("args")
    return arguments[0]["A_Const"]["sval"]["sval"] if arguments else None


def with_grantor(text: str, quoted_role: str) -> str:
    """Adds GRANTED BY to a GRANT of privileges that lacks it. Raises SyntaxFailure."""
    from phantomdb.frontends.sql.syntax.parse import Statement

    grant = Statement(text).node.get("GrantStmt")
    if grant is None or "is_grant" not in grant or "grantor" in grant:
        return text
    return f"{text.rstrip().removesuffix(';')}\nGRANTED BY {quoted_role}"


def grantees_of(text: str) -> list[str]:
    """The roles to which a statement gives objects, privileges or a policy, or from which it takes them. The owner
    "postgres" is left out, since it stands for the admin. Raises SyntaxFailure."""
    from phantomdb.frontends.sql.syntax.parse import Statement

    node = Statement(text).node
    owners = [node["AlterOwnerStmt"]["newowner"]] if "AlterOwnerStmt" in node else []
    for item in node.get("AlterTableStmt", {}).get("cmds", ()):
        if "newowner" in item["AlterTableCmd"]:
            owners.append(item["AlterTableCmd"]["newowner"])
    defaults = node.get("AlterDefaultPrivilegesStmt", {})
    for option in defaults.get("options", ()):
        if option["DefElem"]["defname"] == "roles":
            owners += [item["RoleSpec"] for item in option["DefElem"]["arg"]["List"]["items"]]
    grant = node.get("GrantStmt") or defaults.get("action")
    roles = grant["grantees"] if grant else node.get("CreatePolicyStmt", {}).get("roles", [])
    named = [owner["rolename"] for owner in owners if owner.get("rolename", "postgres") != "postgres"]
    return named + [role["RoleSpec"]["rolename"] for role in roles if "rolename" in role["RoleSpec"]]


def may_be_skipped(text: str) -> bool:
    """Whether the database is no more open without the statement. It is without a restrictive policy."""
    return re.search(r"\bAS\s+RESTRICTIVE\b", text, re.IGNORECASE) is None
