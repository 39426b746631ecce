"""What DuckDB may do for a request with a budget of memory.

DuckDB has one limit for all statements, which leaves out the vectors that it is working on. So it only gets a query
whose vectors are certain to be small, and is stopped when the process grows too much meanwhile:

    the plan computes no long values   -->   the tables have none either   -->   the process grows by a quarter of
    bounds_of()                              BoundedTables                       the budget at most (watch.py)

Otherwise OutOfBounds says that the row executor must run the query, where the budget counts exactly. So growth that
other requests have caused slows a query down and leaves it less of its budget, but does not refuse it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, NamedTuple

from msgspec.structs import replace

from phantomdb.query.arrow.columns import has_any_length
from phantomdb.query.errors import MemoryBudgetExceeded
from phantomdb.query.executors.vector.connections import DuckConnection, StoredTable, Stream, TableProvider
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.values import Type, Value

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.query.executors.vector.lowering.plans import InputTable

VECTOR_ROWS = 2048  # DuckDB computes so many rows before it looks for an interrupt


class OutOfBounds(MemoryBudgetExceeded):
    """DuckDB might take more memory than the request has."""


class Outgrown(OutOfBounds):
    """DuckDB was stopped because the process grew. Its allocator keeps that memory for a while."""

    def __init__(self, grown_bytes: int) -> None:
        super().__init__()
        self.grown_bytes = grown_bytes


class Bounds(NamedTuple):
    """The limits of one query. `value_bytes` limits one value in a table. `total_bytes` limits the tables that are read
    at once, and the growth of the process after that. It is a small part of the budget, since DuckDB goes on growing
    until it is stopped."""

    value_bytes: int
    total_bytes: int


def bounds_of(query: plan.Query, parameters: Sequence[Value], budget_bytes: int) -> Bounds:
    """Returns the bounds for a query within a budget. Raises OutOfBounds if the query may compute long values."""
    parts = list(walk(query.plan))
    if any(map(_may_be_long, parts)):
        raise OutOfBounds
    items = [item for part in parts for item in _items(part)]
    scanned = [item.column for part in parts if isinstance(part, plan.Scan) for item in part.columns]
    computed = [part for part in parts if isinstance(part, plan.Call | plan.Cast | plan.Case | plan.Field)]
    vectors = max(
        sum(has_any_length(one.type) for one in (*scanned, *computed)),
        sum(has_any_length(item.column.type) for item in items),
        sum(has_any_length(column.type) for column in query.columns),
    )
    value_bytes = budget_bytes // 2 // (VECTOR_ROWS * max(vectors, 1))
    for part in walk(tuple(item.expression for item in items)):  # a constant of a condition is not repeated
        if isinstance(part, plan.Literal | plan.Parameter) and has_any_length(part.type):
            value = part.value if isinstance(part, plan.Literal) else parameters[part.index]
            if len(str(value)) > value_bytes:
                raise OutOfBounds
    return Bounds(value_bytes, budget_bytes // 4)


def _items(part: plan.Part) -> tuple[plan.Item, ...]:
    if isinstance(part, plan.Aggregate):
        return part.keys + part.aggregates
    return part.items if isinstance(part, plan.Project | plan.Window) else ()


def _may_be_long(part: plan.Part) -> bool:
    if isinstance(part, plan.Call | plan.AggregateCall):
        return has_any_length(part.type) and not part.overload.is_not_longer
    if isinstance(part, plan.Subquery):
        return has_any_length(part.type) and part.kind is not plan.SubqueryKind.SCALAR
    if isinstance(part, plan.TableFunction | plan.Values):  # their values come from no table
        return any(has_any_length(column.type) for column in part.columns)
    return False


class BoundedTables:
    """A TableProvider that raises OutOfBounds for tables beyond the bounds."""

    def __init__(self, provider: TableProvider, bounds: Bounds) -> None:
        self._provider, self._bounds = provider, bounds
        self._connection: DuckConnection | None = None
        self._read_bytes = 0

    def begin(self, connection: DuckConnection | None, tables: Sequence[InputTable], batch_bytes: int) -> None:
        self._connection, self._read_bytes = connection, 0
        self._provider.begin(connection, tables, batch_bytes)

    def scan(
        self, scan: plan.Scan | plan.VirtualTable, conditions: Sequence[plan.Expression], scaled: Sequence[int]
    ) -> pa.Table | Stream | StoredTable:
        data = self._provider.scan(scan, conditions, scaled)
        if isinstance(data, Stream):
            return replace(data, open=lambda: self._checked_batches(data))
        if not isinstance(data, StoredTable):
            self._check_table(data)
            return data
        if data.added is not None:
            self._check_table(data.added)
        self._check_stored(data, [item.column.type for item in scan.columns])
        return data

    def _checked_batches(self, stream: Stream) -> Iterator[pa.RecordBatch]:
        for batch in stream.open():
            self._check_length(max(map(_longest_bytes, batch.columns), default=0))
            yield batch

    def _check_table(self, table: pa.Table) -> None:
        self._read_bytes += table.nbytes
        if self._read_bytes > self._bounds.total_bytes:
            raise OutOfBounds
        self._check_length(max((_longest_bytes(part) for one in table.columns for part in one.chunks), default=0))

    def _check_stored(self, table: StoredTable, types: Sequence[Type]) -> None:
        """Checks the length of the values in a copy. This also brings the columns into DuckDB's cache, whose growth
        would else count against the statement."""
        assert self._connection is not None
        lengths = [
            f"max(strlen(CAST({name} AS VARCHAR)))"
            for name, type_ in zip(table.columns, types, strict=False)  # scales come last
            if has_any_length(type_)
        ]
        if lengths:
            (found,) = self._connection.execute(f"SELECT {', '.join(lengths)} FROM {table.relation}")
            self._check_length(max(length or 0 for length in found))

    def _check_length(self, longest_bytes: int) -> None:
        if longest_bytes > self._bounds.value_bytes:
            raise OutOfBounds


def _longest_bytes(array: pa.Array) -> int:
    """The size of the longest value, or more."""
    import pyarrow as pa
    import pyarrow.compute as pc

    if array.type in (pa.string(), pa.binary(), pa.large_string(), pa.large_binary()):
        return int(pc.max(pc.binary_length(array)).as_py() or 0)
    if pa.types.is_struct(array.type):
        return sum(map(_longest_bytes, array.flatten()))
    if pa.types.is_list(array.type) or pa.types.is_large_list(array.type):
        count = int(pc.max(pc.list_value_length(array)).as_py() or 0)
        return count * max(16, _longest_bytes(array.values))
    return 0
