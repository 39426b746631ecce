"""A plan as one SQL text for DuckDB.

    Filter(c2 > 5)
      Scan(table 17: c1, c2)          ->   SELECT c1 AS r0 FROM scan_0 WHERE (c2 > CAST(5 AS INTEGER))

Every column is called c<id>, which is unique in the statement: no name needs a qualifier, and a correlated or lateral
reference is like any other. A node is a SELECT over its input in parentheses; DuckDB flattens them. Tables are called
scan_<n>, common tables w<id>, and a node's private names x<n>.

The plan decides all names, types and conversions, so DuckDB has nothing to infer.
"""

from __future__ import annotations

import itertools
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

from msgspec import Struct, field
from msgspec.structs import replace

from phantomdb.query import context
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Table
from phantomdb.query.errors import (
    FeatureNotSupported,
    InvalidLimit,
    InvalidOffset,
    InvalidParameterValue,
    ProgramLimitExceeded,
    StatementTooComplex,
)
from phantomdb.query.executors.vector.lowering.expressions import (
    Environment,
    ExpressionPrinter,
    conjuncts_of,
    has_sort_key,
)
from phantomdb.query.executors.vector.lowering.operands import with_operands_first
from phantomdb.query.executors.vector.lowering.scales import rescaled
from phantomdb.query.executors.vector.lowering.sorted_rows import with_sorted_rows
from phantomdb.query.functions import registry
from phantomdb.query.functions.duckdb_casts import FREE_SCALE, duckdb_type
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import FunctionKind, Overload, Resolved, Volatility
from phantomdb.query.planning.averages import with_late_divisions
from phantomdb.query.planning.digits import column_definitions
from phantomdb.query.planning.row_scales import with_scales
from phantomdb.query.plans.facts import SUBQUERY, VOLATILE, facts
from phantomdb.query.plans.plan import (
    TRUE,
    Aggregate,
    Column,
    CommonScan,
    CommonTable,
    Distinct,
    Expression,
    Filter,
    Item,
    Join,
    JoinKind,
    Limit,
    Literal,
    Node,
    Project,
    ProjectSet,
    Query,
    RowsByKey,
    Scan,
    SetKind,
    SetOperation,
    Sort,
    TableFunction,
    Values,
    VirtualTable,
    Window,
    With,
)
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.values import NUMERIC, Kind, Type, Value, array

MAX_NESTING = 200  # levels of nodes
CHECKED_ROWS = 1000  # rows of a table function between two checks for cancellation
LONGEST_LIST = 1000  # the longest series that is built as a list for each row
MAX_COMPUTED_ROWS = 10_000_000  # of a table function that is computed before the query runs
FIRST_ITEMS = 1 << 60  # the first id of columns created here, above those of plans


class InputTable(Struct, frozen=True):
    """A table the text reads: what a node scans, or rows computed here."""

    name: str
    node: Scan | VirtualTable | None
    columns: tuple[Column, ...]
    rows: tuple[tuple[Value, ...], ...] = ()
    conditions: tuple[Expression, ...] = ()  # of a scan: the text applies them in any case
    scaled: tuple[int, ...] = ()  # the positions of a scan's numerics whose scales are the last of `columns`


class Lowered(Struct, frozen=True):
    sql: str  # its columns are r0, r1, ...
    tables: tuple[InputTable, ...]
    parameters: tuple[object, ...]  # for $1, $2, ...
    fixed_scales: Mapping[int, int]  # of the numerics without a declared one, by position
    varying: tuple[int, ...]  # the positions of the other such numerics, whose scales follow the query's columns
    takes_top_rows: bool  # somewhere it has ORDER BY with LIMIT or OFFSET, over rows that are no groups


def lower(query: Query, environment: Environment) -> Lowered:
    """Returns the query as SQL for DuckDB. Raises StatementTooComplex beyond MAX_NESTING levels, FeatureNotSupported or
    UndefinedFunction."""
    try:
        query = replace(query, plan=with_late_divisions(query.plan, environment.parameters))
        ids = itertools.count(FIRST_ITEMS - 1, -1)
        query = replace(query, plan=with_operands_first(with_sorted_rows(query.plan, ids), ids))
        scaled = with_scales(query, environment.scale_of_constant, ids)
        fixed = {position: scale for position, scale in scaled.of_result.items() if isinstance(scale, int)}
        varying = {position: scale for position, scale in scaled.of_result.items() if isinstance(scale, Column)}
        printer = _Printer(environment, scaled.of_columns, _new_parts(query.plan, scaled.tree))
        printer.expressions.definitions = column_definitions(scaled.tree)
        outputs = [(column.id, f"r{position}") for position, column in enumerate((*query.columns, *varying.values()))]
        sql, values = _numbered(printer.select(scaled.tree, outputs), printer.expressions.values)
        return Lowered(sql, tuple(printer.tables), values, fixed, tuple(varying), printer.takes_top_rows)
    except RecursionError:
        raise StatementTooComplex from None


def _new_parts(before: Node, after: Node) -> set[int]:
    return set() if after is before else set(map(id, walk(after))).difference(map(id, walk(before)))


_NUMBER_OF_PARAMETER = re.compile(r"""'(?:[^']|'')*'|"(?:[^"]|"")*"|\$(\d+)""")


def _numbered(sql: str, values: Sequence[object]) -> tuple[str, tuple[object, ...]]:
    """Renumbers the parameters that the text still uses. Others belonged to parts that were then folded or dropped, and
    DuckDB rejects unused parameters."""
    if not values:
        return sql, ()
    numbers: dict[int, int] = {}

    def renumbered(match: re.Match[str]) -> str:
        return match[0] if match[1] is None else f"${numbers.setdefault(int(match[1]), len(numbers) + 1)}"

    return _NUMBER_OF_PARAMETER.sub(renumbered, sql), tuple([values[number - 1] for number in numbers])


class _Printer(Struct, dict=True):
    environment: Environment
    scales: Mapping[int, Column]  # of numerics, by their ids
    for_scales: set[int]  # the ids of the parts that with_scales() has made, which the row executor must not get
    tables: list[InputTable] = field(default_factory=list)
    names: int = 0  # how many of x1, x2, ... are in use
    depth: int = 0
    takes_top_rows: bool = False

    def __post_init__(self) -> None:
        self.expressions = ExpressionPrinter(
            self.environment, self.select, self.select_row, self.select_items, self.new_name
        )

    def print(self, expression: Expression) -> str:
        return self.expressions.print(expression)

    def new_name(self) -> str:
        self.names += 1
        return f"x{self.names}"

    # ---- a node as a SELECT, or as an item of FROM

    def select(self, node: Node, outputs: Sequence[tuple[int, str]]) -> str:
        """SELECT with just these columns, in this order, under these aliases. In the order of the node's rows."""
        if isinstance(node, Project):
            expressions = {item.column.id: item.expression for item in node.items}
            if all(id_ in expressions for id_, _ in outputs):
                items = [f"{self.print(expressions[id_])} AS {alias}" for id_, alias in outputs]
                return f"SELECT {self.items(items)}{self.source(node.input)}"
        items = [f"c{id_} AS {alias}" for id_, alias in outputs]
        return f"SELECT {self.items(items)}{self.source(node)}"

    def select_row(self, node: Node, values: Sequence[Expression]) -> str:
        """SELECT with these values as one struct, in the order of the node's rows."""
        members = ", ".join(f"f{position}: {self.print(value)}" for position, value in enumerate(values))
        return f"SELECT {{{members}}} AS {self.new_name()}{self.source(node)}"

    def select_items(self, type_: Type, values: Sequence[Value]) -> str:
        """SELECT with these values as its only column."""
        column = Column(type_, FIRST_ITEMS + len(self.tables))
        return f"SELECT c{column.id} FROM {self.table(None, (column,), [(value,) for value in values])}"

    def items(self, items: Sequence[str]) -> str:
        return ", ".join(items) or f"1 AS {self.new_name()}"

    def source(self, node: Node) -> str:
        """FROM with its WHERE, ORDER BY and LIMIT. Empty for one row without columns."""
        limit, keys = "", ""
        if isinstance(node, Limit) and not node.with_ties:
            limit, node = self.limit(node), node.input
            self.takes_top_rows |= _sorts_rows(node)
        if isinstance(node, Sort):
            keys, node = f" ORDER BY {self.expressions.order(node.keys)}" if node.keys else "", node.input
        terms: list[str] = []
        conditions: list[Expression] = []
        while isinstance(node, Filter):
            terms.append(self.expressions.condition(node.condition))
            conditions += conjuncts_of(node.condition)
            node = node.input
        where = f" WHERE {' AND '.join(reversed(terms))}" if terms else ""
        if isinstance(node, Values) and not node.columns and len(node.rows) == 1:
            return f"{where}{keys}{limit}"
        if not isinstance(node, Scan) and any(facts(condition).traits & VOLATILE for condition in conditions):
            # DuckDB would test random() < 0.1 once for all the rows that a row of a table becomes.
            return f" FROM (SELECT * FROM {self.relation(node, conditions)} OFFSET 0){where}{keys}{limit}"
        return f" FROM {self.relation(node, conditions)}{where}{keys}{limit}"

    def relation(self, node: Node, conditions: Sequence[Expression] = ()) -> str:
        """The node as an item of FROM. `conditions`: rows for which one of them is not true do not count."""
        self.depth += 1
        if self.depth > MAX_NESTING:
            raise StatementTooComplex(f"a statement is nested more than {MAX_NESTING} levels deep")
        try:
            match node:
                case Scan():
                    return self.scan(node, [scanned.column for scanned in node.columns], conditions)
                case VirtualTable():
                    return self.scan(node, [scanned.column for scanned in node.columns])
                case Join():
                    return self.join(node)
                case RowsByKey():
                    raise FeatureNotSupported("rows by their keys are for the row executor")
            return f"({_NODES[type(node)](self, node)})"
        finally:
            self.depth -= 1

    # ---- nodes

    def scan(self, node: Scan | VirtualTable, columns: Sequence[Column], conditions: Sequence[Expression] = ()) -> str:
        own = {column.id for column in columns}
        pushed = [
            condition
            for condition in conditions
            if self.is_about(condition, own) and id(condition) not in self.for_scales
        ]
        if isinstance(node, Scan) and node.as_of is not None and not isinstance(node.as_of, Literal):
            node = replace(node, as_of=Literal(node.as_of.type, self.constant(node.as_of)))
        scaled = [position for position, column in enumerate(columns) if column.id in self.scales]
        scales = [self.scales[columns[position].id] for position in scaled]
        name = self.table(node, [*columns, *scales], conditions=pushed, scaled=scaled)
        keys = _padded_keys(node) if isinstance(node, Scan) else []
        padded = ", ".join(f"rpad(c{key.id}, {key.type.length}, ' ') AS c{key.id}" for key in keys)
        return f"(SELECT * REPLACE ({padded}) FROM {name})" if keys else name

    @staticmethod
    def is_about(condition: Expression, columns: set[int]) -> bool:
        """Whether it depends on these columns alone."""
        properties = facts(condition)
        return properties.columns <= columns and not properties.traits & (SUBQUERY | VOLATILE)

    def table(
        self,
        node: Scan | VirtualTable | None,
        columns: Sequence[Column],
        rows: Sequence[tuple[Value, ...]] = (),
        conditions: Sequence[Expression] = (),
        scaled: Sequence[int] = (),
    ) -> str:
        name = f"scan_{len(self.tables)}"
        self.tables.append(InputTable(name, node, tuple(columns), tuple(rows), tuple(conditions), tuple(scaled)))
        return name

    def values(self, node: Values) -> str:
        if not node.columns:
            return f"SELECT 1 AS {self.new_name()} FROM range({len(node.rows)})"
        if not node.rows:
            items = [f"{self.expressions.literal(None, column.type)} AS c{column.id}" for column in node.columns]
            return f"SELECT {', '.join(items)} WHERE FALSE"
        if len(node.rows) == 1:
            return "SELECT " + ", ".join(
                f"{self.print(expression)} AS c{column.id}"
                for column, expression in zip(node.columns, node.rows[0], strict=True)
            )
        columns = [self.expressions.united(column) for column in zip(*node.rows, strict=True)]
        rows = ", ".join(f"({', '.join(row)})" for row in zip(*columns, strict=True))
        names = ", ".join(f"c{column.id}" for column in node.columns)
        return f"SELECT * FROM (VALUES {rows}) {self.new_name()}({names})"

    def above_source(self, node: Node) -> str:
        """Filter, Sort and Limit on their own."""
        if isinstance(node, Limit) and node.with_ties:
            return self.limit_with_ties(node)
        source = self.source(node)
        return f"SELECT *{source}" if source.startswith(" FROM ") else f"SELECT 1 AS {self.new_name()}{source}"

    def project(self, node: Project) -> str:
        items = [f"{self.print(item.expression)} AS c{item.column.id}" for item in node.items]
        return f"SELECT {self.items(items)}{self.source(node.input)}"

    def with_items(self, node: Node, items: Sequence[Item]) -> str:
        """The node and more columns."""
        added = ", ".join(f"{self.print(item.expression)} AS c{item.column.id}" for item in items)
        source = self.source(node)
        return f"SELECT *, {added}{source}" if source else f"SELECT {added}"

    def join(self, node: Join) -> str:
        if node.is_lateral and (text := self.lateral_unnest(node)) is not None:
            return text
        left = self.relation(node.left)
        right = ("LATERAL " if node.is_lateral and not isinstance(node.right, Join | Scan) else "") + (
            f"(SELECT * FROM {self.relation(node.right)})"
            if node.is_lateral and isinstance(node.right, Join)
            else self.relation(node.right)
        )
        if node.kind is JoinKind.CROSS or (node.condition is None and node.kind is JoinKind.INNER):
            return f"({left} CROSS JOIN {right})"
        condition = "TRUE" if node.condition is None else self.expressions.condition(node.condition)
        return f"({left} {node.kind.upper()} JOIN {right} ON {condition})"

    def whole(self, node: Node) -> str:
        """FROM without ORDER BY or LIMIT, which would apply to the enclosing SELECT."""
        return f" FROM {self.relation(node)}" if isinstance(node, Sort | Limit) else self.source(node)

    def aggregate(self, node: Aggregate) -> str:
        source = self.whole(node.input)
        computed = [item for item in node.keys if not isinstance(item.expression, Column)]
        if node.sets is not None:  # a key must be distinct from an input column that an aggregate reads
            computed = list(node.keys)
        if computed:
            source = f" FROM ({self.with_items(node.input, computed)})"
        names = [f"c{item.column.id}" if item in computed else self.print(item.expression) for item in node.keys]
        keys = [
            self.environment.functions.sort_key(name, item.column.type.for_equality)
            for name, item in zip(names, node.keys, strict=True)
        ]
        used = {position for positions in node.sets or () for position in positions}
        items = []
        for position, (name, key, item) in enumerate(zip(names, keys, node.keys, strict=True)):
            if node.sets is not None and position not in used:
                name = self.expressions.literal(None, item.column.type)
            elif key != name:  # one of the equal values
                name = (
                    f"any_value({name})"
                    if node.sets is None
                    else f"CASE WHEN GROUPING({key}) = 0 THEN any_value({name}) END"
                )
            items.append(f"{name} AS c{item.column.id}")
        volatile: list[str] = []
        for item in node.aggregates:
            items.append(f"{self.expressions.folded(item.expression, volatile)} AS c{item.column.id}")
        for column, positions in node.grouping:
            bits = [
                f"{2**power} * {f'GROUPING({keys[position]})' if position in used else 1}"
                for power, position in enumerate(reversed(positions))
            ]
            text = " + ".join(bits) if node.sets is not None else "0"
            items.append(f"CAST({text} AS {duckdb_type(column.type)}) AS c{column.id}")
        if not node.aggregates and (node.sets is not None or not items):
            # without an aggregate DuckDB gives a row for each of the input, and merges equal grouping sets
            items.append(f"count(*) AS {self.new_name()}")
        group = ""
        if node.sets is not None:
            sets = ", ".join(f"({', '.join(keys[position] for position in positions)})" for positions in node.sets)
            group = f" GROUP BY GROUPING SETS ({sets})"
        elif keys:
            group = f" GROUP BY {', '.join(keys)}"
        return f"SELECT {self.items(items)}{_with_added(source, volatile)}{group}"

    def window(self, node: Window) -> str:
        items, volatile = [], list[str]()
        for item in node.items:
            items.append(f", {self.expressions.folded(item.expression, volatile)} AS c{item.column.id}")
        return f"SELECT *{''.join(items)}{_with_added(f' FROM {self.relation(node.input)}', volatile)}"

    def distinct(self, node: Distinct) -> str:
        items = self.items([f"c{column.id}" for column in node.columns])
        if node.on is None:
            return f"SELECT {self.distinct_by(node.columns)}{items}{self.whole(node.input)}"
        order = f" ORDER BY {self.expressions.order(node.order_by)}" if node.order_by else ""
        on = ", ".join(map(self.expressions.equality_key, node.on))
        return f"SELECT DISTINCT ON ({on}) {items} FROM {self.relation(node.input)}{order}"

    def distinct_by(self, columns: Sequence[Column]) -> str:
        """DISTINCT over these columns."""
        if not needs_keys(columns):
            return "DISTINCT "
        return f"DISTINCT ON ({', '.join(map(self.expressions.equality_key, columns))}) "

    # ---- limits

    def constant(self, expression: Expression) -> Value:
        if not self.expressions.is_constant(expression):
            raise FeatureNotSupported("an expression that depends on rows cannot stand here")
        return self.environment.evaluate(expression)

    def count(self, expression: Expression | None, clause: str) -> int | str | None:
        """A number of rows: an int if it is constant, else SQL text; None if it is NULL or absent."""
        if expression is None:
            return None
        if not self.expressions.is_constant(expression):
            return f"({self.print(expression)})"
        number = self.environment.evaluate(expression)
        assert number is None or isinstance(number, int)
        if number is not None and number < 0:
            raise InvalidLimit if clause == "LIMIT" else InvalidOffset
        return number

    def limit(self, node: Limit) -> str:
        count, offset = self.count(node.count, "LIMIT"), self.count(node.offset, "OFFSET")
        if node.is_barrier or (count, offset) == (None, 0):
            return " OFFSET 0"  # DuckDB moves no filter through it
        return ("" if count is None else f" LIMIT {count}") + ("" if offset in (None, 0) else f" OFFSET {offset}")

    def limit_with_ties(self, node: Limit) -> str:
        """The rows up to the limit, and those that tie with the last."""
        count, offset = self.count(node.count, "LIMIT"), self.count(node.offset, "OFFSET") or 0
        if not isinstance(node.input, Sort) or count is None:
            raise FeatureNotSupported("WITH TIES without ORDER BY or with no number of rows")
        row_number, rank = self.new_name(), self.new_name()
        over = f"OVER (ORDER BY {self.expressions.order(node.input.keys)})"
        return (
            f"SELECT * FROM (SELECT *, row_number() {over} AS {row_number}, rank() {over} AS {rank} "
            f"FROM {self.relation(node.input.input)}) WHERE {row_number} > {offset} AND {count} > 0 "
            f"AND {rank} <= {count} + {offset} ORDER BY {row_number}"
        )

    # ---- several inputs

    def set_operation(self, node: SetOperation) -> str:
        names = [f"c{column.id}" for column in node.columns]
        sides = [
            self.select(side, [(column.id, name) for column, name in zip(columns, names, strict=True)])
            for side, columns in ((node.left, node.left_columns), (node.right, node.right_columns))
        ]
        for name, *parts in zip(names, node.left_columns, node.right_columns, strict=True):
            sides = [
                side if value == name else f"SELECT * REPLACE ({value} AS {name}) FROM ({side})"
                for side, value in zip(sides, self.expressions.united(parts, [name, name]), strict=True)
            ]
        if needs_keys(node.columns) and not (node.is_all and node.kind is SetKind.UNION):
            return self.set_by_keys(node, *sides)
        return f"({sides[0]}) {node.kind.upper()}{' ALL' if node.is_all else ''} ({sides[1]})"

    def set_by_keys(self, node: SetOperation, left: str, right: str) -> str:
        """A set operation on values of which DuckDB would compare the bytes, and so miss some that are equal."""
        distinct = self.distinct_by(node.columns)
        if node.kind is SetKind.UNION:
            return f"SELECT {distinct}* FROM (({left}) UNION ALL ({right}))"
        if node.is_all:
            raise FeatureNotSupported(f"{node.kind.upper()} ALL of documents")
        inner, outer = self.new_name(), self.new_name()
        key = self.environment.functions.sort_key
        same = " AND ".join(
            f"{key(f'{outer}.c{column.id}', column.type.for_equality)} IS NOT DISTINCT FROM "
            f"{key(f'{inner}.c{column.id}', column.type.for_equality)}"
            for column in node.columns
        )
        test = "EXISTS" if node.kind is SetKind.INTERSECT else "NOT EXISTS"
        return f"SELECT {distinct}* FROM ({left}) {outer} WHERE {test} (SELECT 1 FROM ({right}) {inner} WHERE {same})"

    def with_tables(self, node: With) -> str:
        recursive = "RECURSIVE " if any(table.recursive is not None for table in node.tables) else ""
        tables = ", ".join(self.common_table(table) for table in node.tables)
        return f"WITH {recursive}{tables} SELECT *{self.source(node.input)}"

    def common_table(self, table: CommonTable) -> str:
        outputs = [(column.id, f"c{column.id}") for column in table.outputs]
        text = self.select(table.plan, outputs)
        if table.recursive is not None:
            if not table.is_union_all and needs_keys(table.outputs):
                raise FeatureNotSupported("WITH RECURSIVE ... UNION of documents; use UNION ALL")
            step = self.select(
                table.recursive,
                [(column.id, name) for column, (_, name) in zip(table.recursive_outputs, outputs, strict=True)],
            )
            # DuckDB takes the types of the first query; a numeric without declared digits needs room for all the others
            wide = [
                f"{rescaled(name, FREE_SCALE, None)} AS {name}" if column.type == NUMERIC else name
                for column, (_, name) in zip(table.outputs, outputs, strict=True)
            ]
            if any(column.type == NUMERIC for column in table.outputs):
                step = f"SELECT {', '.join(wide)} FROM ({step})"
            text = f"SELECT {', '.join(wide)} FROM ({text}) UNION{' ALL' if table.is_union_all else ''} ({step})"
        how = {None: "", True: "MATERIALIZED ", False: "NOT MATERIALIZED "}[table.is_materialized]
        names = f"({', '.join(name for _, name in outputs)})" if outputs else ""
        return f"w{table.id}{names} AS {how if table.recursive is None else ''}({text})"

    def common_scan(self, node: CommonScan) -> str:
        names = ", ".join(f"c{column.id}" for column in node.columns)
        if not names:
            return f"SELECT 1 AS {self.new_name()} FROM w{node.table}"
        alias = self.new_name()
        return f"SELECT {names} FROM w{node.table} AS {alias}({names})"

    # ---- table functions

    def table_function(self, node: TableFunction) -> str:
        """Lists unnested side by side; rows computed here when the arguments are constant and only Python knows the
        function."""
        resolved = self.table_overload(node)
        arguments = [self.print(argument) for argument in node.arguments]
        if (
            node.operation is Operation.SERIES
            and node.columns[0].type.kind is Kind.INT
            and node.ordinality is None
            and (self.is_constant(node))
        ):
            # DuckDB's own table function builds no list; a step of zero must be an error
            for argument in node.arguments[2:]:
                if self.constant(argument) == 0:
                    raise InvalidParameterValue("step size cannot equal zero")
            bounds = ", ".join(f"CAST({argument} AS BIGINT)" for argument in arguments)
            name = duckdb_type(node.columns[0].type)
            return f"SELECT CAST(generate_series AS {name}) AS c{node.columns[0].id} FROM generate_series({bounds})"
        if self.is_computed_here(node, resolved, arguments):
            return self.computed_rows(node, resolved.overload)
        return self.unnested(node.columns, self.lists(node, resolved, arguments), "", node.ordinality)

    def project_set(self, node: ProjectSet) -> str:
        """DuckDB reads several lists side by side, too. A single function is a lateral join, which may need no list."""
        if len(node.functions) == 1:
            return f"SELECT * FROM {self.join(Join(JoinKind.CROSS, node.input, node.functions[0], is_lateral=True))}"
        lists = [
            text
            for function in node.functions
            for text in self.lists(function, self.table_overload(function), list(map(self.print, function.arguments)))
        ]
        columns = [column for function in node.functions for column in function.columns]
        return self.unnested(columns, lists, f" FROM {self.relation(node.input)}")

    @staticmethod
    def table_overload(node: TableFunction) -> Resolved:
        resolved = registry.resolve(node.name, [argument.type for argument in node.arguments])
        if resolved.overload.kind is not FunctionKind.TABLE:
            raise FeatureNotSupported(f"{node.name} as a table")
        if len(node.columns) < len(resolved.overload.columns):
            raise FeatureNotSupported(f"{node.name}() gives {len(resolved.overload.columns)} columns: it is for FROM")
        return resolved

    def is_constant(self, node: TableFunction) -> bool:
        return all(self.expressions.is_constant(argument) for argument in node.arguments)

    def is_computed_here(self, node: TableFunction, resolved: Resolved, arguments: Sequence[str]) -> bool:
        """Whether only Python knows the function, and its rows are the same each time."""
        is_fixed = resolved.overload.volatility is not Volatility.VOLATILE and self.is_constant(node)
        return is_fixed and not _has_list_sql(node, resolved, arguments)

    def lists(self, node: TableFunction, resolved: Resolved, arguments: Sequence[str]) -> list[str]:
        """The values of each output as a list."""
        if _has_list_sql(node, resolved, arguments):
            return [self.environment.functions.call(resolved, arguments)]
        return [
            self.environment.functions.call(_list_of(resolved, position, column), arguments)
            for position, column in enumerate(node.columns)
        ]

    def unnested(
        self, columns: Sequence[Column], lists: Sequence[str], source: str, ordinality: Column | None = None
    ) -> str:
        """Unnests lists into rows. With a `source`, does so for each of its rows, keeping their order."""
        names = [self.new_name() for _ in lists]
        inner = ", ".join(f"{text} AS {name}" for text, name in zip(lists, names, strict=True))
        items = [f"unnest({name}) AS c{column.id}" for name, column in zip(names, columns, strict=True)]
        if ordinality is not None:
            items.append(f"generate_subscripts({names[0]}, 1) AS c{ordinality.id}")
        if source:
            return f"SELECT * EXCLUDE ({', '.join(names)}), {', '.join(items)} FROM (SELECT *, {inner}{source})"
        return f"SELECT {', '.join(items)} FROM (SELECT {inner})"

    def lateral_unnest(self, node: Join) -> str | None:
        """A lateral table function, unnested for each row of the left side; None for any other join. DuckDB's own
        lateral join would go through a table of distinct rows and lose the order."""
        right = node.right
        if (
            not isinstance(right, TableFunction)
            or node.kind not in (JoinKind.CROSS, JoinKind.INNER)
            or (node.condition not in (None, TRUE))
        ):
            return None
        resolved = self.table_overload(right)
        if self.is_constant(right) and (resolved.overload.duckdb is None or self.is_long(right)):
            return None
        arguments = [self.print(argument) for argument in right.arguments]
        if self.is_computed_here(right, resolved, arguments):
            return None
        lists, source = self.lists(right, resolved, arguments), f" FROM {self.relation(node.left)}"
        return f"({self.unnested(right.columns, lists, source, right.ordinality)})"

    def is_long(self, series: TableFunction) -> bool:
        """Whether it has too many numbers to be built as a list for each row."""
        if series.operation is not Operation.SERIES or series.columns[0].type.kind is not Kind.INT:
            return False
        start, stop, *steps = [self.constant(argument) for argument in series.arguments]
        step = steps[0] if steps else 1
        return (
            isinstance(start, int)
            and isinstance(stop, int)
            and isinstance(step, int)
            and (step == 0 or (stop - start) // step > LONGEST_LIST)
        )

    def computed_rows(self, node: TableFunction, overload: Overload) -> str:
        self.environment.is_statement_bound |= overload.volatility is not Volatility.IMMUTABLE
        values = [self.constant(argument) for argument in node.arguments]
        rows: list[tuple[Value, ...]] = []
        if not (overload.is_strict and None in values):
            rows = [_row(overload, row) for row in _counted(overload.python(*values))]
        columns = node.columns
        if node.ordinality is not None:
            columns = (*columns, node.ordinality)
            rows = [(*row, number) for number, row in enumerate(rows, 1)]
        return f"SELECT * FROM {self.table(None, columns, rows)}"


_NODES: dict[type[Node], Callable[[_Printer, Any], str]] = {
    Values: _Printer.values,
    Filter: _Printer.above_source,
    Sort: _Printer.above_source,
    Limit: _Printer.above_source,
    Project: _Printer.project,
    ProjectSet: _Printer.project_set,
    Aggregate: _Printer.aggregate,
    Window: _Printer.window,
    Distinct: _Printer.distinct,
    SetOperation: _Printer.set_operation,
    With: _Printer.with_tables,
    CommonScan: _Printer.common_scan,
    TableFunction: _Printer.table_function,
}


def needs_keys(columns: Sequence[Column]) -> bool:
    """Whether equal values of some column may differ in what DuckDB holds, as documents do."""
    return any(has_sort_key(column.type.for_equality) for column in columns)


def _has_list_sql(node: TableFunction, resolved: Resolved, arguments: Sequence[str]) -> bool:
    """Whether DuckDB can compute the function's values as a list, for these arguments."""
    sql = resolved.overload.duckdb
    if sql is None or len(node.columns) != 1:
        return False
    return not callable(sql) or sql(arguments, resolved.arguments, resolved.result) is not None


def _counted(rows: Iterable[object]) -> Iterator[object]:
    """The same rows, limited in number because they are kept in memory. May raise StatementTimeout or
    ProgramLimitExceeded."""
    check = context.current().check
    for number, row in enumerate(rows):
        if number % CHECKED_ROWS == 0:
            check()
            if number >= MAX_COMPUTED_ROWS:
                raise ProgramLimitExceeded(f"a table function gives more than {MAX_COMPUTED_ROWS} rows")
        yield row


def _row(overload: Overload, row: Any) -> tuple[Value, ...]:
    return tuple(row) if overload.columns else (row,)


def _list_of(resolved: Resolved, position: int, column: Column) -> Resolved:
    """A table function as a scalar one that gives the values of one of its columns as a list."""
    overload = resolved.overload

    def values(*arguments: object) -> list[Value]:
        return [_row(overload, row)[position] for row in _counted(overload.python(*arguments))]

    result, gives_keys = array(column.type), overload.operation is Operation.EACH_FIELD and position == 0
    return Resolved(
        replace(
            overload,
            name=f"{overload.name}__column_{position}",
            kind=FunctionKind.SCALAR,
            result=result,
            python=values,
            duckdb=None,
            columns=(),
            operation=Operation.EACH_KEY if gives_keys else overload.operation,
        ),
        resolved.arguments,
        result,
    )


def _sorts_rows(node: Node) -> bool:
    """Whether the node's order may come from sorting a table's own rows."""
    while isinstance(node, Project | Filter):
        node = node.input
    is_sorted = isinstance(node, Sort)
    while isinstance(node, Project | Filter | Sort):
        node = node.input
    return is_sorted and not isinstance(node, Aggregate)


def _with_added(source: str, items: Sequence[str]) -> str:
    """A FROM clause, which may be empty, with more columns."""
    return f" FROM (SELECT {'*, ' if source else ''}{', '.join(items)}{source})" if items else source


def _padded_keys(scan: Scan) -> list[Column]:
    """The columns of a scan that come without their blanks: those of the type character(n) in the primary key."""
    padded = [item for item in scan.columns if item.column.type.is_padded and item.column.type.length is not None]
    catalog = context.current().catalog if padded else None
    table = catalog.get(scan.table) if isinstance(catalog, Catalog) else None
    return [item.column for item in padded if not isinstance(table, Table) or item.source in table.primary_key]
