"""A data frame, or anything with __arrow_c_stream__, as a stream of Arrow batches.

Arrow's conversion of a pandas frame changes some values without a word: a period becomes the count of months or days
since 1970, and each dict gets the keys and the number types of all others in its column. Such columns are converted
here first.
"""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from decimal import Decimal
from typing import TYPE_CHECKING, Any

from phantomdb.query.errors import CharacterNotInRepertoire, DatatypeMismatch
from phantomdb.query.loading.column_names import unique_names
from phantomdb.query.loading.values import json_text
from phantomdb.query.values import Interval
from phantomdb.query.values.parameters import own_value

if TYPE_CHECKING:
    import pandas
    import pyarrow as pa

BIGINTS = range(-1 << 63, 1 << 63)
GAPS = b"phantomdb.gaps"  # in the metadata of a field: a byte for each row, set if its dict lacks the key
_PANDAS_INDEX = re.compile(r"__index_level_\d+__")


def reader_of(data: Any) -> pa.RecordBatchReader:
    """The columns of a frame or of Arrow data; the second `id` is called `id_1`. Raises DatatypeMismatch if the data
    has no columns, or values for which Arrow has no type."""
    import pyarrow as pa

    is_dicts = isinstance(data, list | tuple) and all(isinstance(row, Mapping) for row in data)
    if not is_dicts:
        _require_columns(data)
    try:
        if is_dicts:
            data = _table_of_dicts(data)
        if _is_pandas(data):
            data = pa.Table.from_pandas(_exact_frame(data))
        _require_whole_names(data)
        reader = pa.RecordBatchReader.from_stream(data)
    except (pa.ArrowInvalid, pa.ArrowTypeError, pa.ArrowNotImplementedError, OverflowError) as error:
        raise DatatypeMismatch(f"Arrow cannot take the data: {', '.join(map(str, error.args))}") from None
    names = unique_names(reader.schema.names)
    if names == reader.schema.names:
        return reader
    schema = pa.schema(field.with_name(name) for field, name in zip(reader.schema, names, strict=True))
    return pa.RecordBatchReader.from_batches(schema, (batch.rename_columns(names) for batch in reader))


def _require_whole_names(data: object) -> None:
    """Arrow's C interface ends a name at U+0000, so the values would go to another column or field."""
    import pyarrow as pa

    schema = getattr(data, "schema", None)
    fields = list(schema) if isinstance(schema, pa.Schema) else []
    for field in fields:  # which grows
        fields += [field.type.field(position) for position in range(field.type.num_fields)]
    for name in schema if isinstance(schema, Mapping) else [field.name for field in fields]:  # polars has a mapping
        if "\0" in name:
            raise CharacterNotInRepertoire(f"the name {name!r} has the character U+0000; rename that column or field")


def _table_of_dicts(rows: Sequence[Mapping[Any, object]]) -> pa.Table:
    """A column for each key, which is NULL where a dict lacks the key. GAPS tells these rows from those with None."""
    import pyarrow as pa

    names = list(dict.fromkeys(name for row in rows for name in row))
    if not all(isinstance(name, str) for name in names) or (rows and not names):
        raise DatatypeMismatch("the keys of each dict must be the names of columns")
    arrays = [_exact_array(name, [own_value(row.get(name)) for row in rows]) for name in names]
    fields = []
    for name, array in zip(names, arrays, strict=True):
        gaps = bytes(name not in row for row in rows) if array.null_count else b""
        fields.append(pa.field(name, array.type, metadata={GAPS: gaps} if any(gaps) else None))
    return pa.table(arrays, pa.schema(fields))


def _exact_array(name: str, values: list[Any]) -> pa.Array:
    """Arrow would give all values the type of the first, such as a date, or one zone to timestamps with and without."""
    import pyarrow as pa

    elements = list(_elements(values))
    kinds = {(type(value), getattr(value, "tzinfo", None) is not None) for value in elements}
    classes = {kind for kind, _ in kinds}
    try:
        if dict in classes:
            texts = [None if value is None else json_text(value) for value in values]
            return pa.array(texts, pa.string()).cast(pa.json_())
        if classes <= {int, Decimal} and any(type(value) is Decimal or value not in BIGINTS for value in elements):
            return pa.array([Decimal(value) if type(value) is int else value for value in values])
        if len(kinds) > 1 and classes != {int, float}:
            shown = sorted(kind.__name__ + " with a zone" * has_zone for kind, has_zone in kinds)
            raise TypeError(f"it has {' and '.join(shown)}")
        if classes == {Interval}:
            spans = [value and (value.months, value.days, value.microseconds * 1000) for value in values]
            return pa.array(spans, pa.month_day_nano_interval())
        return pa.array(values)
    except (TypeError, ValueError, OverflowError, RecursionError) as error:
        raise DatatypeMismatch(f'column "{name}" needs values of one type: {error}', column=name) from None


def _is_pandas(data: object) -> bool:
    """Does not import pandas, which may not be installed."""
    return "pandas" in sys.modules and isinstance(data, sys.modules["pandas"].DataFrame)


def _require_columns(data: Any) -> None:
    refusal = f"a load takes Arrow data or a data frame, not {type(data).__name__}"
    if hasattr(data, "to_frame"):
        raise DatatypeMismatch(f"{refusal}; to_frame() makes one of it")
    if _is_pandas(data) or hasattr(data, "__arrow_c_stream__"):
        return
    if hasattr(data, "__iter__"):
        refusal += "; dicts go in a list, and tuples by executemany()"
    raise DatatypeMismatch(refusal)


def _exact_frame(frame: pandas.DataFrame) -> pandas.DataFrame:
    """A frame that Arrow converts without a change of its values. The caller's frame stays as it is."""
    import pandas

    frame = frame.copy(deep=False)
    index = frame.index
    if isinstance(index, pandas.RangeIndex) and index.name is not None:
        frame = frame.reset_index(allow_duplicates=True)  # or Arrow would get only the index's first number
    elif isinstance(index, pandas.MultiIndex):
        frame.index = index.set_levels([_periods_as_text(level) for level in index.levels])
    else:
        frame.index = _periods_as_text(index)
    if not frame.columns.is_unique:
        frame.columns = pandas.Index(unique_names([str(name) for name in frame.columns]))
    for position, dtype in enumerate(frame.dtypes):
        if isinstance(dtype, pandas.PeriodDtype):
            frame.isetitem(position, _periods_as_text(frame.iloc[:, position]))
        elif pandas.api.types.is_object_dtype(dtype):
            frame.isetitem(position, _exact_objects(frame.iloc[:, position]))
    return frame


def _periods_as_text(values: Any) -> Any:
    """Takes an index or a series, of any type."""
    import pandas

    return values.astype("string") if isinstance(values.dtype, pandas.PeriodDtype) else values


def _exact_objects(column: pandas.Series) -> Any:
    """Dicts, and lists of dicts, become JSON. Integers become decimals if one needs more than 64 bits."""
    import pandas
    import pyarrow as pa

    present = column.dropna()
    if isinstance(next(_elements(present), None), dict):
        try:
            texts = [
                None if is_null else json_text(value, nan_is_null=True)
                for value, is_null in zip(column, column.isna(), strict=True)
            ]
        except (TypeError, ValueError, RecursionError) as error:
            raise DatatypeMismatch(f'JSON cannot hold the data of column "{column.name}": {error}') from None
        return pandas.arrays.ArrowExtensionArray(pa.array(texts, pa.string()).cast(pa.json_()))
    is_integer = pandas.api.types.infer_dtype(present) == "integer"
    if is_integer and not (int(present.min()) in BIGINTS and int(present.max()) in BIGINTS):
        return column.map(lambda number: Decimal(int(number)), na_action="ignore")
    return column


def _elements(values: Iterable[Any]) -> Iterator[object]:
    """The values, with the elements of lists in place of the lists, and without None."""
    for value in values:
        if (isinstance(value, list | tuple) and not isinstance(value, Interval)) or getattr(value, "ndim", 0) > 0:
            yield from _elements(value)
        elif value is not None:
            yield value


def columns_of(schema: pa.Schema) -> list[str]:
    """The column names, without the row numbers that pandas adds to a filtered frame."""
    import pyarrow as pa

    return [
        name
        for name in schema.names
        if not _PANDAS_INDEX.fullmatch(name)
        or not _has_unnamed_index(schema, name)
        or not pa.types.is_integer(schema.field(name).type)
    ]


def refuse_periods(schema: pa.Schema, names: Collection[str]) -> None:
    """Raises DatatypeMismatch if one of these columns has periods of pandas, which Arrow holds as counts since 1970.
    Unless the program has made pandas register the type, only the field's metadata tells."""
    for field in schema:
        type_ = getattr(field.type, "value_type", field.type)  # of a categorical column
        unregistered = (field.metadata or {}).get(b"ARROW:extension:name", b"").decode(errors="replace")
        if field.name in names and getattr(type_, "extension_name", unregistered) == "pandas.period":
            raise DatatypeMismatch(
                f'column "{field.name}" has periods of pandas, which would arrive as plain numbers; '
                "convert them with astype(str) or to_timestamp()",
                column=field.name,
            )


def _has_unnamed_index(schema: pa.Schema, name: str) -> bool:
    metadata = json.loads((schema.metadata or {}).get(b"pandas", b"{}"))
    return name in metadata.get("index_columns", ()) and not any(
        column.get("field_name") == name and column.get("name") for column in metadata.get("columns", ())
    )
