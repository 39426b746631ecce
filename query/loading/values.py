"""Converts incoming columns, Arrow data or Python values, to lists of our values.

    Arrow text, target not text    Arrow's own conversion where it has our rules, else ours, value by value
    few distinct values             each is converted once
    anything else                  Python values, then the cast of an assignment, if it changes nothing

The errors are those of our casts, prefixed with the location of the row.
"""

from __future__ import annotations

import datetime
import math
from collections.abc import Callable, Sequence
from decimal import Decimal
from functools import partial
from typing import TYPE_CHECKING, Any, TypeAlias
from uuid import UUID

from msgspec import Struct

from phantomdb.query._ext.rows.arrow import python_values
from phantomdb.query._ext.rows.spilling import size_of
from phantomdb.query.arrow.columns import arrow_type, to_python
from phantomdb.query.errors import DatatypeMismatch, FeatureNotSupported, QueryError
from phantomdb.query.loading.exact_casts import CENTS_LOST_FROM, exact_caster
from phantomdb.query.types.index import NARROW, STORED_NAMES
from phantomdb.query.values import (
    BIGINT,
    BOOL,
    BYTES,
    DATE,
    DOUBLE,
    INT,
    INTERVAL,
    JSON,
    NULL,
    NUMERIC,
    REAL,
    SMALLINT,
    TEXT,
    TIME,
    TIMESTAMP,
    TIMESTAMPTZ,
    UUID_TYPE,
    Composite,
    Kind,
    Type,
    array,
    decimal,
)
from phantomdb.query.values.casts import caster, record_of
from phantomdb.query.values.coercion import Context, can_cast
from phantomdb.query.values.dynamic_types import type_of
from phantomdb.query.values.json import read_exported, write_in_order, write_json
from phantomdb.query.values.parameters import own_value

if TYPE_CHECKING:
    import pyarrow as pa

    ColumnData: TypeAlias = pa.Array | pa.ChunkedArray | list[object]

_EXTENSIONS = {"arrow.uuid": UUID_TYPE, "arrow.json": JSON}
SAMPLE_ROWS = 512  # examined to see whether a column has few distinct values
FEW_VALUES = 128
SHOWN_BYTES = 100  # of a text that cannot be converted


_TEXT_OR_NULL = {str, type(None)}
_READ_BY_ARROW = {Kind.INT, Kind.FLOAT, Kind.DECIMAL, Kind.DATE, Kind.TIMESTAMP, Kind.TIMESTAMPTZ}
_OWN_CLASSES = {Kind.TEXT, Kind.JSON, Kind.ANY, Kind.ARRAY}  # Arrow does not parse texts for these


class Batch(Struct):
    """Some rows of a load. A column is Arrow data, or a list of Python values."""

    names: Sequence[str]
    columns: Sequence[Any]  # ColumnData; which kind depends on the source
    row_count: int
    locate: Callable[[int], str]  # a row's location, for messages: "line 7"
    is_converted: bool = False  # its columns are lists of values of the stored types
    gaps: Sequence[bytes] = ()  # for each column of a load of dicts: a byte for each row, set if it lacks the key
    is_strict: bool = False  # as in PostgreSQL's COPY, a cast may round, and jsonb refuses \u0000
    is_stored: bool = False  # its columns are Arrow's binary, with the bytes that records hold

    @property
    def memory_bytes(self) -> int:
        return sum(size_of(column) if isinstance(column, list) else column.nbytes for column in self.columns)

    def values(self, types: Sequence[Type]) -> list[list[Any]]:
        """Returns the columns as values of these types. Raises as values_of()."""
        return [self.values_of(column, type_) for column, type_ in zip(self.columns, types, strict=True)]

    def values_of(self, column: ColumnData, type_: Type) -> list[Any]:
        """Returns one of the batch's columns as values of a type."""
        if self.is_stored:
            return python_values(type_.kind, column)
        if self.is_converted:
            values: list[object] = column
            return values
        try:
            return values_of(column, type_, self.locate, is_strict=self.is_strict)
        except QueryError as error:  # for the context of COPY
            vars(error)["field"] = next(
                (name for name, one in zip(self.names, self.columns, strict=True) if one is column), None
            )
            raise

    def part(self, start: int, count: int) -> Batch:
        """At most `count` rows, from `start` on."""
        stop = min(start + count, self.row_count)
        columns = [
            column[start:stop] if isinstance(column, list) else column.slice(start, stop - start)
            for column in self.columns
        ]
        gaps = [marks[start:stop] for marks in self.gaps]
        return Batch(
            self.names,
            columns,
            stop - start,
            lambda row: self.locate(start + row),
            self.is_converted,
            gaps,
            self.is_strict,
            self.is_stored,
        )


class RowInErrors:
    """Prefixes an error's message with the location of the current row."""

    def __init__(self, batch: Batch) -> None:
        self.batch, self.row = batch, 0

    def __enter__(self) -> RowInErrors:
        return self

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> None:
        if isinstance(error, QueryError):
            error.args = (f"{self.batch.locate(self.row)}: {error}", *error.args[1:])


def values_of(column: ColumnData, target: Type, locate: Callable[[int], str], *, is_strict: bool = False) -> list[Any]:
    """A column of a batch as values of a stored column's type. May raise DatatypeMismatch, FeatureNotSupported, and the
    errors of casts."""
    if has_own_input(target):
        given = column if isinstance(column, list) else plain_array(column).to_pylist()
        return _converted(given, _of_any_class(target), locate)
    if isinstance(column, list):
        if target.kind in _OWN_CLASSES or not _TEXT_OR_NULL.issuperset(map(type, column)):
            return _converted(column, _of_any_class(target), locate)
        import pyarrow as pa

        column = pa.array(column, pa.string())  # texts are read faster there
    if target.kind is Kind.UUID and _has_16_bytes(column):
        column = _uuid_texts(column)
    column = plain_array(column)
    if target.is_json and _is_nested(column.type):
        return _documents(column, target)
    column, source = typed_by_arrow(column, target)
    if TEXT not in (source, source.element) and not can_cast(source, target, Context.ASSIGNMENT):
        raise DatatypeMismatch(f"a column is of type {target} but the data is of type {source}")
    convert = caster(source, target, False) if is_strict else exact_caster(source, target)
    if source == TEXT and target.kind is Kind.JSON and not is_strict:
        convert = _exported_document
    if source == target or fits(column, source, target):
        convert = _same
    if _has_few_values(column, source):
        return _by_dictionary(column, source, convert, locate)
    values = to_python(column, source)
    return values if convert is _same else _converted(values, convert, locate)


def typed_by_arrow(column: pa.Array, target: Type) -> tuple[pa.Array, Type]:
    """A plain array and its type, which is `target` if Arrow could convert it. May raise FeatureNotSupported."""
    source, read = source_type(column.type), None
    if source.kind is Kind.TEXT and target.kind is not Kind.TEXT:
        read = _read_by_arrow(column, target)
    elif source != target and source.kind is Kind.INT and target.kind in (Kind.INT, Kind.FLOAT):
        read = _number_by_arrow(column, target)
    return (column, source) if read is None else (read, target)


def values_or_errors(
    column: ColumnData, target: Type, locate: Callable[[int], str]
) -> tuple[list[object], dict[int, QueryError]]:
    """Converts a column as values_of() does, but returns the errors by row; those rows get None."""
    try:
        return values_of(column, target, locate), {}
    except QueryError:
        pass
    values = column if isinstance(column, list) else plain_array(column).to_pylist()
    convert = _of_any_class(target)
    cache: dict[object, object] = {}  # most columns have few distinct texts
    converted: list[object] = []
    errors: dict[int, QueryError] = {}
    for row, value in enumerate(values):
        is_text = value.__class__ is str
        read = cache.get(value) if is_text else None
        if read is None:
            try:
                read = convert(value)
            except QueryError as error:
                read = error
            if is_text:
                cache[value] = read
        if isinstance(read, QueryError):
            errors[row], read = read, None
        converted.append(read)
    return converted, errors


def has_own_input(target: Type) -> bool:
    """Whether the type reads values otherwise than the rest of its family, as oid does."""
    return target.name in NARROW or target.name in STORED_NAMES


def _narrowed(target: Type, value: object) -> object:
    if value is None:
        return None
    plain = value if isinstance(value, str) else caster(type_of(value), Type(target.kind, target.bits))(value)
    return target.data_type.narrow(plain, TEXT)


def _of_any_class(target: Type) -> Callable[[object], object]:
    """A cast for Python values of any class; it is chosen once for each class."""
    if has_own_input(target):
        return partial(_narrowed, target)
    if target.is_json:
        return partial(_as_document, _json_reader(target))
    casts: dict[type, Callable[[object], object]] = {type(None): _same}
    element = None if target.element is None else _of_any_class(target.element)
    if target.composite is not None:
        casts[dict] = partial(_record, target.composite, list(map(_of_any_class, target.composite.types)))
    elif target.list_type is not None:
        casts[list] = lambda numbers: target.data_type.parse(write_json(numbers))

    def convert(value: Any) -> object:
        if value.__class__ is int and not -1 << 63 <= value < 1 << 63:
            value = Decimal(value)
        if value.__class__ is list and element is not None:
            return [element(item) for item in value]
        kind = datetime.tzinfo if getattr(value, "tzinfo", None) is not None else value.__class__
        cast = casts.get(kind)
        if cast is None:
            cast = casts[kind] = exact_caster(type_of(value), target)
        return cast(value)

    return convert


def _record(row: Composite, converters: Sequence[Callable[[object], object]], fields: dict[str, object]) -> str:
    """A value of a composite type from a JSON object, as exports write it."""
    if unknown := fields.keys() - row.names:
        raise DatatypeMismatch(f'type {row.name} has no field "{min(unknown)}"')
    return record_of([convert(fields.get(name)) for name, convert in zip(row.names, converters, strict=True)], row)


def _json_reader(target: Type) -> Callable[[str], object]:
    return read_exported if target.kind is Kind.JSON else target.data_type.parse


def _exported_document(text: object) -> object:
    return read_exported(text) if isinstance(text, str) else None


def _as_document(parse: Callable[[str], object], value: object) -> object:
    """A value from a JSON file, unchanged: the string "x" stays a JSON string. null is NULL."""
    return None if value is None else parse(write_in_order(value))


def _is_nested(kind: pa.DataType) -> bool:
    import pyarrow as pa

    return bool(pa.types.is_struct(kind) or pa.types.is_map(kind) or _is_list(kind))


def _is_list(kind: pa.DataType) -> bool:
    import pyarrow as pa

    return isinstance(
        kind, pa.ListType | pa.LargeListType | pa.FixedSizeListType | pa.ListViewType | pa.LargeListViewType
    ) and not pa.types.is_map(kind)


def json_text(value: object, *, nan_is_null: bool = False) -> str:
    """Dicts, lists and NumPy arrays of any Python values, as JSON. In pandas, NaN stands for a missing value."""

    def plain(value: Any) -> object:
        if isinstance(value, dict):
            return {
                key if isinstance(key, str) else write_json(plain(key)).strip('"'): plain(item)
                for key, item in value.items()
            }
        if isinstance(value, list | tuple) or getattr(value, "ndim", 0) > 0:
            return [plain(item) for item in value]
        value = own_value(value)
        return None if nan_is_null and isinstance(value, float) and math.isnan(value) else value

    return write_in_order(plain(value))


def _documents(column: pa.Array, target: Type) -> list[object]:
    """Nested data as JSON."""
    try:
        values = column.to_pylist(maps_as_pydicts="strict")
    except (KeyError, ValueError) as error:
        raise DatatypeMismatch(f"JSON cannot hold the data: {error.args[0]}") from None
    read = _json_reader(target)
    return [None if value is None else read(json_text(value)) for value in values]


def fits(column: pa.Array, source: Type, target: Type) -> bool:
    """Whether the column is text that needs no cast, because no value is too long."""
    import pyarrow.compute as pc

    if source.kind is not Kind.TEXT or target.kind is not Kind.TEXT or target.is_padded or not target.is_primitive:
        return False
    return target.length is None or (pc.max(pc.utf8_length(column)).as_py() or 0) <= target.length


def _has_few_values(column: pa.Array, source: Type) -> bool:
    """Counting distinct values is cheap for fixed-width types; for others a sample decides."""
    import pyarrow.compute as pc

    if source.kind in (Kind.INT, Kind.FLOAT, Kind.BOOL, Kind.ARRAY, Kind.JSON) or len(column) < SAMPLE_ROWS:
        return False
    if source.kind in (Kind.DATE, Kind.TIME, Kind.TIMESTAMP, Kind.TIMESTAMPTZ, Kind.DECIMAL):
        return bool(pc.count_distinct(column).as_py() < len(column) // 4)
    return len(column.slice(0, SAMPLE_ROWS).unique()) <= FEW_VALUES


def _same(value: object) -> object:
    return value


def _converted(
    values: Sequence[object], convert: Callable[[object], object], locate: Callable[[int], str]
) -> list[object]:
    try:
        return [convert(value) for value in values]
    except QueryError:
        for row, value in enumerate(values):
            try:
                convert(value)
            except QueryError as error:
                located = type(error)(f"{locate(row)}: {error}", column=error.column)
                if isinstance(value, str):  # for the context of COPY, cut as by PostgreSQL
                    start = value[:SHOWN_BYTES].encode(errors="replace")[:SHOWN_BYTES].decode(errors="ignore")
                    vars(located)["field_text"] = start + "..." * (len(start) < len(value))
                raise located from None
        raise


def _by_dictionary(
    column: pa.Array, source: Type, convert: Callable[[object], object], locate: Callable[[int], str]
) -> list[object]:
    encoded = column.dictionary_encode()
    try:
        distinct = [convert(value) for value in to_python(encoded.dictionary, source)]
    except QueryError:
        return _converted(to_python(column, source), convert, locate)  # names the row
    distinct.append(None)
    indices = encoded.indices.fill_null(len(distinct) - 1).to_numpy().tolist()
    return [distinct[at] for at in indices]


def plain_array(column: pa.Array | pa.ChunkedArray) -> pa.Array:
    """One array, without dictionaries and views; uuids and JSON are text."""
    import pyarrow as pa
    import pyarrow.compute as pc

    if isinstance(column, pa.ChunkedArray):
        column = column.combine_chunks()
        if isinstance(column, pa.ChunkedArray):
            column = column.chunk(0) if column.num_chunks else pa.array([], column.type)
    kind = column.type
    if pa.types.is_dictionary(kind):
        column = column.dictionary_decode()
        kind = column.type
    if isinstance(kind, pa.BaseExtensionType):
        column = column.storage
        if kind.extension_name == "arrow.uuid":
            return _uuid_texts(column)
        return plain_array(column)
    if pa.types.is_large_string(kind) or pa.types.is_string_view(kind):
        return column.cast(pa.string())
    if pa.types.is_large_binary(kind) or pa.types.is_binary_view(kind) or pa.types.is_fixed_size_binary(kind):
        return column.cast(pa.binary())
    # nanoseconds are cut, as from the timestamp's text
    if pa.types.is_timestamp(kind) and kind.unit == "ns":
        counts = column.cast(pa.int64())
        is_early = pc.less(counts, 0).cast(pa.int64())  # Arrow divides towards zero
        return pc.subtract(pc.divide(pc.add(counts, is_early), 1000), is_early).cast(pa.timestamp("us", kind.tz))
    if pa.types.is_timestamp(kind) and kind.unit != "us":
        return column.cast(pa.timestamp("us", kind.tz))
    if pa.types.is_time(kind) and kind.unit != "us":
        return column.cast(pa.time64("us"), safe=kind.unit != "ns")
    if pa.types.is_date64(kind):
        return column.cast(pa.date32())
    if pa.types.is_unsigned_integer(kind) or pa.types.is_int8(kind):
        wide = pa.decimal128(20, 0) if kind.bit_width == 64 else pa.int64()
        return column.cast(wide)
    if pa.types.is_float16(kind):
        return column.cast(pa.float32())
    if pa.types.is_duration(kind):
        return _intervals(column)
    if pa.types.is_decimal(kind) and (kind.bit_width != 128 or kind.scale < 0):
        digits = kind.precision - min(kind.scale, 0)
        return column.cast(pa.decimal128(digits, max(kind.scale, 0)) if digits <= 38 else pa.string())
    if pa.types.is_run_end_encoded(kind):
        return plain_array(pc.run_end_decode(column))
    if _is_list(kind) and not _is_nested(kind.value_type):
        ends = pc.cumulative_sum(pc.list_value_length(column).fill_null(0).cast(pa.int32()))
        return pa.ListArray.from_arrays(
            pa.concat_arrays([pa.array([0], pa.int32()), ends]), plain_array(column.flatten()), mask=column.is_null()
        )
    return column


def _has_16_bytes(column: pa.Array) -> bool:
    """Writers of Parquet often give uuids no other type."""
    import pyarrow as pa

    return bool(column.type == pa.binary(16))


def _uuid_texts(column: pa.Array) -> pa.Array:
    import pyarrow as pa

    return pa.array([None if value is None else str(UUID(bytes=value)) for value in column.to_pylist()], pa.string())


def _intervals(column: pa.Array) -> pa.Array:
    """Spans of time as days and the rest, both with the sign of the whole."""
    import pyarrow as pa

    unit = {"s": 10**9, "ms": 10**6, "us": 10**3, "ns": 1}[column.type.unit]

    def parts(count: int) -> tuple[int, int, int]:
        days, rest = divmod(abs(count) * unit // 1000, 86_400_000_000)
        return (0, days, rest * 1000) if count >= 0 else (0, -days, -rest * 1000)

    return pa.array(
        [None if count is None else parts(count) for count in column.cast(pa.int64()).to_pylist()],
        pa.month_day_nano_interval(),
    )


def source_type(kind: pa.DataType) -> Type:
    """Our type of Arrow data, after plain_array. May raise FeatureNotSupported."""
    import pyarrow as pa

    types = pa.types
    simple = {
        pa.bool_(): BOOL,
        pa.int16(): SMALLINT,
        pa.int32(): INT,
        pa.int64(): BIGINT,
        pa.float32(): REAL,
        pa.float64(): DOUBLE,
        pa.string(): TEXT,
        pa.binary(): BYTES,
        pa.date32(): DATE,
        pa.time64("us"): TIME,
        pa.null(): NULL,
        pa.month_day_nano_interval(): INTERVAL,
        pa.timestamp("us"): TIMESTAMP,
    }
    if kind in simple:
        return simple[kind]
    if types.is_timestamp(kind):
        return TIMESTAMPTZ
    if types.is_decimal(kind) and kind.scale >= 0 and kind.precision <= 38:
        return decimal(kind.precision, kind.scale)
    if types.is_list(kind):
        return array(source_type(kind.value_type))
    raise FeatureNotSupported(f"data of the Arrow type {kind}")


def _number_by_arrow(column: pa.Array, target: Type) -> pa.Array | None:
    """Converts integers to another numeric type; None if one does not fit."""
    import pyarrow as pa
    import pyarrow.compute as pc

    try:
        return pc.cast(column, arrow_type(target))
    except pa.ArrowInvalid:
        return None


def column_type(kind: pa.DataType) -> Type:
    """The type of a column for Arrow data of any type. May raise FeatureNotSupported."""
    import pyarrow as pa

    if isinstance(kind, pa.BaseExtensionType) and kind.extension_name in _EXTENSIONS:
        return _EXTENSIONS[kind.extension_name]
    plain = plain_array(pa.nulls(0, kind)).type
    if plain == pa.null():
        return TEXT
    if pa.types.is_struct(plain) or pa.types.is_map(plain) or (_is_list(plain) and _is_nested(plain.value_type)):
        return JSON
    if pa.types.is_decimal(kind) and plain == pa.string():
        return NUMERIC
    if _is_list(kind):
        return array(column_type(kind.value_type))
    return source_type(plain)


def _may_lose_cents(texts: pa.Array, floats: pa.Array, target: Type) -> bool:
    """Whether exact_caster() has to look at the texts of these floats."""
    import pyarrow as pa
    import pyarrow.compute as pc

    is_large = pc.greater_equal(pc.abs(floats), CENTS_LOST_FROM[target.bits])
    texts, floats = texts.filter(is_large), floats.filter(is_large)
    is_amount = pc.match_substring_regex(texts, r"^[^.eE]*(\.\d{0,2}0*)?$")
    if target == REAL:  # a double shows which are unchanged
        is_amount = pc.and_(is_amount, pc.not_equal(texts.cast(pa.float64()), floats.cast(pa.float64())))
    return bool(pc.any(is_amount).as_py())


def _read_by_arrow(column: pa.Array, target: Type) -> pa.Array | None:
    """Parses text with Arrow, for types where it accepts a subset of our syntax with the same meaning."""
    import pyarrow as pa
    import pyarrow.compute as pc

    if (
        target.kind not in _READ_BY_ARROW
        or (target.kind is Kind.DECIMAL and (target.precision is None or target.precision > 38))
        or (target.is_datetime and target.precision is not None)
    ):
        return None
    try:
        read = pc.cast(column, arrow_type(target))
    except pa.ArrowInvalid:
        return None
    if target.kind is Kind.INT:  # Arrow accepts hexadecimal, and we do not
        data = column.buffers()[2]
        texts = b"" if data is None else data.to_pybytes()
        return None if b"x" in texts or b"X" in texts else read
    if target.kind is Kind.FLOAT:  # it takes numbers out of range for infinity or zero
        doubtful = column.filter(pc.or_(pc.equal(read, 0), pc.invert(pc.is_finite(read))))
        is_doubtful = pc.any(pc.match_substring_regex(doubtful, "[^-+.0]")).as_py()
        return None if is_doubtful or _may_lose_cents(column, read, target) else read
    if target.kind is Kind.TIMESTAMPTZ:  # it accepts offsets that no place has
        return None if pc.any(pc.match_substring_regex(column, r"[-+](1[6-9]|2\d)(:?\d\d)?$")).as_py() else read
    return read
