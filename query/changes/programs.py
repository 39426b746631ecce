"""A change as a program: a source computes what to write, and the row writer writes it.

    UPDATE t SET a = a + 1 WHERE b > 5 RETURNING c      t has CHECK (a < d)

    the query gives   a + 1 | row key | record          for each row, as it was before the first change
    the writer        decodes d, tests a < d, stores the row, updates its index entries, and decodes c

compile.py makes programs. Rows of VALUES need no query: they are computed from the parameters.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, Protocol, TypeVar, cast

from msgspec import Struct

from phantomdb.query._ext.rows.spilling import KeyCounts, spooled
from phantomdb.query._ext.values import ColumnValue, Constant, EvaluationContext, RowExpression, computed_rows
from phantomdb.query.errors import FeatureNotSupported, QueryError
from phantomdb.query.plans import plan
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.plans.facts import facts
from phantomdb.query.plans.rewrite import references, substitute
from phantomdb.query.result import Result, Row, result_of
from phantomdb.query.tables.rows import DEFAULT

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.query._ext.rows.writing import RowChange, Unfinished
    from phantomdb.query.changes.instead import ViewChange
    from phantomdb.query.changes.merges import RowMerge
    from phantomdb.query.changes.policies import RowChecks, RunQuery
    from phantomdb.query.tables.reach import Reach
    from phantomdb.query.tables.rows import RowTransaction
    from phantomdb.query.values import Type

T = TypeVar("T")
Cells = tuple[tuple[RowExpression, ...], ...]
Checks = tuple[tuple[str | None, Callable[..., object]], ...]  # see row_changes.set_checks()
ReadSubquery = Callable[[Sequence[Any]], Sequence[Row]]  # the values of RowSubquery.outer -> the rows


class Queries(Protocol):
    """What a change needs of the QueryExecutor."""

    def source_rows(self, query: plan.Query, rows: RowTransaction, parameters: Sequence[object]) -> Iterable[Row]: ...
    def earlier_rows_of(self, query: plan.Query, rows: RowTransaction, parameters: Sequence[object]) -> list[Row]: ...
    def rows_of(self, query: plan.Query, rows: RowTransaction, parameters: Sequence[object]) -> list[Row]: ...
    def consumed(
        self,
        query: plan.Query,
        rows: RowTransaction,
        parameters: Sequence[object],
        consume: Callable[[Iterable[Row]], T],
    ) -> T: ...


class RowSubquery(Struct, frozen=True):
    """A subquery in an expression that the row writer computes. `outer`: the ids of the row's columns that it reads."""

    query: plan.Query
    kind: plan.SubqueryKind
    outer: tuple[int, ...]


class ChangeProgram(Struct, frozen=True):
    """A compiled change. Any thread may run it.

    Its expressions read a row that ends with the *tail* of a run: the parameters, and if it has `subqueries`, a
    ReadSubquery for each."""

    statement: plan.Change
    table: int
    tag: str
    query: plan.Query | None  # gives the source rows; None: `cells` do
    cells: Cells  # of each row of VALUES, over the tail
    key: int | None  # position of the row key in the query's result, if a row may come twice
    key_position: int | None  # ... in any case; None for an INSERT
    late: tuple[RowExpression, ...] | None  # turn a row of the query into a source row, when its turn has come
    is_interleaved: bool  # a row must be written before the next one is computed: effects.py
    change: RowChange | RowMerge | ViewChange
    view_checks: tuple[tuple[str, RowExpression], ...]
    subqueries: tuple[RowSubquery, ...]  # outside of `query`
    values: tuple[tuple[plan.Expression, ...], ...]  # `cells` as the plan has them
    expressions: tuple[plan.Expression, ...]  # all others that read the tail
    takes_many: bool  # an INSERT for which many rows of parameters can be one statement
    reach: Reach
    names: tuple[str, ...]  # of RETURNING
    types: tuple[Type, ...]
    row_checks: RowChecks | None  # of row security
    is_streamed: bool  # a row may be written before the query has computed the next one
    reads_between_rows: bool  # by functions or policies, from which it hides its writes: sessions/earlier_view.py

    def run(
        self, executor: Queries, rows: RowTransaction, parameters: Sequence[object], source: Iterable[Row] | None = None
    ) -> int | Sequence[Row]:
        """Runs the change as a whole statement, as write() does. `source`: the rows of VALUES, if the caller has them.
        The subqueries are computed first, so that they see none of the changes."""
        tail = tuple(parameters)
        if self.subqueries:
            tail = (*tail, [_in_advance(executor, subquery.query, rows, parameters) for subquery in self.subqueries])

        def run_query(query: plan.Query, values: Sequence[object]) -> list[Row]:
            return executor.earlier_rows_of(query, rows, values)

        write = partial(self.write, rows.transaction.core, rows, tail, run_query, None)
        if source is not None:
            return write(source)
        if self.query is None:
            return write(self.rows_of_cells((tail,)))
        if self.is_streamed:
            return executor.consumed(self.query, rows, parameters, write)
        return write(executor.source_rows(self.query, rows, parameters))

    def write(
        self,
        core: TransactionCore,
        rows: RowTransaction | None,
        tail: Row,
        run_query: RunQuery | None,
        unfinished: Unfinished | None,
        source: Iterable[Row],
    ) -> int | Sequence[Row]:
        """Changes rows, and returns their number or the rows of RETURNING. `source`: the rows of the query or of
        VALUES. `run_query` is for policies; for `unfinished` see RowChange.run(). After an error the caller rolls back
        to a mark."""
        checks = self._checks(tail, run_query)
        given = cast("RowTransaction", rows)  # only a RowChange runs directly, and that does without
        return self.change.run(core, given, self.shaped(source, tail), tail, checks, unfinished, self.is_interleaved)

    def run_many(self, rows: RowTransaction, parameters: Sequence[Sequence[object]]) -> int:
        """Runs an INSERT that `takes_many` for all rows of parameters as one statement."""
        source = self.rows_of_cells(parameters)
        changed = self.change.run(rows.transaction.core, rows, source, (), self._checks(()), None, self.is_interleaved)
        return changed if isinstance(changed, int) else len(changed)

    def result(self, changed: int | Sequence[Row]) -> Result:
        if isinstance(changed, int):
            return Result((), (), None, None, self.tag, changed)
        return result_of(self.names, self.types, changed, self.tag)

    def rows_of_cells(self, tails: Sequence[Sequence[object]]) -> Iterable[Row]:
        if not self.is_interleaved:
            return rows_of_cells(self.cells, tails)
        return (computed_rows((tail,), cells)[0] for tail in tails for cells in self.cells)

    def shaped(self, source: Iterable[Row], tail: Row) -> Iterable[Row]:
        """Turns the rows of the query into source rows: one for each row key, with the late expressions computed."""
        if self.key is not None:
            source = _first_of_each(source, self.key)
            source = source if self.is_interleaved else spooled(source, "changed rows")
        if (late := self.late) is None:
            return source
        return (computed_rows(((*row, *tail),), late)[0] for row in source)

    def _checks(self, tail: Row, run: RunQuery | None = None) -> Checks:
        checks: Checks = self.view_checks and tuple(
            [(view, partial(_with_tail, shows, tail)) for view, shows in self.view_checks]
        )
        if self.row_checks is None:
            return checks
        parameters = tail[:-1] if self.subqueries else tail
        return (None, partial(self.row_checks.require, parameters, run, verdicts={})), *checks


def _in_advance(
    executor: Queries, query: plan.Query, rows: RowTransaction, parameters: Sequence[object]
) -> ReadSubquery:
    """Computes a subquery now. An error about its values counts only if a row reaches the subquery."""
    try:
        found = executor.rows_of(query, rows, parameters)
    except QueryError as error:
        if not error.sqlstate.startswith(("21", "22")):
            raise
        return partial(_raise, error)
    return lambda _outer: found


def _raise(error: QueryError, _outer: Sequence[object]) -> list[Row]:
    raise error


def _with_tail(expression: RowExpression, tail: Row, row: Sequence[object]) -> object:
    return expression((*row, *tail))


def rows_of_cells(cells: Cells, tails: Sequence[Sequence[object]]) -> list[Row]:
    if len(cells) == 1:
        return computed_rows(tails, cells[0])
    return [row for tail in tails for expressions in cells for row in computed_rows((tail,), expressions)]


def _first_of_each(rows: Iterable[Row], key: int) -> Iterator[Row]:
    """The rows without repetitions of the same `key`, which joins may give; the first one counts."""
    seen: KeyCounts[bytes] = KeyCounts("changed keys")
    for row in rows:
        if not seen.add(row[key]):
            yield row


def over_row(
    expression: plan.Expression,
    columns: Mapping[int, int] = MappingProxyType({}),
    width: int = 0,
    subqueries: list[RowSubquery] | None = None,
) -> RowExpression:
    """An expression over a row of `width` values and the tail. `columns`: the positions of those that it may read.
    Its subqueries are added to `subqueries`; without that list they raise FeatureNotSupported."""
    if isinstance(expression, plan.Literal | plan.Default):
        return Constant(expression.value if isinstance(expression, plan.Literal) else DEFAULT)
    if isinstance(expression, plan.Parameter):
        return ColumnValue(width + expression.index)
    positions = dict(columns)

    def as_column(part: object, is_inside: bool) -> plan.Column | None:
        if is_inside or not isinstance(part, plan.Parameter):
            return None
        column = plan.extra_column(part.type)
        positions[column.id] = width + part.index
        return column

    def rows_of(subquery: plan.Subquery, _positions: object) -> Callable[[Sequence[object]], list[Row]]:
        outer = tuple(references(subquery.plan) & columns.keys())
        if subqueries is None or not facts(subquery.plan).columns.issuperset(outer):
            raise FeatureNotSupported("a subquery here may not name columns of the row")
        query = plan.Query(subquery.plan, tuple([column.name for column in subquery.outputs]), tuple(subquery.outputs))
        number, places = len(subqueries), [columns[column] for column in outer]
        subqueries.append(RowSubquery(query, subquery.kind, outer))

        def read(row: Sequence[Any]) -> list[Row]:
            found: list[Row] = row[len(row) - 1][number]([row[place] for place in places])
            return found

        return read

    return compile_expression(substitute(expression, as_column), positions, EvaluationContext((), rows_of))
