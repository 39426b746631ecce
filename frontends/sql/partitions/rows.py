"""What statements on rows need of partitions: which one a row is in, and that COPY puts no others into one."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import lru_cache

from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.catalog.catalog import Catalog, Relation
from phantomdb.query.catalog.objects import Table, View
from phantomdb.query.catalog.partitions.bounds import condition_of as partition_condition
from phantomdb.query.catalog.partitions.routing import Router
from phantomdb.query.catalog.partitions.tree import descendants, partitioning_of, root_of
from phantomdb.query.errors import CheckViolation, FeatureNotSupported
from phantomdb.query.loading.values import Batch, RowInErrors
from phantomdb.query.plans import plan
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.plans.facts import facts
from phantomdb.query.plans.rewrite import transform
from phantomdb.query.types.user_oids import oid
from phantomdb.query.values import OID, Type, Value


def table_oid(catalog: Catalog, number: int, columns: Sequence[plan.Expression]) -> plan.Expression:
    """Returns the column `tableoid` of a table or partition. `columns`: all its stored ones."""
    leaves = [below for below in descendants(catalog, number) if partitioning_of(catalog, below) is None]
    if not leaves:
        return plan.Literal(OID, oid(number))
    branches = tuple([(partition_condition(catalog, leaf), plan.Literal(OID, oid(leaf))) for leaf in leaves])
    by_id = dict(zip([column.id for column in root_of(catalog, number).columns], columns, strict=True))
    return transform(
        plan.Case(OID, branches, plan.Literal(OID, None)),
        lambda part: by_id[part.id] if isinstance(part, plan.Column) else part,
    )


@lru_cache(maxsize=16)
def _router(catalog: Catalog, table: int) -> Router:
    return Router(catalog, table, {column.id: position for position, column in enumerate(catalog.table(table).columns)})


def partition_holding(catalog: Catalog, root: Table, row: Sequence[Value]) -> Relation:
    """Returns the partition that holds a row, or the root if the row has no partition."""
    return catalog.relation(_router(catalog, root.id).partition_of(row) or root.id)


def checked(
    catalog: Catalog, view: View, root: Table, types: Mapping[str, Type], batches: Iterator[Batch]
) -> Iterator[Batch]:
    """Yields the batches of a COPY into a partition; `types`: of their columns. Raises CheckViolation if a row is not
    one of it."""
    condition = partition_condition(catalog, view.id)
    positions = {
        column.id: position
        for position, name in enumerate(types)
        if (column := root.column(name) or root.column(name.lower())) is not None
    }
    if not facts(condition).columns <= positions.keys():
        raise FeatureNotSupported(f'COPY into the partition "{view.name}" needs the columns of the partition key')
    holds = compile_expression(condition, positions, EvaluationContext())
    for batch in batches:
        columns = batch.values(list(types.values()))
        with RowInErrors(batch) as at:
            for at.row, row in enumerate(zip(*columns, strict=True)):
                if not holds(row):
                    message = f'new row for relation "{view.name}" violates partition constraint'
                    raise CheckViolation(message, table=view.name)
        yield Batch(batch.names, columns, batch.row_count, batch.locate, is_converted=True)
