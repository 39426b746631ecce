"""The privileges that there are."""

from __future__ import annotations

from phantomdb.query.catalog.objects import Database, Function, Grant, Grantable, Schema, Sequence, Table, Usage, View

# For each kind of object its privileges, with the letters and in the order of PostgreSQL's ACLs.
PRIVILEGES: dict[str, dict[str, str]] = {
    "table": {
        "insert": "a",
        "select": "r",
        "update": "w",
        "delete": "d",
        "truncate": "D",
        "references": "x",
        "trigger": "t",
    },
    "column": {"insert": "a", "select": "r", "update": "w", "references": "x"},
    "sequence": {"select": "r", "update": "w", "usage": "U"},
    "function": {"execute": "X"},
    "schema": {"usage": "U", "create": "C"},
    "database": {"create": "C", "temporary": "T", "connect": "c"},
    "type": {"usage": "U"},
    "language": {"usage": "U"},
}
_CLASSES: dict[type, str] = {
    Table: "table",
    View: "table",
    Sequence: "sequence",
    Function: "function",
    Schema: "schema",
    Database: "database",
}


def class_of(item: Grantable) -> str:
    """Returns the key of the object's kind in PRIVILEGES."""
    if isinstance(item, Usage):
        return "type" if item.id else "language"
    return _CLASSES[type(item)]


def of_owner(item: Grantable, role: str) -> list[Grant]:
    """Returns grants of all privileges on the object. An owner has them until it revokes them from itself."""
    return [Grant(role, privilege) for privilege in PRIVILEGES[class_of(item)]]
