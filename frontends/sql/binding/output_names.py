"""The names that columns of a result have when the query gives them none: PostgreSQL's rules."""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.frontends.sql.syntax.parse import kind_of, names_of, text_of

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

UNNAMED = "?column?"
_FIXED = {"GroupingFunc": "grouping", "A_ArrayExpr": "array", "RowExpr": "row", "CoalesceExpr": "coalesce"}
_SUBQUERIES = {"EXISTS_SUBLINK": "exists", "ARRAY_SUBLINK": "array"}


def output_name(node: pg.Node) -> str:
    return _name(node)[0] or UNNAMED


def _name(node: pg.Node) -> tuple[str, bool]:
    """Returns (name or "", whether it stays below a cast or a CASE)."""
    if "ColumnRef" in node:
        names = [name for name in names_of(node["ColumnRef"]["fields"]) if name != "*"]
        return (names[-1], True) if names else ("", False)
    if "A_Indirection" in node:
        fields = [text_of(item) for item in node["A_Indirection"]["indirection"] if "String" in item]
        return (fields[-1], True) if fields else _name(node["A_Indirection"]["arg"])
    if "FuncCall" in node:
        return names_of(node["FuncCall"]["funcname"])[-1], True
    if "A_Expr" in node and node["A_Expr"]["kind"] == "AEXPR_NULLIF":
        return "nullif", True
    if "MinMaxExpr" in node:
        return node["MinMaxExpr"]["op"].removeprefix("IS_").lower(), True
    if "SQLValueFunction" in node:
        return node["SQLValueFunction"]["op"].removeprefix("SVFOP_").removesuffix("_N").lower(), True
    if "CollateClause" in node:
        return _name(node["CollateClause"]["arg"])
    if "TypeCast" in node:
        name, is_strong = _name(node["TypeCast"]["arg"])
        return (name, True) if is_strong else (names_of(node["TypeCast"]["typeName"]["names"])[-1], False)
    if "CaseExpr" in node:
        default = node["CaseExpr"].get("defresult")
        name, is_strong = ("", False) if default is None else _name(default)
        return (name, True) if is_strong else ("case", False)
    if "SubLink" in node:
        return _name_of_subquery(node["SubLink"])
    name = _FIXED.get(kind_of(node), "")
    return name, bool(name)


def _name_of_subquery(link: pg.SubLink) -> tuple[str, bool]:
    if link["subLinkType"] != "EXPR_SUBLINK":
        name = _SUBQUERIES.get(link["subLinkType"], "")
        return name, bool(name)
    query = link["subselect"]["SelectStmt"]
    while "larg" in query:
        query = query["larg"]
    if len(query.get("targetList", ())) != 1:
        return "", False
    target = query["targetList"][0]["ResTarget"]
    return (target["name"], True) if "name" in target else _name(target["val"])
