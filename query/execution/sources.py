"""What the vector executor may scan: the transaction's own snapshot, its uncommitted writes included.

few rows               selected by a key or an index: the row executor fetches them
a column copy          if the table has one with these columns (query/executors/copies)
other rows             as table_reading.py reads them: all, or those in a range of the primary key
AS OF SYSTEM TIME      the same, for an earlier timestamp
a virtual table        made from the catalog
a data frame or file   as a stream (query/loading/queried.py)
rows of other nodes    from a parameter (cluster/fragments/row_sets.py)
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, cast

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.query import context
from phantomdb.query._ext.values import EvaluationContext
from phantomdb.query.arrow.columns import has_any_length
from phantomdb.query.arrow.rows import scanned_table
from phantomdb.query.catalog.virtual import Viewpoint
from phantomdb.query.errors import QueryError, UndefinedTable
from phantomdb.query.executors.copies import manager
from phantomdb.query.executors.copies.reading import CopyReading
from phantomdb.query.executors.vector.connections import SCAN_BYTES, DuckConnection, StoredTable, Stream
from phantomdb.query.executors.vector.table_reading import TableReading, projection_of, sources_of
from phantomdb.query.indexes.access import Access
from phantomdb.query.indexes.keys import ByteRange
from phantomdb.query.planning.access import choose
from phantomdb.query.planning.digits import Source
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import conjunction
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.plans.facts import AGGREGATE, facts
from phantomdb.query.plugins.services import service
from phantomdb.query.result import Row
from phantomdb.query.roles import Role
from phantomdb.query.support.cancellation import Cancellation
from phantomdb.query.tables.layout import TableLayout
from phantomdb.query.tables.rows import RowTransaction

if TYPE_CHECKING:
    import pyarrow as pa

    from phantomdb.query.execution.plan_cache import PreparedQueries
    from phantomdb.query.executors.placement import Gathered
    from phantomdb.query.executors.vector.lowering.plans import InputTable
    from phantomdb.query.planning.statistics import PlannerStatistics

SHORT_BYTES = 250  # of a row's texts; with more, a copy costs too much to make it for the first report
FEW_ROWS = 200  # of a range that the row executor fetches; each takes ten times as long to become Arrow's
ASSUMED_BYTES = 1000  # of a value whose length the statistics do not tell


class _Part(Struct, frozen=True):
    """The part of a table that conditions select. `rows`: a query for the row executor; None if no key or index
    helps, or the part is a long range of the primary key."""

    access: Access
    rows: plan.Query | None


class Way(Struct, frozen=True):
    """How a scan was served, for EXPLAIN."""

    scan: plan.Scan
    text: str
    stored: StoredTable | None = None


class TransactionSource:
    """What a query of one transaction may scan."""

    def __init__(
        self,
        prepared: PreparedQueries,
        rows: RowTransaction,
        database: str,
        parameters: Sequence[object],
        query: plan.Query,
    ) -> None:
        self._query = query
        self.prepared, self.engine = prepared, prepared.engine
        self.rows, self.database, self._parameters = rows, database, parameters
        self._cancellation = context.current().cancellation or Cancellation()
        self._check, self._role = self._cancellation.check, context.current().role
        self._copies: CopyReading | None = None
        self._tables: Sequence[InputTable] = ()
        self._batch_bytes = SCAN_BYTES
        self.ways: list[Way] = []

    def begin(self, connection: DuckConnection | None, tables: Sequence[InputTable], batch_bytes: int) -> None:
        copies = self.engine.copies
        self._copies = CopyReading(copies, connection, self._cancellation) if connection and copies.is_allowed else None
        self._tables, self._batch_bytes, self.ways = tables, batch_bytes, []

    def scan(
        self, node: plan.Scan | plan.VirtualTable, conditions: Sequence[plan.Expression], scaled: Sequence[int]
    ) -> pa.Table | Stream | StoredTable:
        """The columns of the node in their order; see connections.TableProvider."""
        if isinstance(node, plan.FrameScan):
            return _of_frame(node, scaled)
        if isinstance(node, plan.GivenRows):
            given = cast("Gathered", self._parameters[node.parameter])
            return given.table([item.stored for item in node.columns], scaled)
        if isinstance(node, plan.VirtualTable):
            return self._virtual(node)
        rows = self.rows if node.as_of is None else self._past(node.as_of)
        if rows is not self.rows and rows.catalog.get(node.table) is None:
            name = self.rows.catalog.table(node.table).name  # GraphQL refers to tables by today's id
            raise UndefinedTable(f'relation "{name}" did not exist at that time', table=name)
        layout = rows.layout(node.table)
        if rows is not self.rows and self._role is not Role.ADMIN:
            from phantomdb.query.access.past import require_past_scan

            require_past_scan(self._role, rows.catalog, self.rows.catalog, node)
        part = self._part(node, layout, conditions) if conditions else None
        if part is not None and part.rows is not None and (selected := self._selected(part.rows, rows)) is not None:
            index = part.access.index
            self.ways.append(Way(node, "rows by the primary key" if index is None else f"rows by index {index.name}"))
            return scanned_table([item.column.type for item in node.columns], selected, scaled)
        key_range = None if part is None else self._range(part.access, layout)
        data = self._many(node, scaled, rows, layout, key_range)
        if isinstance(data, Stream | StoredTable):
            data = replace(data, row_bytes=_text_bytes(node, self.engine.statistics.of(layout.table)))
        if isinstance(data, StoredTable):
            rows.space.cover(*(key_range or layout.range()))
            beside = "" if data.hidden is None else f", but {data.hidden.num_rows:,} of its rows from the store"
            self.ways.append(Way(node, f"column copy of {layout.table.name}{beside}", data))
        else:
            self.ways.append(Way(node, f"rows of {layout.table.name}{'' if key_range is None else ' in a range'}"))
        return data

    def _many(
        self,
        node: plan.Scan,
        scaled: Sequence[int],
        rows: RowTransaction,
        layout: TableLayout,
        key_range: ByteRange | None,
    ) -> pa.Table | Stream | StoredTable:
        copies, sources = self._copies, sources_of(node, scaled)
        if copies is not None and (stored := copies.scan(rows, layout, sources)) is not None:
            return stored
        statistics, is_present = self.engine.statistics, rows is self.rows
        row_count = max(1, round(statistics.of(layout.table).row_count))
        reading = TableReading(
            layout,
            rows,
            projection_of(layout, node, scaled),
            key_range or layout.range(),
            self._check,
            row_count,
            partial(statistics.seen, node.table) if is_present and not key_range else None,
            in_any_order=self.engine.is_of_group,
            batch_bytes=self._batch_bytes,
        )
        if key_range is not None and (table := reading.table()) is not None:
            return table  # a small part is no reason to copy the whole
        is_short = _text_bytes(node, statistics.of(layout.table)) <= SHORT_BYTES
        may_pay = is_present and (is_short or not _gives_all_rows(self._query.plan))
        if copies is not None and may_pay and (row_count >= manager.FEWEST_ROWS or self._has_large()):
            is_report = bool(facts(self._query.plan).traits & AGGREGATE)
            is_urgent = is_report and is_short and (row_count >= manager.LARGE_ROWS or self._has_large())
            may_have_copy_now = copies.missed(rows, layout, self._all_sources(node.table), is_urgent=is_urgent)
            if may_have_copy_now and (stored := copies.scan(rows, layout, sources)) is not None:
                return stored
        table = reading.table() if key_range is None else None
        return reading.stream() if table is None else table

    def _has_large(self) -> bool:
        """Whether the statement reads a large table. Its small ones then get copies, too, since DuckDB orders joins by
        statistics that only its own tables have."""
        tables = [
            self.rows.catalog.table(other.node.table)
            for other in self._tables
            if isinstance(other.node, plan.Scan) and other.node.as_of is None
        ]
        return len(tables) > 1 and any(
            self.engine.statistics.of(table).row_count >= manager.LARGE_ROWS for table in tables
        )

    def _all_sources(self, table: int) -> list[Source]:
        """What the statement reads of a table in all its scans."""
        return [
            source
            for other in self._tables
            if isinstance(other.node, plan.Scan) and other.node.table == table and other.node.as_of is None
            for source in sources_of(other.node, other.scaled)
        ]

    def _virtual(self, node: plan.VirtualTable) -> pa.Table:
        """A table made from the catalog."""
        fields = partial(self.engine.fields.columns, rows=self.rows)
        viewpoint = Viewpoint(self.rows.catalog, self.database, context.current().user, fields)
        rows = service("virtual tables")(node.name).rows(viewpoint, [item.stored for item in node.columns])
        return scanned_table([item.column.type for item in node.columns], rows)

    def _past(self, as_of: plan.Expression) -> RowTransaction:
        from phantomdb.query.tables.as_of import rows_as_of

        return rows_as_of(self.engine.tables, self._value(as_of), self.rows.now)

    def _value(self, expression: plan.Expression) -> Any:
        """Evaluates an expression that depends on no row."""
        return compile_expression(expression, {}, EvaluationContext(self._parameters))(())

    # ---------------------------------------------------------------- parts

    def _part(self, node: plan.Scan, layout: TableLayout, conditions: Sequence[plan.Expression]) -> _Part:
        def make(node: plan.Scan) -> _Part:
            access = choose(layout.table, node, conditions, self.engine.statistics.of(layout.table))
            condition = conjunction(conditions)
            assert condition is not None
            columns = tuple(item.column for item in node.columns)
            query = plan.Query(
                plan.Filter(replace(node, as_of=None), condition), tuple(column.name for column in columns), columns
            )
            is_long_range = access.index is None and not access.choices and access.read_rows > FEW_ROWS
            return _Part(access, None if access.is_everything or is_long_range else query)

        return self.prepared.derived(node, make)

    def _selected(self, query: plan.Query, rows: RowTransaction) -> list[Row] | None:
        """The rows that a key or an index selects; None if there are too many."""
        prepared = self.prepared.of(query, rows.catalog).without_fragments()
        selected: list[Row] | None = prepared.rows(rows.transaction.core, self._parameters, rows, None, self._check)
        return selected

    def _range(self, access: Access, layout: TableLayout) -> ByteRange | None:
        """The part of the primary key that has all rows of an access; None: all of it."""
        if access.index is not None or access.is_everything or access.choices:
            return None
        try:
            equal = [self._value(expression) for expression in access.equal]
            low = None if access.low is None else self._value(access.low.expression)
            high = None if access.high is None else self._value(access.high.expression)
        except QueryError:  # DuckDB raises it, if execution reaches it
            return None
        if high is ...:  # of LIKE: no bound
            return None
        if None in equal or (low is None and access.low is not None) or (high is None and access.high is not None):
            start, _ = layout.range()
            return start, start  # nothing is equal to NULL
        return layout.keys.range(
            equal,
            low,
            high,
            low_inclusive=access.low is None or access.low.is_inclusive,
            high_inclusive=access.high is None or access.high.is_inclusive,
        )


def _gives_all_rows(node: plan.Node) -> bool:
    """Whether all rows of a table become those of the result. A copy saves little of the time for long ones."""
    return _gives_all_rows(node.input) if isinstance(node, plan.Project | plan.Sort) else isinstance(node, plan.Scan)


def _text_bytes(node: plan.Scan, statistics: PlannerStatistics) -> float:
    """An estimate of the texts, documents and arrays in a row of the scan."""
    sources = [item.source for item in node.columns if has_any_length(item.column.type)]
    places = [(source, ()) if isinstance(source, int) else (source.stored, source.path) for source in sources]
    known = [
        (statistics.column(number, path) or statistics.column(number)) if number >= 0 else None
        for number, path in places
    ]
    return sum(ASSUMED_BYTES if column is None else column.average_bytes for column in known)


def _of_frame(node: plan.FrameScan, scaled: Sequence[int]) -> pa.Table | Stream:
    frame, positions = node.data, node.positions
    if (schema := frame.schema(positions, scaled)) is not None:
        batches = partial(frame.batches, positions, scaled, schema)
        return Stream(schema, max(1, frame.estimated_rows), batches, ASSUMED_BYTES)
    return scanned_table([item.column.type for item in node.columns], list(frame.rows(positions)), scaled)
