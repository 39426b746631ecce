"""Functions that DuckDB lacks and that reports call for every row, computed for a whole Arrow column in one call.

They are the fields and the containment of jsonb, which stays encoded, the fields of json, and the average of exact
numbers. Their results equal those of the definitions in core/functions/, which get the rare rows.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from decimal import Decimal
from functools import partial
from typing import TYPE_CHECKING, Any

from phantomdb.core._ext.rows.arrow import json_columns
from phantomdb.core._ext.rows.arrow.averages import averages
from phantomdb.core._ext.values.document import MISSING, decode, encode, get
from phantomdb.core.functions.cast_forms import DECIMAL_DIGITS_MAX, ROUNDED_SCALE
from phantomdb.core.functions.json.documents import contains, text_of
from phantomdb.core.functions.properties import Operation
from phantomdb.core.functions.registry import Resolved
from phantomdb.core.values import JSON, JSON_TEXT, TEXT

if TYPE_CHECKING:
    import pyarrow as pa

_DECIMAL_BYTES = 16


class Kernel:
    """A function of one row that also takes whole columns."""

    def __init__(self, of_row: Callable[..., Any], of_columns: Callable[[Sequence[pa.ChunkedArray]], pa.Array]) -> None:
        self._of_row, self.of_columns = of_row, of_columns

    def __call__(self, *values: Any) -> Any:
        return self._of_row(*values)


# -------------------------------------------------------------------- documents


def json_kernel(resolved: Resolved) -> Kernel | None:
    """The same function, which takes and gives jsonb as bytes; None if there is no such variant."""
    operation, arguments = resolved.overload.operation, resolved.arguments
    if operation in (Operation.FIELD, Operation.FIELD_AS_TEXT) and arguments in ((JSON, TEXT), (JSON_TEXT, TEXT)):
        is_jsonb, as_text = arguments[0] == JSON, operation is Operation.FIELD_AS_TEXT
        of_row = (_field_text if as_text else _field) if is_jsonb else resolved.overload.python
        return Kernel(of_row, partial(_fields, of_row, is_jsonb, as_text))
    if operation is Operation.CONTAINS and arguments == (JSON, JSON):
        return Kernel(_contains, _containing)
    return None


def _field(document: bytes, name: str) -> bytes | None:
    value = get(document, (name,))
    return None if value is MISSING else encode(value)


def _field_text(document: bytes, name: str) -> str | None:
    value = get(document, (name,))
    return None if value is MISSING else text_of(value)


def _contains(document: bytes, part: bytes) -> bool:
    return contains(decode(document), decode(part))


def _fields(of_row: Callable[..., Any], is_jsonb: bool, as_text: bool, columns: Sequence[pa.ChunkedArray]) -> pa.Array:
    import pyarrow as pa

    def define(document: bytes, name: bytes) -> bytes | None:
        value: str | bytes | None = of_row(document if is_jsonb else document.decode(), name.decode())
        return value.encode() if isinstance(value, str) else value

    documents, keys = map(_offsets_and_data, columns)
    valid, offsets, data = json_columns.fields(documents, keys, _present(columns), is_jsonb, as_text, define)
    type_ = pa.binary() if is_jsonb and not as_text else pa.string()
    return pa.Array.from_buffers(type_, len(valid), [_bits(valid), pa.py_buffer(offsets), pa.py_buffer(data)])


def _containing(columns: Sequence[pa.ChunkedArray]) -> pa.Array:
    import pyarrow as pa

    (documents, parts), present = map(_offsets_and_data, columns), _present(columns)
    results = json_columns.containing(documents, parts, present, _contains)
    return pa.Array.from_buffers(pa.bool_(), len(results), [_bits(present), _bits(results)])


# -------------------------------------------------------------------- averages


def average_kernel(define: Callable[[Decimal, int], Decimal]) -> Kernel:
    """A function of a sum, which is NULL if the count is 0, and its count."""
    return Kernel(define, partial(_averages, define))


def _averages(define: Callable[[Decimal, int], Decimal], columns: Sequence[pa.ChunkedArray]) -> pa.Array:
    import pyarrow as pa

    totals, counts = (column.combine_chunks() for column in columns)
    type_ = pa.decimal128(DECIMAL_DIGITS_MAX, ROUNDED_SCALE)
    results, left = averages(
        _values(totals, _DECIMAL_BYTES), totals.type.scale, _values(counts, 8).cast("q"), ROUNDED_SCALE
    )
    for row in left:
        value = pa.array([define(totals[row].as_py(), counts[row].as_py())], type_)
        results[_DECIMAL_BYTES * row : _DECIMAL_BYTES * (row + 1)] = _values(value, _DECIMAL_BYTES)
    return pa.Array.from_buffers(type_, len(totals), [_bits(_present(columns)), pa.py_buffer(results)])


# -------------------------------------------------------------------- Arrow's buffers


def _values(array: pa.Array, width: int, extra: int = 0) -> memoryview:
    """The bytes of values of a fixed width, or of offsets, of which there is an `extra` one."""
    return memoryview(array.buffers()[1]).cast("B")[width * array.offset : width * (array.offset + len(array) + extra)]


def _offsets_and_data(column: pa.ChunkedArray) -> tuple[memoryview, memoryview]:
    import pyarrow as pa

    array = column.combine_chunks().cast(pa.binary())
    return _values(array, 4, 1).cast("i"), memoryview(array.buffers()[2] or b"").cast("B")


def _present(columns: Sequence[pa.ChunkedArray]) -> memoryview:
    """A byte for each row: whether neither column is NULL."""
    import pyarrow as pa
    import pyarrow.compute as pc

    one, other = columns
    if not one.null_count and not other.null_count:
        return memoryview(b"\1" * len(one))
    return _values(pc.and_(one.is_valid(), other.is_valid()).combine_chunks().cast(pa.uint8()), 1)


def _bits(flags: bytearray | memoryview) -> pa.Buffer:
    import pyarrow as pa

    return pa.Array.from_buffers(pa.uint8(), len(flags), [None, pa.py_buffer(flags)]).cast(pa.bool_()).buffers()[1]
