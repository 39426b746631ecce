"""Functions over batches: they get an Arrow array for each parameter, and return one of the same length."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import pyarrow as pa

from phantomdb.query.arrow.values import arrow_type
from phantomdb.query.errors import DatatypeMismatch
from phantomdb.query.values import Type


def arrays_of_rows(rows: Sequence[Sequence[object]], types: Sequence[Type]) -> list[pa.Array]:
    return [pa.array(column, arrow_type(type_)) for column, type_ in zip(zip(*rows, strict=True), types, strict=True)]


def arrays_of_columns(columns: Sequence[pa.ChunkedArray], types: Sequence[Type]) -> list[pa.Array]:
    """The columns of the vector executor, in the same Arrow types as those of arrays_of_rows()."""
    return [column.combine_chunks().cast(arrow_type(type_)) for column, type_ in zip(columns, types, strict=True)]


def returned_array(name: str, returned: Any, target: Type, row_count: int) -> pa.Array:
    """What the function `name` has returned, which may also be a list, a NumPy array or a series. Raises
    DatatypeMismatch if it has another length, or values that would change in the type `target`."""
    wanted = arrow_type(target)
    try:
        if isinstance(returned, pa.ChunkedArray):
            returned = returned.combine_chunks()
        elif getattr(returned, "ndim", 1) == 2:  # a row of the matrix for each row
            returned = list(returned)
        array = returned if isinstance(returned, pa.Array) else pa.array(returned)
        is_text_for_other = _is_text(array.type) != _is_text(wanted) and not pa.types.is_null(array.type)
        if is_text_for_other or isinstance(returned, str | bytes):
            raise TypeError(f"its values are {array.type}")
        array = array.cast(wanted, safe=not pa.types.is_floating(wanted))
    except (pa.ArrowException, TypeError, OverflowError) as error:
        raise DatatypeMismatch(f"the Python function {name} must return an array of {target}: {error}") from None
    if len(array) != row_count:
        raise DatatypeMismatch(f"the Python function {name} returned {len(array)} values for {row_count} rows")
    return array


def _is_text(type_: pa.DataType) -> bool:
    if pa.types.is_dictionary(type_):
        return _is_text(type_.value_type)
    return bool(pa.types.is_string(type_) or pa.types.is_large_string(type_) or pa.types.is_string_view(type_))
