"""Changes row by row: all that a program (programs.py) does not do, and what it gave up, with the errors that say why.

    the source of the statement is a query like any other; its rows go through TableWriter one by one
"""
from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING, Any

from phantomdb.core._ext.dataclass import dataclass
from phantomdb.core._ext.rows.row_expressions import EvaluationContext
from phantomdb.core.query import plan
from phantomdb.core.query.errors import CardinalityViolation, FeatureNotSupported
from phantomdb.core.query.planning.facts import WRITES, facts
from phantomdb.core.query.planning.rewrite import outputs, references, substitute
from phantomdb.core.query.result import Result
from phantomdb.core.query.rows.evaluate import compile_expression
from phantomdb.core.tables.rows import DEFAULT

if TYPE_CHECKING:
    from phantomdb.core.catalog.objects import Table
    from phantomdb.core.query.fast.prepared import PreparedQueries
    from phantomdb.core.query.query_executor import QueryExecutor
    from phantomdb.core.tables.rows import RowTransaction
    from phantomdb.core.tables.writer import OnConflict, TableWriter

Row = tuple[Any, ...]


def run(executor: QueryExecutor, statement: plan.Change, rows: RowTransaction, parameters: Sequence[Any]) -> Result:
    return _Change(executor, statement, rows, parameters).run(statement)


def insert_many(executor: QueryExecutor, statement: plan.Insert, rows: RowTransaction,
                parameters: Sequence[Sequence[Any]]) -> Result:
    """An INSERT of VALUES for each row of parameters, as one statement."""
    return _Change(executor, statement, rows, parameters[0]).insert(statement, parameters)


def source_of(prepared: PreparedQueries, statement: plan.Change) -> plan.Query:
    """The query that a change reads, where it is always the same."""
    match statement:
        case plan.Insert():
            return prepared.derived(statement, _insert_source).query
        case plan.Update():
            return prepared.derived(statement, _update_source).query
        case plan.Delete():
            return prepared.derived(statement, _delete_source).query
    return prepared.derived(statement, _merge_source).query


@dataclass(frozen=True, slots=True)
class _Source:
    """What a change reads: a query with these columns, and assignments that take their values from them."""

    query: plan.Query
    columns: tuple[plan.Column, ...]
    assignments: tuple[plan.Assignment, ...] = ()


def _source(node: plan.Node, columns: Iterable[plan.Column], assignments: Iterable[plan.Assignment] = ()) -> _Source:
    distinct = tuple(dict.fromkeys(columns))
    return _Source(plan.Query(node, tuple(column.name for column in distinct), distinct), distinct, tuple(assignments))


def _update_source(statement: plan.Update) -> _Source:
    computed, assignments = _computed(statement.assignments)
    columns = [statement.key, *(item.column for item in computed), *_returned_columns(statement)]
    columns = list(dict.fromkeys(columns))
    return _source(_with_items(statement.source, computed, columns), columns, assignments)


def _delete_source(statement: plan.Delete) -> _Source:
    return _source(statement.source, [statement.key, *_returned_columns(statement)])


def _insert_source(statement: plan.Insert) -> _Source:
    node, assignments = statement.source, statement.assignments
    if isinstance(node, plan.Project) and any(facts(item.expression).traits & WRITES for item in node.items):
        items, meanings = list[plan.Item](), dict[int, plan.Expression]()
        for item in node.items:
            meanings[item.column.id] = _computed_early(item.expression, items)
        node = plan.Project(node.input, tuple(items))
        assignments = substitute(assignments, lambda part, _: meanings.get(part.id) if isinstance(part, plan.Column)
                                 else None)
    return _source(node, _used_columns(assignments, node), assignments)


def _merge_source(statement: plan.Merge) -> _Source:
    """Of a MERGE for EXPLAIN: what it reads besides is computed of the same rows."""
    return _source(statement.source, [statement.key])


def _subquery_source(subquery: plan.Subquery) -> _Source:
    return _source(subquery.plan, subquery.outputs)


def _actions(statement: plan.Change) -> list[plan.MergeAction]:
    """What the statement may do to rows; its triggers FOR EACH STATEMENT run for each of these."""
    action = plan.MergeAction
    match statement:
        case plan.Insert():
            updates = statement.on_conflict is not None and statement.on_conflict.assignments
            return [action.UPDATE, action.INSERT] if updates else [action.INSERT]
        case plan.Merge():
            return [clause.action for clause in statement.clauses if clause.action is not action.NOTHING]
    return [action.UPDATE if isinstance(statement, plan.Update) else action.DELETE]


class _Change:
    """One INSERT, UPDATE, DELETE or MERGE."""

    def __init__(self, executor: QueryExecutor, statement: plan.Change, rows: RowTransaction, parameters: Sequence[Any]
                 ) -> None:
        from phantomdb.core.tables.statement import RowStatement
        self.executor, self.rows, self.parameters = executor, rows, parameters
        self.table: Table = rows.catalog.table(statement.table)
        self.context = EvaluationContext(parameters)
        self.row_statement = RowStatement(rows)
        self.writer: TableWriter = self.row_statement.writer(statement.table)
        for action in _actions(statement):
            self.row_statement.announce(self.writer.layout, has_new=action is not plan.MergeAction.DELETE,
                                        has_old=action is not plan.MergeAction.INSERT)
        self.positions = {column.id: position for position, column in enumerate(self.table.columns)}
        if isinstance(statement, plan.Insert | plan.Update) and statement.checks:
            self.writer.view_checks = tuple([
                (check.view, compile_expression(check.condition, self.positions, self._with_subqueries()))
                for check in statement.checks])
        self.returned: list[Row] = []
        self.count = 0
        self.has_changed = 0                                 # 1: ON CONFLICT has changed the row that was there

    def finish(self, tag: str, returning: plan.Returning | None) -> Result:
        self.row_statement.finish()
        self.executor.session.engine.figures.note(self.table.id, self.count)
        if returning is None:
            return Result(tag=tag, row_count=self.count)
        return Result(returning.names, tuple([item.column.type for item in returning.items]), self.returned, None, tag,
                      self.count)

    # ---------------------------------------------------------------- the four statements

    def run(self, statement: plan.Change) -> Result:
        match statement:
            case plan.Insert():
                return self.insert(statement)
            case plan.Update():
                return self.update(statement)
            case plan.Delete():
                return self.delete(statement)
        return self.merge(statement)

    def insert(self, statement: plan.Insert, parameters: Sequence[Sequence[Any]] | None = None) -> Result:
        """`parameters`: VALUES is run for each of these, as one statement."""
        read = _insert_source(statement) if isinstance(statement.source, plan.Values) else \
            self.executor.prepared.derived(statement, _insert_source)
        columns = read.columns
        build = self._builder(read.assignments, columns, from_default=True)
        give = self._returner(statement.returning, columns)
        conflict = self._conflict(statement.on_conflict)
        source: Iterable[Row]
        if isinstance(statement.source, plan.Values):
            source = self._written_rows(statement.source, columns, parameters)
        else:
            source = self.executor.rows_of(read.query, self.rows, self.parameters)
        for row in source:
            self.has_changed = 0
            stored = self.writer.insert(build(row, None), conflict)
            if stored is not None:
                self.count += 1
                give(stored, row)
        return self.finish("INSERT", statement.returning)

    def _written_rows(self, node: plan.Values, columns: Sequence[plan.Column],
                      parameters: Sequence[Sequence[Any]] | None) -> Iterable[Row]:
        """VALUES: evaluated row by row, DEFAULT where it says so."""
        positions = {column.id: position for position, column in enumerate(node.columns)}
        wanted = [positions[column.id] for column in columns]
        context = self._with_subqueries()
        evaluators_of_rows = (
            [(lambda _: DEFAULT) if isinstance(row[position], plan.Default)
             else compile_expression(row[position], {}, context) for position in wanted] for row in node.rows)
        if parameters is None:
            for evaluators in evaluators_of_rows:
                yield tuple([evaluate(()) for evaluate in evaluators])
            return
        compiled = list(evaluators_of_rows)
        for context.parameters in parameters:
            context.kept.clear()
            for evaluators in compiled:
                yield tuple([evaluate(()) for evaluate in evaluators])

    def _with_subqueries(self) -> EvaluationContext:
        if self.context.subquery is None:
            self.context.subquery = self._subquery
        return self.context

    def _subquery(self, subquery: plan.Subquery, columns: Any) -> Callable[[Sequence[Any]], Iterable[Row]]:
        """A subquery in VALUES, SET or RETURNING that depends on no row: run once."""
        if references(subquery.plan) & set(columns):
            raise FeatureNotSupported("a subquery here may not name columns of the row")
        result_rows: list[Row] | None = None

        def run(_row: Sequence[Any]) -> Iterable[Row]:
            nonlocal result_rows
            if result_rows is None:
                query = self.executor.prepared.derived(subquery, _subquery_source).query
                result_rows = self.executor.rows_of(query, self.rows, self.parameters)
            return result_rows

        return run

    def update(self, statement: plan.Update) -> Result:
        source = self.executor.prepared.derived(statement, _update_source)
        build = self._builder(source.assignments, source.columns, from_default=False)
        give = self._returner(statement.returning, source.columns)
        layout = self.writer.layout
        for row in self.executor.rows_of(source.query, self.rows, self.parameters):
            old = self.rows.get(layout, row[0])
            if old is None:
                continue
            stored = self.writer.update(row[0], old, build(row, old))
            if stored is not None:
                self.count += 1
                give(stored, row)
        return self.finish("UPDATE", statement.returning)

    def delete(self, statement: plan.Delete) -> Result:
        source = self.executor.prepared.derived(statement, _delete_source)
        give = self._returner(statement.returning, source.columns)
        layout = self.writer.layout
        for row in self.executor.rows_of(source.query, self.rows, self.parameters):
            old = self.rows.get(layout, row[0])
            if old is not None and self.writer.delete(row[0], old):
                self.count += 1
                give(old, row)
        return self.finish("DELETE", statement.returning)

    def merge(self, statement: plan.Merge) -> Result:
        computed: list[plan.Item] = []
        clauses = []
        for clause in statement.clauses:
            items, assignments = _computed(clause.assignments)
            condition = None
            if clause.condition is not None:
                condition = plan.extra_column(clause.condition.type)
                items.append(plan.Item(condition, clause.condition))
            clauses.append((clause, condition, assignments))
            computed += items
        columns = [statement.key, *(item.column for item in computed)]
        source = _source(_with_items(statement.source, computed, columns), columns)
        rows = self.executor.rows_of(source.query, self.rows, self.parameters)
        positions = {column.id: position for position, column in enumerate(columns)}
        builders = [(clause, None if condition is None else positions[condition.id],
                     self._builder(assignments, columns, from_default=clause.action is plan.MergeAction.INSERT))
                    for clause, condition, assignments in clauses]
        for row in rows:
            for clause, test, build in builders:
                if clause.is_matched is (row[0] is not None) and (test is None or row[test] is True):
                    self._act(clause, row, build)
                    break
        return self.finish("MERGE", None)

    def _act(self, clause: plan.MergeClause, row: Row, build: Callable[[Row, Row | None], list[Any]]) -> None:
        if clause.action is plan.MergeAction.NOTHING:
            return
        if clause.action is plan.MergeAction.INSERT:
            self.writer.insert(build(row, None))
            self.count += 1
            return
        old = self.rows.get(self.writer.layout, row[0])
        changed: Any = None
        if old is not None:
            changed = self.writer.delete(row[0], old) if clause.action is plan.MergeAction.DELETE else \
                self.writer.update(row[0], old, build(row, old))
        if not changed:
            raise CardinalityViolation("MERGE command cannot affect row a second time", table=self.table.name)
        self.count += 1

    # ---------------------------------------------------------------- parts

    def _builder(self, assignments: Sequence[plan.Assignment], columns: Sequence[plan.Column], *, from_default: bool
                 ) -> Callable[[Row, Row | None], list[Any]]:
        """(row of the source, old row) -> values of the table's columns."""
        positions = {column.id: at for at, column in enumerate(columns)}
        parts: list[tuple[int, Callable[[Any], Any]]] = []
        for assignment in assignments:
            position = self.positions[assignment.target]
            if isinstance(assignment.expression, plan.Default):
                parts.append((position, _default))
            else:
                parts.append((position, compile_expression(assignment.expression, positions, self._with_subqueries())))
        count = len(self.table.columns)

        def build(row: Row, old: Row | None) -> list[Any]:
            values: list[Any] = [DEFAULT] * count if from_default or old is None else list(old)
            for position, evaluate in parts:
                values[position] = evaluate(row)
            return values

        return build

    def _returner(self, returning: plan.Returning | None, columns: Sequence[plan.Column]
                  ) -> Callable[[Row, Row], None]:
        if returning is None:
            return lambda stored, row: None
        positions = {item.column.id: self.positions[item.stored] for item in returning.stored if item.stored > 0}
        width = len(self.table.columns)
        positions |= {column.id: width + position for position, column in enumerate(columns)}
        positions |= {item.column.id: width + len(columns)
                      for item in returning.stored if item.stored == plan.ROW_CHANGE}
        items = [compile_expression(item.expression, positions, self._with_subqueries()) for item in returning.items]

        def give(stored: Row, row: Row) -> None:
            whole = (*stored, *row, self.has_changed)
            self.returned.append(tuple([item(whole) for item in items]))

        return give

    def _conflict(self, clause: plan.OnConflict | None) -> OnConflict | None:
        if clause is None:
            return None
        from phantomdb.core.tables.writer import OnConflict
        if not clause.assignments:
            return OnConflict(clause.index)
        width = len(self.table.columns)
        positions = {item.column.id: self.positions[item.stored] for item in clause.existing if item.stored > 0}
        positions |= {item.column.id: width + self.positions[item.stored]
                      for item in clause.proposed if item.stored > 0}
        context = self._with_subqueries()
        condition = None if clause.condition is None else compile_expression(clause.condition, positions, context)
        parts = [(self.positions[assignment.target],
                  _default if isinstance(assignment.expression, plan.Default)
                  else compile_expression(assignment.expression, positions, context))
                 for assignment in clause.assignments]

        def update(existing: Row, proposed: Row) -> list[Any] | None:
            whole = (*existing, *proposed)
            if condition is not None and condition(whole) is not True:
                return None
            values = list(existing)
            for position, evaluate in parts:
                values[position] = evaluate(whole)
            self.has_changed = 1
            return values

        return OnConflict(clause.index, update)


def _default(_row: Sequence[Any]) -> Any:
    return DEFAULT


def _computed(assignments: Sequence[plan.Assignment]) -> tuple[list[plan.Item], list[plan.Assignment]]:
    """Expressions the source is to compute, and assignments that take them from it."""
    items: list[plan.Item] = []
    replaced = []
    for assignment in assignments:
        expression = assignment.expression
        if not isinstance(expression, (plan.Default, plan.Literal)):
            expression = _computed_early(expression, items, f"value {assignment.target}")
        replaced.append(plan.Assignment(assignment.target, expression))
    return items, replaced


def _computed_early(expression: plan.Expression, items: list[plan.Item], name: str = "") -> plan.Expression:
    """Adds what the source computes of an expression to `items`, and returns the rest: the calls of functions that may
    change rows. They wait until their row is written, so that they see the rows before it."""
    def computed(part: plan.Expression) -> plan.Expression:
        items.append(plan.Item(plan.extra_column(part.type, name), part))
        return items[-1].column

    if not facts(expression).traits & WRITES:
        return computed(expression)
    return substitute(expression, lambda part, _: computed(part) if isinstance(part, plan.Column | plan.Subquery)
                      else None)


def _with_items(node: plan.Node, items: Sequence[plan.Item], columns: Sequence[plan.Column]) -> plan.Node:
    computed = {item.column.id: item for item in items}
    return plan.Project(node, tuple(computed.get(column.id) or plan.Item(column, column) for column in columns))


def _returned_columns(statement: plan.Update | plan.Delete) -> list[plan.Column]:
    """Columns of the source that RETURNING reads."""
    if statement.returning is None:
        return []
    stored = {item.column.id for item in statement.returning.stored}
    wanted = references(tuple(item.expression for item in statement.returning.items)) - stored
    return [column for column in outputs(statement.source) if column.id in wanted]


def _used_columns(assignments: Sequence[plan.Assignment], source: plan.Node) -> list[plan.Column]:
    wanted = references(tuple(item.expression for item in assignments))
    return [column for column in outputs(source) if column.id in wanted]
