"""SEARCH and CYCLE after a recursive query of WITH: columns that say on which path the query reached a row.

    r AS (SELECT id FROM t WHERE id = 1 UNION ALL SELECT t.id FROM t JOIN r ON t.parent = r.id)
        SEARCH DEPTH FIRST BY id SET place          place: the ids on the way to the row, an array
        CYCLE id SET is_cycle USING path            the query ends at a row that is on its own path

A query that adds the columns wraps each part of the recursive one. With several columns, or BREADTH FIRST, the items of
a path are JSON arrays, where PostgreSQL has records: both sort in the same order."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.binding.output_names import output_name
from phantomdb.frontends.sql.syntax.parse import Statement, names_of
from phantomdb.query.errors import FeatureNotSupported, SyntaxFailure
from phantomdb.query.functions.text.quoting import quote_ident

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_OLD = "before "  # prefix of the columns of the previous row on the path


def with_search_columns(item: pg.CommonTableExpr) -> pg.CommonTableExpr:
    """Returns a CommonTableExpr without the clauses, whose query computes their columns. May raise SyntaxFailure or
    FeatureNotSupported."""
    body = item["ctequery"]["SelectStmt"]
    names = _column_names(item, body["larg"])
    first, following, ends = dict[str, str](), dict[str, str](), ""
    if "search_clause" in item:
        search = item["search_clause"]
        by, sequence = _named(search["search_col_list"], names, search.get("location")), search["search_seq_column"]
        old = quote_ident(_OLD + sequence)
        if search.get("search_breadth_first"):
            first[sequence] = f"jsonb_build_array(0, {', '.join(by)})"
            following[sequence] = f"jsonb_build_array(({old} ->> 0)::int + 1, {', '.join(by)})"
        else:
            first[sequence], following[sequence] = f"ARRAY[{_item(by)}]", f"{old} || {_item(by)}"
    if "cycle_clause" in item:
        cycle = item["cycle_clause"]
        by, mark = _named(cycle["cycle_col_list"], names, cycle.get("location")), cycle["cycle_mark_column"]
        path = cycle["cycle_path_column"]
        old = quote_ident(_OLD + path)
        yes, no = _constant(cycle["cycle_mark_value"]), _constant(cycle["cycle_mark_default"])
        first |= {mark: no, path: f"ARRAY[{_item(by)}]"}
        following |= {
            mark: f"CASE WHEN {_item(by)} = ANY ({old}) THEN {yes} ELSE {no} END",
            path: f"{old} || {_item(by)}",
        }
        ends = f"{{r}}.{quote_ident(mark)} IS DISTINCT FROM {yes}"
    if taken := [name for name in first if name in names]:
        raise SyntaxFailure(
            f'column name "{taken[0]}" already used in WITH query column list', position=item.get("location")
        )
    shown = ", ".join(map(quote_ident, names))
    left = _parsed(f"SELECT {shown}, {_targets(first)} FROM (SELECT 1) AS part ({shown})")
    left["fromClause"][0]["RangeSubselect"]["subquery"] = {"SelectStmt": body["larg"]}
    olds = ", ".join(quote_ident(_OLD + name) for name in first)
    right = _parsed(f"SELECT {shown}, {_targets(following)} FROM (SELECT 1) AS part ({shown}, {olds})")
    right["fromClause"][0]["RangeSubselect"]["subquery"] = {
        "SelectStmt": _with_columns_before(body["rarg"], item["ctename"], list(first), ends, item.get("location"))
    }
    table = item.copy()
    table.pop("search_clause", None)
    table.pop("cycle_clause", None)
    if "aliascolnames" in item:
        added: list[pg.Node] = [{"String": {"sval": name}} for name in first]
        table["aliascolnames"] = item["aliascolnames"] + added
    return {**table, "ctequery": {"SelectStmt": {**body, "larg": left, "rarg": right}}}


def _column_names(item: pg.CommonTableExpr, query: pg.SelectStmt) -> list[str]:
    while "larg" in query:
        query = query["larg"]
    names = []
    for target in query.get("targetList", ()):
        body = target["ResTarget"]
        if "A_Star" in str(body["val"].get("ColumnRef", "")):
            raise FeatureNotSupported("SEARCH and CYCLE of SELECT *; name the columns", position=item.get("location"))
        names.append(body["name"] if "name" in body else output_name(body["val"]))
    count = len(query["valuesLists"][0]["List"]["items"]) if "valuesLists" in query else 0
    names += [f"column{number}" for number in range(1, count + 1)]
    aliases = names_of(item.get("aliascolnames", []))
    return [*aliases, *names[len(aliases) :]]


def _named(listed: list[pg.Node], names: Sequence[str], position: int | None) -> list[str]:
    columns = names_of(listed)
    for name in columns:
        if name not in names:
            raise SyntaxFailure(f'column "{name}" not in WITH query column list', position=position)
    return [quote_ident(name) for name in columns]


def _item(columns: list[str]) -> str:
    return columns[0] if len(columns) == 1 else f"jsonb_build_array({', '.join(columns)})"


def _constant(node: pg.Node) -> str:
    """Returns the text of a constant; PostgreSQL takes nothing else."""
    value = node.get("TypeCast", {}).get("arg", node).get("A_Const", {})
    if "boolval" in value:
        return str(value["boolval"].get("boolval", False))
    if "sval" in value:
        text = value["sval"].get("sval", "")
        return "'" + text.replace("'", "''") + "'"
    if "ival" in value:
        return str(value["ival"].get("ival", 0))
    raise FeatureNotSupported("marks of CYCLE are booleans, texts or whole numbers")


def _targets(columns: dict[str, str]) -> str:
    return ", ".join(f"{value} AS {quote_ident(name)}" for name, value in columns.items())


def _parsed(text: str) -> pg.SelectStmt:
    return Statement(text).node["SelectStmt"]


def _with_columns_before(
    query: pg.SelectStmt, name: str, columns: list[str], ends: str, position: int | None
) -> pg.SelectStmt:
    """Returns the recursive part, with the added columns of the previous row."""
    alias = _alias_of(query.get("fromClause", []), name)
    is_hidden = any(one["CommonTableExpr"]["ctename"] == name for one in query.get("withClause", {}).get("ctes", ()))
    if alias is None or is_hidden or "groupClause" in query or "distinctClause" in query:
        raise FeatureNotSupported("SEARCH and CYCLE where the recursive part is not a plain SELECT", position=position)
    added = ", ".join(f"{quote_ident(alias)}.{quote_ident(column)}" for column in columns)
    condition = f" WHERE {ends.format(r=quote_ident(alias))}" if ends else ""
    more = _parsed(f"SELECT {added}{condition}")
    extended: pg.SelectStmt = {**query, "targetList": [*query["targetList"], *more["targetList"]]}
    if ends:
        parts = [part for part in (query.get("whereClause"), more["whereClause"]) if part is not None]
        extended["whereClause"] = parts[0] if len(parts) == 1 else {"BoolExpr": {"boolop": "AND_EXPR", "args": parts}}
    return extended


def _alias_of(items: list[pg.Node], name: str) -> str | None:
    """Returns the alias of the recursive query in its own FROM."""
    for item in items:
        if "RangeVar" in item and item["RangeVar"]["relname"] == name and "schemaname" not in item["RangeVar"]:
            return item["RangeVar"].get("alias", {}).get("aliasname", name)
        if "JoinExpr" in item and (alias := _alias_of([item["JoinExpr"]["larg"], item["JoinExpr"]["rarg"]], name)):
            return alias
    return None
