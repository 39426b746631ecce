"""Compiles changes to programs: a query computes everything to write, and the row writer writes it.

    UPDATE t SET a = a + 1 WHERE b > 5 RETURNING c      t has CHECK (a < d)

    the query gives   a + 1 | row key | record | d | c      for each row, before the first row is changed
    the writer        tests a < d, stores the row, and updates its index entries
    RETURNING         is computed from the query's result

inserts.py compiles INSERT.

Compiling decides which columns checks, indexes and RETURNING need, and whether the table needs more than a program can
do. Then there is no program. A run gives up (None) if a constraint is broken or a unique key exists. In both cases
execution.py changes row by row, and reports the error.
"""
from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from types import MappingProxyType
from typing import TYPE_CHECKING, Any

from phantomdb.core._ext.dataclass import dataclass, replace
from phantomdb.core._ext.rows.row_expressions import (
    ColumnValue, Constant, EvaluationContext, RowExpression, computed_rows,
)
from phantomdb.core._ext.rows.row_writer import RowDelete, RowUpdate
from phantomdb.core.query import plan
from phantomdb.core.query.planning.facts import CONTEXT as SURROUNDINGS
from phantomdb.core.query.planning.facts import SUBQUERY, facts
from phantomdb.core.query.planning.rewrite import columns_of, outputs, substitute, transform, walk
from phantomdb.core.query.rows.evaluate import compile_expression
from phantomdb.core.tables.constraints import parent_index
from phantomdb.core.tables.layout import TableLayout
from phantomdb.core.values import BYTES

if TYPE_CHECKING:
    from phantomdb.core._ext.rows.row_format import ColumnIndex
    from phantomdb.core._ext.storage.transaction import TransactionCore
    from phantomdb.core.catalog.catalog import Catalog
    from phantomdb.core.catalog.objects import Column
    from phantomdb.core.query.engine import QueryEngine

Row = tuple[Any, ...]
# (transaction, rows, are these unconverted parameters) -> number of changed rows; None: it gives up, and may have
# changed some.
Write = Callable[["TransactionCore", list[Row], bool], int | None]
CONTEXT = EvaluationContext()            # expressions over a row need no parameters, since the query returns these


class NotPlain(Exception):
    """The statement needs more than a program can do."""


@dataclass(frozen=True, slots=True)
class ChangeProgram:
    """A compiled INSERT, UPDATE or DELETE. Any thread may run it. Its rows come from `query`, or for VALUES from
    `cells`, which has expressions over a row of parameters for each row."""

    table: int
    query: plan.Query | None
    cells: tuple[tuple[plan.Expression, ...], ...]
    key: int | None  # position of the row key in the query's result, if a row may come several times
    write: Write
    returning: tuple[RowExpression, ...] | None
    is_immutable: bool                   # its checks and RETURNING do not depend on the time or the session
    fences: frozenset[int]               # the tables whose definitions it relies on
    compiled: list[tuple[tuple[RowExpression, ...], ...]]    # the compiled cells, from the first run on

    def rows(self, parameters: Sequence[Sequence[Any]]) -> list[Row]:
        """The rows of VALUES, for each row of parameters."""
        if not self.compiled:
            self.compiled.append(tuple([tuple(map(compiled_cell, row)) for row in self.cells]))
        return rows_of_cells(self.compiled[0], parameters)

    def run(self, core: TransactionCore, rows: list[Row], is_raw: bool = False) -> int | list[Row] | None:
        """Changes rows, and returns their number or the rows of RETURNING. None: it gave up, and some rows may have
        changed; the caller rolls back and uses the general path. `is_raw`: an insert must check the values' types."""
        if self.key is not None:
            rows = _first_of_each(rows, self.key)
        changed = self.write(core, rows, is_raw)
        return changed if changed is None or self.returning is None else computed_rows(rows, self.returning)

    def run_parts(self, core: TransactionCore, parts: Iterable[list[Row]]) -> int | None:
        """run() for an INSERT without ON CONFLICT and RETURNING whose rows come in parts."""
        count = 0
        for rows in parts:
            changed = self.write(core, rows, False)
            if changed is None:
                return None
            count += changed
        return count


def rows_of_cells(cells: Sequence[tuple[RowExpression, ...]], parameters: Sequence[Sequence[Any]]) -> list[Row]:
    if len(cells) == 1:
        return computed_rows(parameters, cells[0])
    return [row for values in parameters for expressions in cells for row in computed_rows((values,), expressions)]


def compiled_cell(expression: plan.Expression, columns: Mapping[int, int] = MappingProxyType({})) -> RowExpression:
    """An expression over a row of parameters. `columns`: positions of the columns that it may read, which come before
    the parameters."""
    if isinstance(expression, plan.Literal):
        return Constant(expression.value)
    if isinstance(expression, plan.Parameter):
        return ColumnValue(len(columns) + expression.index)
    positions = dict(columns)

    def as_column(part: Any, _inside: bool) -> Any:
        if not isinstance(part, plan.Parameter):
            return None
        column = plan.extra_column(part.type)
        positions[column.id] = len(columns) + part.index
        return column

    return compile_expression(substitute(expression, as_column), positions, CONTEXT)


def _first_of_each(rows: list[Row], key: int) -> list[Row]:
    """The rows without repetitions of the same `key`, which joins may give; the first one counts."""
    known: dict[bytes, Row] = {}
    for row in rows:
        known.setdefault(row[key], row)
    return rows if len(known) == len(rows) else list(known.values())


class Compiler:
    """Compiles one statement. `items` are the outputs of the query; `stored` maps each column of the changed row to its
    expression."""

    def __init__(self, statement: plan.Change, engine: QueryEngine, catalog: Catalog) -> None:
        self.engine, self.catalog = engine, catalog
        self.layout: TableLayout = engine.tables.layouts.of(catalog.table(statement.table))
        if self.layout.writer is None or (isinstance(statement, plan.Insert | plan.Update) and (
                statement.checks or self.layout.triggers)):
            raise NotPlain
        self.writer = self.layout.writer
        self.source: plan.Node = statement.source
        self.items: list[plan.Item] = []
        self.positions: list[int] = []                       # of the new values in the stored row
        self.stored: dict[int, plan.Expression] = {}
        self.record: plan.Column | None = None
        self.fences = {statement.table}
        self.computed: list[plan.Expression] = []            # all expressions over the rows

    # ---------------------------------------------------------------- outputs of the query

    def position(self, expression: plan.Expression) -> int:
        """The position of an output of the query, which is added if needed: a parameter, a column of the source, or a
        column that the query computes."""
        for index, item in enumerate(self.items):
            if item.column == expression or item.expression == expression:
                return index
        if isinstance(expression, plan.Column) and expression not in outputs(self.source):
            raise NotPlain
        self.items.append(plan.Item(plan.extra_column(expression.type), expression))
        return len(self.items) - 1

    def of_row(self, expression: plan.Expression, meanings: dict[int, plan.Expression]) -> RowExpression:
        """The expression compiled over the query's rows. `meanings` defines those of its columns that the source does
        not have."""
        positions: dict[int, int] = {}

        def as_column(part: Any, _inside: bool) -> Any:
            if isinstance(part, plan.Subquery):
                raise NotPlain
            if not isinstance(part, (plan.Column, plan.Parameter)):
                return None
            meaning = meanings.get(part.id, part) if isinstance(part, plan.Column) else part
            column = plan.extra_column(part.type)
            positions[column.id] = self.position(meaning)
            return column

        moved = substitute(expression, as_column)
        self.computed.append(moved)
        return compile_expression(moved, positions, CONTEXT)

    def tests(self, changed: Iterable[int] | None = None) -> tuple[RowExpression, ...]:
        """The CHECKs on the new row; with `changed`, only those that read one of these columns."""
        compiled = []
        for check in self.layout.table.checks:
            used = columns_of(check.condition.bound)
            if changed is None or not used.isdisjoint(changed):
                compiled.append(self.of_row(check.condition.bound, self.stored))
        return tuple(compiled)

    def parents(self, changed: Iterable[int] | None = None) -> tuple[ColumnIndex, ...]:
        """The keys of the rows to which the foreign keys of a new row point; `changed` as for tests()."""
        indexes = []
        for key in self.layout.table.foreign_keys:
            if changed is None or not set(key.columns).isdisjoint(changed):
                parent = self.engine.tables.layouts.of(self.catalog.table(key.target))
                index = parent_index(self.layout.table, key, parent)
                if index is None:
                    raise NotPlain
                indexes.append(index)
                self.fences.add(key.target)
        return tuple(indexes)

    def returned(self, returning: plan.Returning | None) -> tuple[RowExpression, ...] | None:
        if returning is None:
            return None
        meanings = {}
        for item in returning.stored:
            if item.stored in self.stored:
                meanings[item.column.id] = self.stored[item.stored]
            elif item.stored == plan.ROW_CHANGE:
                raise NotPlain                               # the writer does not tell inserted rows from updated ones
        return tuple([self.of_row(item.expression, meanings) for item in returning.items])

    def program(self, key: int | None, write: Write, returning: tuple[RowExpression, ...] | None,
                cells: tuple[tuple[plan.Expression, ...], ...] = ()) -> ChangeProgram:
        query = None
        if not cells:
            columns = tuple(item.column for item in self.items)
            query = plan.Query(plan.Project(self.source, tuple(self.items)), ("",) * len(columns), columns)
        is_immutable = not any(facts(part).traits & SURROUNDINGS for part in self.computed)
        return ChangeProgram(self.layout.table.id, query, cells, None if _is_scan(self.source) else key, write,
                             returning, is_immutable, frozenset(self.fences), [])

    # ---------------------------------------------------------------- existing rows

    def find_row(self, key: plan.Column) -> None:
        """Makes the source return all columns of the row whose ROW_KEY is `key`, and its record if possible."""
        scans = [part for part in walk(self.source) if isinstance(part, plan.Scan) and any(
            item.source == plan.ROW_KEY and item.column.id == key.id for item in part.columns)]
        if len(scans) != 1:
            raise NotPlain
        sources = {item.source: item.column for item in scans[0].columns}
        more = [plan.ScanColumn(plan.extra_column(column.type, column.name), column.id)
                for column in self.layout.table.columns if column.id not in sources]
        if _is_scan(self.source):
            self.record = plan.extra_column(BYTES, "record")
            more.append(plan.ScanColumn(self.record, plan.ROW_RECORD))
        scan = replace(scans[0], columns=(*scans[0].columns, *more))
        self.source = transform(self.source, lambda part: scan if part is scans[0] else part)
        available = set(outputs(self.source))                    # nodes above the scan may drop some columns
        self.stored = {item.source: item.column for item in scan.columns
                       if isinstance(item.source, int) and item.source > 0 and item.column in available}

    def key_and_record(self, key: plan.Column) -> None:
        """Adds the row key and the record to the outputs."""
        record = plan.Literal(BYTES, None) if self.record is None else self.record
        self.items += [plan.Item(plan.extra_column(BYTES), part) for part in (key, record)]

    def update(self, statement: plan.Update) -> ChangeProgram:
        layout, table = self.layout, self.layout.table
        changed = {assignment.target for assignment in statement.assignments}
        changed |= {column.id for column in table.columns if column.generated is not None
                    and not columns_of(column.generated.bound).isdisjoint(changed)}
        own = [key for key in table.foreign_keys if key.target == table.id]
        if any(not changed.isdisjoint(key.target_columns)
               for key in (*own, *(key for _, key in self.catalog.referencing(table.id)))):
            raise NotPlain
        self.find_row(statement.key)
        values = {assignment.target: self.assigned(assignment) for assignment in statement.assignments}
        if layout.collection is not None:                    # the rules for documents need the whole document
            values = {column.id: values.get(column.id) or self.stored[column.id] for column in table.columns}
        self.set_values(values)
        positions = self.positions
        self.key_and_record(statement.key)
        tests = self.tests(changed)
        returned = self.returned(statement.returning)
        update = RowUpdate(self.writer, positions, tests, self.parents(changed))
        if layout.collection is None:
            return self.program(len(positions), update, returned)
        complete = layout.collection.completed

        def write(core: TransactionCore, rows: list[Row], is_raw: bool) -> int | None:
            rows[:] = [(*complete(row[0], row[1]), *row[2:]) for row in rows]
            return update(core, rows, is_raw)

        return self.program(len(positions), write, returned)

    def delete(self, statement: plan.Delete) -> ChangeProgram:
        if self.catalog.referencing(statement.table) or any(
                key.target == statement.table for key in self.layout.table.foreign_keys):
            raise NotPlain
        self.find_row(statement.key)
        self.key_and_record(statement.key)
        return self.program(0, RowDelete(self.writer), self.returned(statement.returning))

    # ---------------------------------------------------------------- new values

    def assigned(self, assignment: plan.Assignment) -> plan.Expression:
        """The value that an assignment gives an existing row."""
        if not isinstance(assignment.expression, plan.Default):
            return assignment.expression
        column = self.layout.table.column_by_id(assignment.target)
        if column.sequence is not None:
            raise NotPlain
        return self.default(column)

    @staticmethod
    def default(column: Column) -> plan.Expression:
        """The column's default; NULL for a column with a sequence, whose numbers are taken when rows are written."""
        return plan.Literal(column.type, None) if column.default is None else column.default.bound

    def set_values(self, values: dict[int, plan.Expression]) -> None:
        """Makes new values of columns, by id, and the generated columns that depend on them the first outputs."""
        generated = [column for column in self.layout.table.columns if column.generated is not None and (
            column.id in values or not columns_of(column.generated.bound).isdisjoint(values))]
        if generated:  # each value is computed once, even if several columns depend on it
            items = [plan.Item(plan.extra_column(expression.type), expression)
                     for expression in values.values()]
            self.source = plan.Project(self.source, (*items, *(plan.Item(column, column)
                                                               for column in outputs(self.source))))
            values = {number: item.column for number, item in zip(values, items, strict=True)}
            row = {**self.stored, **values}
            for column in generated:
                assert column.generated is not None
                values[column.id] = substitute(
                    column.generated.bound, lambda part, _: row.get(part.id) if isinstance(part, plan.Column) else None)
        self.set_items(values)

    def set_items(self, values: dict[int, plan.Expression]) -> None:
        self.items = [plan.Item(plan.extra_column(expression.type), expression)
                      for expression in values.values()]
        self.stored |= {number: item.column for number, item in zip(values, self.items, strict=True)}
        self.positions = [self.layout.positions[number] for number in values]


def _is_scan(node: plan.Node) -> bool:
    """Whether the node reads a single table, which gives each row once and can return its records."""
    below = node
    while isinstance(below, (plan.Project, plan.Filter)):
        below = below.input
    return isinstance(below, plan.Scan) and not facts(node).traits & SUBQUERY
