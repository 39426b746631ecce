"""COPY ... FROM ... WHERE: the condition is tested before a row is loaded."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.binding.clauses import Clause
from phantomdb.frontends.sql.binding.expressions import ExpressionBinder
from phantomdb.frontends.sql.definitions.expressions import Columns
from phantomdb.frontends.sql.syntax.parse import Statement, location_of
from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.loading.values import Batch
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.plans.facts import facts

if TYPE_CHECKING:
    from phantomdb.frontends.sql.base_session import BaseSqlSession
    from phantomdb.frontends.sql.syntax import pg_nodes as pg
    from phantomdb.query.catalog.objects import Table
    from phantomdb.query.values import Type

WHERE = Clause("COPY FROM WHERE conditions", subqueries=False)


def kept_rows(
    sql: BaseSqlSession,
    statement: Statement,
    condition: pg.Node,
    table: Table,
    types: Mapping[str, Type],
    batches: Iterator[Batch],
) -> Iterator[Batch]:
    """Returns the batches with only the rows for which the condition holds. `types`: of the columns of the batches. The
    errors of binding are raised at once."""
    queries = sql.binder(statement, ())
    with sql.binding(queries.names):
        bound = ExpressionBinder(queries, Columns.of(table).scope, WHERE).condition(condition, "WHERE")
    positions = {
        column.id: position
        for position, name in enumerate(types)
        if (column := table.column(name) or table.column(name.lower())) is not None
    }
    if queries.calls_routines or not facts(bound).columns <= positions.keys():
        raise FeatureNotSupported(
            "in the WHERE of COPY: users' functions, and columns that the file does not have",
            position=location_of(condition),
        )
    holds, binding = compile_expression(bound, positions, EvaluationContext()), sql.binding(queries.names)

    def kept(batch: Batch) -> Batch:
        with binding:
            columns = batch.values(list(types.values()))
            rows = [number for number, row in enumerate(zip(*columns, strict=True)) if holds(row) is True]
        return Batch(
            batch.names,
            [[column[number] for number in rows] for column in columns],
            len(rows),
            lambda row: batch.locate(rows[row]),
            is_converted=True,
        )

    return (batch for batch in map(kept, batches) if batch.row_count)
