"""The rows of a query in a temporary file: they may be more than memory holds, and can be read in any order."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Iterable, Sequence
from functools import cached_property
from itertools import chain
from typing import Any, Protocol, cast

from phantomdb.core._ext.values import document
from phantomdb.core.query.result import Row
from phantomdb.core.query.result.portions import portion, portions
from phantomdb.core.query.vector.arrow.results import ReceivedRows
from phantomdb.core.query.vector.arrow.values import encoder, item_decoder
from phantomdb.core.query.vector.results import VectorResult
from phantomdb.core.query.vector.values import is_document
from phantomdb.core.query.workspace import TemporaryRows, Workspace
from phantomdb.core.values import Type

PORTION_ROWS = 1000
PORTION_BYTES = 1 << 17  # of rows that come as Arrow


class FetchedRows(Protocol):
    """What StoredRows needs of a RowStream."""

    @property
    def names(self) -> tuple[str, ...]: ...
    @property
    def types(self) -> tuple[Type, ...]: ...
    def fetchmany(self, size: int = 1) -> list[Row]: ...


class StoredRows:
    """All rows of a stream, by their index from 0. One portion of them is in memory, so a short result needs no file.
    Arrow is stored as it comes, and only the portions that are read become Python's values."""

    def __init__(self, stream: FetchedRows, workspace: Workspace) -> None:
        self.names, self.types, self._workspace = stream.names, stream.types, workspace
        self._portions, self._starts = list[tuple[int, int]](), [0]  # `_starts` ends with the number of all rows
        self._read: tuple[int, list[Row]] = -1, []  # the portion that was read last
        self._is_arrow = isinstance(stream, VectorResult) and bool(self.types)
        if isinstance(stream, VectorResult) and self._is_arrow:
            for data in stream.streams(PORTION_BYTES):
                self._write([data], sum(map(len, ReceivedRows(self.names, self.types, [data]).raw_batches)))
            return
        first, has_more = portion(stream.fetchmany, PORTION_ROWS)
        if not has_more:
            self._read, self._starts = (0, first), [0, len(first)]
            return
        encode = _each([encoder(type_) if is_document(type_) else None for type_ in self.types])
        for rows in chain([first], portions(stream.fetchmany, PORTION_ROWS)):
            self._write((document.encode(encode(row)) for row in rows), len(rows))

    @cached_property
    def _file(self) -> TemporaryRows:
        return TemporaryRows(self._workspace)

    def _write(self, portion: Iterable[bytes], row_count: int) -> None:
        self._portions.append(self._file.write(portion))
        self._starts.append(len(self) + row_count)

    def __len__(self) -> int:
        return self._starts[-1]

    def reach(self, count: int, kept_count: int = 1) -> int:
        """Returns how many of the first `count` rows there are, as LazyRows does."""
        return min(count, len(self))

    def between(self, start: int, stop: int) -> list[Row]:
        rows: list[Row] = []
        while (index := start + len(rows)) < stop:
            portion = bisect_right(self._starts, index) - 1
            if portion != self._read[0]:
                self._read = portion, self._decoded(self._file.read(self._portions[portion]))
            rows += self._read[1][index - self._starts[portion] : stop - self._starts[portion]]
        return rows

    def _decoded(self, portion: Iterable[bytes]) -> list[Row]:
        if self._is_arrow:
            return ReceivedRows(self.names, self.types, list(portion)).fetchall()
        decode = _each([item_decoder(type_, False) if is_document(type_) else None for type_ in self.types])
        return [tuple(decode(cast(list[object], document.decode(data)))) for data in portion]


def _each(converters: Sequence[Callable[[Any], Any] | None]) -> Callable[[Sequence[Any]], list[Any]]:
    """A function that converts the values of a row. Only values of jsonb need it, whose null is not that of SQL."""
    if not any(converters):
        return list
    return lambda row: [
        value if convert is None or value is None else convert(value)
        for value, convert in zip(row, converters, strict=True)
    ]
