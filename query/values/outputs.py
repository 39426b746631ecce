"""Output conversion: stored values as Python programs get them. Each data type declares its own, as `to_python`.

Inside the database and in the clients' protocol rows hold stored values. Results, feeds, consumers, live queries and
Python functions all convert them here, at the last moment. json_outputs.py does the same for JSON.

A *form* is a function from the types of some columns to the converter of their rows:

    python_rows      what sql() gives
    document_rows    the same as far as documents can hold it; a range and an hstore stay texts
    stored_rows      no conversion
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Any

from phantomdb.query.values import Type, in_documents

Converter = Callable[[Any], object]  # of one value, which is not NULL
Row = tuple[Any, ...]
_ROWS_BY_COLUMN = 8  # from so many rows on, transposing them is faster


class RowConverter:
    """Converts some columns of rows, and leaves NULLs and the other columns as they are."""

    __slots__ = ("_converters",)

    def __init__(self, converters: Sequence[tuple[int, Converter]]) -> None:
        self._converters = converters

    def row(self, row: Sequence[object], hidden: object = None) -> Row:
        """`hidden`: what stands in place of a value that the reader may not see."""
        values = list(row)
        for position, convert in self._converters:
            if (value := values[position]) is not None and value is not hidden:
                values[position] = convert(value)
        return tuple(values)

    __call__ = row

    def rows(self, rows: Sequence[Sequence[object]]) -> list[Row]:
        if len(rows) < _ROWS_BY_COLUMN:
            return [self.row(rows[0])] if len(rows) == 1 else list(map(self.row, rows))
        columns: list[Sequence[object]] = list(zip(*rows, strict=True))
        for position, convert in self._converters:
            columns[position] = [None if value is None else convert(value) for value in columns[position]]
        return list(zip(*columns, strict=True))


Form = Callable[[Sequence[Type]], RowConverter | None]  # None: the rows are right as they are


def row_converter(converters: Iterable[Converter | None]) -> RowConverter | None:
    """Joins a converter for each column; None if no column has one."""
    needed = [(position, convert) for position, convert in enumerate(converters) if convert is not None]
    return RowConverter(needed) if needed else None


def python_converter(type_: Type) -> Converter | None:
    """The conversion of a stored value to what sql() gives; None if programs get the stored value."""
    if type_.innermost.is_primitive or not type_.data_type.has_python_class:
        return None
    return type_.data_type.to_python


def python_rows(types: Sequence[Type]) -> RowConverter | None:
    return row_converter(map(python_converter, types))


def document_rows(types: Sequence[Type]) -> RowConverter | None:
    """The converted rows have the types of in_documents()."""
    return row_converter([None if in_documents(type_) is type_ else python_converter(type_) for type_ in types])


def python_rows_of_documents(types: Sequence[Type]) -> RowConverter | None:
    """What python_rows() does beyond document_rows(). Subscriptions travel in that form, so clients finish them."""
    return python_rows(list(map(in_documents, types)))


def stored_rows(types: Sequence[Type]) -> None:
    return None
