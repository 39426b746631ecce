"""Pipelines as plans: stages that reduce many documents to few run in the core's executors.

    [{"$match": {"age": 3}}, {"$group": {"_id": "$city", "n": {"$sum": 1}}}, {"$sort": {"n": -1}}, {"$out": "x"}]
     \\______________ plan: Scan, Filter, Aggregate, Sort (stages.py) __________________________/    \\_ a stage

The columns are fields whose values all have one type, as far as is known (known_fields.py), or the columns of a
SQL table. A value of any other type ends the plan (FieldMismatch), and so does an ambiguous result, such as a null that
may have been a missing field. Then, and for everything that a plan cannot do, the stages run document by document.

A plan adds floats in another order than that of the documents, so that the last digits of a sum may differ.
"""

from __future__ import annotations

import datetime
from collections.abc import Callable, Hashable, Iterable, Sequence
from typing import TYPE_CHECKING, Any

from msgspec import Struct

from phantomdb.frontends.document import values
from phantomdb.frontends.document.planning.stages import StageRows, Stages
from phantomdb.frontends.document.planning.values import Binding, Mixed, NotPlanned, ObjectShape, Value
from phantomdb.frontends.document.storage.names import find_view, table_in
from phantomdb.frontends.document.storage.tables import document_table
from phantomdb.plugin import BOOL, Bounded, FieldMismatch, QueryError, StatementCancelled, plan, spooled

if TYPE_CHECKING:
    from phantomdb.frontends.document.stages.base import Pipeline
    from phantomdb.frontends.document.values import Document
    from phantomdb.plugin import KnownFields, QueryEngine, RowTransaction, Session, Table

LEAST_ROWS = 2000  # with fewer documents the stages are faster than planning
LOADING_ROWS = 5  # times as many if DuckDB must be loaded first
KEPT_PLANS = 200
_REDUCING = frozenset({"$group", "$sortByCount", "$count", "$limit"})


class PipelinePlan(Struct):
    """The plan runs `stages`; `rest` follows. `versions`: of the known fields of other collections."""

    query: plan.Query
    document: Callable[[Sequence[Any]], Document] | None  # from a row; None: rows are keys of documents
    stages: Pipeline
    rest: Pipeline
    versions: list[tuple[Table, int]]
    mixed: Mixed


class _Plans(Bounded[Hashable, Any]):
    """The key is the table, its versions and the pipeline. None: there is no plan. Without versions, the value is that
    of read_by_stages()."""


def read_by_stages(engine: QueryEngine, table: Table, pipeline: Pipeline, count: int) -> int:
    """Returns how many documents the earlier runs of a pipeline have read, and adds `count` for this one."""
    kept, key = engine.shared(_Plans, KEPT_PLANS), (table.id, repr(pipeline))
    before: int = kept.get(key, 0)
    kept.put(key, before + count)
    return before


def reach(pipeline: Pipeline) -> Pipeline:
    """The stages that a plan can run at most: those up to the last one that leaves few documents."""
    count = len(pipeline)
    while count and _REDUCING.isdisjoint(pipeline[count - 1]):
        count -= 1
    return pipeline[:count]


def is_large(engine: QueryEngine, table: Table) -> bool:
    """Whether a table has enough rows for a plan. A capped one gets none, since only the stages know its order."""
    least = LEAST_ROWS if engine.has_vector else LEAST_ROWS * LOADING_ROWS
    return table.cap is None and engine.statistics.of(table).row_count >= least


def run(
    session: Session, rows: RowTransaction, table: Table, pipeline: Pipeline
) -> tuple[Iterable[Document], PipelinePlan] | None:
    """The documents after the plan's stages; None: the stages themselves have to run."""
    engine = session.engine
    if not rows.sees_all(table) or not is_large(engine, table):
        return None
    inferred = engine.fields.of(table, rows)
    kept = engine.shared(_Plans, KEPT_PLANS)
    key = table.id, session.identity.role, rows.catalog.version, inferred.version, repr(pipeline)
    cached: PipelinePlan | None = kept.get(key)
    if key not in kept or (
        cached is not None
        and any(engine.fields.of(other, rows).version != version for other, version in cached.versions)
    ):
        cached = kept.put(key, compile_plan(session, rows, table, inferred, pipeline, Mixed()))
    while cached is not None:
        try:
            return _documents(session, rows, table, cached), cached
        except FieldMismatch as error:
            mixed = cached.mixed.after(error.label)
            cached = None if mixed is None else compile_plan(session, rows, table, inferred, pipeline, mixed)
        except StatementCancelled:
            raise
        except (NotPlanned, QueryError):
            cached = None
        kept.put(key, cached)
    return None


def compile_plan(
    session: Session, rows: RowTransaction, table: Table, inferred: KnownFields, pipeline: Pipeline, mixed: Mixed
) -> PipelinePlan | None:
    """Compiles the first stages of a pipeline into a plan. None if a plan cannot run them."""
    versions: list[tuple[Table, int]] = []

    def find_table(name: str) -> tuple[Table, KnownFields] | None:
        if find_view(session, rows.catalog, name) is not None:
            raise NotPlanned
        other = table_in(session, rows, name)
        if other is None:
            return None
        if not rows.sees_all(other) or other.cap is not None:  # only the stages know its policies, or its order
            raise NotPlanned
        fields = session.engine.fields.of(other, rows)
        versions.append((other, fields.version))
        return other, fields

    stages = Stages(table, inferred, find_table, mixed)
    try:
        last, count = stages.longest(pipeline)
        query, document = _query(stages, last)
    except NotPlanned:
        return None
    inside = [stage for stage in pipeline[:count] if not any(stage is kept for kept in last.kept)]
    return PipelinePlan(query, document, inside, [*last.kept, *pipeline[count:]], versions, mixed)


# -------------------------------------------------------------------- results


def _query(stages: Stages, rows: StageRows) -> tuple[plan.Query, Callable[[Sequence[Any]], Document] | None]:
    if rows.origin is None:
        return plan.Query(rows.ordered(stages.builder), ("key",), (stages.row_key,)), None
    items: list[plan.Item] = []
    read = _reader(stages, rows.origin, items)
    ordered = rows.ordered(stages.builder)
    columns = tuple(item.column for item in items)
    return plan.Query(stages.builder.project(ordered, items), tuple(column.name for column in columns), columns), read


def _reader(stages: Stages, binding: Binding | None, items: list[plan.Item]) -> Callable[[Sequence[Any]], Any]:
    """A function from a row to the value or object of `binding`."""
    if isinstance(binding, ObjectShape):
        members = [(name, _reader(stages, member, items)) for name, member in binding.members.items()]
        return lambda row: {name: read(row) for name, read in members}
    if not isinstance(binding, Value):
        raise NotPlanned
    read = _value_reader(stages, binding, items)
    if binding.is_long is None:
        return read
    is_long = _value_reader(stages, Value(binding.is_long), items)
    return lambda row: values.long(value) if type(value := read(row)) is int and is_long(row) else value


def _value_reader(stages: Stages, binding: Value, items: list[plan.Item]) -> Callable[[Sequence[Any]], Any]:
    if isinstance(binding.expression, plan.Literal):
        constant = _as_document(binding.expression.value)
        return lambda row: constant
    at = len(items)
    items.append(plan.Item(stages.builder.column(binding.type), binding.expression))
    if binding.is_int is None:
        return lambda row: _as_document(row[at])
    items.append(plan.Item(stages.builder.column(BOOL), binding.is_int))
    return lambda row: int(row[at]) if row[at + 1] and row[at] is not None else row[at]


def _as_document(value: object) -> object:
    """A value of a plan as one of a document."""
    return value.astimezone(datetime.UTC).replace(tzinfo=None) if isinstance(value, datetime.datetime) else value


def _documents(session: Session, rows: RowTransaction, table: Table, planned: PipelinePlan) -> Iterable[Document]:
    """The plan runs to its end first, since any row may show that the stages must run instead."""
    results = spooled(session.executor.source_rows(planned.query, rows, ()), "pipeline")
    if planned.document is not None:
        return map(planned.document, results)
    layout, encoded = rows.layout(table.id), document_table(session.engine, table).encoded
    found = (values.decode(encoded(key, row)) for (key,) in results if (row := rows.get(layout, key)) is not None)
    return spooled(found, "pipeline")
