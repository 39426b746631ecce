"""The names that columns of a result have when the query gives them none: PostgreSQL's rules."""

from __future__ import annotations

from phantomdb.frontends.sql.binding.datatypes import name_of_type
from phantomdb.frontends.sql.syntax.parse import Node, names_of, part, text_of

UNNAMED = "?column?"
_FIXED = {"GroupingFunc": "grouping", "A_ArrayExpr": "array", "RowExpr": "row", "CoalesceExpr": "coalesce"}
_SUBQUERIES = {"EXISTS_SUBLINK": "exists", "ARRAY_SUBLINK": "array"}


def output_name(node: Node) -> str:
    return _name(node)[0] or UNNAMED


def _name(node: Node) -> tuple[str, bool]:
    """(name or "", whether it stays below a cast or a CASE)."""
    kind, body = part(node)
    if kind == "ColumnRef":
        return [name for name in names_of(body["fields"]) if name != "*"][-1], True
    if kind == "A_Indirection":
        fields = [text_of(item) for item in body["indirection"] if "String" in item]
        return (fields[-1], True) if fields else _name(body["arg"])
    if kind == "FuncCall":
        return names_of(body["funcname"])[-1], True
    if kind == "A_Expr" and body["kind"] == "AEXPR_NULLIF":
        return "nullif", True
    if kind == "MinMaxExpr":
        return body["op"].removeprefix("IS_").lower(), True
    if kind == "SQLValueFunction":
        return body["op"].removeprefix("SVFOP_").removesuffix("_N").lower(), True
    if kind == "CollateClause":
        return _name(body["arg"])
    if kind == "TypeCast":
        name, is_strong = _name(body["arg"])
        return (name, True) if is_strong else (name_of_type(body["typeName"]), False)
    if kind == "CaseExpr":
        name, is_strong = _name(body["defresult"]) if "defresult" in body else ("", False)
        return (name, True) if is_strong else ("case", False)
    if kind == "SubLink":
        if body["subLinkType"] == "EXPR_SUBLINK":
            query = body["subselect"]["SelectStmt"]
            while "larg" in query:
                query = query["larg"]
            if len(query.get("targetList", ())) != 1:
                return "", False
            target = query["targetList"][0]["ResTarget"]
            return (target["name"], True) if "name" in target else _name(target["val"])
        name = _SUBQUERIES.get(body["subLinkType"], "")
        return name, bool(name)
    name = _FIXED.get(kind, "")
    return name, bool(name)
