"""A result as a data frame of pandas or polars.

Arrow's own conversion to pandas makes floats of integers beside a NULL, which changes the last digits of large ids. So
each column is converted by a rule for its type. docs/reference/api.md has the table.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from decimal import Decimal
from typing import TYPE_CHECKING, Any

import pyarrow as pa
import pyarrow.compute as pc

from phantomdb.query.arrow.rows import table_of
from phantomdb.query.errors import DatatypeMismatch, DatetimeOutOfRange, NumericTooWide
from phantomdb.query.values import Kind, Type

if TYPE_CHECKING:
    import numpy
    import pandas
    import polars
    from numpy.typing import NDArray

EXACT_IN_FLOAT = 1 << 53  # a float of 64 bits holds every integer up to this one
DAYS_PER_MONTH = 30  # as PostgreSQL compares intervals
MICROSECONDS_PER_DAY = 86_400_000_000


def to_pandas(
    names: Sequence[str],
    types: Sequence[Type],
    table: Callable[[], pa.Table],
    rows: Callable[[], Sequence[Sequence[object]]],
    *,
    is_native: bool,
) -> pandas.DataFrame:
    """Returns the result as a data frame. `rows` gives the Python values, which are needed only for those that Arrow
    cannot hold."""
    import pandas

    try:
        columns = [_series(column, is_native) for column in table().columns]
    except NumericTooWide:
        values = zip(*rows(), strict=True)
        columns = [_of_values(column, type_, is_native) for column, type_ in zip(values, types, strict=True)]
    frame = pandas.DataFrame(dict(enumerate(columns)), copy=False)  # by position, since names may repeat
    frame.columns = pandas.Index(names)
    return frame


def to_polars(table: pa.Table) -> polars.DataFrame:
    """Returns the table as a data frame. Raises DatatypeMismatch if an interval has months."""
    import polars

    for position, name in enumerate(table.column_names):
        column = table.column(position)
        if pa.types.is_interval(_element_type(column.type)):
            if _interval_fields(_elements(column).drop_null())["months"].any():
                raise DatatypeMismatch(
                    f'column "{name}" has intervals with months, for which polars has no type; '
                    "cast them to text, or select extract(epoch FROM ...)"
                )
            table = table.set_column(position, name, _each_element(column, _durations))
    frame = polars.from_arrow(table)
    assert isinstance(frame, polars.DataFrame)
    return frame


# -------------------------------------------------------------------- a column for pandas


def _series(column: pa.ChunkedArray, is_native: bool) -> pandas.Series:
    import pandas

    if is_native:
        column = _computable(column)
    element, is_list = _element_type(column.type), pa.types.is_list(column.type)
    if is_list and pa.types.is_timestamp(element) and element.tz is not None:
        return pandas.Series([_object_array(items) for items in column.to_pylist()], dtype=object)  # NumPy has no zones
    if is_list:
        return _writable(column, integer_object_nulls=_floats_lose_digits(column))
    if column.null_count and (is_native or _floats_lose_digits(column)):
        nullable = {
            pa.int16(): pandas.Int16Dtype(),
            pa.int32(): pandas.Int32Dtype(),
            pa.int64(): pandas.Int64Dtype(),
            pa.bool_(): pandas.BooleanDtype(),
        }
        return _writable(column, types_mapper=nullable.get)
    return _writable(column)


def _writable(column: pa.ChunkedArray, **options: Any) -> pandas.Series:
    """Converts a column by way of a table. Converted alone it may become a view of Arrow's memory, which refuses
    assignments."""
    return pa.table({"values": column}).to_pandas(**options)["values"]


def _of_values(values: Sequence[object], type_: Type, is_native: bool) -> pandas.Series:
    import pandas

    try:
        return _series(table_of([""], [type_], [(value,) for value in values], is_for_users=True).column(0), is_native)
    except NumericTooWide:
        if type_.innermost.kind is not Kind.DECIMAL:
            return pandas.Series(list(map(_object_array, values)), dtype=object)
        objects = [_object_array(value, float if is_native else Decimal) for value in values]
        return pandas.Series(objects, dtype=float if is_native and type_.element is None else object)


def _object_array(value: Any, convert: Callable[[Any], Any] = lambda element: element) -> Any:
    """A list, and each list in it, as a NumPy array of objects. `convert` is applied to the elements."""
    import numpy

    if not isinstance(value, list):
        return None if value is None else convert(value)
    return numpy.fromiter((_object_array(item, convert) for item in value), object, len(value))


def _floats_lose_digits(column: pa.ChunkedArray) -> bool:
    if _element_type(column.type) != pa.int64() or not (integers := _elements(column)).null_count:
        return False
    return any(abs(limit or 0) > EXACT_IN_FLOAT for limit in pc.min_max(integers).as_py().values())


def _computable(column: pa.ChunkedArray) -> pa.ChunkedArray:
    """The column with a type that NumPy has, in place of one that pandas would keep as Python objects."""
    element = _element_type(column.type)
    if pa.types.is_decimal(element):  # by way of text, since Arrow's direct cast misses the nearest float
        return _each_element(column, lambda decimals: decimals.cast(pa.string()).cast(pa.float64()))
    if pa.types.is_date(element):
        return _each_element(column, lambda dates: dates.cast(pa.timestamp("us")))
    return _each_element(column, _durations) if pa.types.is_interval(element) else column


# -------------------------------------------------------------------- intervals


def _interval_fields(intervals: pa.Array | pa.ChunkedArray) -> NDArray[numpy.void]:
    """A NumPy array of records. Arrow has no function that takes intervals apart."""
    import numpy

    if isinstance(intervals, pa.ChunkedArray):
        intervals = intervals.combine_chunks()
    layout = numpy.dtype([("months", "i4"), ("days", "i4"), ("nanoseconds", "i8")])
    if not len(intervals):
        return numpy.empty(0, layout)
    return numpy.frombuffer(intervals.buffers()[1], layout, len(intervals), intervals.offset * layout.itemsize)


def _durations(intervals: pa.Array) -> pa.Array:
    fields, is_null = _interval_fields(intervals), intervals.is_null().to_numpy(zero_copy_only=False)
    days = pa.array(fields["months"].astype("i8") * DAYS_PER_MONTH + fields["days"], mask=is_null)
    try:
        whole = pc.add_checked(pc.multiply_checked(days, MICROSECONDS_PER_DAY), fields["nanoseconds"] // 1000)
    except pa.ArrowInvalid:
        raise DatetimeOutOfRange("an interval of more than 292,000 years does not fit into a data frame") from None
    return whole.cast(pa.duration("us"))


# -------------------------------------------------------------------- arrays of any depth


def _element_type(type_: pa.DataType) -> pa.DataType:
    return _element_type(type_.value_type) if pa.types.is_list(type_) else type_


def _elements(column: pa.ChunkedArray) -> pa.ChunkedArray:
    return _elements(pc.list_flatten(column)) if pa.types.is_list(column.type) else column


def _each_element(column: pa.ChunkedArray, convert: Callable[[pa.Array], pa.Array]) -> pa.ChunkedArray:
    def converted(array: pa.Array) -> pa.Array:
        if not pa.types.is_list(array.type):
            return convert(array)
        sizes = array.value_lengths().fill_null(0)
        offsets = pa.concat_arrays([pa.array([0], sizes.type), pc.cumulative_sum(sizes)])
        return pa.ListArray.from_arrays(offsets, converted(array.flatten()), mask=array.is_null())

    return pa.chunked_array(map(converted, column.chunks or [pa.array([], column.type)]))
