"""Finds the constants of a statement that parameters can replace without a change of its meaning (syntax/lifting.py).

    plain    WHERE id = 5                    compared, inserted or assigned as it stands, or in the rows of a source
    nested   WHERE id = ANY (ARRAY[5, 6])    part of such a value, or of a SELECT list

Beside a column, as in `doc ->> 'name'`, a constant stays unless it is assigned or part of arithmetic: an index may have
that expression. It also stays where its value chooses an index, or two clauses must have the same expression.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from typing import TYPE_CHECKING

from phantomdb.frontends.sql import _ext as sql_text
from phantomdb.frontends.sql.binding.datatypes import type_named, type_of
from phantomdb.frontends.sql.syntax.lifting import Liftable
from phantomdb.frontends.sql.syntax.parse import Statement, change_in, names_of, nodes_in
from phantomdb.query.catalog.objects import Function, Index, Schema, Table, View
from phantomdb.query.errors import QueryError
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.values import BIGINT, OID, TEXT, Kind, Type
from phantomdb.query.values.casts import Caster, caster

if TYPE_CHECKING:
    from phantomdb.frontends.sql.binding.names import Names
    from phantomdb.frontends.sql.syntax import pg_nodes as pg
    from phantomdb.query.catalog.catalog import Catalog

_COMPARISONS = {"=", "<>", "<", "<=", ">", ">="}
_COMPARED = {"AEXPR_IN", "AEXPR_BETWEEN", "AEXPR_NOT_BETWEEN", "AEXPR_LIKE", "AEXPR_ILIKE"}
_QUANTIFIED = {"AEXPR_OP_ANY", "AEXPR_OP_ALL"}
_SEARCHING = {*_QUANTIFIED, "AEXPR_DISTINCT", "AEXPR_NOT_DISTINCT"}
_SEARCHES = {"@@", "&&", "?", "?|", "?&", "<->", "<=>", "<#>", "<+>", "<@>"}
_CONTAINMENTS = {"@>", "<@"}
_MATCHES = {"~", "~*", "!~", "!~*"}  # SIMILAR TO has these names, too
_ARITHMETIC = {"+", "-", "*", "/"}
_CONSTANTS = ("ival", "fval", "sval")
# The type, the value or the estimated rows of these depend on how an argument is written.
_OF_CONSTANTS = frozenset(
    "array_fill generate_series json_object jsonb_object pg_collation_for pg_typeof round trunc".split()
)
_OF_WORD = re.compile(rb"[\w$\x80-\xff]")  # in LIKE'a%', a parameter would become part of the word


def liftable(statement: Statement, names: Names) -> Liftable:
    """Finds the constants that may become parameters."""
    if not statement.is_plain or set(statement.parameters) != set(range(len(statement.parameters))):
        return Liftable()
    change = change_in(statement.node)
    finder = _Finder(names, _tables(statement.node, names), shows_types=change is None or "returningList" in change)
    data = statement.text.encode()
    numbers = {
        start: number
        for number, (start, stop) in enumerate(sql_text.constants(statement.text))
        if not (_OF_WORD.match(data, start - 1) or _OF_WORD.match(data, stop))
    }

    def numbered(constants: Iterable[pg.A_Const]) -> frozenset[int]:
        return frozenset([numbers[at] for constant in constants if (at := constant.get("location", 0)) in numbers])

    try:
        finder.statement(statement.node)
        types = {
            number: type_of(cast["typeName"], names, tests_elements=True)
            for node in nodes_in(statement.node)
            if (cast := node.get("TypeCast")) is not None and _is_quoted(cast["arg"])
            for number in numbered(_constants([node]))
        }
    except (QueryError, RecursionError):  # binding raises it again
        return Liftable()
    plain = numbered(finder.plain)
    nested = frozenset[int]() if statement.is_select_into else numbered(finder.nested) - plain
    return Liftable(
        plain | nested,
        len(statement.parameters),
        arrays=numbered(_constants(_arrays(statement.node))),
        nested=nested,
        shown=numbered(finder.shown),
        readers={number: _reader(type_) for number, type_ in types.items() if type_ != TEXT},
        intervals=frozenset([number for number, type_ in types.items() if type_.innermost.kind is Kind.INTERVAL]),
        inserted=numbered(finder.inserted),
    )


def _reader(type_: Type) -> Caster:
    """Returns a function that raises unless a text can be the parameter of a cast to the type."""
    return _read_oid if type_.name == OID.name else caster(TEXT, type_, True)


def _read_oid(text: str) -> int:
    """Refuses a negative oid, too."""
    number: int = OID.data_type.narrow(caster(TEXT, BIGINT, True)(text), BIGINT)
    return number


def changes_liftable(before: Catalog, after: Catalog) -> bool:
    """Whether a definition may have changed which constants can become parameters."""
    numbers = after.objects.differences(before.objects)
    return any(
        _decides_constants(item) for catalog in (before, after) for item in _reached(catalog, numbers)
    ) or _indexed_by_name(before, numbers) != _indexed_by_name(after, numbers)


def _indexed_by_name(catalog: Catalog, numbers: Iterable[int]) -> set[tuple[int, str, str]]:
    """Returns (schema, relation, column) for what _indexed() finds behind each of the relations among the ids."""
    relations = [item for item in map(catalog.get, numbers) if isinstance(item, Table | View)]
    return {(item.schema, item.name, column) for item in relations for column in _indexed(_reached(catalog, [item.id]))}


def _decides_constants(item: object) -> bool:
    if isinstance(item, Table):
        return item.is_flexible or any(index.predicate is not None or _is_of_parts(index) for index in item.indexes)
    return isinstance(item, Function | Schema)


def _tables(tree: pg.Node, names: Names) -> list[Table]:
    """Returns the tables that the statement names, also through views. A user's function in FROM may be inlined, and
    then stands for all tables of the search path."""
    catalog, path = names.catalog, names.path()
    named: list[int] = []
    for node in nodes_in(tree):
        if (name := change["relation"] if (change := change_in(node)) else node.get("RangeVar")) is not None:
            schema = catalog.schema(names.database.id, name.get("schemaname", ""))
            if (relation := catalog.find(path if schema is None else [schema.id], name["relname"])) is not None:
                named.append(relation.id)
        elif "RangeFunction" in node and any(_is_routine(inner, names) for inner in nodes_in(node)):
            named += [table.id for number in path for table in catalog.tables(number)]
    return [item for item in _reached(catalog, named) if isinstance(item, Table)]


def _reached(catalog: Catalog, numbers: Iterable[int]) -> list[object]:
    """Returns the objects with these ids, and all that the views among them read."""
    waiting, found = list(numbers), dict[int, object]()
    while waiting:
        if (number := waiting.pop()) not in found:
            found[number] = item = catalog.get(number)
            waiting += item.depends_on if isinstance(item, View) else ()
    return list(found.values())


def _indexed(items: Iterable[object]) -> set[str]:
    """Returns the columns, of the tables among the items, beside which an index may need a constant: those in its
    expressions or its predicate, and the texts in keys, whose range a regular expression such as '^abc' gives."""
    found = set[str]()
    for table in [item for item in items if isinstance(item, Table)]:
        parts = [part for index in table.indexes for part in index.columns]
        keys = {*table.key_columns, *[part.column for part in parts]}
        found.update([column.name for column in table.columns if column.id in keys and column.type.kind is Kind.TEXT])
        stored = [*[part.expression for part in parts], *[index.predicate for index in table.indexes]]
        bound = tuple([expression.bound for expression in stored if expression is not None])
        found.update([part.name for part in walk(bound) if isinstance(part, plan.Column)])
    return found


class _Finder:
    """Gathers the liftable constants of a statement that may read `tables`. `shows_types`: the statement has a result.
    `shown`: the constants whose types may decide those of that result, or the digits of a computation."""

    def __init__(self, names: Names, tables: Sequence[Table], shows_types: bool) -> None:
        self.plain: list[pg.A_Const] = []
        self.nested: list[pg.A_Const] = []
        self.shown: list[pg.A_Const] = []
        self.inserted: list[pg.A_Const] = []
        self._names, self._tables, self._shows_types = names, tables, shows_types
        indexes = [index for table in tables for index in table.indexes]
        predicates = tuple([index.predicate.bound for index in indexes if index.predicate is not None])
        # what these columns are compared with decides whether a partial index serves
        self._fixed = {part.name for part in walk(predicates) if isinstance(part, plan.Column)}

    # ---------------------------------------------------------------- statements and clauses

    def statement(self, node: pg.Node) -> None:
        if "SelectStmt" in node:
            self._query(node["SelectStmt"])
        elif "CallStmt" in node:
            self._value({"FuncCall": node["CallStmt"]["funccall"]}, is_shown=False)
        elif "ExecuteStmt" in node:
            for argument in node["ExecuteStmt"].get("params", ()):
                self._value(argument, is_shown=False)
        elif (body := change_in(node)) is not None:
            if (source := body.get("selectStmt")) is not None:
                for row in source["SelectStmt"].get("valuesLists", ()):
                    self.inserted += _constants(row["List"]["items"])
                before, self._shows_types = self._shows_types, False  # RETURNING shows the types of the table
                self._inner(source)
                self._shows_types = before
            if (merged := body.get("sourceRelation")) is not None:
                self._source(merged)
            self._assignments(body.get("targetList", ()))
            if (conflict := body.get("onConflictClause")) is not None:
                self._assignments(conflict.get("targetList", ()))
                self._tests(conflict.get("whereClause"))
            self._rows(body)
        if "MergeStmt" in node:
            self._merge(node["MergeStmt"])

    def _merge(self, body: pg.MergeStmt) -> None:
        self._tests(body["joinCondition"])
        for action in [clause["MergeWhenClause"] for clause in body["mergeWhenClauses"]]:
            self._tests(action.get("condition"))
            if action["commandType"] == "CMD_UPDATE":
                self._assignments(action["targetList"])
            for value in action.get("values", ()):
                self._value(value, is_shown=False)

    def _inner(self, node: pg.Node) -> None:
        """Of a statement that gives its rows to another one."""
        self.statement(node)
        if "SelectStmt" in node:
            self.plain += self._taken(_cells(node["SelectStmt"]), is_shown=self._shows_types)

    def _taken(self, nodes: Iterable[pg.Node], *, is_shown: bool) -> list[pg.A_Const]:
        constants = list(_constants(nodes))
        if is_shown:
            self.shown += constants
        return constants

    def _query(self, body: pg.SelectStmt) -> None:
        if "larg" in body:
            self._query(body["larg"])
            self._query(body["rarg"])
        elif "limitOffset" in body:
            self.plain += _constants([body["limitOffset"]])
        if not _is_matched(body):
            items = [target["ResTarget"]["val"] for target in body.get("targetList", ())]
            for item in (*items, *[cell for row in body.get("valuesLists", ()) for cell in row["List"]["items"]]):
                self._operand(item, is_shown=self._shows_types)
            for key in body.get("sortClause", ()):
                self._tests(key["SortBy"]["node"])
            self._tests(body.get("havingClause"))
        self._rows(body)

    def _rows(self, body: pg.SelectStmt | pg.ChangeStmt) -> None:
        """Of the clauses that say which rows a statement is about: WITH, FROM and WHERE."""
        for common in body.get("withClause", {}).get("ctes", ()):
            self._inner(common["CommonTableExpr"]["ctequery"])
        for source in (*body.get("fromClause", ()), *body.get("usingClause", ())):
            self._source(source)
        self._tests(body.get("whereClause"), is_condition=True)

    def _source(self, node: pg.Node) -> None:
        if "RangeSubselect" in node:
            self._inner(node["RangeSubselect"]["subquery"])
        elif "RangeFunction" in node:
            for function in node["RangeFunction"]["functions"]:
                call = function["List"]["items"][0]
                self.plain += self._taken(_unnested(call), is_shown=self._shows_types)
                # the arguments of some others, such as read_csv(), decide their columns
                if _name_called(call).startswith("json") or _is_routine(call, self._names):
                    self._value(call, is_shown=self._shows_types)
        elif (body := node.get("JoinExpr")) is not None:
            self._source(body["larg"])
            self._source(body["rarg"])
            self._tests(body.get("quals"), is_condition=True)

    def _assignments(self, targets: Iterable[pg.Node]) -> None:
        for target in targets:
            value = target["ResTarget"]["val"]
            self.plain += _assigned(value)
            self._value(value, is_shown=False)
            if _operator(value) == "||" and _column_name(value["A_Expr"]["lexpr"]) == target["ResTarget"]["name"]:
                self.nested += _constants([value["A_Expr"]["rexpr"]])

    # ---------------------------------------------------------------- expressions

    def _operand(self, node: pg.Node, *, is_shown: bool) -> None:
        if _names_column(node):
            self._tests(node)
        else:
            self._value(node, is_shown=is_shown)

    def _tests(self, node: pg.Node | None, *, is_condition: bool = False) -> None:
        """Takes what the comparisons and searches in an expression look for, and the operands of its arithmetic.
        `is_condition`: it selects rows."""
        if node is None:
            return
        if "SubLink" in node:
            self._inner(node["SubLink"]["subselect"])
        elif (body := node.get("A_Expr")) is not None and (_is_comparison(body) or self._is_search(body)):
            sides = _operands(node)
            is_typed = any("TypeCast" in side and not _names_column(side) for side in sides)
            if not self._fixed.isdisjoint(map(_column_name, nodes_in(sides) if is_typed else sides)):
                return
            plain = [[*_constants([side]), *_arguments(side)] for side in sides]
            if is_condition and _is_comparison(body) and not all(plain):
                self.plain += [constant for constants in plain for constant in constants]
            for side in sides:
                for term in side["RowExpr"].get("args", ()) if "RowExpr" in side else [side]:
                    self._operand(term, is_shown=False)
        elif _operator(node) in _ARITHMETIC and self._indexed.isdisjoint(_column_names(node)):
            for operand in _operands(node):
                self._operand(operand, is_shown=True)
        elif "NullTest" in node:
            self._operand(node["NullTest"]["arg"], is_shown=False)
        else:
            for operand in _operands(node):
                self._tests(operand, is_condition=is_condition and "BoolExpr" in node)

    def _value(self, node: pg.Node, *, is_shown: bool) -> None:
        """Takes all constants of an expression. `is_shown`: its type may become that of a result."""
        if "SubLink" in node:
            self._inner(node["SubLink"]["subselect"])
        elif "A_Const" in node:
            self.nested += self._taken([node], is_shown=is_shown)
        elif not _needs_constants(node):
            is_shown = is_shown and not _is_routine(node, self._names)
            for operand in _operands(node):
                self._value(operand, is_shown=is_shown)

    def _is_search(self, body: pg.A_Expr) -> bool:
        operator = names_of(body["name"])[-1]
        if operator in _MATCHES and "lexpr" in body:
            return _column_names(body["lexpr"]) <= self._unindexed
        return (
            body["kind"] in _SEARCHING or operator in _SEARCHES or (operator in _CONTAINMENTS and not self._has_parts)
        )

    @cached_property
    def _indexed(self) -> set[str]:
        return _indexed(self._tables)

    @cached_property
    def _unindexed(self) -> set[str]:
        """The other columns of the tables. Any further name, such as an alias, may stand for an indexed one."""
        return {column.name for table in self._tables for column in table.columns} - self._indexed

    @cached_property
    def _has_parts(self) -> bool:
        """Whether one of the tables has an index that serves `@>` only by a part of a constant."""
        return any(_is_of_parts(index) for table in self._tables for index in table.indexes)


def _is_routine(node: pg.Node, names: Names) -> bool:
    """Whether it calls a user's function."""
    if "FuncCall" not in node or not names.catalog.has_functions:
        return False
    *schemas, name = names_of(node["FuncCall"]["funcname"])
    if schemas:
        return schemas[-1] != "pg_catalog"
    return any(names.catalog.functions(schema, name) for schema in names.path())


def _is_of_parts(index: Index) -> bool:
    """Whether its entries are the elements of arrays or members of documents, in their order."""
    expressions = tuple([column.expression.bound for column in index.columns if column.expression is not None])
    return index.is_ordered and (
        index.is_multi_key
        or any(column.path for column in index.columns)
        or any(isinstance(part, plan.Column) and part.type.kind is Kind.JSON for part in walk(expressions))
    )


# -------------------------------------------------------------------- parts of syntax trees


def _operands(node: pg.Node) -> list[pg.Node]:
    """Returns the expressions directly inside one, without those whose constants all stay."""
    inner: Iterable[pg.Node | None] = ()
    if (operation := node.get("A_Expr")) is not None:
        left, right = operation.get("lexpr"), operation["rexpr"]
        if "List" in right:
            inner = None if _is_quoted(left) else left, *right["List"]["items"]  # it takes the type of each item
        elif _operator(node) == "||" and not _joins_constants(node):
            inner = [side for side in (left, right) if not _is_quoted(side)]  # beside json its text decides its type
        else:
            inner = left, right
    elif (call := node.get("FuncCall")) is not None:
        # no parameter could stand in some of SQL's special forms, and ORDER BY must repeat an argument of DISTINCT
        if call.get("funcformat") == "COERCE_EXPLICIT_CALL" and "agg_order" not in call and "over" not in call:
            inner = *call.get("args", ()), call.get("agg_filter")
    elif (case := node.get("CaseExpr")) is not None:
        inner = *case["args"], case.get("defresult")
    elif (branch := node.get("CaseWhen")) is not None:
        inner = branch["expr"], branch["result"]
    elif (several := node.get("BoolExpr") or node.get("CoalesceExpr") or node.get("MinMaxExpr")) is not None:
        inner = several["args"]
    elif (single := node.get("TypeCast") or node.get("NamedArgExpr") or node.get("BooleanTest")) is not None:
        inner = [single["arg"]]
    elif "A_ArrayExpr" in node:
        inner = node["A_ArrayExpr"].get("elements", ())
    return [operand for operand in inner if operand is not None]


def _needs_constants(node: pg.Node) -> bool:
    """Whether the expression would be bound otherwise with parameters as its operands."""
    if "TypeCast" in node:
        return _without_casts(node) is node and not _names_column(node)
    if "A_ArrayExpr" in node:  # quoted constants beside others, as in ARRAY[1, 'NaN']::float8[]
        return len({_is_quoted(item) for item in _elements(node) if "isnull" not in item.get("A_Const", ())}) > 1
    name = _name_called(node)
    return name in _OF_CONSTANTS or (bool(name) and len(_operands(node)) == 1 and type_named(name) is not None)


def _elements(node: pg.Node) -> list[pg.Node]:
    """Returns the innermost items of ARRAY[...]."""
    return [item for inner in _operands(node) for item in _elements(inner)] if "A_ArrayExpr" in node else [node]


def _is_quoted(node: pg.Node | None) -> bool:
    return node is not None and "sval" in node.get("A_Const", ())


def _joins_constants(node: pg.Node) -> bool:
    """Whether it is like '%' || 'abc' || '%'."""
    while _operator(node) == "||" and "A_Const" in node["A_Expr"]["rexpr"]:
        node = node["A_Expr"]["lexpr"]
    return "A_Const" in node


def _operator(node: pg.Node) -> str:
    """Returns the operator between two operands, or "" for any other expression."""
    body = node.get("A_Expr")
    return names_of(body["name"])[-1] if body is not None and body["kind"] == "AEXPR_OP" and "lexpr" in body else ""


def _is_comparison(body: pg.A_Expr) -> bool:
    return body["kind"] in _COMPARED or (body["kind"] == "AEXPR_OP" and names_of(body["name"])[-1] in _COMPARISONS)


def _names_column(node: pg.Node) -> bool:
    return any("ColumnRef" in inner for inner in nodes_in(node))


def _column_name(node: pg.Node) -> str:
    return names_of(node["ColumnRef"]["fields"])[-1] if "ColumnRef" in node else ""


def _column_names(node: pg.Node) -> set[str]:
    return set(map(_column_name, nodes_in(node))) - {""}


def _name_called(node: pg.Node) -> str:
    return names_of(node["FuncCall"]["funcname"])[-1] if "FuncCall" in node else ""


def _is_matched(body: pg.SelectStmt) -> bool:
    """Whether expressions with constants may have to be repeated exactly, as the keys of GROUP BY or DISTINCT are."""
    keys = list(body.get("groupClause", ()))
    if "distinctClause" in body:
        keys += [*body["distinctClause"], *[key["SortBy"]["node"] for key in body.get("sortClause", ())]]
    items = [target["ResTarget"] for target in body.get("targetList", ())]
    given = [item["name"] for item in items if "name" in item]
    if len(set(given)) < len(given):  # ORDER BY may name both if they are the same
        return True
    positions = {key["A_Const"].get("ival", {}).get("ival") for key in keys if "A_Const" in key}
    if positions and any("A_Star" in item["val"].get("ColumnRef", {"fields": [{}]})["fields"][-1] for item in items):
        return True
    names = set(map(_column_name, nodes_in(keys))) - {""}
    meant = [
        item["val"]
        for position, item in enumerate(items, 1)
        if position in positions or (item.get("name") or _name_called(item["val"])) in names
    ]
    return any("A_Const" in node for node in nodes_in([*meant, *[key for key in keys if "A_Const" not in key]]))


def _arrays(tree: pg.Node) -> Iterator[pg.Node]:
    """Yields the expressions that are cast to arrays, or follow ANY or ALL."""
    for node in nodes_in(tree):
        if "TypeCast" in node and "arrayBounds" in node["TypeCast"]["typeName"]:
            yield node
        elif "A_Expr" in node and node["A_Expr"]["kind"] in _QUANTIFIED:
            yield node["A_Expr"]["rexpr"]


def _cells(body: pg.SelectStmt) -> Iterator[pg.Node]:
    """Yields the expressions whose values a query gives."""
    if "larg" in body:
        yield from _cells(body["larg"])
        yield from _cells(body["rarg"])
    for row in body.get("valuesLists", ()):
        yield from row["List"]["items"]
    for target in () if _is_matched(body) else body.get("targetList", ()):
        yield from _unnested(target["ResTarget"]["val"]) or [target["ResTarget"]["val"]]


def _unnested(node: pg.Node) -> list[pg.Node]:
    """Returns the arguments of unnest(); for ARRAY[...] its elements. Empty for anything else."""
    parts: list[pg.Node] = []
    for argument in _operands(node) if _name_called(node) == "unnest" else ():
        bare = _without_casts(argument)
        parts += _operands(bare) if "A_ArrayExpr" in bare and not _needs_constants(bare) else [argument]
    return parts


def _arguments(node: pg.Node) -> list[pg.A_Const]:
    """Returns those of a call that has only constants, as in lower(name) = lower('Ann')."""
    if "FuncCall" not in node or _needs_constants(node):
        return []
    constants = list(_constants(arguments := _operands(node)))
    return constants if len(constants) == len(arguments) else []


def _assigned(node: pg.Node) -> Iterator[pg.A_Const]:
    """Yields the constant of SET a = 5; also that of a = a + 5 if it is a whole number, whose type does not depend on
    its value."""
    yield from _constants([node])
    if _operator(node):
        sides = node["A_Expr"]["lexpr"], node["A_Expr"]["rexpr"]
        if any("ColumnRef" in side for side in sides):
            yield from (item for item in _constants(sides) if "ival" in item)


def _constants(nodes: Iterable[pg.Node]) -> Iterator[pg.A_Const]:
    for node in nodes:
        constant = _without_casts(node).get("A_Const")
        if constant is not None and any(name in constant for name in _CONSTANTS):
            yield constant


def _without_casts(node: pg.Node) -> pg.Node:
    """Returns the operand in DATE '2024-03-01' or ('{1}'::int2[])::integer[]. A cast to a user's type, or to
    regclass and its like keeps its operand, since the catalog tells what that means. So does one to oid, but for a
    quoted constant, which _reader() can test."""
    while (cast := node.get("TypeCast")) is not None:
        name = names_of(cast["typeName"]["names"])[-1]
        is_quoted_oid = name == "oid" and _is_quoted(cast["arg"]) and "arrayBounds" not in cast["typeName"]
        if (name.startswith(("reg", "oid")) and not is_quoted_oid) or type_named(name) is None:
            break
        node = cast["arg"]
    return node
