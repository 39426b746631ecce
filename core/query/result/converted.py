"""Results as programs get them, where a data type has a Python class or an Arrow type of its own.

Inside the database and on the wire, rows hold stored values. The calls that hand a result to a program pass it through
Result.for_programs(), which comes here only if a column has such a type.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any

from phantomdb.core.query.result import Result, Row
from phantomdb.core.values import Type

if TYPE_CHECKING:
    import pyarrow as pa


Readers = list[tuple[int, Callable[[Any], Any]]]  # the position of a column, and to_python() of its type
_latest: tuple[tuple[Type, ...], Readers | None] = (), None  # the results of a statement share their tuple of types


def _readers_of(types: tuple[Type, ...]) -> Readers | None:
    """Returns the conversions of the columns, or None if no type has a Python class or an Arrow type of its own."""
    global _latest  # noqa: PLW0603
    cached_types, readers = _latest
    if cached_types is not types:
        own = [(position, type_.data_type) for position, type_ in enumerate(types) if not type_.innermost.is_primitive]
        readers = [(position, data_type.to_python) for position, data_type in own if data_type.has_python_class]
        if not readers and not any(data_type.has_arrow_type for _, data_type in own):
            readers = None
        _latest = types, readers
    return readers


class _Converter:
    """The rows of a result, converted as they are asked for."""

    def __init__(self, stored: Result, readers: Readers) -> None:
        self.stored, self._readers = stored, readers

    def _converted(self, rows: list[Row]) -> list[Row]:
        converted = []
        for row in rows:
            values = list(row)
            for position, read in self._readers:
                if values[position] is not None:
                    values[position] = read(values[position])
            converted.append(tuple(values))
        return converted

    def fetchall(self) -> list[Row]:
        return self._converted(self.stored._all())

    def parts(self, size: int, start: int = 0) -> Iterator[list[Row]]:
        source = self.stored._source
        assert source is not None
        return map(self._converted, source.parts(size, start))

    def arrow(self) -> pa.Table:
        table = self.stored.arrow()  # it has the lists already
        for position, type_ in enumerate(self.stored.types):
            if not type_.is_primitive and type_.data_type.has_arrow_type and type_.list_type is None:
                column = type_.data_type.to_arrow(table.column(position).combine_chunks())
                table = table.set_column(position, table.column_names[position], column)
        return table


class ConvertedResult(Result):
    """A Result whose rows hold the Python classes of their types."""

    def __init__(self, stored: Result, readers: Readers) -> None:
        self._converter = _Converter(stored, readers)
        rows, source = (self._converter.fetchall(), None) if stored._source is None else (None, self._converter)
        super().__init__(stored.names, stored.types, rows, source, stored.tag, stored.row_count)

    def arrow(self) -> pa.Table:
        return self._converter.arrow()

    def _first(self) -> tuple[tuple[str, ...], tuple[Type, ...], list[Row], int]:
        return self._converter.stored._first()


def converted(result: Result) -> Result:
    """Returns the result with its Python classes; the result itself if its types have none, or if it has them."""
    readers = None if isinstance(result, ConvertedResult) else _readers_of(result.types)
    return result if readers is None else ConvertedResult(result, readers)


def as_stored(result: Result) -> Result:
    """The inverse of converted(), for code that writes the values as texts."""
    return result._converter.stored if isinstance(result, ConvertedResult) else result
