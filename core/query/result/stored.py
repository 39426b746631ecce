"""The rows of a query in a temporary file: they may be more than memory holds, and can be read in any order."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, cast

from phantomdb.core._ext.values import document
from phantomdb.core.query.result import Row, RowStream
from phantomdb.core.query.vector.arrow.values import encoder, item_decoder
from phantomdb.core.query.vector.values import is_document
from phantomdb.core.query.workspace import TemporaryRows, Workspace

PORTION_ROWS = 1000


class StoredRows:
    """All rows of a stream, by their index from 0."""

    def __init__(self, stream: RowStream, workspace: Workspace) -> None:
        self._types, self._count = stream.types, 0
        self._file, self._portions = TemporaryRows(workspace), list[tuple[int, int]]()
        self._read: tuple[int, list[Row]] = -1, []  # the portion that was read last
        encode = _each([encoder(type_) if is_document(type_) else None for type_ in self._types])
        while rows := stream.fetchmany(PORTION_ROWS):
            self._portions.append(self._file.write(document.encode(encode(row)) for row in rows))
            self._count += len(rows)

    def __len__(self) -> int:
        return self._count

    def __getitem__(self, index: int) -> Row:
        portion = index // PORTION_ROWS
        if portion != self._read[0]:
            decode = _each([item_decoder(type_, False) if is_document(type_) else None for type_ in self._types])
            self._read = (
                portion,
                [
                    tuple(decode(cast(list[object], document.decode(data))))
                    for data in self._file.read(self._portions[portion])
                ],
            )
        return self._read[1][index % PORTION_ROWS]


def _each(converters: Sequence[Callable[[Any], Any] | None]) -> Callable[[Sequence[Any]], list[Any]]:
    """A function that converts the values of a row. Only values of jsonb need it, whose null is not that of SQL."""
    if not any(converters):
        return list
    return lambda row: [
        value if convert is None or value is None else convert(value)
        for value, convert in zip(row, converters, strict=True)
    ]
