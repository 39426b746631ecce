"""Functions that DuckDB lacks and that reports call for every row, computed for a whole Arrow column in one call.

They are the parts, members, kinds and containment of jsonb, which stays encoded, the parts of json, casts to both, and
the quotients, averages and variances of exact numbers. Their results equal those of the definitions in
query/functions/, which get the rare rows.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import cache, partial, reduce
from typing import TYPE_CHECKING, Any

from phantomdb.query._ext.rows import arrow as json_columns
from phantomdb.query._ext.values import quotients, variances
from phantomdb.query.arrow.values import (
    Convert,
    arrow_type,
    exact_decimal,
    read_document,
    write_document,
)
from phantomdb.query.functions.duckdb_casts import DECIMAL_DIGITS_MAX, ROUNDED_SCALE
from phantomdb.query.functions.numbers.arithmetic import numeric_root
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import Resolved, resolve
from phantomdb.query.support.long_calls import check_call
from phantomdb.query.values import ANY, JSON, JSON_TEXT, TEXT, Kind, Type

if TYPE_CHECKING:
    import pyarrow as pa

Definition = Callable[..., Any]  # a function of query/functions, for one row
_DECIMAL_BYTES = 16
_fit_rounded = exact_decimal(ROUNDED_SCALE)
_PARTS = (Operation.FIELD, Operation.FIELD_AS_TEXT, Operation.PATH)
_MEMBERS = (Operation.EACH_ELEMENT, Operation.EACH_KEY, Operation.EACH_FIELD)


class Kernel:
    """A function of one row that also takes whole columns."""

    def __init__(self, of_row: Definition, of_columns: Callable[[Sequence[pa.ChunkedArray]], pa.Array]) -> None:
        self._of_row, self.of_columns = of_row, of_columns

    def __call__(self, *values: object) -> object:
        return self._of_row(*values)


# -------------------------------------------------------------------- documents


def json_kernel(resolved: Resolved) -> Definition | None:
    """The same function, which takes and gives jsonb as bytes; None if there is no such variant."""
    operation, arguments = resolved.overload.operation, resolved.arguments
    compute: Callable[[Definition, Sequence[pa.ChunkedArray]], pa.Array]
    if operation in _PARTS and arguments[0] in (JSON, JSON_TEXT):
        compute = partial(_parts, resolved)
    elif operation is Operation.CONTAINS and arguments == (JSON, JSON):
        compute = _containing
    elif operation is Operation.CONTAINED and arguments == (JSON, JSON):
        compute = _contained
    elif operation is Operation.HAS_KEY and arguments == (JSON, TEXT):
        compute = _having_keys
    elif operation is Operation.KIND_OF:
        compute = _kinds
    elif operation is Operation.ELEMENT_COUNT:
        compute = _element_counts
    elif operation in _MEMBERS and resolved.result.element is not None:
        compute = partial(_members, operation, resolved.result.element)
    elif resolved.overload.members is not None and arguments[:2] == (JSON, TEXT):
        return _of_members(resolved, resolved.overload.members)
    else:
        return None
    of_row = _of_bytes(resolved.overload.python, arguments, resolved.result)
    return Kernel(of_row, partial(compute, of_row))


def cast_kernel(source: Type, target: Type, convert: Convert) -> Kernel | None:
    """The cast `convert`, which gives jsonb as bytes; None if there is no such variant."""
    if target == JSON and source in (TEXT, JSON_TEXT):
        of_row = _of_bytes(convert, (source,), target)
        return Kernel(of_row, partial(_documents, lambda text: of_row(text.decode())))
    if (source, target) == (TEXT, JSON_TEXT):
        return Kernel(convert, partial(_valid_texts, convert))
    return None


def number_texts(columns: Sequence[pa.ChunkedArray]) -> pa.Array:
    """The text of each jsonb that is a boolean or a number in plain digits; NULL for all others."""
    return _array(json_columns.number_texts(_offsets_and_data(columns[0]), _present(columns)), TEXT)


def _of_bytes(function: Definition, arguments: Sequence[Type], result: Type) -> Definition:
    def call(*values: Any) -> object:
        pairs = zip(values, arguments, strict=False)  # a variadic function is also called with one step
        value = function(*[read_document(value) if type_ == JSON else value for value, type_ in pairs])
        return write_document(value) if result == JSON and value is not None else value

    return call


def _of_members(resolved: Resolved, members: Callable[..., Iterable[str] | None]) -> Definition:
    """A function of a document and a path, for which only the members that it reads are decoded."""
    of_document = _of_bytes(resolved.overload.python, (ANY, *resolved.arguments[1:]), resolved.result)

    def call(data: bytes, path: str, *others: object) -> object:
        names = members(path)
        return of_document(read_document(data, None if names is None else tuple(names)), path, *others)

    return call


def _documents(define: Callable[[bytes], bytes], columns: Sequence[pa.ChunkedArray]) -> pa.Array:
    return _array(json_columns.documents_of(_offsets_and_data(columns[0]), _present(columns), define), JSON)


def _valid_texts(require: Callable[[str], object], columns: Sequence[pa.ChunkedArray]) -> pa.Array:
    def define(text: bytes) -> bytes:
        require(text.decode())
        return b""

    _documents(define, columns)
    return columns[0].combine_chunks()


def _parts(resolved: Resolved, of_row: Definition, columns: Sequence[pa.ChunkedArray]) -> pa.Array:
    """Goes into all documents by one step after the other."""
    import pyarrow as pa

    (type_, second, *_), (part, *steps) = resolved.arguments, columns
    if second.element is not None and not (steps := _steps_of(steps[0])):
        rows = zip(*[column.to_pylist() for column in columns], strict=True)
        return pa.array([None if None in row else of_row(*row) for row in rows], arrow_type(resolved.result))
    is_path, is_index = resolved.overload.operation is Operation.PATH, second.kind is Kind.INT
    for number, step in enumerate(steps, 1):
        result = resolved.result if number == len(steps) else type_
        find = _one_step(type_, result) if is_path else of_row
        found = json_columns.parts(
            _offsets_and_data(part),
            _offsets_and_data(step.cast(pa.string())),
            _present([part, step]),
            partial(_defined_part, find, type_ == JSON, int if is_index else bytes.decode),
            is_jsonb=type_ == JSON,
            objects=not is_index,
            arrays=is_path or is_index,
            as_text=result == TEXT,
        )
        part = pa.chunked_array([_array(found, result)])
    return part.chunk(0)


def _steps_of(paths: pa.ChunkedArray) -> list[pa.ChunkedArray]:
    """A column for each step, if all paths have the same length."""
    import pyarrow.compute as pc

    length, *others = pc.list_value_length(paths).unique().to_pylist()
    return [] if others or not length else [pc.list_element(paths, index) for index in range(length)]


@cache
def _one_step(type_: Type, result: Type) -> Definition:
    """The definition of a path of one step, which it takes as a text."""
    name = f"{'jsonb' if type_ == JSON else 'json'}_extract_path{'_text' if result == TEXT else ''}"
    return _of_bytes(resolve(name, (type_, TEXT)).overload.python, (type_, TEXT), result)


def _defined_part(
    find: Definition, is_jsonb: bool, read_step: Callable[[bytes], object], document: bytes, step: bytes
) -> bytes | None:
    value: str | bytes | None = find(document if is_jsonb else document.decode(), read_step(step))
    return value.encode() if isinstance(value, str) else value


def _kinds(of_row: Definition, columns: Sequence[pa.ChunkedArray]) -> pa.Array:
    kinds = json_columns.kinds(_offsets_and_data(columns[0]), _present(columns), lambda value: of_row(value).encode())
    return _array(kinds, TEXT)


def _element_counts(of_row: Definition, columns: Sequence[pa.ChunkedArray]) -> pa.Array:
    import pyarrow as pa

    present = _present(columns)
    offsets = json_columns.member_offsets(_offsets_and_data(columns[0]), present, of_row, objects=False)
    return _lists(present, offsets, pa.nulls(memoryview(offsets).cast("i")[-1])).value_lengths()


def _members(operation: Operation, type_: Type, of_row: Definition, columns: Sequence[pa.ChunkedArray]) -> pa.Array:
    """For each document, a column of a table function as a list."""
    from phantomdb.query._ext.values.kernels import text_of

    def defined_text(value: bytes) -> bytes | None:
        text = text_of(read_document(value))
        return None if text is None else text.encode()

    present = _present(columns)
    offsets, members = json_columns.members(
        _offsets_and_data(columns[0]),
        present,
        of_row,
        None if type_ == JSON else defined_text,
        objects=operation is not Operation.EACH_ELEMENT,
        keys=operation is Operation.EACH_KEY,
    )
    return _lists(present, offsets, _array(members, type_))


def _containing(of_row: Definition, columns: Sequence[pa.ChunkedArray]) -> pa.Array:
    return _tested(partial(json_columns.containing, check=check_call), of_row, columns)


def _contained(of_row: Definition, columns: Sequence[pa.ChunkedArray]) -> pa.Array:
    return _tested(
        partial(json_columns.containing, check=check_call), lambda document, part: of_row(part, document), columns[::-1]
    )


def _having_keys(of_row: Definition, columns: Sequence[pa.ChunkedArray]) -> pa.Array:
    return _tested(json_columns.having_keys, lambda document, key: of_row(document, key.decode()), columns)


def _tested(
    test: Callable[..., bytearray], define: Callable[[bytes, bytes], bool], columns: Sequence[pa.ChunkedArray]
) -> pa.Array:
    import pyarrow as pa

    present = _present(columns)
    results = test(*map(_offsets_and_data, columns), present, define)
    return pa.Array.from_buffers(pa.bool_(), len(results), [_bits(present), _bits(results)])


# -------------------------------------------------------------------- numerics


def quotient_kernel(of_row: Definition, *, gives_scale: bool) -> Kernel:
    """The quotient of two numerics with declared scales or integers, or the scale that it has."""
    return Kernel(of_row, partial(_numerics, quotients, gives_scale))


def variance_kernel(is_sample: bool, is_deviation: bool, *, gives_scale: bool) -> Kernel:
    """The variance or deviation for a count, a sum and a sum of squares, or the scale that it has."""
    root = numeric_root if is_deviation else None
    return Kernel(lambda *_: None, partial(_numerics, partial(variances, is_sample, root), gives_scale))


def _numerics(compute: Callable[..., bytearray], gives_scale: bool, columns: Sequence[pa.ChunkedArray]) -> pa.Array:
    import pyarrow as pa

    scales = [getattr(column.type, "scale", 0) for column in columns]
    inputs = [
        (bytes(_values(column.combine_chunks().cast(pa.decimal128(DECIMAL_DIGITS_MAX, scale)), _DECIMAL_BYTES)), scale)
        for column, scale in zip(columns, scales, strict=True)
    ]
    present, scale = bytearray(_present(columns)), None if gives_scale else ROUNDED_SCALE
    data = pa.py_buffer(compute(*inputs, present, scale, _fit_rounded))
    results = pa.Array.from_buffers(pa.decimal128(DECIMAL_DIGITS_MAX, scale or 0), len(present), [_bits(present), data])
    return results.cast(pa.int32()) if gives_scale else results


# -------------------------------------------------------------------- Arrow's buffers


def _values(array: pa.Array, width: int, extra: int = 0) -> memoryview:
    """The bytes of values of a fixed width, or of offsets, of which there is an `extra` one."""
    return memoryview(array.buffers()[1]).cast("B")[width * array.offset : width * (array.offset + len(array) + extra)]


def _offsets_and_data(column: pa.ChunkedArray) -> tuple[memoryview, memoryview]:
    import pyarrow as pa

    array = column.combine_chunks().cast(pa.binary())
    return _values(array, 4, 1).cast("i"), memoryview(array.buffers()[2] or b"").cast("B")


def _present(columns: Sequence[pa.ChunkedArray]) -> memoryview:
    """A byte for each row: whether no column is NULL."""
    import pyarrow as pa
    import pyarrow.compute as pc

    masks = [column.is_valid() for column in columns if column.null_count]
    if not masks:
        return memoryview(b"\1" * len(columns[0]))
    return _values(reduce(pc.and_, masks).combine_chunks().cast(pa.uint8()), 1)


def of_present_rows(
    function: Callable[..., pa.Array], columns: Sequence[pa.ChunkedArray], result: pa.DataType
) -> pa.Array:
    """Calls a strict function with only those rows in which no column is NULL. The others need not be decoded."""
    import pyarrow as pa
    import pyarrow.compute as pc

    present = reduce(pc.and_, [column.is_valid() for column in columns]).combine_chunks()
    if not present.true_count:
        return pa.nulls(len(present), result)
    places = pc.subtract(pc.cumulative_sum(present.cast(pa.int64())), 1)
    return function(*[column.filter(present) for column in columns]).take(pc.if_else(present, places, None))


def _array(results: tuple[bytearray, bytearray, bytes], type_: Type) -> pa.Array:
    import pyarrow as pa

    valid, offsets, data = results
    buffers = [_bits(valid), pa.py_buffer(offsets), pa.py_buffer(data)]
    return pa.Array.from_buffers(arrow_type(type_), len(valid), buffers)


def _lists(present: memoryview, offsets: bytearray, items: pa.Array) -> pa.Array:
    import pyarrow as pa

    buffers = [_bits(present), pa.py_buffer(offsets)]
    return pa.Array.from_buffers(pa.list_(items.type), len(present), buffers, children=[items])


def _bits(flags: bytearray | memoryview) -> pa.Buffer:
    import pyarrow as pa

    return pa.Array.from_buffers(pa.uint8(), len(flags), [None, pa.py_buffer(flags)]).cast(pa.bool_()).buffers()[1]
