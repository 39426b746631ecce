"""Compiles INSERT, UPDATE, DELETE and MERGE to programs (programs.py).

The query of a program computes what it can before the first row is changed. In an interleaved change (effects.py),
volatile calls are left until their row is written, so that they see the rows before it.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, cast

from msgspec.structs import replace

from phantomdb.query._ext.rows.writing import OnConflict, RowChange, RowDelete, RowInsert, RowUpdate
from phantomdb.query._ext.values import RowExpression, RowFunction
from phantomdb.query.catalog.objects import View
from phantomdb.query.changes import effects
from phantomdb.query.changes.programs import ChangeProgram, RowSubquery, over_row
from phantomdb.query.changes.stable_calls import calls_stable, with_early_calls
from phantomdb.query.plans import plan
from phantomdb.query.plans.constants import copy_of, may_share
from phantomdb.query.plans.facts import (
    EFFECTS,
    PARAMETER,
    RECORD,
    ROUTINE,
    SUBQUERY,
    VOLATILE,
    WRITES,
    facts,
    traits_of,
)
from phantomdb.query.plans.rewrite import columns_of, outputs, references, substitute, transform, walk
from phantomdb.query.tables.reach import Reach, reach_of
from phantomdb.query.tables.rules import rules_of
from phantomdb.query.tables.statement import require_changeable
from phantomdb.query.values import BOOL, BYTES, INT

if TYPE_CHECKING:
    from phantomdb.query._ext.rows.writing import Operation
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.changes.instead import ViewChange
    from phantomdb.query.changes.merges import RowMerge
    from phantomdb.query.tables.row_triggers import Event
    from phantomdb.query.tables.rows import TableStore

_NO_RECORD = plan.Literal(BYTES, None)


def compile_change(
    statement: plan.Change, tables: TableStore, catalog: Catalog, *, reads_records: bool, of_with: int = 0
) -> ChangeProgram:
    """Compiles a change to a program. `reads_records`: its query may return stored records, which only the row executor
    can. `of_with`: the traits of the WITH queries around it. Raises WrongObjectType and FeatureNotSupported."""
    if isinstance(view := catalog.get(statement.table), View) and not isinstance(statement, plan.Merge):
        return _Compiler(statement, tables, catalog, of_with).of_view(statement, view)
    statement = with_early_calls(statement, catalog)
    if traits_of(statement) & EFFECTS:
        statement = effects.in_order_of_calls(statement, catalog.table(statement.table))
    compiler = _Compiler(statement, tables, catalog, of_with)
    match statement:
        case plan.Insert():
            return compiler.insert(statement)
        case plan.Merge():
            return compiler.merge(statement)
    return compiler.stored(statement, reads_records and not traits_of(statement) & WRITES)


class _Compiler:
    """Compiles one statement."""

    def __init__(self, statement: plan.Change, tables: TableStore, catalog: Catalog, of_with: int) -> None:
        self.statement, self.numbers = statement, tables.sequences
        self.catalog = catalog
        if isinstance(view := catalog.get(statement.table), View):
            self.positions = {number + 1: number for number in range(len(view.column_names))}
        else:
            self.rules = rules_of(tables.layouts, catalog, statement.table)
            if not isinstance(statement, plan.Merge) and statement.is_of_partition and self.rules.table.triggers:
                self.rules = self.rules.of_partition
            require_changeable(self.rules.table)
            self.positions = self.rules.layout.positions
        self.width = len(self.positions)
        self.source: plan.Node = statement.source
        self.items: list[plan.Item] = []  # what the query computes
        self.late: tuple[RowExpression, ...] | None = None
        self.operations: list[tuple[Operation, list[int]]] = []  # with the columns that may get defaults
        self.subqueries: list[RowSubquery] = []
        self.expressions: list[plan.Expression] = []
        self.is_interleaved = effects.is_interleaved(statement, catalog, of_with)
        self.has_late_calls = self.is_interleaved and not effects.has_effects_in_query(statement)

    # ---------------------------------------------------------------- the statements

    def insert(self, statement: plan.Insert) -> ChangeProgram:
        assignments = list(statement.assignments)
        if not traits_of(statement) & EFFECTS:  # the writer is fastest with whole rows in the order of the columns
            assignments = [item for item in assignments if not isinstance(item.expression, plan.Default)]
            assignments.sort(key=lambda item: self.positions[item.target])
        expressions = [item.expression for item in assignments]
        if not (values := self.rows_of_values(expressions)):
            expressions = self.without_late_calls(expressions) or [_NO_RECORD]  # a query needs a column
            self.compute(expressions, assignments)
        positions = tuple([self.positions[item.target] for item in assignments])
        given = {
            position
            for at, position in enumerate(positions)
            if not any(isinstance(row[at], plan.Default) for row in values or [tuple(expressions)])
        }
        operation = self.rules.inserting(positions)
        self.operations.append((operation, [position for position in range(self.width) if position not in given]))
        returned = self.returned(statement.returning, {}, len(expressions))
        change = RowInsert(operation, self.numbers, *returned, self.on_conflict(statement.on_conflict))
        return self.program(change, values=tuple(values), assignments=assignments)

    def rows_of_values(self, expressions: Sequence[plan.Expression]) -> list[tuple[plan.Expression, ...]]:
        """The expressions for each row, if the source is VALUES."""
        if not isinstance(self.source, plan.Values):
            return []
        numbers = [column.id for column in self.source.columns]
        rows = (dict(zip(numbers, row, strict=True)) for row in self.source.rows)
        return [tuple([_with_cells(expression, cells) for expression in expressions]) for cells in rows]

    def without_late_calls(self, expressions: list[plan.Expression]) -> list[plan.Expression]:
        """Moves the calls that wait for their row from the SELECT list of an INSERT into its expressions."""
        source = self.source
        if not isinstance(source, plan.Project) or not any(self.is_late(item.expression) for item in source.items):
            return expressions
        meanings = {item.column.id: self.early(item.expression) for item in source.items}
        self.source, self.items = plan.Project(source.input, tuple(self.items)), []
        return [_with_cells(expression, meanings) for expression in expressions]

    def on_conflict(self, clause: plan.OnConflict | None) -> OnConflict | None:
        if clause is None:
            return None
        table = self.rules.table
        arbiter = table.primary_index.id if clause.index == table.id and table.primary_index else clause.index
        if not clause.assignments:
            return OnConflict(arbiter)
        existing = self.stored_positions(clause.existing)
        columns = existing | {number: self.width + at for number, at in self.stored_positions(clause.proposed).items()}
        expressions = [item.expression for item in clause.assignments]
        used = columns_of((*expressions, clause.condition))
        reads = {position for number, position in existing.items() if number in used}
        operation, on_update = self.updating(clause.assignments), None
        if table.partitioning is not None and (operation.before or self.rules.router.inputs & set(operation.positions)):
            from phantomdb.query.tables.partition_writes import refuse_move

            reads, on_update = reads | self.rules.router.inputs, partial(refuse_move, self.rules.router)
        return OnConflict(
            arbiter,
            operation,
            self.with_defaults(self.over(expressions, columns, 2 * self.width), expressions, clause.assignments),
            None if clause.condition is None else self.over([clause.condition], columns, 2 * self.width)[0],
            sorted(reads),
            on_update,
        )

    def stored(self, statement: plan.Update | plan.Delete, reads_records: bool) -> ChangeProgram:
        """Compiles an UPDATE or a DELETE."""
        is_scan = _is_scan(self.source)
        record = self.record(statement.key) if is_scan and reads_records else _NO_RECORD
        assignments = statement.assignments if isinstance(statement, plan.Update) else ()
        others = self.returned_of_source(statement.returning)
        self.compute([*(item.expression for item in assignments), statement.key, record, *others], assignments)
        first = len(assignments) + 2
        returned = self.returned(
            statement.returning, {column.id: first + at for at, column in enumerate(others)}, first + len(others)
        )
        change: RowChange
        if isinstance(statement, plan.Update):
            change = RowUpdate(self.updating(assignments), self.numbers, *returned)
        else:
            self.operations.append((self.rules.deleting(), []))
            change = RowDelete(self.rules.deleting(), self.numbers, *returned)
        key = [item.expression for item in self.items].index(statement.key)
        return self.program(change, key=key, may_repeat=not is_scan)

    def returned_of_source(self, returning: plan.Returning | None) -> list[plan.Column]:
        """The columns of the source that RETURNING reads."""
        if returning is None:
            return []
        wanted = references(tuple([item.expression for item in returning.items])) - columns_of(returning.stored)
        return [column for column in outputs(self.source) if column.id in wanted]

    def of_view(self, statement: plan.Insert | plan.Update | plan.Delete, view: View) -> ChangeProgram:
        """Compiles a change of a view, which its INSTEAD OF triggers make."""
        from phantomdb.query.changes.instead import ViewChange

        assignments = () if isinstance(statement, plan.Delete) else statement.assignments
        values = [
            *[item.expression for item in assignments],
            *(() if isinstance(statement, plan.Insert) else statement.old),
        ]
        others = self.returned_of_source(statement.returning)
        cells: list[tuple[plan.Expression, ...]] = []
        if isinstance(statement, plan.Insert) and self.has_late_calls:
            cells = self.rows_of_values(values)
            values = self.without_late_calls(values)
        values = values or [_NO_RECORD]  # a query needs a column
        if not cells:
            self.compute([*values, *others], ())
        places = {column.id: at for at, column in enumerate(others, len(values))}
        returning, _ = self.returned(statement.returning, places, len(values) + len(others))
        event = cast("Event", type(statement).__name__.upper())
        program = self.program(
            ViewChange(view, event, [self.positions[item.target] for item in assignments], returning),
            values=tuple(cells),
        )
        return replace(program, reach=Reach(frozenset({view.id}), True, False, ()))

    def merge(self, statement: plan.Merge) -> ChangeProgram:
        from phantomdb.query.changes.merges import Clause, RowMerge

        if not any(self.is_late(clause.condition or plan.TRUE) for clause in statement.clauses):
            statement = _with_choice(statement)
        self.source = statement.source
        self.early(statement.key)
        early = [
            [
                self.early(expression)
                for expression in (clause.condition or plan.TRUE, *(item.expression for item in clause.assignments))
            ]
            for clause in statement.clauses
        ]
        clauses = []
        for clause, expressions in zip(statement.clauses, early, strict=True):
            condition, *values = self.over_items(expressions)
            ordered = self.with_defaults(values, expressions[1:], clause.assignments)
            clauses.append(Clause(clause.is_matched, condition, self.merging(clause), ordered))
        return self.program(RowMerge(self.rules, clauses), key=0)

    def merging(self, clause: plan.MergeClause) -> Operation | None:
        if clause.action is plan.MergeAction.NOTHING:
            return None
        if clause.action is plan.MergeAction.UPDATE:
            return self.updating(clause.assignments)
        operation = (
            self.rules.deleting()
            if clause.action is plan.MergeAction.DELETE
            else self.rules.inserting(tuple([self.positions[item.target] for item in clause.assignments]))
        )
        self.operations.append((operation, list(range(self.width))))
        return operation

    def updating(self, assignments: Sequence[plan.Assignment]) -> Operation:
        operation = self.rules.updating(tuple([self.positions[item.target] for item in assignments]))
        self.operations.append(
            (
                operation,
                [self.positions[item.target] for item in assignments if isinstance(item.expression, plan.Default)],
            )
        )
        return operation

    def program(
        self,
        change: RowChange | RowMerge | ViewChange,
        *,
        key: int | None = None,
        may_repeat: bool = False,
        values: tuple[tuple[plan.Expression, ...], ...] = (),
        assignments: Sequence[plan.Assignment] = (),
    ) -> ChangeProgram:
        statement, query = self.statement, None
        if not values:
            items = self.items or [plan.Item(plan.extra_column(BYTES), _NO_RECORD)]
            columns = tuple([item.column for item in items])
            query = plan.Query(_projected(self.source, items), ("",) * len(columns), columns)
        cells = tuple([tuple([over_row(cell, subqueries=self.subqueries) for cell in row]) for row in values])
        if self.is_interleaved:
            cells = tuple([self.with_defaults(*row, assignments) for row in zip(cells, values, strict=True)])
        checks = statement.checks if isinstance(statement, plan.Insert | plan.Update) else ()
        conditions = self.over([check.condition for check in checks], self.positions, self.width)
        row_checks = None
        if not isinstance(statement, plan.Delete) and statement.policies:
            from phantomdb.query.changes.policies import RowChecks

            row_checks = RowChecks(self.rules.table, self.catalog, statement.policies, self.positions)
            self.expressions += [check.condition for check in statement.policies]
            if isinstance(change, RowChange) and not row_checks.has_queries:
                change.require = row_checks.require
        returning = (None if isinstance(statement, plan.Merge) else statement.returning) or plan.Returning((), (), ())
        reach = reach_of(self.operations)
        # The checks of a row precede its write, so they see the same whether the rows before it have other statements.
        after_write = (*effects.between_rows(statement), *(reach.expressions if reach.has_triggers else ()))
        takes_many = (
            bool(values)
            and not (self.subqueries or any(calls_stable(expression, self.catalog) for expression in after_write))
            and len(self.operations) == 1
            and not any(facts(expression).traits & (PARAMETER | SUBQUERY) for expression in self.expressions)
        )
        # Functions and triggers could tell in which order rows are computed and written.
        is_plain = isinstance(change, RowUpdate | RowDelete) and self.late is None and not reach.has_triggers
        is_streamed = (
            is_plain
            and query is not None
            and facts(query.plan).traits & (RECORD | ROUTINE | SUBQUERY | VOLATILE) == RECORD
        )
        return ChangeProgram(
            statement,
            statement.table,
            type(statement).__name__.upper(),
            query,
            cells,
            key if may_repeat else None,
            key,
            self.late,
            self.is_interleaved,
            change,
            tuple(zip([check.view for check in checks], conditions, strict=True)),
            tuple(self.subqueries),
            values,
            tuple(self.expressions),
            takes_many,
            reach,
            returning.names,
            tuple([item.column.type for item in returning.items]),
            row_checks,
            is_streamed,
            self.is_interleaved or bool(traits_of((*self.expressions, *reach.expressions)) & (ROUTINE | SUBQUERY)),
        )

    # ---------------------------------------------------------------- the query

    def record(self, key: plan.Column) -> plan.Expression:
        """Makes the source return the record of the row whose ROW_KEY is `key`, if it can."""
        scan = next(part for part in walk(self.source) if isinstance(part, plan.Scan))
        if not any(item.source == plan.ROW_KEY and item.column.id == key.id for item in scan.columns):
            return _NO_RECORD
        record = plan.extra_column(BYTES, "record")
        wider = replace(scan, columns=(*scan.columns, plan.ScanColumn(record, plan.ROW_RECORD)))
        source = transform(self.source, lambda part: wider if part is scan else part)
        if record not in outputs(source):  # a node above the scan drops it
            return _NO_RECORD
        self.source = source
        return record

    def is_late(self, expression: plan.Expression) -> bool:
        return self.has_late_calls and effects.depends_on_order(expression)

    def compute(self, expressions: Sequence[plan.Expression], assignments: Sequence[plan.Assignment]) -> None:
        """Makes the source rows consist of these values, of which the first are those of `assignments`."""
        if any(isinstance(expression, plan.Default) or self.is_late(expression) for expression in expressions):
            rest = [self.early(expression) for expression in expressions]
            self.late = self.with_defaults(self.over_items(rest), rest, assignments)
        else:
            self.items = [plan.Item(plan.extra_column(expression.type), expression) for expression in expressions]

    def early(self, expression: plan.Expression) -> plan.Expression:
        """Lets the query compute what it can of an expression, and returns the rest."""

        def computed(part: plan.Expression) -> plan.Column:
            self.items.append(plan.Item(plan.extra_column(part.type), part))
            return self.items[-1].column

        if isinstance(expression, plan.Literal | plan.Default):
            return expression
        if not self.is_late(expression):
            return computed(expression)
        return substitute(
            expression, lambda part, _: computed(part) if isinstance(part, plan.Column | plan.Subquery) else None
        )

    # ---------------------------------------------------------------- expressions over rows

    def over(
        self, expressions: Sequence[plan.Expression], columns: Mapping[int, int], width: int
    ) -> tuple[RowExpression, ...]:
        self.expressions += expressions
        return tuple([over_row(expression, columns, width, self.subqueries) for expression in expressions])

    def with_defaults(
        self,
        compiled: Sequence[RowExpression],
        values: Sequence[plan.Expression],
        assignments: Sequence[plan.Assignment],
    ) -> tuple[RowExpression, ...]:
        """The `compiled` values, where each DEFAULT that precedes a call with effects is computed in its place. The row
        writer computes the other defaults after all values."""
        ordered = list(compiled)
        last = max((at for at, value in enumerate(values) if facts(value).traits & EFFECTS), default=0)
        for at, item in enumerate(assignments[:last]):
            if isinstance(values[at], plan.Default):
                ordered[at] = self.default(self.positions[item.target]) or ordered[at]
        return tuple(ordered)

    def default(self, position: int) -> RowExpression | None:
        sequence, numbers = self.rules.serials[position], self.numbers
        if sequence is None:
            return self.rules.layout.defaults[position]

        def next_value(_row: object) -> int:
            numbers.note(sequence, value := numbers.next(sequence))
            return value

        return RowFunction(next_value)

    def over_items(self, expressions: Sequence[plan.Expression]) -> tuple[RowExpression, ...]:
        """The expressions over a row of the query."""
        return self.over(
            expressions, {item.column.id: at for at, item in enumerate(self.items)}, max(len(self.items), 1)
        )

    def stored_positions(self, columns: Iterable[plan.ScanColumn]) -> dict[int, int]:
        return {item.column.id: self.positions[item.stored] for item in columns if item.stored > 0}

    def returned(
        self, returning: plan.Returning | None, others: Mapping[int, int], source_width: int
    ) -> tuple[tuple[RowExpression, ...] | None, tuple[int, ...]]:
        """The expressions of RETURNING, and the positions of the stored columns that they read. `others`: the
        positions of columns in a source row."""
        if returning is None:
            return None, ()
        stored = self.stored_positions(returning.stored)
        columns = (
            {number: self.width + position for number, position in others.items()}
            | stored
            | {item.column.id: self.width + source_width for item in returning.stored if item.stored == plan.ROW_CHANGE}
        )
        expressions = [item.expression for item in returning.items]
        used = columns_of(tuple(expressions))
        compiled = zip(expressions, self.over(expressions, columns, self.width + source_width + 1), strict=True)
        return (
            tuple([copy_of(value) if may_share(expression) else value for expression, value in compiled]),
            tuple([position for number, position in stored.items() if number in used]),
        )


def _with_cells(expression: plan.Expression, cells: Mapping[int, plan.Expression]) -> plan.Expression:
    """`expression` with its columns replaced by `cells`, which are by column id. DEFAULT is NULL as a part of a value,
    such as the field of a document."""
    if isinstance(expression, plan.Column):
        return cells[expression.id]

    def cell(part: object, _is_inside: bool) -> plan.Expression | None:
        if not isinstance(part, plan.Column):
            return None
        return plan.Literal(part.type, None) if isinstance(cells.get(part.id), plan.Default) else cells.get(part.id)

    return substitute(expression, cell)


def _with_choice(merge: plan.Merge) -> plan.Merge:
    """A MERGE whose source chooses the clause for each row, so that the query computes the values of that clause
    alone."""
    chosen, branches, clauses = plan.extra_column(INT, "clause"), [], []
    for number, clause in enumerate(merge.clauses):
        applies = plan.Call(BOOL, "is not null" if clause.is_matched else "is null", (merge.key,))
        branches.append(
            (plan.Case(BOOL, ((applies, clause.condition or plan.TRUE),), plan.FALSE), plan.Literal(INT, number))
        )
        is_chosen = plan.Call(BOOL, "=", (chosen, plan.Literal(INT, number)))
        assignments = [replace(item, expression=_only_if(is_chosen, item.expression)) for item in clause.assignments]
        clauses.append(replace(clause, condition=is_chosen, assignments=tuple(assignments)))
    items = [plan.Item(column, column) for column in outputs(merge.source)]
    items.append(plan.Item(chosen, plan.Case(INT, tuple(branches), plan.Literal(INT, None))))
    return replace(merge, source=_projected(merge.source, items), clauses=tuple(clauses))


def _projected(source: plan.Node, items: Sequence[plan.Item]) -> plan.Node:
    """The items for each row of the source. They go inside its WITH, whose tables their subqueries may read."""
    if isinstance(source, plan.With):
        return replace(source, input=plan.Project(source.input, tuple(items)))
    return plan.Project(source, tuple(items))


def _only_if(condition: plan.Expression, value: plan.Expression) -> plan.Expression:
    if isinstance(value, plan.Default | plan.Literal | plan.Column):
        return value
    return plan.Case(value.type, ((condition, value),), plan.Literal(value.type, None))


def _is_scan(node: plan.Node) -> bool:
    """Whether the node reads a single table, which gives each row once and can return its records."""
    below = node
    while isinstance(below, (plan.Project, plan.Filter)) or (isinstance(below, plan.Limit) and below.is_barrier):
        below = below.input
    return isinstance(below, plan.Scan) and not facts(node).traits & SUBQUERY
