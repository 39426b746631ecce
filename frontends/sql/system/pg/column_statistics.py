"""pg_catalog: pg_stats, which shows what the planner knows of columns, from ANALYZE or else from its own sample."""

from __future__ import annotations

from collections.abc import Iterator

from phantomdb.frontends.sql.system.ownership import current_rights
from phantomdb.frontends.sql.system.table import Row, VirtualContext, own, table
from phantomdb.frontends.sql.system.types import type_row
from phantomdb.query.catalog.objects import Column, ColumnStatistics, Table
from phantomdb.query.context import caller
from phantomdb.query.values import TEXT, Kind
from phantomdb.query.values.casts import caster
from phantomdb.query.values.numbers import to_real

GROWING_FRACTION = 0.1  # with more distinct values, their number is given as a negative fraction of the rows


@table(
    "pg_catalog.pg_stats",
    """schemaname name, tablename name, attname name, inherited bool=f, null_frac real, avg_width int, n_distinct real,
    most_common_vals text[], most_common_freqs real[], histogram_bounds text[], correlation real, most_common_elems
    text[], most_common_elem_freqs real[], elem_count_histogram real[]""",
    keys=own("tablename"),
)
def _columns(context: VirtualContext) -> Iterator[Row]:
    """The rows quote values, so a role gets only those of tables that it may read whole."""
    if (asking := caller()) is None:
        return
    for schema, item in context.selected.all(Table):
        is_partition = not isinstance(context.catalog.get(item.id), Table)
        if is_partition or item.is_flexible or current_rights(context.catalog).hides_statistics_of(item):
            continue
        statistics = asking[0].engine.statistics.of(item)
        for column in item.columns if statistics.row_count else ():
            if (found := statistics.column(column.id)) is not None:
                names = {"schemaname": schema.name, "tablename": item.name, "attname": column.name}
                yield names | _figures(column, found, statistics.row_count)


def _figures(column: Column, found: ColumnStatistics, row_count: float) -> dict[str, object]:
    """Of a column whose values the planner does not compare, only the fraction of NULLs is known."""
    shown, present = caster(column.type, TEXT, True), 1 - found.null_fraction
    width: int | None = type_row(column.type).length
    if width == -1:
        width = int(found.average_bytes / present) if present and column.type.kind in (Kind.TEXT, Kind.BYTES) else None
    distinct = found.distinct_count if found.most_common or found.histogram else 0.0
    repeated = [(value, share) for value, share in found.most_common if share * row_count > 1.5]
    return {
        "null_frac": to_real(found.null_fraction),
        "avg_width": width,
        "n_distinct": to_real(-distinct / row_count if distinct > GROWING_FRACTION * row_count else round(distinct)),
        "most_common_vals": [shown(value) for value, _ in repeated] or None,
        "most_common_freqs": [to_real(share) for _, share in repeated] or None,
        "histogram_bounds": list(map(shown, found.histogram)) or None,
    }
