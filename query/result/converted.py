"""Results as programs get them, where a data type has a Python class of its own.

Inside the database and on the wire, rows hold stored values. The calls that hand a result to a program pass it through
Result.for_programs(), which comes here only if a column has such a type.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from phantomdb.query.result import Result, Row
from phantomdb.query.values import Type
from phantomdb.query.values.outputs import RowConverter, python_rows

if TYPE_CHECKING:
    import pyarrow as pa


# The results of a statement share their tuple of types.
_latest: tuple[tuple[Type, ...], RowConverter | None] = (), None


def _converter_of(types: tuple[Type, ...]) -> RowConverter | None:
    global _latest  # noqa: PLW0603
    cached_types, convert = _latest
    if cached_types is not types:
        convert = python_rows(types)
        _latest = types, convert
    return convert


class _Converter:
    """The rows of a result, converted as they are asked for."""

    def __init__(self, stored: Result, convert: RowConverter) -> None:
        self.stored, self._converted = stored, convert.rows

    def fetchall(self) -> list[Row]:
        return self._converted(self.stored._all())

    def parts(self, size: int, start: int = 0) -> Iterator[list[Row]]:
        source = self.stored._source
        assert source is not None
        return map(self._converted, source.parts(size, start))

    def arrow(self) -> pa.Table:
        return self.stored.arrow()


class ConvertedResult(Result):
    """A Result whose rows hold the Python classes of their types."""

    def __init__(self, stored: Result, convert: RowConverter) -> None:
        self._converter = _Converter(stored, convert)
        rows, source = (self._converter.fetchall(), None) if stored._source is None else (None, self._converter)
        super().__init__(stored.names, stored.types, rows, source, stored.tag, stored.row_count)

    def arrow(self) -> pa.Table:
        return self._converter.arrow()

    def _first(self) -> tuple[tuple[str, ...], tuple[Type, ...], list[Row], int]:
        return self._converter.stored._first()


def converted(result: Result) -> Result:
    """Returns the result with its Python classes; the result itself if its types have none, or if it has them."""
    convert = None if isinstance(result, ConvertedResult) else _converter_of(result.types)
    return result if convert is None else ConvertedResult(result, convert)


def as_stored(result: Result) -> Result:
    """The inverse of converted(), for code that writes the values as texts."""
    return result._converter.stored if isinstance(result, ConvertedResult) else result
