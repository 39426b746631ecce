"""Runs statements with constants in their text as statements with parameters, so that those that differ only in their
constants share one plan.

    SELECT word FROM t WHERE id = 4711 LIMIT 5        ->  SELECT word FROM t WHERE id = $1 LIMIT 5         [4711]
    INSERT INTO t VALUES (1, 'a'), (2, 'b')           ->  INSERT INTO t VALUES ($1, $2)        [(1, 'a'), (2, 'b')]

A constant is lifted once it has had a second value, if it is compared, inserted or assigned, or is in the rows that
VALUES, unnest() or a SELECT list give to the rest of the statement. Elsewhere it stays in the text, since its value may
decide about the plan or the type of a result. It also stays if it is compared with a column in the condition of a
partial index. _ext/text/sql_text.pyx finds the constants; this module decides once for each shape of statement which
may be lifted.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from decimal import Decimal
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.core._ext.text import sql_text
from phantomdb.core.errors.statements import QueryError
from phantomdb.core.support.bounded import Bounded
from phantomdb.frontends.sql._ext.passed_values import parameter_values, passed_types
from phantomdb.frontends.sql.parameters import PLAIN, Parameters, are_among, parameter_types
from phantomdb.frontends.sql.syntax.parse import Statement, change_in, names_of, nodes_in

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

Constant = int | Decimal | str | bool | None  # as sql_text reads it from a text
TEXTS_MAX = 100  # of one template, by its fixed values
LONG_LIST = 1000  # constants in a list that goes as one parameter
_COMPARISONS = {"=", "<>", "<", "<=", ">", ">="}
_COMPARED = {"AEXPR_OP", "AEXPR_IN", "AEXPR_BETWEEN", "AEXPR_NOT_BETWEEN", "AEXPR_LIKE", "AEXPR_ILIKE"}
_CONSTANTS = ("ival", "fval", "sval")
# Types whose casts give the same type for a parameter as for a constant, and need neither the catalog nor the value.
_CAST_TYPES = frozenset(
    "bool bytea date float4 float8 inet int2 int4 int8 interval json jsonb numeric text time timestamp timestamptz "
    "uuid varchar".split()
)
_SIZED_TYPES = frozenset({"numeric", "varchar"})  # those that may have modifiers
_BIGINT = re.compile(r"-?\d{1,18}")
_ARRAY_OF_ARRAYS = re.compile(r"\s*\{\s*\{")


class Liftable(NamedTuple):
    """What the analysis of a shape finds."""

    constants: frozenset[int] = frozenset()  # the numbers of those that may be parameters
    parameter_count: int = 0  # that the text has already
    arrays: frozenset[int] = frozenset()  # the numbers of the constants that are cast to arrays


class GeneralText(NamedTuple):
    """A text in which further parameters follow the `parameter_count` that it had. They replace those of the
    `constants` of its `shape` that are `free`."""

    text: str
    parameter_count: int
    shape: str
    constants: Sequence[Constant]
    free: tuple[int, ...]

    @property
    def values(self) -> list[Constant]:
        return [self.constants[index] for index in self.free]


class Template:
    """The statements of one shape. `free`: which of their constants are parameters; the others stay in the text, where
    the planner can use their values. `first`: the hashes of the first statement's constants. `liftable` None: it has
    not been analysed, since all statements have had those."""

    __slots__ = ("_first", "_fixed", "_liftable", "_texts", "_watched", "arrays", "free", "parameter_count")

    def __init__(self, first: Sequence[int], liftable: Liftable | None = None, free: Collection[int] = ()) -> None:
        self._first, self._liftable, self.free = first, liftable, tuple(sorted(free))
        self.parameter_count = 0 if liftable is None else liftable.parameter_count
        self.arrays = frozenset[int]() if liftable is None else liftable.arrays.intersection(free)
        self._fixed: Sequence[int] = range(len(first))
        self._watched: Sequence[int] = self._fixed
        if liftable is not None:
            self._fixed = tuple([index for index in self._fixed if index not in free])
            self._watched = tuple([index for index in self._fixed if index in liftable.constants])
        self._texts: Bounded[tuple[str, ...], str] = Bounded(TEXTS_MAX)

    def may_free(self, constants: Sequence[Constant]) -> bool:
        """Returns whether a constant that is not lifted, but might be, has a second value now."""
        return any(hash(constants[index]) != self._first[index] for index in self._watched)

    def takes(self, constants: Sequence[Constant]) -> bool:
        """Returns whether there are parameters, and these constants can be their values. '{{1}}'::integer[] has as many
        dimensions as its text, which a parameter cannot have."""
        return bool(self.free) and not any(_ARRAY_OF_ARRAYS.match(str(constants[index])) for index in self.arrays)

    def freed(self, constants: Sequence[Constant], analyse: Callable[[], Liftable]) -> Template:
        """Returns the template in which such constants are parameters, too."""
        liftable = self._liftable or analyse()
        changed = {index for index in liftable.constants if hash(constants[index]) != self._first[index]}
        return Template(self._first, liftable, changed.union(self.free))

    def text(self, original: str, constants: Sequence[Constant]) -> str:
        """Returns the text with parameters, which follow its own. It is the same for the same fixed constants."""
        key = tuple([str(constants[index]) for index in self._fixed])  # 1.0 equals 1.00
        text = self._texts.get(key)
        if text is None:
            spans = sql_text.constants(original)
            text = _replaced(original, [spans[index] for index in self.free], self.parameter_count + 1)
            self._texts.put(key, text)
        return text

    def original_position(self, original: str, text: str, position: int) -> int:
        """Returns the position in the original text of one in the text with parameters; characters from 1."""
        spans = sql_text.constants(original)
        return _original_position(original, [spans[index] for index in self.free], text, position)


class LongLists:
    """A statement with long lists in its text. Each list becomes one parameter: the plan need not hold its constants.

    SELECT word FROM t WHERE id IN (1, 2, ...)    ->    SELECT word FROM t WHERE id IN ($1)    [[1, 2, ...]]
    """

    def __init__(self, original: str, lists: Sequence[tuple[int, int, list[Constant]]]) -> None:
        self._original, self._spans = original, [(start, stop) for start, stop, _ in lists]
        self.text, self.lists = _replaced(original, self._spans), [items for _, _, items in lists]

    @contextmanager
    def placing(self) -> Iterator[None]:
        """Errors raised inside it get their position in the original text."""
        try:
            yield
        except QueryError as error:
            if error.position is not None:
                error.position = _original_position(self._original, self._spans, self.text, error.position)
            raise


def long_lists(text: str) -> LongLists | None:
    """Returns the statement with a parameter for each long list of constants, or None if it has no such lists."""
    lists = [item for item in sql_text.lists(text, LONG_LIST) if _has_one_class(item[2])]
    return LongLists(text, lists) if lists and len(sql_text.statements(text)) == 1 else None


def with_parameter_lists(statement: Statement, parameters: Parameters) -> tuple[Statement, list[object]] | None:
    """Does what long_lists() does for long lists of parameters, IN (?, ?, ...), as SQLAlchemy writes them. Returns the
    statement with one parameter for each list, and its values; or None if it has no such lists."""
    if len(parameters) < LONG_LIST or statement.word not in ("", "SELECT", "WITH", "UPDATE", "DELETE", "INSERT"):
        return None
    parameter_types(statement.parameters, *passed_types(parameters))  # each must have a value
    values, replaced = parameter_values(statement.parameters, parameters), []
    for start, stop, numbers in statement.parameter_lists():
        items = [values[number - 1] for number in numbers]
        if len(items) >= LONG_LIST and _has_one_class(items) and are_among(PLAIN, set(map(type, items))):
            values.append(items)
            replaced.append((start, stop, len(values)))
    return (statement.with_parameters(replaced, len(values)), values) if replaced else None


def _has_one_class(items: Sequence[object]) -> bool:
    classes = set(map(type, items)) - {None.__class__}
    return len(classes) == 1 or classes == {int, Decimal}


def liftable(statement: Statement, fixed_columns: Collection[str]) -> Liftable:
    """Finds the constants that may become parameters. `fixed_columns`: names of columns in conditions of partial
    indexes."""
    if not statement.is_plain or set(statement.parameters) != set(range(len(statement.parameters))):
        return Liftable()
    change = change_in(statement.node)
    finder = _Finder(fixed_columns, shows_types=change is None or "returningList" in change)
    numbers = {start: number for number, (start, _) in enumerate(sql_text.constants(statement.text))}

    def numbered(constants: Iterable[pg.A_Const]) -> frozenset[int]:
        return frozenset([numbers[at] for constant in constants if (at := constant.get("location", 0)) in numbers])

    arrays = [
        node
        for node in nodes_in(statement.node)
        if "TypeCast" in node and "arrayBounds" in node["TypeCast"]["typeName"]
    ]
    return Liftable(
        numbered(finder.of_statement(statement.node)), len(statement.parameters), numbered(_constants(arrays))
    )


def unified(rows: Sequence[tuple[Constant, ...]]) -> Sequence[tuple[Constant, ...]]:
    """Returns the rows, with Decimal for whole numbers in columns that have decimals, too: one class for each
    column."""
    columns = list(zip(*rows, strict=True))
    mixed = [number for number, column in enumerate(columns) if {int, Decimal} <= set(map(type, column))]
    for number in mixed:
        columns[number] = tuple([Decimal(value) if value.__class__ is int else value for value in columns[number]])
    return list(zip(*columns, strict=True)) if mixed else rows


def _replaced(text: str, spans: Sequence[tuple[int, int]], first: int = 1) -> str:
    """Returns the text with $1, $2, ... in place of the spans."""
    data, pieces, copied = text.encode(), list[bytes](), 0
    for number, (start, stop) in enumerate(spans, first):
        pieces += [data[copied:start], b"$%d" % number]
        copied = stop
    return b"".join([*pieces, data[copied:]]).decode()


def _original_position(original: str, spans: Sequence[tuple[int, int]], text: str, position: int) -> int:
    """Returns the position in the original text of one in `text`, which _replaced() made; characters from 1."""
    offset, longer = len(text[: position - 1].encode()), 0
    for number, (start, stop) in enumerate(spans, 1):
        begin = start - longer
        if offset < begin:
            break
        end = begin + len(f"${number}")
        if offset < end:
            offset = begin
            break
        longer = stop - end
    return len(original.encode()[: offset + longer].decode(errors="ignore")) + 1


# -------------------------------------------------------------------- which constants are free


class _Finder:
    """Yields the free constants of the parts of a statement. `fixed`: as for liftable(). `shows_types`: the statement
    has a result. A fraction is of a type with just its digits, so it stays where it may become a column of that."""

    def __init__(self, fixed: Collection[str], shows_types: bool) -> None:
        self._fixed, self._shows_types = fixed, shows_types

    def of_statement(self, node: pg.Node) -> Iterator[pg.A_Const]:
        if "SelectStmt" in node:
            yield from self._of_query(node["SelectStmt"])
        elif (body := change_in(node)) is not None:
            if (source := body.get("selectStmt")) is not None:
                for row in source["SelectStmt"].get("valuesLists", ()):
                    yield from _constants(row["List"]["items"])
                yield from self._of_inner(source)
            if (merged := body.get("sourceRelation")) is not None:
                yield from self._of_source(merged)
            conflict = body.get("onConflictClause")
            for target in (*body.get("targetList", ()), *(conflict.get("targetList", ()) if conflict else ())):
                yield from _of_assigned(target["ResTarget"]["val"])
            yield from self._of_rows(body)

    def _of_inner(self, node: pg.Node) -> Iterator[pg.A_Const]:
        """Of a statement that gives its rows to another one."""
        yield from self.of_statement(node)
        if "SelectStmt" in node:
            yield from self._of_values(_cells(node["SelectStmt"]))

    def _of_values(self, nodes: Iterable[pg.Node]) -> Iterator[pg.A_Const]:
        return (item for item in _constants(nodes) if not (self._shows_types and _is_fraction(item)))

    def _of_query(self, body: pg.SelectStmt) -> Iterator[pg.A_Const]:
        if "larg" in body:
            yield from self._of_query(body["larg"])
            yield from self._of_query(body["rarg"])
        elif "limitOffset" in body:
            yield from _constants([body["limitOffset"]])
        for item in _unmatched_items(body):
            if "SubLink" in item:
                yield from self._of_condition(item)
        yield from self._of_rows(body)

    def _of_rows(self, body: pg.SelectStmt | pg.ChangeStmt) -> Iterator[pg.A_Const]:
        """Of the clauses that say which rows a statement is about: WITH, FROM and WHERE."""
        for common in body.get("withClause", {}).get("ctes", ()):
            yield from self._of_inner(common["CommonTableExpr"]["ctequery"])
        for source in (*body.get("fromClause", ()), *body.get("usingClause", ())):
            yield from self._of_source(source)
        if (condition := body.get("whereClause")) is not None:
            yield from self._of_condition(condition)

    def _of_source(self, node: pg.Node) -> Iterator[pg.A_Const]:
        if "RangeSubselect" in node:
            yield from self._of_inner(node["RangeSubselect"]["subquery"])
        elif "RangeFunction" in node:
            for function in node["RangeFunction"]["functions"]:
                yield from self._of_values(_unnested(function["List"]["items"][0]))
        elif (body := node.get("JoinExpr")) is not None:
            yield from self._of_source(body["larg"])
            yield from self._of_source(body["rarg"])
            if "quals" in body:
                yield from self._of_condition(body["quals"])

    def _of_condition(self, node: pg.Node) -> Iterator[pg.A_Const]:
        if "BoolExpr" in node:
            for item in node["BoolExpr"]["args"]:
                yield from self._of_condition(item)
        elif "SubLink" in node:
            yield from self._of_inner(node["SubLink"]["subselect"])
        elif (
            (body := node.get("A_Expr")) is not None
            and body["kind"] in _COMPARED
            and "lexpr" in body
            and (body["kind"] != "AEXPR_OP" or names_of(body["name"])[-1] in _COMPARISONS)
        ):
            left, right = body["lexpr"], body["rexpr"]
            others = right["List"]["items"] if "List" in right else [right]
            sides = [(side, [*_constants([side]), *_arguments(side)]) for side in (left, *others)]
            compared = [side for side, constants in sides if not constants]
            if compared and not any(
                "ColumnRef" in side and names_of(side["ColumnRef"]["fields"])[-1] in self._fixed for side in compared
            ):
                yield from (constant for _, constants in sides for constant in constants)


def _unmatched_items(body: pg.SelectStmt) -> list[pg.Node]:
    """Returns the SELECT list, unless an item may have to equal an expression in another clause."""
    is_matched = "groupClause" in body or "distinctClause" in body
    return [] if is_matched else [target["ResTarget"]["val"] for target in body.get("targetList", ())]


def _cells(body: pg.SelectStmt) -> Iterator[pg.Node]:
    """Yields the expressions whose values a query gives."""
    if "larg" in body:
        yield from _cells(body["larg"])
        yield from _cells(body["rarg"])
    for row in body.get("valuesLists", ()):
        yield from row["List"]["items"]
    for item in _unmatched_items(body):
        yield from _unnested(item) or [item]


def _unnested(node: pg.Node) -> list[pg.Node]:
    """Returns the arguments of unnest(); for ARRAY[...] its elements. Empty for anything else."""
    if "FuncCall" not in node or names_of(node["FuncCall"]["funcname"])[-1] != "unnest":
        return []
    arguments = [(item, _without_casts(item)) for item in node["FuncCall"].get("args", ())]
    return [
        part
        for argument, bare in arguments
        for part in (bare["A_ArrayExpr"].get("elements", ()) if "A_ArrayExpr" in bare else [argument])
    ]


def _arguments(node: pg.Node) -> list[pg.A_Const]:
    """Returns those of a call that has only constants, as in lower(name) = lower('Ann'). No parameter could stand in
    some of SQL's special forms, and a fraction's digits may decide about those of the result."""
    if (call := node.get("FuncCall")) is None or call.get("funcformat") != "COERCE_EXPLICIT_CALL":
        return []
    if names_of(call["funcname"])[-1] == "pg_typeof":  # it tells a quoted constant from a parameter
        return []
    constants = list(_constants(call.get("args", ())))
    return constants if len(constants) == len(call.get("args", ())) and not any(map(_is_fraction, constants)) else []


def _of_assigned(node: pg.Node) -> Iterator[pg.A_Const]:
    """Yields the constant of SET a = 5; also that of a = a + 5 if it is a whole number, whose type does not depend on
    its value."""
    yield from _constants([node])
    if "A_Expr" in node and node["A_Expr"]["kind"] == "AEXPR_OP" and "lexpr" in node["A_Expr"]:
        sides = node["A_Expr"]["lexpr"], node["A_Expr"]["rexpr"]
        if any("ColumnRef" in side for side in sides):
            yield from (item for item in _constants(sides) if "ival" in item)


def _constants(nodes: Iterable[pg.Node]) -> Iterator[pg.A_Const]:
    for node in nodes:
        constant = _without_casts(node).get("A_Const")
        if constant is not None and any(name in constant for name in _CONSTANTS):
            yield constant


def _without_casts(node: pg.Node) -> pg.Node:
    """Returns the operand in '2024-03-01'::date or ('{1}'::int2[])::integer[], as drivers write values. In
    DATE '2024-03-01' no parameter could stand."""
    while (cast := node.get("TypeCast")) is not None:
        type_name = cast["typeName"]
        name = names_of(type_name["names"])[-1]
        is_before = type_name.get("location", 0) < cast["arg"].get("A_Const", {}).get("location", 0)
        if is_before or name not in (_SIZED_TYPES if "typmods" in type_name else _CAST_TYPES):
            break
        node = cast["arg"]
    return node


def _is_fraction(constant: pg.A_Const) -> bool:
    """Whole numbers of more than 32 bits are `fval`, too."""
    return "fval" in constant and _BIGINT.fullmatch(constant["fval"]["fval"]) is None
