"""Spares a Python function the values that repeat in the batch that DuckDB passes to it.

    to_char(price, '990.00')        the pattern is decoded once, and each price is formatted once

DuckDB expands a constant to a whole column, and most columns in a report have few distinct values.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import pyarrow as pa

FEWEST_ROWS = 64  # of a batch, for the search to pay


def is_constant(column: pa.ChunkedArray) -> bool:
    """Whether the rows are many, and all the same. Floats never count, since Arrow takes 0 and -0 to be equal."""
    return len(column) >= FEWEST_ROWS and not _has_floats(column.type) and column[1:].equals(column[:-1])


def _has_floats(type_: pa.DataType) -> bool:
    import pyarrow as pa

    return pa.types.is_floating(type_) or any(_has_floats(type_.field(at).type) for at in range(type_.num_fields))


def of_distinct_rows(function: Callable[..., pa.Array], *columns: pa.ChunkedArray) -> pa.Array:
    """Calls a function without effects. If only one column varies, the function gets each of its values once."""
    import pyarrow as pa

    if (varying := _only_varying(columns)) is None:
        return function(*columns)
    try:
        encoded = varying.combine_chunks().dictionary_encode(null_encoding="encode")
    except pa.ArrowNotImplementedError:  # arrays and rows
        return function(*columns)
    values = pa.chunked_array([encoded.dictionary])
    results = function(*[values if column is varying else column[: len(values)] for column in columns])
    return results.take(encoded.indices)


def _only_varying(columns: Sequence[pa.ChunkedArray]) -> pa.ChunkedArray | None:
    if len(columns[0]) < FEWEST_ROWS:
        return None
    first, *others = [column for column in columns if not is_constant(column)] or columns[:1]
    return None if others or _has_floats(first.type) else first
