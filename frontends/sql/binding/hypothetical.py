"""rank(3) WITHIN GROUP (ORDER BY x): the rank that a value would have among the rows, found by counting.

rank         1 + the rows before it              percent_rank   the share of the rows that are before it
dense_rank   1 + the different rows before it    cume_dist      the share of all rows, it included, not after it
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.frontends.sql.binding.binders import BaseExpressionBinder
from phantomdb.frontends.sql.syntax.parse import Statement, names_of
from phantomdb.query.errors import UndefinedFunction
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import facts

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

HYPOTHETICAL = {"rank", "dense_rank", "percent_rank", "cume_dist"}
_ONE: pg.Node = {"A_Const": {"ival": {"ival": 1}}}


def bind_hypothetical(
    binder: BaseExpressionBinder, name: str, arguments: list[pg.Node], body: pg.FuncCall
) -> plan.Expression:
    """Binds the nodes that the parser would make of an expression with these counts."""
    keys = [item["SortBy"] for item in body["agg_order"]]
    if len(keys) != len(arguments):
        raise UndefinedFunction(
            f"{name} takes as many arguments as ORDER BY has, {len(keys)}", position=body.get("location")
        )
    pairs = list(zip(keys, arguments, strict=True))
    condition = [body["agg_filter"]] if "agg_filter" in body else []
    before = _call("count", {"agg_star": True}, *condition, _before(pairs))
    total = _call("count", {"agg_star": True}, *condition)
    if name == "rank":
        return binder.bind(_operator("+", before, _ONE))
    if name == "dense_rank":
        row: pg.Node = {"RowExpr": {"args": [key["node"] for key in keys], "row_format": "COERCE_EXPLICIT_CALL"}}
        different = _call("count", {"args": [row], "agg_distinct": True}, *condition, _before(pairs))
        return binder.bind(_operator("+", different, _ONE))
    if name == "percent_rank":
        part = _operator(
            "/",
            _as_float(before),
            {
                "A_Expr": {
                    "kind": "AEXPR_NULLIF",
                    "name": [{"String": {"sval": "="}}],
                    "lexpr": total,
                    "rexpr": {"A_Const": {"ival": {}}},
                }
            },
        )
        return binder.bind({"CoalesceExpr": {"args": [part, {"A_Const": {"ival": {}}}]}})
    same = _all(*(_comparison("AEXPR_NOT_DISTINCT", "=", key["node"], value) for key, value in pairs))
    not_after = _call("count", {"agg_star": True}, *condition, _any(_before(pairs), same))
    return binder.bind(_operator("/", _as_float(_operator("+", not_after, _ONE)), _operator("+", total, _ONE)))


def over_collected_rows(binder: BaseExpressionBinder, body: pg.FuncCall) -> pg.Node | None:
    """Returns a call with WITHIN GROUP as a subquery over the arrays of a group's values, if its direct arguments read
    keys of grouping sets; else None. Such a key is NULL in the sets that leave it out, so its value in the rows does
    not do."""
    scope = binder.scope
    if not scope.has_grouping_sets:
        return None
    if not any(facts(value).columns & scope.numbers() for value in binder.bind_all(body.get("args", []))):
        return None
    keys = [item["SortBy"] for item in body["agg_order"]]
    names = [f'"sorted {number}"' for number in range(len(keys))]
    query = Statement(f"SELECT {', '.join(names)} FROM unnest() AS collected ({', '.join(names)})").node["SelectStmt"]
    condition = [body["agg_filter"]] if "agg_filter" in body else []
    arrays = [_call("array_agg", {"args": [key["node"]]}, *condition) for key in keys]
    query["fromClause"][0]["RangeFunction"]["functions"][0]["List"]["items"][0] = _call("unnest", {"args": arrays})
    call = body.copy()
    call.pop("agg_filter", None)
    call["agg_order"] = [
        {"SortBy": key | {"node": target["ResTarget"]["val"]}}
        for key, target in zip(keys, query["targetList"], strict=True)
    ]
    query["targetList"] = [{"ResTarget": {"val": {"FuncCall": call}}}]
    return {"SubLink": {"subLinkType": "EXPR_SUBLINK", "subselect": {"SelectStmt": query}}}


def _before(pairs: list[tuple[pg.SortBy, pg.Node]]) -> pg.Node:
    """Returns whether a row stands before the values."""
    (key, value), *rest = pairs
    using = "".join(names_of(key.get("useOp", []))[-1:])
    is_descending = key["sortby_dir"] == "SORTBY_DESC" or using in (">", "~>~")
    nulls_first = (
        is_descending
        if key["sortby_nulls"] == "SORTBY_NULLS_DEFAULT"
        else (key["sortby_nulls"] == "SORTBY_NULLS_FIRST")
    )
    first, last = (key["node"], value) if nulls_first else (value, key["node"])
    is_before = _any(
        _operator(using or (">" if is_descending else "<"), key["node"], value),
        _all(_null_test("IS_NULL", first), _null_test("IS_NOT_NULL", last)),
    )
    if not rest:
        return is_before
    return _any(is_before, _all(_comparison("AEXPR_NOT_DISTINCT", "=", key["node"], value), _before(rest)))


# -------------------------------------------------------------------- nodes as the parser makes them


def _call(name: str, fields: pg.FuncCall, *conditions: pg.Node) -> pg.Node:
    """Returns a call with these further fields, whose FILTER asks for all the conditions."""
    call: pg.FuncCall = {"funcname": [{"String": {"sval": name}}], "funcformat": "COERCE_EXPLICIT_CALL", **fields}
    if conditions:
        call["agg_filter"] = _all(*conditions)
    return {"FuncCall": call}


def _comparison(kind: pg.A_Expr_Kind, name: str, left: pg.Node, right: pg.Node) -> pg.Node:
    return {"A_Expr": {"kind": kind, "name": [{"String": {"sval": name}}], "lexpr": left, "rexpr": right}}


def _operator(name: str, left: pg.Node, right: pg.Node) -> pg.Node:
    return _comparison("AEXPR_OP", name, left, right)


def _all(*conditions: pg.Node) -> pg.Node:
    return conditions[0] if len(conditions) == 1 else {"BoolExpr": {"boolop": "AND_EXPR", "args": list(conditions)}}


def _any(*conditions: pg.Node) -> pg.Node:
    return {"BoolExpr": {"boolop": "OR_EXPR", "args": list(conditions)}}


def _null_test(kind: pg.NullTestType, value: pg.Node) -> pg.Node:
    return {"NullTest": {"arg": value, "nulltesttype": kind}}


def _as_float(value: pg.Node) -> pg.Node:
    return {"TypeCast": {"arg": value, "typeName": {"names": [{"String": {"sval": "float8"}}], "typemod": -1}}}
