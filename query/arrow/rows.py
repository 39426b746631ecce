"""Rows of Python values as an Arrow table, for results and scans that were made row by row."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from phantomdb.query._ext.values import scale_of
from phantomdb.query.errors import NumericTooWide
from phantomdb.query.values import BYTES, INT, Kind, Type

if TYPE_CHECKING:
    import pyarrow as pa


def table_of(
    names: Sequence[str], types: Sequence[Type], rows: Sequence[Sequence[object]], *, is_for_users: bool = False
) -> pa.Table:
    """One column for each name. `is_for_users`: with documents as JSON text."""
    import pyarrow as pa

    from phantomdb.query.arrow.columns import for_users, to_arrow

    columns: Sequence[Sequence[object]] = list(zip(*rows, strict=True)) if rows else [() for _ in names]
    arrays = []
    for name, column, type_ in zip(names, columns, types, strict=True):
        try:
            arrays.append(to_arrow(column, type_))
        except NumericTooWide:
            if is_for_users:
                require_finite(names, types, rows)
            raise
        except pa.ArrowInvalid:
            if not is_for_users or (type_.element or type_).kind is not Kind.DECIMAL:
                raise
            raise NumericTooWide(f'column "{name}" has a numeric with more digits than Arrow can hold') from None
    if is_for_users:
        arrays = [for_users(array, type_) for array, type_ in zip(arrays, types, strict=True)]
    return pa.Table.from_arrays(arrays, list(names))


def require_finite(names: Sequence[str], types: Sequence[Type], rows: Sequence[Sequence[object]]) -> None:
    """Raises NumericTooWide, with advice for users, if a date or timestamp is infinite."""
    from phantomdb.query.arrow.columns import may_be_infinite
    from phantomdb.query.arrow.values import have_infinite

    for position, (name, type_) in enumerate(zip(names, types, strict=True)):
        if may_be_infinite(type_) and have_infinite([row[position] for row in rows]):
            raise NumericTooWide(
                f'column "{name}" has an infinite {type_.innermost}, which Arrow cannot hold: cast it to text, or '
                "replace those values, as by nullif(..., 'infinity')"
            ) from None


def scanned_table(types: Sequence[Type], rows: Sequence[Sequence[Any]], scaled: Sequence[int] = ()) -> pa.Table:
    """The rows of a scan, and then the scales of the numerics at the positions `scaled`. Rows without columns get one,
    for their count."""
    if not types:
        return table_of(["nothing"], [BYTES], [(b"",)] * len(rows))
    if scaled:
        rows = [(*row, *[None if row[at] is None else scale_of(row[at]) for at in scaled]) for row in rows]
        types = [*types, *[INT] * len(scaled)]
    return table_of([str(position) for position in range(len(types))], types, rows)
